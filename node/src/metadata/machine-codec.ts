// Encodes the metadata state as versioned JSON, because the state is small, rarely written and useful to read
// in a dump. The version follows the cluster's feature level, so that older nodes can read the result.
//
// Equal states have equal bytes: lists have a fixed order, and the schemas below list fields in the order in which the
// machine creates them. Only the structure is checked here. The checkpoint file detects damage.
import { isErrorCode, QuorateError } from '@quorate/protocol'
import { Mismatch, matches, readValue, type Schema, s } from '@quorate/protocol/private'
import { storedTableSchema } from '../access/stored-table.ts'
import {
  backlogLevel,
  firstLevel,
  groupSettingsLevel,
  groupsLevel,
  heldLevel,
} from '../limits/level.ts'
import type { LogProgressState } from '../replication/log-progress.ts'
import { filterSchema, orderBySchema, settingsShape, startSchema } from './group-settings.ts'
import type { GroupFields } from './group-table.ts'
import { historySchema } from './settings-history.ts'
import { type CommandReply, type MetadataFields, MetadataState } from './state.ts'
import { topicConfigSchema } from './topic-config.ts'

const version = 7
/** The format version that is written while the feature level is below `groupSettingsLevel`. */
const versionWithoutHistory = 6
/** The format version that is written while the feature level is below `backlogLevel`. */
const versionWithoutIntake = 5
/** The format version that is written while the feature level is below `heldLevel`. */
const versionWithoutClosing = 4
/** The format version that is written while the feature level is below `groupsLevel`. */
const versionWithoutGroups = 3
/** The format version that is written at feature level 1. This format has no `level` field. */
const versionWithoutLevel = 2
const versionSchema = s.oneOf(
  versionWithoutGroups,
  versionWithoutClosing,
  versionWithoutIntake,
  versionWithoutHistory,
  version,
)

const chain = s.strict({ high: s.integer, low: s.integer })
const roll = s.strict({
  index: s.integer,
  offset: s.integer,
  chain,
  recordsTimeMs: s.integer,
  logBytes: s.integer,
})
const logSchema: Schema<LogProgressState> = s.strict({
  applied: s.strict({ index: s.integer, term: s.integer, chain }),
  nextOffset: s.integer,
  lastAppendTimeMs: s.integer,
  lastRecordsTimeMs: s.integer,
  logBytes: s.integer,
  logStart: roll,
  rolls: s.list(roll),
  lastRoll: roll,
  openSinceMs: s.integer,
})
const place = s.strict({
  nodeId: s.text,
  replicaId: s.integer,
  sinceIndex: s.optional(s.integer),
})
const places = s.list(place)
export const errorCodeSchema = s.satisfying(s.text, isErrorCode, 'an error code')
const reply: Schema<CommandReply> = s.strict({
  error: s.optional(s.strict({ code: errorCodeSchema, detail: s.text })),
  topicId: s.optional(s.integer),
  closing: s.optional(s.oneOf(true)),
  replicaId: s.optional(s.integer),
  firstId: s.optional(s.integer),
  count: s.optional(s.integer),
  accessIndex: s.optional(s.integer),
})
const groups: Schema<GroupFields> = s.strict({
  groups: s.list(
    s.strict({
      name: s.text,
      paused: s.flag,
      consumed: s.list(
        s.strict({
          pattern: s.text,
          sinceIndex: s.integer,
          settings: s.optional(s.strict({ orderBy: orderBySchema, history: historySchema })),
        }),
      ),
      protocol: s.optional(s.oneOf('kafka')),
    }),
  ),
  records: s.list(
    s.strict({
      id: s.integer,
      name: s.text,
      topicId: s.integer,
      registeredAtMs: s.integer,
      from: startSchema,
      paused: s.flag,
      revision: s.integer,
      ...settingsShape,
      sharesRate: s.optional(s.oneOf(true)),
      pattern: s.optional(s.text),
      protectedFilters: s.optional(s.list(filterSchema)),
      history: s.optional(historySchema),
      protocol: s.optional(s.oneOf('kafka')),
    }),
  ),
  revisions: s.list(s.tuple(s.integer, s.integer)),
})
const fieldsSchema: Schema<MetadataFields> = s.strict({
  clusterId: s.text,
  metadataPlaces: s.strict({
    voters: places,
    learners: places,
    removing: places,
    changedIndex: s.optional(s.integer),
  }),
  nodes: s.list(
    s.strict({
      nodeId: s.text,
      incarnation: s.text,
      address: s.text,
      httpAddress: s.text,
      leaving: s.flag,
      sinceIndex: s.integer,
      zone: s.optional(s.text),
      kafka: s.optional(s.strict({ brokerId: s.integer, address: s.text })),
    }),
  ),
  topics: s.list(
    s.strict({
      id: s.integer,
      name: s.text,
      createdAtMs: s.integer,
      config: topicConfigSchema,
      partitions: s.list(
        s.strict({
          partition: s.integer,
          replicas: places,
          removing: places,
          changedIndex: s.optional(s.integer),
          growing: s.optional(s.oneOf(true)),
          first: s.optional(places),
        }),
      ),
      growths: s.optional(
        s.list(
          s.strict({
            index: s.integer,
            before: s.integer,
            afterRestore: s.optional(s.strict({ restores: s.integer, ageMs: s.integer })),
          }),
        ),
      ),
      replicasBeforeRestore: s.optional(s.integer),
      altered: s.optional(
        s.strict({ index: s.integer, replicas: s.integer, firstConfig: topicConfigSchema }),
      ),
    }),
  ),
  tombstones: s.list(
    s.strict({
      topicId: s.integer,
      name: s.text,
      deletedIndex: s.integer,
      replicas: s.list(s.strict({ partition: s.integer, nodeId: s.text, replicaId: s.integer })),
    }),
  ),
  replicaTombstones: s.list(
    s.strict({
      topicId: s.integer,
      partition: s.integer,
      nodeId: s.text,
      replicaId: s.integer,
      deletedIndex: s.integer,
    }),
  ),
  requests: s.list(
    s.strict({
      nodeId: s.text,
      answered: s.list(
        s.strict({
          requestId: s.text,
          index: s.integer,
          reply,
        }),
      ),
    }),
  ),
  nextReplicaId: s.integer,
  nextProducerId: s.integer,
  rebalancing: s.flag,
  level: s.refined(s.integer, { minimum: firstLevel }),
  groups: s.optional(groups),
  decidingTopics: s.optional(s.list(s.integer)),
  closingTopics: s.optional(s.list(s.integer)),
  degradedBelow: s.optional(s.oneOf('normal', 'high')),
  access: s.optional(storedTableSchema),
  lastBackupMs: s.optional(s.integer),
  lastBrokerId: s.optional(s.integer),
})
const snapshotSchema = s.strict({
  version: versionSchema,
  log: logSchema,
  fields: fieldsSchema,
})

const encoder = new TextEncoder()
const decoder = new TextDecoder('utf-8', { fatal: true })

export function encodeMetadata(state: MetadataState, log: LogProgressState): Uint8Array {
  const fields = state.fields()
  const { level, ...rest } = fields
  const snapshot =
    level === firstLevel
      ? { version: versionWithoutLevel, log, fields: rest }
      : { version: versionAt(level), log, fields }
  return encoder.encode(JSON.stringify(snapshot))
}

function versionAt(level: number): number {
  if (level < groupsLevel) return versionWithoutGroups
  if (level < heldLevel) return versionWithoutClosing
  if (level < backlogLevel) return versionWithoutIntake
  return level < groupSettingsLevel ? versionWithoutHistory : version
}

export function decodeMetadata(bytes: Uint8Array): {
  readonly state: MetadataState
  readonly log: LogProgressState
} {
  const snapshot = withLevel(withMembership(parse(bytes)))
  const found = (snapshot as { version?: unknown } | null)?.version
  if (Number.isSafeInteger(found) && !matches(versionSchema, found)) {
    throw new QuorateError('QUORATE_FORMAT_VERSION', `the metadata state has version ${found}`)
  }
  const checked = readValue(snapshotSchema, snapshot)
  if (checked instanceof Mismatch) {
    throw new QuorateError('QUORATE_STORAGE_DAMAGED', checked.describe('the metadata'))
  }
  const { fields, log } = checked
  return { state: new MetadataState(fields), log }
}

const firstSchema = s.inline({
  version: s.oneOf(1),
  fields: s.inline({
    voters: s.list(s.anything),
    nodes: s.list(s.inline({})),
    topics: s.list(s.inline({ partitions: s.list(s.inline({})) })),
  }),
})

/** Upgrades a state of version 1, which has only the cluster plan's voters and no membership changes. */
function withMembership(snapshot: unknown): unknown {
  if (!matches(firstSchema, snapshot)) return snapshot
  const { fields, ...rest } = snapshot
  const { voters, nodes, topics, ...others } = fields
  return {
    ...rest,
    version: versionWithoutLevel,
    fields: {
      ...others,
      metadataPlaces: { voters, learners: [], removing: [] },
      nodes: nodes.map((node) => ({ ...node, leaving: false, sinceIndex: 0 })),
      topics: topics.map((topic) => ({
        ...topic,
        partitions: topic.partitions.map((partition) => ({ ...partition, removing: [] })),
      })),
      replicaTombstones: [],
      rebalancing: false,
    },
  }
}

const withoutLevelSchema = s.inline({
  version: s.oneOf(versionWithoutLevel),
  fields: s.inline({}),
})

function withLevel(snapshot: unknown): unknown {
  if (!matches(withoutLevelSchema, snapshot)) return snapshot
  const { fields, ...rest } = snapshot
  return { ...rest, version, fields: { ...fields, level: firstLevel } }
}

function parse(bytes: Uint8Array): unknown {
  try {
    return JSON.parse(decoder.decode(bytes))
  } catch (cause) {
    throw new QuorateError('QUORATE_STORAGE_DAMAGED', 'the metadata is not valid JSON', { cause })
  }
}
