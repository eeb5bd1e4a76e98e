// The public admin API, with one method for each operation. A method checks its arguments and sends its
// request through call.ts. Longer checks, and procedures of several requests, are in the files beside
// this one.
import type {
  AlterRequest,
  CanStopReply,
  CanStopZoneReply,
  ClusterStatus,
  DeadLetter,
  Decision,
  DegradeReply,
  DegradeRequest,
  DeleteReply,
  Diagnosis,
  GiveUpReply,
  GroupDescription,
  GroupReset,
  GroupSummary,
  InFlightRecord,
  InFlightRequest,
  MemberDescription,
  MoveReply,
  NodeAddReply,
  ParkedRecord,
  RebalanceReply,
  RecordTrace,
  TopicDescription,
  TopicSummary,
  TransactionSummary,
  Verb,
} from '@quorate/protocol'
import { QuorateError } from '@quorate/protocol'
import {
  type DelayedRecord,
  kafkaTopicName,
  nodeRequester,
  operationSender,
  sizeLevel,
} from '@quorate/protocol/private'
import {
  anyGroupName,
  checkOneOf,
  flag,
  groupName,
  invalid,
  isGiven,
  positionOf,
  shown,
  stepMsOfRate,
  text,
  wholeNumber,
} from '../common/arguments.ts'
import {
  type CallSettings,
  callSettings,
  checkOptions,
  type KnownOptions,
} from '../common/options.ts'
import type { ClientCore } from '../core/client-core.ts'
import type { VerbCall } from '../core/cluster/calls.ts'
import { topicName } from '../records/topic.ts'
import { partitionList } from '../stream/stream.ts'
import { adminCall, allPages, timeLeft } from './call.ts'
import {
  type DeadLetterActionOptions,
  type DeadLetterSelector,
  deadLetterAction,
  deadLetterDeletion,
  listDeadLetters,
  takeDeadLetters,
} from './dead-letters.ts'
import { declareTopic } from './declare-topic.ts'
import { type ListDelayedOptions, listDelayed } from './delayed.ts'
import {
  byName,
  checkKeepsMarks,
  describeGroup,
  describeMembers,
  type ResetGroupOptions,
  resetRequest,
  warnOfRepeatedWork,
  worstFirst,
} from './groups.ts'
import {
  type ForwardOptions,
  type ParkOptions,
  type RecordSelector,
  type ReplayParkedOptions,
  type SelectionOptions,
  selectionOf,
} from './selection.ts'
import { listParked, runSelection } from './selection-run.ts'
import {
  alterable,
  checkSame,
  checkUnderstood,
  type TopicSettings,
  topicRequest,
} from './topic-settings.ts'
import { awaitUpgrade, findOrCreate, matchingTopics, partitionsOf } from './topics.ts'
import { findTraced, type TraceOptions } from './trace.ts'
import { checkTransaction, decideTransaction, listTransactions } from './transactions.ts'

/** Options of `admin.createTopic`. */
export interface CreateTopicOptions extends CallSettings, TopicSettings {
  /**
   * Returns the existing topic instead of failing if the name is taken. The call still rejects with
   * QUORATE_TOPIC_EXISTS if a setting that you gave differs from the topic's. Default: false.
   */
  readonly ifNotExists?: boolean
}

/** Options of `admin.declareTopic`. In an existing topic, settings that you leave out keep their current values. */
interface DeclareTopicOptions extends CallSettings, TopicSettings {
  /** Also makes the changes that can delete data, such as a shorter retention. Default: false. */
  readonly allowDataLoss?: boolean
}

/** Options of `admin.alterTopic`. Settings that you leave out keep their current values. */
export interface AlterTopicOptions extends CallSettings, TopicSettings {
  /**
   * Adds partitions even if the topic remembers idempotency keys or is used by clients of an earlier release. A
   * repeated send can then be stored twice, and those clients fail. Default: false.
   */
  readonly force?: boolean
}

/** Options of `admin.deleteTopic`. */
interface DeleteTopicOptions extends CallSettings {
  /**
   * Deletes a topic that is stuck in `closing` because one of its partitions is permanently lost. If the
   * topic has coordinated a committed transaction, any records of that transaction that are not yet readable
   * in other topics are lost. The call then emits the process warning QUORATE_DATA_AT_RISK. Default: false.
   */
  readonly force?: boolean
}

/** Options of `admin.offsets`. */
export interface OffsetsOptions extends CallSettings {
  /**
   * The position to look up. `'earliest'` is the oldest record, and `'latest'` is the offset that the
   * next record will get. `{ time }` is the first record that was appended at or after that time, or
   * `'latest'` if there is none. With `byTimestamp: true`, the time is compared with each record's own timestamp.
   */
  readonly at: 'earliest' | 'latest' | { readonly time: Date; readonly byTimestamp?: boolean }
  /** The numbers of the partitions to look up. Default: all partitions. */
  readonly partitions?: readonly number[]
}

/** Options of `admin.giveUpNode`. */
export interface GiveUpNodeOptions extends CallSettings {
  /**
   * The node's incarnation, as `clusterStatus` shows it. If you give it, the call fails when the node
   * has been replaced in the meantime.
   */
  readonly incarnation?: string
}

/** Options of `admin.addNode`. */
export interface AddNodeOptions extends CallSettings {
  /** The id of the node. */
  readonly node: string
  /**
   * Identifies the node's data directory. Use 16 new random hex digits for each added or replaced node.
   */
  readonly incarnation: string
  /** The address of the node, as `host:port`. */
  readonly address: string
}

/** Options of `admin.replaceNode`. */
export interface ReplaceNodeOptions extends Omit<AddNodeOptions, 'address'> {
  /** The new address of the node, as `host:port`. By default the node keeps its address. */
  readonly address?: string
  /**
   * Decides what happens if the old node is running, or a partition has no quorum without it. With `false`, the call
   * rejects, which needs feature level 8. With `true`, nothing is checked. By default, the node is replaced with a warning.
   */
  readonly force?: boolean
}

/** Options of `admin.rebalance`. */
export interface RebalanceOptions extends CallSettings {
  /** Returns the planned moves without starting them. Default: false. */
  readonly dryRun?: boolean
}

/** An offset in one partition, as returned by `admin.offsets`. */
export interface PartitionOffset {
  /** The number of the partition. */
  readonly partition: number
  /** The offset at the requested position. */
  readonly offset: number
  /**
   * The ranges of offsets that restores from a backup have skipped, each from `from` up to, but not including, `to`.
   * Subtract them when you count the records between two offsets. It is absent if there are none.
   */
  readonly gaps?: readonly { readonly from: number; readonly to: number }[]
}

const creation: KnownOptions<CreateTopicOptions> = {
  ...callSettings,
  ...alterable,
  ifNotExists: true,
}
const adding: KnownOptions<AddNodeOptions> = {
  ...callSettings,
  node: true,
  incarnation: true,
  address: true,
}

const givingUp: KnownOptions<GiveUpNodeOptions> = { ...callSettings, incarnation: true }

type TopicName = string | { readonly name: string }

/** The number of records that a call has processed. It can be too low if a reply was lost in a failover. */
type Counted = Promise<{ readonly count: number }>

const runOptions = ['dryRun', 'onProgress']

/**
 * Manages topics, groups, dead letters, transactions and nodes. It is available as `client.admin`.
 * Every method takes the options `timeout` and `signal`, and rejects with a `QuorateError` if the
 * cluster refuses the request or does not answer in time.
 */
export class Admin {
  readonly #core: ClientCore

  constructor(core: ClientCore) {
    this.#core = core
    // The command line reaches this method through `callOperation`. It is left out of the public type.
    const value = async (request: VerbCall<Verb>, options: CallSettings) =>
      adminCall(core, request, options)
    Object.defineProperty(this, operationSender, { value, configurable: true })
    Object.defineProperty(this, nodeRequester, { value: core.requestNode, configurable: true })
  }

  /**
   * Creates a topic, and resolves with its settings once the cluster has committed it. Rejects with
   * QUORATE_TOPIC_EXISTS if the name is taken, unless you set `ifNotExists`. If the connection is lost,
   * the error has `outcome: 'unknown'`, and you can try again with `ifNotExists`.
   */
  async createTopic(topic: TopicName, options: CreateTopicOptions = {}): Promise<TopicSummary> {
    const name = topicName(topic)
    checkOptions('createTopic', options, creation)
    const request = topicRequest(options)
    const ifNotExists = flag('ifNotExists', options.ifNotExists)
    const rest =
      'idempotencyWindowMs' in request ? await awaitUpgrade(this.#core, options) : options
    const reply = await (ifNotExists
      ? findOrCreate(this.#core, name, request, rest, (found) => {
          checkSame(found, request, options)
          return found
        })
      : adminCall(this.#core, { verb: 'create', topic: name, body: request }, rest))
    this.#core.topicCreated(name)
    checkUnderstood(reply, request)
    return reply
  }

  /**
   * Creates a topic or brings the given settings up to date, and resolves with all its settings. Every instance of a
   * service can call it at startup, and it is safe to repeat after an error.
   *
   * An existing topic keeps its `partitions` and `replicas`. Unless you set `allowDataLoss`, it also keeps each
   * setting whose change could delete data, such as a longer `retention`. The call then emits a warning, and succeeds.
   *
   * @example
   * await client.admin.declareTopic(orders, { partitions: 12, retention: '30d' })
   */
  async declareTopic(topic: TopicName, settings: DeclareTopicOptions = {}): Promise<TopicSummary> {
    const name = topicName(topic)
    checkOptions('declareTopic', settings, { ...callSettings, ...alterable, allowDataLoss: true })
    const request = topicRequest(settings)
    const allowDataLoss = flag('allowDataLoss', settings.allowDataLoss) === true
    return declareTopic(this.#core, { name, settings, request, allowDataLoss })
  }

  /**
   * Changes the given settings of a topic, and resolves with all its settings. Changing the retention also
   * adjusts `segmentBytes` and `segmentTime`, unless you have set them yourself. A new number of `replicas`
   * takes effect through moves in the background, which `clusterStatus` shows.
   *
   * A higher number of `partitions` adds empty partitions. Keys then move, so a key's new records can overtake its old
   * ones. Without `force`, the call rejects with QUORATE_TOPIC_IN_USE if the topic remembers idempotency keys or is
   * used by clients of an earlier release.
   */
  async alterTopic(topic: TopicName, options: AlterTopicOptions): Promise<TopicSummary> {
    const name = topicName(topic)
    checkOptions('alterTopic', options, { ...callSettings, ...alterable, force: true })
    const request = topicRequest(options)
    if (Object.keys(request).length === 0) {
      throw invalid(`alterTopic: nothing to change; it takes ${Object.keys(alterable).join(', ')}`)
    }
    const rest =
      'idempotencyWindowMs' in request ? await awaitUpgrade(this.#core, options) : options
    const body: AlterRequest = flag('force', options.force) ? { ...request, force: true } : request
    const reply = await adminCall(this.#core, { verb: 'alter', topic: name, body }, rest)
    checkUnderstood(reply, request)
    return reply
  }

  /**
   * Deletes a topic with all its records. The cluster first waits until the records of all committed
   * transactions that the topic coordinates are readable. If that takes too long, the call rejects with a
   * QUORATE_TIMEOUT that gives the reason. The topic then stays `closing` until the deletion completes by
   * itself.
   */
  async deleteTopic(topic: TopicName, options: DeleteTopicOptions = {}): Promise<DeleteReply> {
    checkOptions('deleteTopic', options, { ...callSettings, force: true })
    const name = topicName(topic)
    const force = flag('force', options.force)
    const body = force ? { force } : undefined
    const reply = await adminCall(this.#core, { verb: 'delete', topic: name, body }, options)
    this.#core.topicDeleted(name)
    return reply
  }

  /** Returns all topics with their settings. */
  async listTopics(options: CallSettings = {}): Promise<readonly TopicSummary[]> {
    checkOptions('listTopics', options, callSettings)
    return matchingTopics(this.#core, '>', options)
  }

  /**
   * Returns a topic's settings and the state of every replica. Rejects with QUORATE_UNKNOWN_TOPIC if
   * there is no such topic.
   */
  async describeTopic(topic: TopicName, options: CallSettings = {}): Promise<TopicDescription> {
    checkOptions('describeTopic', options, callSettings)
    const name = topicName(topic)
    return adminCall(this.#core, { verb: 'describe', topic: name }, options)
  }

  /**
   * Returns one offset for each partition. Depending on `at`, it is the offset of the oldest record, the offset
   * that the next record will get, or the first offset at or after a given time.
   */
  async offsets(topic: TopicName, options: OffsetsOptions): Promise<readonly PartitionOffset[]> {
    const name = topicName(topic)
    checkOptions('offsets', options, { ...callSettings, at: true, partitions: true })
    const at = positionOf('at', options.at)
    const partitions =
      partitionList(options.partitions) ?? (await partitionsOf(this.#core, name, options))
    const replies = partitions.map((partition) =>
      adminCall(this.#core, { verb: 'offsets', topic: name, body: { partition, at } }, options),
    )
    return (await Promise.all(replies)).map(({ partition, offset, gaps }) => ({
      partition,
      offset,
      ...(gaps && { gaps }),
    }))
  }

  /** Returns the state of the cluster's nodes and leaders, as the node that answers sees it. */
  async clusterStatus(options: CallSettings = {}): Promise<ClusterStatus> {
    checkOptions('clusterStatus', options, callSettings)
    return adminCall(this.#core, { verb: 'status' }, options)
  }

  /**
   * Adds a node to the cluster, and returns the list of members to write into the new node's cluster plan
   * file. The command `quorate cluster add-node` does the same, and also takes care of that file.
   */
  async addNode(request: AddNodeOptions): Promise<NodeAddReply> {
    checkOptions('addNode', request, adding)
    const body = {
      node: text('node', request.node),
      incarnation: text('incarnation', request.incarnation),
      address: text('address', request.address),
    }
    return adminCall(this.#core, { verb: 'node-add', body }, request)
  }

  /**
   * Replaces a node that has lost its data directory, so that it can rejoin empty under a new
   * incarnation. Once it succeeds, the old data directory can never rejoin the cluster. Returns the list of
   * members to write into the node's cluster plan file.
   *
   * Pass `force: false`, so that the call rejects with QUORATE_NODE_ALIVE if the old node is running, and with
   * QUORATE_DATA_AT_RISK if a partition has no quorum without it. Otherwise these cases only cause a process warning.
   */
  async replaceNode(request: ReplaceNodeOptions): Promise<NodeAddReply> {
    checkOptions('replaceNode', request, { ...adding, force: true })
    const { node, incarnation, address, force } = request
    const body = {
      node: text('node', node),
      incarnation: text('incarnation', incarnation),
      ...(isGiven(address) ? { address: text('address', address) } : {}),
      ...(isGiven(force) ? { force: flag('force', force) } : {}),
    }
    if (body.force !== false) return adminCall(this.#core, { verb: 'node-replace', body }, request)
    // A node of an earlier version would ignore `force`, and replace the node unchecked.
    const leftMs = timeLeft(this.#core, request)
    const { level = 1 } = await adminCall(this.#core, { verb: 'status' }, request)
    if (level < sizeLevel) {
      const detail = `force: false needs feature level ${sizeLevel}, but the cluster has level ${level}; use quorate cluster replace-node`
      throw new QuorateError('QUORATE_UNSUPPORTED', detail)
    }
    // The node waits for elections before it refuses.
    const call = { verb: 'node-replace', body, slow: true } as const
    return adminCall(this.#core, call, { ...request, timeout: leftMs() })
  }

  /**
   * Starts to move all replicas off a node and to remove it from the cluster. The call does not wait
   * for that: `clusterStatus` shows when the node has left.
   */
  async removeNode(node: string, options: CallSettings = {}): Promise<void> {
    checkOptions('removeNode', options, callSettings)
    const body = { node: text('node', node) }
    await adminCall(this.#core, { verb: 'node-remove', body }, options)
  }

  /**
   * Declares that a node's disk is permanently lost. Use it when `replaceNode` cannot work because the
   * metadata log has no leader. The reachable nodes then refuse that node, and their shards stop
   * waiting for it. Fails while any of these nodes is still connected to the lost one. The reply lists which
   * nodes have recorded the decision, and which could not be reached. If a partition has no quorum without the
   * node, the call emits the process warning QUORATE_DATA_AT_RISK.
   */
  async giveUpNode(node: string, options: GiveUpNodeOptions = {}): Promise<GiveUpReply> {
    checkOptions('giveUpNode', options, givingUp)
    const { incarnation } = options
    const body = {
      node: text('node', node),
      ...(isGiven(incarnation) ? { incarnation: text('incarnation', incarnation) } : {}),
    }
    return adminCall(this.#core, { verb: 'node-give-up', body }, options)
  }

  /**
   * Starts to move a partition's replicas to the given nodes, and returns without waiting. The move is
   * complete when `describeTopic` shows no replica in `removing`.
   */
  async movePartition(
    topic: TopicName,
    partition: number,
    replicas: readonly string[],
    options: CallSettings = {},
  ): Promise<MoveReply> {
    checkOptions('movePartition', options, callSettings)
    if (!Array.isArray(replicas) || replicas.length === 0)
      throw invalid(`replicas is ${shown(replicas)}, not a list of nodes`)
    const body = {
      partition: wholeNumber('partition', partition),
      replicas: replicas.map((node) => text('replicas', node)),
    }
    const name = topic === kafkaTopicName ? topic : topicName(topic)
    return adminCall(this.#core, { verb: 'move', topic: name, body }, options)
  }

  /**
   * Starts to spread replicas and preferred leaders evenly over the nodes, and returns the planned
   * moves. `clusterStatus` shows when they are complete.
   */
  async rebalance(options: RebalanceOptions = {}): Promise<RebalanceReply> {
    checkOptions('rebalance', options, { ...callSettings, dryRun: true })
    const body = { dryRun: flag('dryRun', options.dryRun) }
    return adminCall(this.#core, { verb: 'rebalance', body }, options)
  }

  /**
   * Checks whether a node can be stopped safely. The reply's `groups` lists the shards (partitions or
   * the metadata log) that would have no quorum without it.
   */
  async canStop(node: string, options: CallSettings = {}): Promise<CanStopReply> {
    checkOptions('canStop', options, callSettings)
    return adminCall(this.#core, { verb: 'can-stop', body: { node: text('node', node) } }, options)
  }

  /**
   * Checks whether all nodes of a zone can be stopped together. The reply's `groups` lists the shards that would have
   * no quorum without them. Fails with QUORATE_INVALID_ARGUMENT if no node is in that zone.
   */
  async canStopZone(zone: string, options: CallSettings = {}): Promise<CanStopZoneReply> {
    checkOptions('canStopZone', options, callSettings)
    const body = { zone: text('zone', zone) }
    return adminCall(this.#core, { verb: 'can-stop-zone', body }, options)
  }

  /**
   * Returns one entry for each group and topic, with its members and lag, sorted by name. A value that
   * is unknown is left out, never reported as 0.
   */
  async listGroups(options: CallSettings = {}): Promise<readonly GroupSummary[]> {
    checkOptions('listGroups', options, callSettings)
    const pages = await allPages(this.#core, { verb: 'group-list' }, options)
    return pages.flatMap(({ groups }) => groups).sort(byName)
  }

  /**
   * Returns a group's settings, partitions and members, with one entry for each topic that it consumes.
   */
  async describeGroup(
    group: string,
    options: CallSettings = {},
  ): Promise<readonly GroupDescription[]> {
    checkOptions('describeGroup', options, callSettings)
    return describeGroup(this.#core, group, options)
  }

  /**
   * Moves a group to another position in a topic, and returns the old and new offset of each partition.
   * The group may be running, but the results of its running handlers no longer count. Dead letters and parked
   * records are delivered again if they lie at or after the new position. The others are kept, and counted in `kept`.
   *
   * A consumer with a `store` does its database work again for every repeated message, unless you set `keepMarks`. If
   * such a consumer is connected and `keepMarks` is left out, the call emits a process warning.
   */
  async resetGroup(
    group: string,
    topic: TopicName,
    options: ResetGroupOptions,
  ): Promise<GroupReset> {
    const names = { group: anyGroupName(group), topic: topicName(topic) }
    const body = resetRequest(options)
    const leftMs = timeLeft(this.#core, options)
    const reset = (dryRun: boolean, settings: CallSettings): Promise<GroupReset> => {
      const request = { ...names, body: { ...body, dryRun }, repeatable: dryRun }
      return adminCall(this.#core, { verb: 'group-reset', ...request }, settings)
    }
    if (body.keepMarks !== true) {
      const done = await reset(body.dryRun === true, options)
      if (!body.dryRun && options.keepMarks !== false) warnOfRepeatedWork(this.#core, group, done)
      return done
    }
    const preview = await reset(true, options)
    checkKeepsMarks(preview)
    return body.dryRun === true ? preview : reset(false, { ...options, timeout: leftMs() })
  }

  /**
   * Stops delivery to all members of a group until `resumeGroup`. Messages that members have already
   * received are still handled.
   */
  async pauseGroup(group: string, options: CallSettings = {}): Promise<void> {
    checkOptions('pauseGroup', options, callSettings)
    await adminCall(this.#core, { verb: 'group-pause', group: groupName(group) }, options)
  }

  /** Resumes delivery to a group after `pauseGroup`. */
  async resumeGroup(group: string, options: CallSettings = {}): Promise<void> {
    checkOptions('resumeGroup', options, callSettings)
    await adminCall(this.#core, { verb: 'group-resume', group: groupName(group) }, options)
  }

  /**
   * Deletes a group with its positions and dead letters. Rejects with QUORATE_GROUP_IN_USE while it has
   * members.
   */
  async deleteGroup(group: string, options: CallSettings = {}): Promise<void> {
    checkOptions('deleteGroup', options, callSettings)
    await adminCall(this.#core, { verb: 'group-delete', group: anyGroupName(group) }, options)
  }

  /**
   * Returns the dead letters of a group that match the filter, newest first, each with its error and
   * value. `limit` is 100 by default. Fails while a partition has no leader. After 64 MiB of records above 1 MiB, further
   * big records are marked `large` and have no key, headers or value. Get each of those by its id, with `ids`.
   */
  async listDeadLetters(
    group: string,
    options: DeadLetterSelector & CallSettings & { readonly limit?: number } = {},
  ): Promise<readonly (DeadLetter & { readonly large?: true })[]> {
    return listDeadLetters(this.#core, group, options)
  }

  /**
   * Delivers the matching dead letters again, to their own group only, in their original order and with
   * a full set of attempts. Dead letters whose batch cannot be decoded stay in the queue. The call is
   * safe to repeat after an interruption, because none is replayed twice.
   *
   * Without `timeout`, the call runs for as long as it makes progress. The returned `count` can be too
   * low if a reply was lost in a failover.
   */
  async replayDeadLetters(group: string, options: DeadLetterActionOptions = {}): Counted {
    const body = deadLetterAction('replayDeadLetters', options)
    return takeDeadLetters(this.#core, 'dlq-replay', group, body, options)
  }

  /**
   * Discards the matching dead letters, and returns their `count`. Pass `{}` to discard all of them.
   * Their copies stay readable in `$dlq.<group>` until retention deletes them.
   */
  async deleteDeadLetters(group: string, options: DeadLetterActionOptions): Counted {
    const body = deadLetterDeletion(options)
    return takeDeadLetters(this.#core, 'dlq-delete', group, body, options)
  }

  /**
   * Copies the group's matching unsettled records to the topic `to`, settles them for this group, and
   * returns their `count`. It uses transactions, so it is safe to repeat after an interruption. The
   * copies keep their key, headers, timestamp and per-key order, and the header `q-origin` has the id
   * of the original. Without `timeout`, the call runs for as long as it makes progress.
   */
  async forwardGroup(group: string, options: ForwardOptions): Counted {
    const selection = selectionOf('forwardGroup', options, ['to', 'attempts', ...runOptions])
    if (!isGiven(options.to))
      throw invalid("forwardGroup needs a topic, e.g. { to: 'orders-late' }")
    return runSelection(this.#core, 'group-forward', group, selection, options, {
      to: topicName(options.to),
    })
  }

  /**
   * Sets the group's matching unsettled records aside, so that it continues without them, and returns
   * their `count`. Parking breaks per-key order: newer records with the same key are delivered while
   * the parked ones wait.
   *
   * Nothing is copied. Retention keeps parked records, as it keeps unsettled ones, until you call
   * `replayParked` or `dropParked`.
   */
  async parkGroup(group: string, options: ParkOptions = {}): Counted {
    const selection = selectionOf('parkGroup', options, ['attempts', ...runOptions])
    return runSelection(this.#core, 'group-park', group, selection, options)
  }

  /**
   * Delivers the matching parked records to their group, in their original order and with a full set of
   * attempts. Returns their `count`.
   */
  async replayParked(group: string, options: ReplayParkedOptions = {}): Counted {
    const selection = selectionOf('replayParked', options, ['rate', ...runOptions])
    const stepMs = isGiven(options.rate) ? stepMsOfRate(options.rate) : undefined
    return runSelection(this.#core, 'park-replay', group, selection, options, { stepMs })
  }

  /**
   * Discards the matching parked records, so that the group never receives them, and returns their
   * `count`. Pass `{}` to discard all of them.
   */
  async dropParked(group: string, options: SelectionOptions): Counted {
    const selection = selectionOf('dropParked', options, runOptions)
    return runSelection(this.#core, 'park-drop', group, selection, options)
  }

  /**
   * Returns the matching parked records, sorted by topic, partition and offset. `limit` is 100 by
   * default.
   */
  async listParked(
    group: string,
    options: RecordSelector & CallSettings & { readonly limit?: number } = {},
  ): Promise<readonly ParkedRecord[]> {
    const selection = selectionOf('listParked', options, ['limit'])
    const limit = wholeNumber('limit', options.limit ?? 100, 1)
    return listParked(this.#core, group, selection, limit, options)
  }

  /**
   * Sheds load: sends to topics whose importance is lower than `below` reject with QUORATE_DEGRADED,
   * until you call it with `below: 'off'`. Returns the cluster's state after the call. The cluster can
   * still be degraded after `'off'`, if a node is at one of its limits.
   */
  async degrade(options: DegradeRequest & CallSettings): Promise<DegradeReply> {
    checkOptions('degrade', options, { ...callSettings, below: true })
    const { below } = options
    checkOneOf('below', below, ['normal', 'high', 'off'])
    return adminCall(this.#core, { verb: 'degrade', body: { below } }, options)
  }

  /**
   * Explains why the backlogs of groups are growing, as `quorate doctor` does. Returns one entry for each
   * group and topic, the worst first, with the evidence and the commands to run. `name` limits the report to
   * one topic or group.
   */
  async diagnose(
    name?: string | { readonly name: string },
    options: CallSettings = {},
  ): Promise<readonly Diagnosis[]> {
    checkOptions('diagnose', options, callSettings)
    const body = isGiven(name)
      ? { name: text('name', typeof name === 'object' ? name.name : name) }
      : {}
    const pages = await allPages(this.#core, { verb: 'diagnose', body }, options)
    return pages.flatMap(({ diagnoses }) => diagnoses).sort(worstFirst)
  }

  /**
   * Returns what each member of a group reports: its handler times, its latest errors, and what its
   * running handlers are doing. Waits up to 3.5 seconds for reports that are newer than the call.
   */
  async describeMembers(
    group: string,
    options: CallSettings = {},
  ): Promise<readonly MemberDescription[]> {
    checkOptions('describeMembers', options, callSettings)
    return describeMembers(this.#core, group, options)
  }

  /**
   * Returns the group's records that are leased to a member or are waiting for a retry. `sort` is
   * `'attempts'` by default. `limit` is 100 by default, and at most 500.
   */
  async listInFlight(
    group: string,
    options: InFlightRequest & CallSettings = {},
  ): Promise<readonly InFlightRecord[]> {
    checkOptions('listInFlight', options, { ...callSettings, sort: true, limit: true })
    const sort = options.sort ?? 'attempts'
    checkOneOf('sort', sort, ['attempts', 'age'])
    const body = { sort, limit: wholeNumber('limit', options.limit ?? 100, 1, 500) }
    const request = { verb: 'group-inflight', group: anyGroupName(group), body } as const
    return (await adminCall(this.#core, request, options)).records
  }

  /**
   * Returns the topic's delayed records that readers cannot see yet, with the one that is due first at the
   * beginning. A value of more than 64 KiB is left out, and its record is marked `large`. Rejects with
   * QUORATE_NO_LEADER while a partition has no leader, so the list is never incomplete. With `id` or `timer`,
   * only that record's partition is asked.
   *
   * @example
   * const [next] = await client.admin.listDelayed(reminders, { limit: 1 })
   */
  async listDelayed(
    topic: TopicName,
    options: ListDelayedOptions = {},
  ): Promise<readonly DelayedRecord[]> {
    return listDelayed(this.#core, topicName(topic), options)
  }

  /**
   * Returns when and by whom a record was sent, and its state in each group. Select records by
   * `{ partition, offset }`, by `{ idempotencyKey }`, or by `{ key }`, which returns the newest first.
   * `{ id }` selects a delayed record that has not been delivered yet, and `{ timer }` one with that name.
   */
  async trace(topic: TopicName, options: TraceOptions): Promise<readonly RecordTrace[]> {
    const name = topicName(topic)
    const leftMs = timeLeft(this.#core, options ?? {})
    const target = { verb: 'trace', topic: name } as const
    const traces: RecordTrace[] = []
    for (const found of await findTraced(this.#core, name, options)) {
      const timed = { ...options, timeout: leftMs() }
      if ('groups' in found) traces.push(found)
      else traces.push(await adminCall(this.#core, { ...target, body: found }, timed))
    }
    return traces
  }

  /**
   * Returns the undecided transactions, oldest first, with one entry for each partition that holds
   * their records. Rejects with QUORATE_NO_LEADER while a partition has no leader, so the list is never
   * incomplete.
   * `state` limits the list to the `'open'` or the `'unanswered'` ones.
   */
  async listTransactions(
    options: CallSettings & { readonly state?: 'open' | 'unanswered' } = {},
  ): Promise<readonly TransactionSummary[]> {
    checkOptions('listTransactions', options, { ...callSettings, state: true })
    const { state } = options
    if (isGiven(state)) checkOneOf('state', state, ['open', 'unanswered'])
    return listTransactions(this.#core, { state: state ?? undefined }, options)
  }

  /**
   * Asks the producer group of a half message for its decision now, and returns that decision. A half message
   * in the state `'unanswered'` returns to `'open'`. The result is `'unknown'` if the producer does not know
   * the outcome, or if no producer answers in time. While the message is undecided, `id` may be a unique
   * suffix of at least 4 digits.
   */
  async checkTransaction(id: string, options: CallSettings = {}): Promise<Decision> {
    checkOptions('checkTransaction', options, callSettings)
    return checkTransaction(this.#core, id, options)
  }

  /**
   * Commits or rolls back a half message. The first decision is final, and the call returns it, even if
   * someone else made it. While the message is undecided, `id` may be a unique suffix of at least 4 digits.
   */
  async decideTransaction(
    id: string,
    decision: 'commit' | 'rollback',
    options: CallSettings = {},
  ): Promise<'commit' | 'rollback'> {
    checkOptions('decideTransaction', options, callSettings)
    checkOneOf('decision', decision, ['commit', 'rollback'])
    return decideTransaction(this.#core, id, decision, options)
  }
}
