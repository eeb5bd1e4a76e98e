// Encodes the metadata state as versioned JSON, because the state is small, rarely written and useful to read
// in a dump. The version follows the cluster's feature level, so that older nodes can read the result.
//
// Equal states have equal bytes: lists have a fixed order, and the schemas below list fields in the order in which the
// machine creates them. Only the structure is checked here. The checkpoint file detects damage.
import { isErrorCode, QuorateError } from '@quorate/protocol'
import { z } from 'zod'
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
const versionSchema = z.literal([
  versionWithoutGroups,
  versionWithoutClosing,
  versionWithoutIntake,
  versionWithoutHistory,
  version,
])

const chain = z.strictObject({ high: z.int(), low: z.int() })
const roll = z.strictObject({
  index: z.int(),
  offset: z.int(),
  chain,
  recordsTimeMs: z.int(),
  logBytes: z.int(),
})
const logSchema: z.ZodType<LogProgressState> = z.strictObject({
  applied: z.strictObject({ index: z.int(), term: z.int(), chain }),
  nextOffset: z.int(),
  lastAppendTimeMs: z.int(),
  lastRecordsTimeMs: z.int(),
  logBytes: z.int(),
  logStart: roll,
  rolls: z.array(roll),
  lastRoll: roll,
  openSinceMs: z.int(),
})
const place = z.strictObject({
  nodeId: z.string(),
  replicaId: z.int(),
  sinceIndex: z.exactOptional(z.int()),
})
const places = z.array(place)
const reply: z.ZodType<CommandReply> = z.strictObject({
  error: z.exactOptional(
    z.strictObject({ code: z.string().refine(isErrorCode), detail: z.string() }),
  ),
  topicId: z.exactOptional(z.int()),
  closing: z.exactOptional(z.literal(true)),
  replicaId: z.exactOptional(z.int()),
  firstId: z.exactOptional(z.int()),
  count: z.exactOptional(z.int()),
  accessIndex: z.exactOptional(z.int()),
})
const groups: z.ZodType<GroupFields> = z.strictObject({
  groups: z.array(
    z.strictObject({
      name: z.string(),
      paused: z.boolean(),
      consumed: z.array(
        z.strictObject({
          pattern: z.string(),
          sinceIndex: z.int(),
          settings: z.exactOptional(
            z.strictObject({ orderBy: orderBySchema, history: historySchema }),
          ),
        }),
      ),
    }),
  ),
  records: z.array(
    z.strictObject({
      id: z.int(),
      name: z.string(),
      topicId: z.int(),
      registeredAtMs: z.int(),
      from: startSchema,
      paused: z.boolean(),
      revision: z.int(),
      ...settingsShape,
      sharesRate: z.exactOptional(z.literal(true)),
      pattern: z.exactOptional(z.string()),
      protectedFilters: z.exactOptional(z.array(filterSchema)),
      history: z.exactOptional(historySchema),
    }),
  ),
  revisions: z.array(z.tuple([z.int(), z.int()])),
})
const fieldsSchema: z.ZodType<MetadataFields> = z.strictObject({
  clusterId: z.string(),
  metadataPlaces: z.strictObject({
    voters: places,
    learners: places,
    removing: places,
    changedIndex: z.exactOptional(z.int()),
  }),
  nodes: z.array(
    z.strictObject({
      nodeId: z.string(),
      incarnation: z.string(),
      address: z.string(),
      httpAddress: z.string(),
      leaving: z.boolean(),
      sinceIndex: z.int(),
      zone: z.exactOptional(z.string()),
    }),
  ),
  topics: z.array(
    z.strictObject({
      id: z.int(),
      name: z.string(),
      createdAtMs: z.int(),
      config: topicConfigSchema,
      partitions: z.array(
        z.strictObject({
          partition: z.int(),
          replicas: places,
          removing: places,
          changedIndex: z.exactOptional(z.int()),
          growing: z.exactOptional(z.literal(true)),
          first: z.exactOptional(places),
        }),
      ),
      replicasBeforeRestore: z.exactOptional(z.int()),
      altered: z.exactOptional(
        z.strictObject({ index: z.int(), replicas: z.int(), firstConfig: topicConfigSchema }),
      ),
    }),
  ),
  tombstones: z.array(
    z.strictObject({
      topicId: z.int(),
      name: z.string(),
      deletedIndex: z.int(),
      replicas: z.array(
        z.strictObject({ partition: z.int(), nodeId: z.string(), replicaId: z.int() }),
      ),
    }),
  ),
  replicaTombstones: z.array(
    z.strictObject({
      topicId: z.int(),
      partition: z.int(),
      nodeId: z.string(),
      replicaId: z.int(),
      deletedIndex: z.int(),
    }),
  ),
  requests: z.array(
    z.strictObject({
      nodeId: z.string(),
      answered: z.array(
        z.strictObject({
          requestId: z.string(),
          index: z.int(),
          reply,
        }),
      ),
    }),
  ),
  nextReplicaId: z.int(),
  nextProducerId: z.int(),
  rebalancing: z.boolean(),
  level: z.int().min(firstLevel),
  groups: z.exactOptional(groups),
  decidingTopics: z.exactOptional(z.array(z.int())),
  closingTopics: z.exactOptional(z.array(z.int())),
  degradedBelow: z.exactOptional(z.enum(['normal', 'high'])),
  access: z.exactOptional(storedTableSchema),
  lastBackupMs: z.exactOptional(z.int()),
})
const snapshotSchema = z.strictObject({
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
  if (Number.isSafeInteger(found) && !versionSchema.safeParse(found).success) {
    throw new QuorateError('QUORATE_FORMAT_VERSION', `the metadata state has version ${found}`)
  }
  const checked = snapshotSchema.safeParse(snapshot)
  if (!checked.success) {
    throw new QuorateError('QUORATE_STORAGE_DAMAGED', z.prettifyError(checked.error))
  }
  const { fields, log } = checked.data
  return { state: new MetadataState(fields), log }
}

const firstSchema = z.looseObject({
  version: z.literal(1),
  fields: z.looseObject({
    voters: z.array(z.unknown()),
    nodes: z.array(z.looseObject({})),
    topics: z.array(z.looseObject({ partitions: z.array(z.looseObject({})) })),
  }),
})

/** Upgrades a state of version 1, which has only the cluster plan's voters and no membership changes. */
function withMembership(snapshot: unknown): unknown {
  const first = firstSchema.safeParse(snapshot)
  if (!first.success) return snapshot
  const { fields, ...rest } = first.data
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

const withoutLevelSchema = z.looseObject({
  version: z.literal(versionWithoutLevel),
  fields: z.looseObject({}),
})

function withLevel(snapshot: unknown): unknown {
  const found = withoutLevelSchema.safeParse(snapshot)
  if (!found.success) return snapshot
  const { fields, ...rest } = found.data
  return { ...rest, version, fields: { ...fields, level: firstLevel } }
}

function parse(bytes: Uint8Array): unknown {
  try {
    return JSON.parse(decoder.decode(bytes))
  } catch (cause) {
    throw new QuorateError('QUORATE_STORAGE_DAMAGED', 'the metadata is not valid JSON', { cause })
  }
}
