// The state machine of the metadata shard. It holds the topics, groups and nodes, the desired placement of
// replicas and the counter of producer ids. It is pure, and metadata-actor.ts runs it on every node. Commands
// are implemented in execute.ts, and queries in views.ts. The machine does not record who leads a partition,
// because only the partition's own Raft replicas decide that.
import { type ClusterMember, joinChunks } from '@quorate/protocol'
import { kafkaTopicName } from '@quorate/protocol/private'
import type { LogPoint } from '@quorate/raft'
import { limits } from '../limits/limits.ts'
import { MachineDisagreement } from '../replication/disagreement.ts'
import { LogProgress, type RollPoint, type SegmentRule } from '../replication/log-progress.ts'
import { decodeLogStart, type LogStart } from '../replication/log-start.ts'
import type { DesiredConfiguration, ReplicaPlace } from '../replication/places.ts'
import { EntryType, type LogEntry, metadataShard, type ShardId } from '../storage/log/log-entry.ts'
import { decodeCommand, type MetadataCommand } from './commands.ts'
import { execute } from './execute.ts'
import type { MetadataChange } from './execution.ts'
import type { GroupRecord } from './group-record.ts'
import { decodeMetadata, encodeMetadata } from './machine-codec.ts'
import type {
  CommandReply,
  MetadataState,
  NodeRecord,
  RememberedRequest,
  TopicMetadata,
} from './state.ts'
import {
  type Assignment,
  assignmentOf,
  assignmentsOf,
  type DropOrder,
  desiredOf,
  dropOrdersOf,
  isGoneForGood,
  placesOf,
  sortedNodes,
} from './views.ts'

export type { MetadataChange } from './execution.ts'
export type { CommandReply, NodeRecord, Tombstone, TopicMetadata, TopicPartition } from './state.ts'
export type { Assignment, DropOrder } from './views.ts'

export interface MetadataResult {
  readonly index: number
  /** True if a segment of the metadata log ends with this entry. */
  readonly roll: boolean
  /** The new log start, if the entry moved it. */
  readonly logStart?: LogStart
  /** The reply, if the entry is a command. */
  readonly reply?: CommandReply
  /** True if the request id was seen before. The command then did nothing, and `reply` is the first reply. */
  readonly repeated?: boolean
  /** What the command changed, if other code has to react to it. */
  readonly change?: MetadataChange
}

const segmentRule: SegmentRule = {
  segmentBytes: limits.metadataSegmentBytes,
  segmentMs: Number.MAX_SAFE_INTEGER,
}

/** The metadata commands that change nothing that a partition's replica depends on. They do not raise `settingsIndex`. */
const bookkeeping: ReadonlySet<MetadataCommand['kind']> = new Set([
  'allocate-producer-ids',
  'set-backup-time',
])

export class MetadataMachine {
  readonly #log: LogProgress
  /** The current metadata. Callers may read it, but only `apply` may modify it. */
  readonly state: MetadataState
  #settingsIndex: number

  constructor(state: MetadataState, log: LogProgress = new LogProgress(segmentRule)) {
    this.state = state
    this.#log = log
    this.#settingsIndex = log.applied.index
  }

  /**
   * Rebuilds a machine from a snapshot. Throws QUORATE_STORAGE_DAMAGED or QUORATE_FORMAT_VERSION if it is
   * unreadable.
   */
  static restore(bytes: Uint8Array): MetadataMachine {
    const { state, log } = decodeMetadata(bytes)
    return new MetadataMachine(state, new LogProgress(segmentRule, log))
  }

  /** Encodes the state. Replicas that have applied the same entries return the same bytes. */
  snapshot(): Uint8Array {
    return encodeMetadata(this.state, this.#log.state())
  }

  // ── log ────────────────────────────────────────────────────────────────────────────────────

  get applied(): LogPoint {
    return this.#log.applied
  }
  /**
   * An index after which no applied entry has changed anything that a replica depends on. Work that visits every replica
   * follows this index instead of `applied`, so that a backup or a new producer does not cause it.
   */
  get settingsIndex(): number {
    return this.#settingsIndex
  }
  get logStart(): RollPoint {
    return this.#log.logStart
  }
  /** The end points of the closed segments that follow the log start, oldest first. */
  get rolls(): readonly RollPoint[] {
    return this.#log.rolls
  }
  get lastRoll(): RollPoint {
    return this.#log.lastRoll
  }
  /** The total payload size of all entries ever applied. */
  get logBytes(): number {
    return this.#log.logBytes
  }
  get lastAppendTimeMs(): number {
    return this.#log.lastAppendTimeMs
  }
  /** Always 0, because the metadata log has no records. */
  get lastRecordsTimeMs(): number {
    return this.#log.lastRecordsTimeMs
  }
  /** Always 0, because the metadata log has no offsets. */
  get nextOffset(): number {
    return this.#log.nextOffset
  }

  // ── views ──────────────────────────────────────────────────────────────────────────────────

  get clusterId(): string {
    return this.state.clusterId
  }
  /** Returns all topics, sorted by name. */
  topics(): TopicMetadata[] {
    return this.state.topics.sorted()
  }
  /**
   * Returns true if the topic has been deleted. A topic's id is the index of the entry that created it, so a missing
   * topic with an id above the applied index may only be too new for this replica.
   */
  isDeleted(topicId: number): boolean {
    return topicId <= this.applied.index && this.topicById(topicId) === undefined
  }
  /** Returns the topics that clients can name, which are all but `$kafka`, sorted by name. */
  clientTopics(): TopicMetadata[] {
    return this.topics().filter(({ name }) => name !== kafkaTopicName)
  }
  /** Finds a topic by its name. It never returns `$kafka`, because the name may come from a client. */
  topicByName(name: string): TopicMetadata | undefined {
    if (name === kafkaTopicName) return undefined
    const topicId = this.state.topicIds.get(name)
    return topicId === undefined ? undefined : this.state.topics.get(topicId)
  }
  topicById(topicId: number): TopicMetadata | undefined {
    return this.state.topics.get(topicId)
  }
  groupById(groupId: number): GroupRecord | undefined {
    return this.state.groups.records.get(groupId)
  }
  groupOf(name: string, topicId: number): GroupRecord | undefined {
    return this.state.groups.recordOf(name, topicId)
  }
  /** Returns the topic's group records, with the oldest first. The result can be iterated only once. */
  groupsOfTopic(topicId: number): Iterable<GroupRecord> {
    return this.state.groups.ofTopic(topicId)
  }
  /**
   * Returns a number that changes whenever a group of the topic is added, changed or removed. It starts at 0.
   */
  groupsRevisionOf(topicId: number): number {
    return this.state.groups.revisionOf(topicId)
  }
  /** Returns the desired Raft configuration of a partition or of the metadata shard. */
  desiredOf(shard: ShardId): DesiredConfiguration | undefined {
    return desiredOf(this.state, shard)
  }
  /** Returns true if the replica will certainly never run again. */
  isGoneForGood(shard: ShardId, replicaId: number): boolean {
    return isGoneForGood(this.state, shard, replicaId)
  }
  /** Returns a shard's desired replicas, those being removed, and possibly its initial ones. See `placesOf`. */
  replicasOf(shard: ShardId): readonly ReplicaPlace[] {
    return placesOf(this.state, shard)
  }
  /** Returns all replicas of the metadata shard, including those being removed. */
  metadataReplicas(): readonly ReplicaPlace[] {
    return this.replicasOf(metadataShard)
  }
  /** Returns the desired replicas of a partition, with the preferred leader first. */
  membersOf({ topicId, partition }: ShardId): readonly ReplicaPlace[] | undefined {
    return this.topicById(topicId)?.partitions[partition]?.replicas
  }
  /** Returns all nodes, sorted by id. */
  nodes(): NodeRecord[] {
    return sortedNodes(this.state)
  }
  /** Returns all nodes in the form in which a cluster plan records them, sorted by id. */
  members(): ClusterMember[] {
    const replicas = this.metadataReplicas()
    return this.nodes().map(({ nodeId, incarnation, address, sinceIndex }) => ({
      id: nodeId,
      incarnation,
      address,
      metadataReplicaId: replicas.find((place) => place.nodeId === nodeId)?.replicaId ?? 0,
      sinceIndex,
    }))
  }
  nodeById(nodeId: string): NodeRecord | undefined {
    return this.state.nodes.get(nodeId)
  }
  /** Returns the replicas that the node must host. */
  assignmentsOf(nodeId: string): Assignment[] {
    return assignmentsOf(this.state, nodeId)
  }
  /** Returns the replica of this partition that the node must host, if there is one. */
  assignmentOf(shard: ShardId, nodeId: string): Assignment | undefined {
    return assignmentOf(this.state, shard, nodeId)
  }
  /** Returns the replicas that the node must delete and has not yet reported as deleted. */
  dropOrdersOf(nodeId: string): DropOrder[] {
    return dropOrdersOf(this.state, nodeId)
  }

  // ── apply ──────────────────────────────────────────────────────────────────────────────────

  /** Applies the next committed entry. If it throws MachineDisagreement, nothing has changed. */
  apply(entry: LogEntry): MetadataResult {
    this.#log.check(entry)
    switch (entry.type) {
      case EntryType.termStart:
      case EntryType.configuration:
        return this.#advance(entry)
      case EntryType.metadata:
        return this.#applyCommand(entry)
      case EntryType.logStart:
        return this.#applyLogStart(entry)
      case EntryType.records:
        break
    }
    throw new MachineDisagreement(entry.index, `type ${entry.type} is not valid for metadata`)
  }

  #applyCommand(entry: LogEntry): MetadataResult {
    const command = decoded(entry, (each) => decodeCommand(joinChunks(each.payload)))
    const { requestId } = command
    const answered = this.#answerTo(requestId)
    if (answered !== undefined) {
      return { ...this.#advance(entry), reply: answered.reply, repeated: true }
    }
    const { reply, change } = execute(this.state, command, entry)
    if (!bookkeeping.has(command.kind)) this.#settingsIndex = entry.index
    this.#remember({ requestId, index: entry.index, reply })
    const result = { ...this.#advance(entry), reply }
    return change === undefined ? result : { ...result, change }
  }

  #applyLogStart(entry: LogEntry): MetadataResult {
    const logStart = decoded(entry, (each) => decodeLogStart(each.payload))
    this.#log.checkLogStart(entry, logStart)
    const moved = this.#log.begin(logStart)
    const result = this.#advance(entry)
    return moved ? { ...result, logStart } : result
  }

  #advance(entry: LogEntry): MetadataResult {
    const roll = this.#log.advance(entry, this.#log.nextOffset, false)
    return { index: entry.index, roll }
  }

  #answerTo(requestId: string): RememberedRequest | undefined {
    const remembered = this.state.requests.get(this.#requester(requestId))
    return remembered?.find((each) => each.requestId === requestId)
  }

  #remember(answer: RememberedRequest): void {
    const { requests } = this.state
    const requester = this.#requester(answer.requestId)
    const earlier = requests.get(requester) ?? []
    requests.set(requester, [...earlier.slice(1 - limits.rememberedRequestsMax), answer])
  }

  /**
   * Returns the key under which `state.requests` stores a request: the node id with which `requestId` begins. All
   * requests from unknown nodes share the key '', so that the map cannot grow without limit.
   */
  #requester(requestId: string): string {
    const nodeId = requestId.slice(0, Math.max(0, requestId.indexOf('/')))
    return this.state.nodes.has(nodeId) ? nodeId : ''
  }
}

function decoded<Value>(entry: LogEntry, decode: (entry: LogEntry) => Value): Value {
  try {
    return decode(entry)
  } catch (cause) {
    throw new MachineDisagreement(entry.index, 'its payload cannot be decoded', cause)
  }
}
