// Defines the commands of the metadata log and their JSON encoding. Each command is declared once, as a
// schema, and the order of its fields is their order in the log. An unknown command or field is refused,
// never skipped, because it was written by a newer version.
//
// A command contains every decision that the leader made for it, such as the placement of a new topic, so
// `apply` needs no clock and no randomness. The leader takes new replica ids from the state's counter, and
// `apply` checks them.
//
// `requestId` has the form `<node id>/<anything>` and is never reused for another request. A proposer that
// does not know the outcome of its command proposes it again with the same id, and receives the first reply. The
// commands that are safe to apply twice may have `$planner` or `$report` in place of the node id.

import { isLetterTopic, QuorateError, validGroupName, validTopicPattern } from '@quorate/protocol'
import {
  type AnyFields,
  grant,
  Mismatch,
  quotaChange,
  readValue,
  roles,
  type Schema,
  s,
  userNamePattern,
  type ValueOf,
  validKafkaGroupName,
  verifier,
} from '@quorate/protocol/private'
import { scramHashSchema, scramVerifierSchema, storedGrantSchema } from '../access/stored-table.ts'
import { incarnationFields } from '../text/node-id.ts'
import { zonePattern } from '../text/zone-name.ts'
import { orderBySchema, settingsSchema, startSchema } from './group-settings.ts'
import { fromReleasedCommand, toReleasedCommand } from './released-forms.ts'
import { joinContextSchema, setStateSchema } from './settings-history.ts'
import { topicConfigSchema } from './topic-config.ts'

/** Unlike `maxLength`, this counts code points. All versions must agree on which commands are valid. */
export function textUpTo(max: number): Schema<string> {
  const fits = (text: string): boolean => text.length <= max || [...text].length <= max
  return s.satisfying(
    s.refined(s.text, { maxLength: 2 * max }),
    fits,
    `a string of at most ${max} characters`,
  )
}

/** Builds the schema of a command or request. `kind` can be a list of kinds that have the same fields. */
export function withKind<const Kind extends string, Fields extends AnyFields>(
  kind: Kind | Kind[],
  fields: Fields,
) {
  const requestId = s.refined(textUpTo(128), { minLength: 1 })
  return s.strict({ kind: s.oneOf(...([kind].flat() as Kind[])), requestId, ...fields })
}

const { count } = s
const topicId = count
const { nodeId, incarnation } = incarnationFields
/** `host:port`. The address of the HTTP API is empty if the node has none. */
const address = textUpTo(261)
/**
 * The replicas of a partition, each with its node. The preferred leader is first. New replicas have consecutive
 * ids.
 */
const places = s.list(s.strict({ nodeId, replicaId: count }))
/** The fields that identify a shard. Topic id 0 stands for the metadata shard. */
const shard = { topicId, partition: count }

// ── topics ─────────────────────────────────────────────────────────────────────────────────────

const createTopic = withKind('create-topic', {
  name: s.text,
  replicas: count,
  config: topicConfigSchema,
  placement: s.list(places),
})

const alterTopic = withKind('alter-topic', {
  /** The desired number of replicas per partition. If it is absent, the number does not change. */
  replicas: s.optionalOrUndefined(count),
  topicId,
  /** The topic's complete new options, not only the changed ones. */
  config: topicConfigSchema,
})

/** Adds empty partitions to a topic, until it has `partitions` of them. Needs feature level 7. */
const growTopic = withKind('grow-topic', {
  topicId,
  partitions: count,
  /** The number of restores from a backup that the topic has gone through. */
  restores: count,
  /** The replicas of the added partitions. */
  placement: s.list(places),
})

/** Deletes the topic that has both this name and this id. If `topicId` is 0, only the name must match. */
const deleteTopic = withKind('delete-topic', { name: s.text, topicId })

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
  zone: s.optional(s.matching(zonePattern, 'a zone name')),
})

/**
 * Records the address that a node advertises to Kafka clients, which is empty if it no longer serves them. If the node
 * has no broker id, all nodes without one get theirs. Like `register-node`, it checks `incarnation`. Needs feature level 7.
 */
export const kafkaAddressSchema = withKind('set-kafka-address', { nodeId, incarnation, address })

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
  voters: s.list(count),
  learners: s.list(count),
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
  voters: s.list(nodeId),
  learners: s.list(nodeId),
})

/**
 * Reports that a node has deleted replicas from its disk. The tombstone that ordered the deletion is removed once
 * all its replicas are reported.
 */
const confirmDrop = withKind('confirm-drop', {
  nodeId,
  topicId,
  /** The deleted replica. If it is absent, the command covers all of the node's replicas of a deleted topic. */
  replicaId: s.optional(count),
})

// ── the whole cluster ──────────────────────────────────────────────────────────────────────────

const allocateProducerIds = withKind('allocate-producer-ids', { nodeId, count })

/** Makes the metadata leader move replicas and preferred leaders until they are spread evenly. */
export const rebalancingSchema = withKind('set-rebalancing', { on: s.flag })

/** Turns load shedding on or off: topics less important than `below` refuse records. Needs feature level 5. */
export const degradeSchema = withKind('degrade', { below: s.oneOf('normal', 'high', 'off') })

/** Records the time of the cut of a backup that is complete. Needs feature level 7. */
export const backupTimeSchema = withKind('set-backup-time', { timeMs: count })

/** Raises the cluster's feature level (see level.ts). */
const setLevel = withKind('set-level', {
  level: count,
  /**
   * The nodes that have recorded the new level in their data directories. Older versions that do not support the level
   * can no longer open those directories.
   */
  prepared: s.list(s.strict({ nodeId, incarnation: s.text })),
})

// ── groups ─────────────────────────────────────────────────────────────────────────────────────

const name = s.satisfying(s.text, validGroupName, 'a group name')

const joinFields = {
  name,
  /** The name or pattern that the member consumes. */
  pattern: s.satisfying(s.text, validTopicPattern, 'a topic name or pattern'),
  /** The topic at which to register the group. If it is absent, the join only stores the pattern. */
  topicId: s.optional(topicId),
  from: startSchema,
  settings: settingsSchema,
  /** If true, the join does not change the settings at topics where the group is already registered. */
  keepSettings: s.flag,
  /** What the proposing node knew about the group's members. Needs feature level 6. */
  context: s.optional(joinContextSchema),
}

/**
 * Registers the group at one topic, or changes its settings there. From feature level 6 on, it changes the settings at
 * all of the group's topics that match `pattern`.
 */
const joinGroup = withKind('join-group', joinFields)

/** Registers the group at the dead-letter topic of another group. Needs feature level 4. */
const joinLetters = withKind('join-letters', {
  ...joinFields,
  pattern: s.satisfying(s.text, isLetterTopic, 'a dead-letter topic'),
})

/** Reports which of a group's `SettingsSet`s at one topic are still used by its members. Needs feature level 6. */
const reviewSettings = withKind('review-settings', {
  name,
  topicId,
  /** The revision of the group record that was reviewed. If the record has changed since, the command does nothing. */
  revision: s.integer,
  /** For each set in the group record's `history.sets`, in the same order: whether members still use it. */
  states: s.list(setStateSchema),
  /** If set, a filter that this command replaces is protected although its set is `gone`. It needs feature level 8. */
  protectsReplaced: s.optional(s.oneOf(true)),
})

const orderGroup = withKind('order-group', { name, topicId, orderBy: orderBySchema })

/**
 * Reserves a share of the group's rate limit for replayed dead letters. The leader of `$dlq.<group>` turns this on
 * while any replayed record is waiting to be acknowledged. Needs feature level 4.
 */
const shareRate = withKind('share-rate', { name, topicId, shares: s.flag })

export const groupSchemas = [
  joinGroup,
  joinLetters,
  reviewSettings,
  orderGroup,
  shareRate,
  // A pause applies to all topics of the group, including those that it joins later.
  withKind('pause-group', { name, paused: s.flag }),
  // The leader turns `remove-group` into `remove-group-and-letters` if the group has a dead-letter topic.
  withKind(['remove-group', 'remove-group-and-letters'], { name }),
] as const

const kafkaName = s.satisfying(s.text, validKafkaGroupName, 'the name of a Kafka group')

/** The commands that add a Kafka group to the name space of groups, and remove it. They need feature level 7. */
export const kafkaGroupSchemas = [
  withKind('register-kafka-group', { name: kafkaName, topicId }),
  // Without `topicId`, the group is unregistered from all its topics.
  withKind('unregister-kafka-group', { name: kafkaName, topicId: s.optional(topicId) }),
] as const

const groupKinds = new Set(groupSchemas.flatMap(({ properties }) => properties?.['kind']?.enum))

export function isGroupCommand(command: { readonly kind: string }): command is GroupCommand {
  return groupKinds.has(command.kind)
}

// ── users and the lock ─────────────────────────────────────────────────────────────────────────

const userName = s.matching(userNamePattern, 'a user name')
/**
 * The index of the proposing node's access table. The changed table gets a higher one, so that it wins on every node
 * even if the metadata log has lost entries, as it can when an operator gives a node up.
 */
const seenIndex = count
/** True if that table is locked. The lock then survives the loss of the entry that set it. */
const seenLocked = s.optionalOrUndefined(s.flag)

/** Creates or changes a user. It revokes before it grants, and adds a credential before it finishes a rotation. */
const setUser = withKind('set-user', {
  seenIndex,
  seenLocked,
  name: userName,
  create: s.flag,
  role: s.optionalOrUndefined(s.oneOf(...roles, 'none')),
  grant: s.list(s.verbatim(grant)),
  revoke: s.list(s.verbatim(grant)),
  credential: s.optionalOrUndefined(s.verbatim(verifier)),
  finishRotation: s.flag,
  cancelRotation: s.optionalOrUndefined(s.flag),
  quota: s.optionalOrUndefined(s.verbatim(quotaChange)),
})

/** One step of `alter-users`. Its parts are applied in the order of its fields. */
const userAlteration = s.strict({
  name: userName,
  /**
   * If this is set, the step is for the user who logs in with this certificate id. If nobody does, the user `name` is
   * created with it.
   */
  certificate: s.optional(s.text),
  /** Grants that are replaced by their parts if the user has them, so that one of the parts can be revoked. */
  split: s.optional(
    s.list(s.strict({ whole: storedGrantSchema, parts: s.list(storedGrantSchema) })),
  ),
  /** A grant that the user does not have is ignored. */
  revoke: s.optional(s.list(storedGrantSchema)),
  grant: s.optional(s.list(storedGrantSchema)),
  deleteScram: s.optional(s.list(scramHashSchema)),
  /** Invariant: it has at most one verifier for each hash. */
  setScram: s.optional(s.list(scramVerifierSchema)),
  quota: s.optional(s.verbatim(quotaChange)),
})

/**
 * Applies all steps of a Kafka request, or none. As in Kafka, a user exists while something is stored about it, so the
 * command creates and removes users by itself. Requests that run in parallel therefore need no order.
 */
const alterUsers = withKind('alter-users', {
  seenIndex,
  seenLocked,
  users: s.list(userAlteration),
  defaultQuota: s.optional(s.verbatim(quotaChange)),
})

/** The commands that change the access table. They need feature level 6. Quotas and `alter-users` need level 8. */
export const accessSchemas = [
  setUser,
  withKind('remove-user', { seenIndex, seenLocked, name: userName }),
  withKind('set-lock', { seenIndex, seenLocked, locked: s.flag }),
  withKind('set-default-quota', { seenIndex, seenLocked, quota: s.verbatim(quotaChange) }),
  alterUsers,
] as const

const accessKinds = new Set(accessSchemas.flatMap(({ properties }) => properties?.['kind']?.enum))

export function isAccessCommand(command: { readonly kind: string }): command is AccessCommand {
  return accessKinds.has(command.kind)
}

// ── all commands ───────────────────────────────────────────────────────────────────────────────

const commandSchema = s.tagged('kind', [
  createTopic,
  alterTopic,
  growTopic,
  deleteTopic,
  markSchema,
  closeTopic,
  registerNode,
  setAddress,
  zoneSchema,
  kafkaAddressSchema,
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
  ...kafkaGroupSchemas,
  ...accessSchemas,
])

export type MetadataCommand = ValueOf<typeof commandSchema>
export type GroupCommand = ValueOf<(typeof groupSchemas)[number]>
export type AccessCommand = ValueOf<(typeof accessSchemas)[number]>
export type SetUser = ValueOf<typeof setUser>
export type UserAlteration = ValueOf<typeof userAlteration>
export type AlterUsers = ValueOf<typeof alterUsers>
export type JoinGroup = ValueOf<typeof joinGroup | typeof joinLetters>
export type SetRebalancing = ValueOf<typeof rebalancingSchema>
export type CreateTopic = ValueOf<typeof createTopic>
export type AlterTopic = ValueOf<typeof alterTopic>
export type GrowTopic = ValueOf<typeof growTopic>
export type DeleteTopic = ValueOf<typeof deleteTopic>
export type CloseTopic = ValueOf<typeof closeTopic>
export type RegisterNode = ValueOf<typeof registerNode>
export type SetAddress = ValueOf<typeof setAddress>
export type SetZone = ValueOf<typeof zoneSchema>
export type SetKafkaAddress = ValueOf<typeof kafkaAddressSchema>
export type AddNode = ValueOf<typeof addNode>
export type ReplaceNode = ValueOf<typeof replaceNode>
export type RemoveNode = ValueOf<typeof removeNode>
export type ForgetNode = ValueOf<typeof forgetNode>
export type ChangeReplicas = ValueOf<typeof changeReplicas>
export type ReplicasChanged = ValueOf<typeof replicasChanged>
export type ReplaceReplica = ValueOf<typeof replaceReplica>
export type SetMetadataVoters = ValueOf<typeof setMetadataVoters>
export type ConfirmDrop = ValueOf<typeof confirmDrop>
export type AllocateProducerIds = ValueOf<typeof allocateProducerIds>
export type SetLevel = ValueOf<typeof setLevel>
export type ReviewSettings = ValueOf<typeof reviewSettings>
export type OrderGroup = ValueOf<typeof orderGroup>
export type ShareRate = ValueOf<typeof shareRate>

const encoder = new TextEncoder()
const decoder = new TextDecoder('utf-8', { fatal: true })

/**
 * Encodes a command for the log. Throws QUORATE_INVALID_ARGUMENT if it is invalid, so that the log never contains a
 * command that cannot be decoded.
 */
export function encodeCommand(command: MetadataCommand): Uint8Array {
  const data = readValue(commandSchema, command)
  if (data instanceof Mismatch)
    throw new QuorateError('QUORATE_INVALID_ARGUMENT', data.describe('the command'))
  return encoder.encode(JSON.stringify('config' in data ? toReleasedCommand(data) : data))
}

/** Throws a plain Error if the bytes are not a command that this version knows. */
export function decodeCommand(bytes: Uint8Array): MetadataCommand {
  const parsed = readValue(commandSchema, fromReleasedCommand(JSON.parse(decoder.decode(bytes))))
  if (parsed instanceof Mismatch) throw new Error(`invalid metadata command: ${parsed.describe()}`)
  return parsed
}
