// Defines the commands of the metadata log and their JSON encoding. Each command is declared once, as a
// schema, and the order of its fields is their order in the log. An unknown command or field is refused,
// never skipped, because it was written by a newer version.
//
// A command contains every decision that the leader made for it, such as the placement of a new topic, so
// `apply` needs no clock and no randomness. The leader takes new replica ids from the state's counter, and
// `apply` checks them.
//
// `requestId` has the form `<node id>/<anything>` and is never reused for another request. A proposer that
// does not know the outcome of its command proposes it again with the same id, and receives the first reply.
import {
  type GroupSettings,
  isLetterTopic,
  QuorateError,
  validGroupName,
  validTopicPattern,
} from '@quorate/protocol'
import { grant, roles, userNamePattern, verifier } from '@quorate/protocol/private'
import { z } from 'zod'
import { conforming } from '../api/peers.ts'
import { zonePattern } from '../text/zone-name.ts'
import { orderBySchema, settingsShape, startSchema } from './group-settings.ts'
import { fromReleasedCommand, toReleasedCommand } from './released-forms.ts'
import { type JoinContext, setStateSchema } from './settings-history.ts'
import { topicConfigSchema } from './topic-config.ts'

/** Builds the schema of a command or request. `kind` can be a list of kinds that have the same fields. */
export function withKind<const Kind extends string, Fields extends z.ZodRawShape>(
  kind: Kind | Kind[],
  fields: Fields,
) {
  const requestId = z.string().min(1).max(128)
  return z.strictObject({ kind: z.literal([kind].flat() as Kind[]), requestId, ...fields })
}

/** The type that a schema parses to, made deeply read-only. */
export type Parsed<Schema> = DeepReadonly<z.infer<Schema>>
type DeepReadonly<Value> = { readonly [Key in keyof Value]: DeepReadonly<Value[Key]> }

const count = z.int().min(0)
const topicId = count
const nodeId = z.string().regex(/^[A-Za-z0-9-]{1,32}$/)
const incarnation = z.string().regex(/^[0-9a-f]{16}$/)
/** `host:port`. The address of the HTTP API is empty if the node has none. */
const address = z.string().max(261)
/**
 * The replicas of a partition, each with its node. The preferred leader is first. New replicas have consecutive
 * ids.
 */
const places = z.array(z.strictObject({ nodeId, replicaId: count }))
/** The fields that identify a shard. Topic id 0 stands for the metadata shard. */
const shard = { topicId, partition: count }

// ── topics ─────────────────────────────────────────────────────────────────────────────────────

const createTopic = withKind('create-topic', {
  name: z.string(),
  replicas: count,
  config: topicConfigSchema,
  placement: z.array(places),
})

const alterTopic = withKind('alter-topic', {
  /** The desired number of replicas per partition. If it is absent, the number does not change. */
  replicas: count.optional(),
  topicId,
  /** The topic's complete new options, not only the changed ones. */
  config: topicConfigSchema,
})

/** Deletes the topic that has both this name and this id. If `topicId` is 0, only the name must match. */
const deleteTopic = withKind('delete-topic', { name: z.string(), topicId })

/**
 * Marks a topic as a transaction coordinator, before one of its partitions first commits a transaction that involves
 * other partitions. Unless an operator forces it, a marked topic is not deleted until it has notified the participants
 * of its commits. A participant that found its coordinator gone would discard the transaction's records. Needs feature
 * level 4.
 */
export const markSchema = withKind('mark-deciding', { topicId })

/**
 * Starts closing a topic that coordinates transactions. The leader proposes this instead of `delete-topic`, and the
 * topic is deleted after it has notified the participants of its commits.
 */
const closeTopic = withKind('close-topic', { topicId })

// ── nodes and replicas ─────────────────────────────────────────────────────────────────────────

/** Records a node's addresses. It is refused unless `incarnation` matches the one that is stored for the node. */
const registerNode = withKind('register-node', {
  nodeId,
  incarnation,
  address,
  httpAddress: address,
})

const setAddress = withKind('set-address', { nodeId, address, httpAddress: address })

/** Records a node's zone, or that it has none. Like `register-node`, it checks `incarnation`. Needs feature level 6. */
export const zoneSchema = withKind('set-zone', {
  nodeId,
  incarnation,
  zone: z.exactOptional(z.string().regex(zonePattern)),
})

/** Adds a node, which gets replicas from now on. Its replica of the metadata shard starts as a learner. */
const addNode = withKind('add-node', { nodeId, incarnation, address, metadataReplicaId: count })

/** Readmits a node that lost its data directory. Every replica on it gets a new id. */
const replaceNode = withKind('replace-node', {
  nodeId,
  /** The id of the node's new data directory. The previous incarnation is refused from now on. */
  incarnation,
  /** The node's new address. If it is empty, the node keeps its current address. */
  address,
  /** The id of the node's new metadata replica. Its partition replicas get the following ids, ordered by topic id. */
  firstReplicaId: count,
  replicaCount: count,
})

/** Marks a node as leaving. Its replicas move elsewhere, and it gets no new ones. */
const removeNode = withKind('remove-node', { nodeId })

/** Removes a leaving node from the cluster once it has no replicas left. */
const forgetNode = withKind('forget-node', { nodeId })

/**
 * Sets the desired replicas of a partition. A replica whose node stays in the list keeps its id. `change-replicas`
 * keeps the number of replicas, and `resize-partition` changes that number to the topic's replica count.
 */
const changeReplicas = withKind(['change-replicas', 'resize-partition'], {
  ...shard,
  replicas: places,
})

/** A shard's leader reports its committed Raft configuration with this command. See `ReplicasNow`. */
const replicasChanged = withKind('replicas-changed', {
  ...shard,
  voters: z.array(count),
  learners: z.array(count),
  changedIndex: count,
})

/** Replaces a replica that lost its term and vote, or cannot be repaired, with a new one on the same node. */
const replaceReplica = withKind('replace-replica', {
  ...shard,
  nodeId,
  replicaId: count,
  newReplicaId: count,
})

/** Sets the voters and learners of the metadata shard. Nodes in neither list leave it. */
const setMetadataVoters = withKind('set-metadata-voters', {
  voters: z.array(nodeId),
  learners: z.array(nodeId),
})

/**
 * Reports that a node has deleted replicas from its disk. The tombstone that ordered the deletion is removed once
 * all its replicas are reported.
 */
const confirmDrop = withKind('confirm-drop', {
  nodeId,
  topicId,
  /** The deleted replica. If it is absent, the command covers all of the node's replicas of a deleted topic. */
  replicaId: z.exactOptional(count),
})

// ── the whole cluster ──────────────────────────────────────────────────────────────────────────

const allocateProducerIds = withKind('allocate-producer-ids', { nodeId, count })

/** Makes the metadata leader move replicas and preferred leaders until they are spread evenly. */
export const rebalancingSchema = withKind('set-rebalancing', { on: z.boolean() })

export const belowSchema = z.enum(['normal', 'high', 'off'])

/** Turns load shedding on or off: topics less important than `below` refuse records. Needs feature level 5. */
export const degradeSchema = withKind('degrade', { below: belowSchema })

/** Records the time of the cut of a backup that is complete. Needs feature level 7. */
export const backupTimeSchema = withKind('set-backup-time', { timeMs: count })

/** Raises the cluster's feature level (see level.ts). */
const setLevel = withKind('set-level', {
  level: count,
  /**
   * The nodes that have recorded the new level in their data directories. Older versions that do not support the level
   * can no longer open those directories.
   */
  prepared: z.array(z.strictObject({ nodeId, incarnation: z.string() })),
})

// ── groups ─────────────────────────────────────────────────────────────────────────────────────

const name = z.string().refine(validGroupName)
const settings: z.ZodType<GroupSettings> = z.strictObject(settingsShape)
const joinContext: z.ZodType<JoinContext> = z.strictObject({
  reversible: z.boolean(),
  unused: z.array(z.int()),
  askedRevision: z.int(),
})

const joinFields = {
  name,
  /** The name or pattern that the member consumes. */
  pattern: z.string().refine(validTopicPattern),
  /** The topic at which to register the group. If it is absent, the join only stores the pattern. */
  topicId: z.exactOptional(topicId),
  from: startSchema,
  settings,
  /** If true, the join does not change the settings at topics where the group is already registered. */
  keepSettings: z.boolean(),
  /** What the proposing node knew about the group's members. Needs feature level 6. */
  context: z.exactOptional(joinContext),
}

/**
 * Registers the group at one topic, or changes its settings there. From feature level 6 on, it changes the settings at
 * all of the group's topics that match `pattern`.
 */
const joinGroup = withKind('join-group', joinFields)

/** Registers the group at the dead-letter topic of another group. Needs feature level 4. */
const joinLetters = withKind('join-letters', {
  ...joinFields,
  pattern: z.string().refine(isLetterTopic),
})

/** Reports which of a group's `SettingsSet`s at one topic are still used by its members. Needs feature level 6. */
const reviewSettings = withKind('review-settings', {
  name,
  topicId,
  /** The revision of the group record that was reviewed. If the record has changed since, the command does nothing. */
  revision: z.int(),
  /** For each set in the group record's `history.sets`, in the same order: whether members still use it. */
  states: z.array(setStateSchema),
})

const orderGroup = withKind('order-group', { name, topicId, orderBy: orderBySchema })

/**
 * Reserves a share of the group's rate limit for replayed dead letters. The leader of `$dlq.<group>` turns this on
 * while any replayed record is waiting to be acknowledged. Needs feature level 4.
 */
const shareRate = withKind('share-rate', { name, topicId, shares: z.boolean() })

export const groupSchemas = [
  joinGroup,
  joinLetters,
  reviewSettings,
  orderGroup,
  shareRate,
  // A pause applies to all topics of the group, including those that it joins later.
  withKind('pause-group', { name, paused: z.boolean() }),
  // The leader turns `remove-group` into `remove-group-and-letters` if the group has a dead-letter topic.
  withKind(['remove-group', 'remove-group-and-letters'], { name }),
] as const

const groupKinds = new Set<string>(groupSchemas.flatMap(({ shape }) => [...shape.kind.values]))

export function isGroupCommand(command: { readonly kind: string }): command is GroupCommand {
  return groupKinds.has(command.kind)
}

// ── users and the lock ─────────────────────────────────────────────────────────────────────────

const userName = z.string().regex(userNamePattern)
/**
 * The index of the proposing node's access table. The changed table gets a higher one, so that it wins on every node
 * even if the metadata log has lost entries, as it can when an operator gives a node up.
 */
const seenIndex = count
/** True if that table is locked. The lock then survives the loss of the entry that set it. */
const seenLocked = z.boolean().optional()

/** Creates or changes a user. It revokes before it grants, and adds a credential before it finishes a rotation. */
const setUser = withKind('set-user', {
  seenIndex,
  seenLocked,
  name: userName,
  create: z.boolean(),
  role: z.enum([...roles, 'none']).optional(),
  grant: z.array(conforming(grant)),
  revoke: z.array(conforming(grant)),
  credential: conforming(verifier).optional(),
  finishRotation: z.boolean(),
  cancelRotation: z.boolean().optional(),
})

/** The commands that change the access table. They need feature level 6. */
export const accessSchemas = [
  setUser,
  withKind('remove-user', { seenIndex, seenLocked, name: userName }),
  withKind('set-lock', { seenIndex, seenLocked, locked: z.boolean() }),
] as const

// ── all commands ───────────────────────────────────────────────────────────────────────────────

const commandSchema = z.discriminatedUnion('kind', [
  createTopic,
  alterTopic,
  deleteTopic,
  markSchema,
  closeTopic,
  registerNode,
  setAddress,
  zoneSchema,
  addNode,
  replaceNode,
  removeNode,
  forgetNode,
  changeReplicas,
  replicasChanged,
  replaceReplica,
  setMetadataVoters,
  confirmDrop,
  allocateProducerIds,
  rebalancingSchema,
  degradeSchema,
  backupTimeSchema,
  setLevel,
  ...groupSchemas,
  ...accessSchemas,
])

export type MetadataCommand = Parsed<typeof commandSchema>
export type GroupCommand = Parsed<(typeof groupSchemas)[number]>
export type AccessCommand = Parsed<(typeof accessSchemas)[number]>
export type SetUser = Parsed<typeof setUser>
export type JoinGroup = Parsed<typeof joinGroup | typeof joinLetters>
export type SetRebalancing = Parsed<typeof rebalancingSchema>
export type CreateTopic = Parsed<typeof createTopic>
export type AlterTopic = Parsed<typeof alterTopic>
export type DeleteTopic = Parsed<typeof deleteTopic>
export type CloseTopic = Parsed<typeof closeTopic>
export type RegisterNode = Parsed<typeof registerNode>
export type SetAddress = Parsed<typeof setAddress>
export type SetZone = Parsed<typeof zoneSchema>
export type AddNode = Parsed<typeof addNode>
export type ReplaceNode = Parsed<typeof replaceNode>
export type RemoveNode = Parsed<typeof removeNode>
export type ForgetNode = Parsed<typeof forgetNode>
export type ChangeReplicas = Parsed<typeof changeReplicas>
export type ReplicasChanged = Parsed<typeof replicasChanged>
export type ReplaceReplica = Parsed<typeof replaceReplica>
export type SetMetadataVoters = Parsed<typeof setMetadataVoters>
export type ConfirmDrop = Parsed<typeof confirmDrop>
export type AllocateProducerIds = Parsed<typeof allocateProducerIds>
export type SetLevel = Parsed<typeof setLevel>
export type ReviewSettings = Parsed<typeof reviewSettings>
export type OrderGroup = Parsed<typeof orderGroup>
export type ShareRate = Parsed<typeof shareRate>

const encoder = new TextEncoder()
const decoder = new TextDecoder('utf-8', { fatal: true })

/**
 * Encodes a command for the log. Throws QUORATE_INVALID_ARGUMENT if it is invalid, so that the log never contains a
 * command that cannot be decoded.
 */
export function encodeCommand(command: MetadataCommand): Uint8Array {
  const checked = commandSchema.safeParse(command)
  if (!checked.success) {
    throw new QuorateError('QUORATE_INVALID_ARGUMENT', z.prettifyError(checked.error))
  }
  const { data } = checked
  return encoder.encode(JSON.stringify('config' in data ? toReleasedCommand(data) : data))
}

/** Throws a plain Error if the bytes are not a command that this version knows. */
export function decodeCommand(bytes: Uint8Array): MetadataCommand {
  const parsed = commandSchema.safeParse(fromReleasedCommand(JSON.parse(decoder.decode(bytes))))
  if (!parsed.success) throw new Error(`invalid metadata command: ${z.prettifyError(parsed.error)}`)
  return parsed.data
}
