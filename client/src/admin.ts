// Topics and cluster: small requests that any node answers. Each call is one request of
// core/calls.ts; what comes back is given as the node sent it.
import type {
  CanStopReply,
  ClusterStatus,
  CreateRequest,
  DeleteReply,
  GiveUpReply,
  GiveUpRequest,
  ListReply,
  MoveReply,
  MoveRequest,
  NodeAddReply,
  NodeAddRequest,
  NodeRequest,
  OffsetsReply,
  OffsetsRequest,
  RebalanceReply,
  RebalanceRequest,
  TopicDescription,
  TopicSummary,
  Verb,
} from '@quorate/protocol'
import { apiSubject } from '@quorate/protocol'
import { abortable } from './abort.ts'
import { checkSignal, invalid, isGiven, shown, text, timeMs, wholeNumber } from './arguments.ts'
import type { ClientCore } from './core/client-core.ts'
import type { Duration } from './duration.ts'
import { durationMs } from './duration.ts'
import type { KnownOptions } from './options.ts'
import { checkOptions } from './options.ts'
import { partitionList } from './stream.ts'
import { topicName } from './topic.ts'

export interface CallSettings {
  /** Time for the call with all its attempts. Default `'10s'`. */
  readonly timeout?: Duration
  readonly signal?: AbortSignal
}

export interface CreateTopicOptions extends CallSettings {
  /** Default: the cluster's. */
  readonly partitions?: number
  /** Copies of each partition: 1, 3 or 5. Default: 3, or 1 on a single node. */
  readonly replicas?: number
  /** Records may be deleted when they are older. Default `'7d'`. */
  readonly retention?: Duration | 'unlimited'
  /** A partition's oldest records may be deleted above it. Default `'unlimited'`. */
  readonly retentionBytes?: number | 'unlimited'
  /** Size at which a partition begins a new file; retention deletes whole files. */
  readonly segmentBytes?: number
  /** Age at which a partition begins a new file. */
  readonly segmentTime?: Duration
}

export interface OffsetsOptions extends CallSettings {
  /** `time`: the first record whose batch was stored then or later, else the end. */
  readonly at: 'earliest' | 'latest' | { readonly time: Date }
  /** Default all. */
  readonly partitions?: readonly number[]
}

export interface GiveUpNodeOptions extends CallSettings {
  /** The one that is meant, as `clusterStatus` names it: refused when the node was replaced since. */
  readonly incarnation?: string
}

export interface AddNodeOptions extends CallSettings {
  /** Node id. */
  readonly node: string
  /** 16 hex digits, drawn anew for each node that is added or replaced. */
  readonly incarnation: string
  /** `host:port`. */
  readonly address: string
}

export interface ReplaceNodeOptions extends Omit<AddNodeOptions, 'address'> {
  /** Default: as it was. */
  readonly address?: string
}

export interface RebalanceOptions extends CallSettings {
  /** Only tell what would be done. */
  readonly dryRun?: boolean
}

export interface PartitionOffset {
  readonly partition: number
  readonly offset: number
}

/** In requests. */
const unlimited = -1

const settings = { timeout: true, signal: true } as const
const creation: KnownOptions<CreateTopicOptions> = {
  ...settings,
  partitions: true,
  replicas: true,
  retention: true,
  retentionBytes: true,
  segmentBytes: true,
  segmentTime: true,
}
const adding: KnownOptions<AddNodeOptions> = {
  ...settings,
  node: true,
  incarnation: true,
  address: true,
}

const givingUp: KnownOptions<GiveUpNodeOptions> = { ...settings, incarnation: true }

function retentionMs(retention: Duration | 'unlimited'): number {
  return retention === 'unlimited' ? unlimited : durationMs('retention', retention)
}

function positionOf(at: OffsetsOptions['at']): OffsetsRequest['at'] {
  if (at === 'earliest' || at === 'latest') return at
  if (typeof at === 'object' && at !== null && 'time' in at) {
    return { timeMs: timeMs('at.time', at.time) }
  }
  throw invalid(`at is ${shown(at)}, not 'earliest', 'latest' or { time }`)
}

type TopicName = string | { readonly name: string }

/** Whether the same request may be done again; `gathering`: yes, and its node asks all others. */
type Repeat = 'repeatable' | 'gathering' | 'once'

export class Admin {
  readonly #core: ClientCore

  constructor(core: ClientCore) {
    this.#core = core
  }

  /**
   * Resolves when the topic is committed. A lost connection rejects with outcome `unknown`: look
   * with `listTopics` before trying again.
   */
  async createTopic(topic: TopicName, options: CreateTopicOptions = {}): Promise<TopicSummary> {
    const name = topicName(topic)
    checkOptions('createTopic', options, creation)
    const { partitions, replicas, retention, retentionBytes, segmentBytes, segmentTime } = options
    // Summaries say -1 for unlimited, and topics are made from them.
    const bytes = retentionBytes === 'unlimited' ? unlimited : retentionBytes
    const request: CreateRequest = {
      ...(isGiven(partitions) ? { partitions: wholeNumber('partitions', partitions, 1) } : {}),
      ...(isGiven(replicas) ? { replicas: wholeNumber('replicas', replicas, 1) } : {}),
      ...(isGiven(retention) ? { retentionMs: retentionMs(retention) } : {}),
      ...(isGiven(bytes) ? { retentionBytes: wholeNumber('retentionBytes', bytes, -1) } : {}),
      ...(isGiven(segmentBytes)
        ? { segmentBytes: wholeNumber('segmentBytes', segmentBytes, 1) }
        : {}),
      ...(isGiven(segmentTime) ? { segmentMs: durationMs('segmentTime', segmentTime) } : {}),
    }
    const reply = await this.#call<TopicSummary>('create', name, request, 'once', options)
    this.#core.topicCreated(name)
    return reply
  }

  /** Deletes the topic with all its records. */
  async deleteTopic(topic: TopicName, options: CallSettings = {}): Promise<DeleteReply> {
    checkOptions('deleteTopic', options, settings)
    const name = topicName(topic)
    const reply = await this.#call<DeleteReply>('delete', name, undefined, 'once', options)
    this.#core.topicDeleted(name)
    return reply
  }

  async listTopics(options: CallSettings = {}): Promise<readonly TopicSummary[]> {
    checkOptions('listTopics', options, settings)
    const reply = this.#call<ListReply>('list', undefined, undefined, 'repeatable', options)
    return (await reply).topics
  }

  /** The topic with the state of every replica. */
  async describeTopic(topic: TopicName, options: CallSettings = {}): Promise<TopicDescription> {
    checkOptions('describeTopic', options, settings)
    const name = topicName(topic)
    return this.#call<TopicDescription>('describe', name, undefined, 'gathering', options)
  }

  /** The cluster as one node sees it. */
  async clusterStatus(options: CallSettings = {}): Promise<ClusterStatus> {
    checkOptions('clusterStatus', options, settings)
    return this.#call<ClusterStatus>('status', undefined, undefined, 'gathering', options)
  }

  /** Takes a node into the cluster. The reply has what its plan file needs. */
  async addNode(request: AddNodeOptions): Promise<NodeAddReply> {
    checkOptions('addNode', request, adding)
    const body: NodeAddRequest = {
      node: text('node', request.node),
      incarnation: text('incarnation', request.incarnation),
      address: text('address', request.address),
    }
    return this.#call<NodeAddReply>('node-add', undefined, body, 'repeatable', request)
  }

  /** A node that lost its data folder comes back empty, under a new incarnation. */
  async replaceNode(request: ReplaceNodeOptions): Promise<NodeAddReply> {
    checkOptions('replaceNode', request, adding)
    const { node, incarnation, address } = request
    const body: NodeAddRequest = {
      node: text('node', node),
      incarnation: text('incarnation', incarnation),
      ...(isGiven(address) ? { address: text('address', address) } : {}),
    }
    return this.#call<NodeAddReply>('node-replace', undefined, body, 'repeatable', request)
  }

  /** Resolves when the cluster begins to move everything off the node; see `clusterStatus`. */
  async removeNode(node: string, options: CallSettings = {}): Promise<void> {
    checkOptions('removeNode', options, settings)
    await this.#call<NodeRequest>(
      'node-remove',
      undefined,
      { node: text('node', node) },
      'repeatable',
      options,
    )
  }

  /**
   * The disk of this node is gone for good, and nobody leads the metadata shard that could replace it:
   * the nodes that can be reached refuse it from now on, and their shards no longer wait for it. Refused
   * while any of them is connected to it.
   */
  async giveUpNode(node: string, options: GiveUpNodeOptions = {}): Promise<GiveUpReply> {
    checkOptions('giveUpNode', options, givingUp)
    const { incarnation } = options
    const body: GiveUpRequest = {
      node: text('node', node),
      ...(isGiven(incarnation) ? { incarnation: text('incarnation', incarnation) } : {}),
    }
    return this.#call<GiveUpReply>('node-give-up', undefined, body, 'repeatable', options)
  }

  /** Resolves when the cluster begins to move it; done when `describeTopic` shows no `removing`. */
  async movePartition(
    topic: TopicName,
    partition: number,
    replicas: readonly string[],
    options: CallSettings = {},
  ): Promise<MoveReply> {
    checkOptions('movePartition', options, settings)
    if (!Array.isArray(replicas) || replicas.length === 0)
      throw invalid(`replicas is ${shown(replicas)}, not a list of nodes`)
    const body: MoveRequest = {
      partition: wholeNumber('partition', partition),
      replicas: replicas.map((node) => text('replicas', node)),
    }
    return this.#call<MoveReply>('move', topicName(topic), body, 'repeatable', options)
  }

  /** Resolves with what is to be done; `clusterStatus` shows when it is. */
  async rebalance(options: RebalanceOptions = {}): Promise<RebalanceReply> {
    checkOptions('rebalance', options, { ...settings, dryRun: true })
    const { dryRun } = options
    if (isGiven(dryRun) && typeof dryRun !== 'boolean') {
      throw invalid(`dryRun is ${shown(dryRun)}, neither true nor false`)
    }
    const body: RebalanceRequest = { dryRun: dryRun === true }
    return this.#call<RebalanceReply>('rebalance', undefined, body, 'repeatable', options)
  }

  /** Whether every shard keeps a quorum without the node. */
  async canStop(node: string, options: CallSettings = {}): Promise<CanStopReply> {
    checkOptions('canStop', options, settings)
    return this.#call<CanStopReply>(
      'can-stop',
      undefined,
      { node: text('node', node) },
      'gathering',
      options,
    )
  }

  /** Offsets by partition, in order. `latest` is the offset the next record will get. */
  async offsets(topic: TopicName, options: OffsetsOptions): Promise<readonly PartitionOffset[]> {
    const name = topicName(topic)
    checkOptions('offsets', options, { ...settings, at: true, partitions: true })
    const at = positionOf(options.at)
    const partitions = partitionList(options.partitions) ?? (await this.#partitions(name, options))
    const replies = partitions.map((partition) =>
      this.#call<OffsetsReply>('offsets', name, { partition, at }, 'repeatable', options),
    )
    return (await Promise.all(replies)).map(({ partition, offset }) => ({ partition, offset }))
  }

  async #partitions(name: string, options: CallSettings): Promise<readonly number[]> {
    const call = this.#call<{ readonly partitions: readonly { readonly partition: number }[] }>(
      'route',
      name,
      undefined,
      'repeatable',
      options,
    )
    return (await call).partitions.map(({ partition }) => partition)
  }

  #call<Reply>(
    verb: Verb,
    topic: string | undefined,
    request: unknown,
    repeat: Repeat,
    options: CallSettings,
  ): Promise<Reply> {
    const { callDeadlineMs, callAttemptMs, gatheringAttemptMs } = this.#core.environment.limits
    const signal = options.signal ?? undefined
    checkSignal(verb, signal)
    const call = {
      deadlineMs: durationMs('timeout', options.timeout ?? callDeadlineMs),
      repeatable: repeat !== 'once',
      attemptMs: repeat === 'gathering' ? gatheringAttemptMs : callAttemptMs,
    }
    return abortable<Reply>(signal, (resolve, reject) =>
      this.#core.call(apiSubject(verb, topic), request, call, (error, reply) => {
        if (error === undefined) resolve(reply as Reply)
        else reject(error)
      }),
    )
  }
}
