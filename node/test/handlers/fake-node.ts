// What handlers ask of their node, played by the test: metadata of a builder, partitions that keep
// what they are sent, peers and time that answer when they are told to.

import type { ActorRef } from '@quorate/actors'
import {
  type Chunks,
  chunksOf,
  errorOfBody,
  joinChunks,
  QuorateError,
  type Verb,
} from '@quorate/protocol'
import { operationOf } from '@quorate/protocol/private'
import { Audit } from '../../src/access/audit.ts'
import { Guard } from '../../src/access/guard.ts'
import { Quotas } from '../../src/access/quotas.ts'
import { CurrentAccess, openTable } from '../../src/access/table.ts'
import { ConnectedCaller, type DoorKind } from '../../src/api/caller.ts'
import type { Respond } from '../../src/api/request.ts'
import { natsAdapter } from '../../src/doors/nats/operations.ts'
import { MeshPeers } from '../../src/doors/nats/peers.ts'
import type { ReadonlyHeaders, WireReply, WireRequest } from '../../src/doors/nats/wire.ts'
import { errorReply, type WireHandler } from '../../src/doors/nats/wire.ts'
import type { LedShard, NodeContext, OwnStatus } from '../../src/handlers/common/context.ts'
import { FetchStarts } from '../../src/handlers/common/fetch-starts.ts'
import { LongPolls } from '../../src/handlers/common/long-polls.ts'
import { OlderClients } from '../../src/handlers/common/older-clients.ts'
import { ProducerIds } from '../../src/handlers/common/producer-ids.ts'
import { TopicIds } from '../../src/handlers/common/topic-ids.ts'
import { createDispatch } from '../../src/handlers/dispatch.ts'
import { peerMethods } from '../../src/handlers/modules.ts'
import type { ClusterLevel } from '../../src/limits/level.ts'
import type { Mesh } from '../../src/mesh/mesh.ts'
import type { MetadataMachine } from '../../src/metadata/machine.ts'
import type { ProposalResult } from '../../src/metadata/metadata-message.ts'
import type { MetadataRequest } from '../../src/metadata/metadata-request.ts'
import { ChangeLog } from '../../src/observe/change-log.ts'
import { recordingLog } from '../../src/observe/log.ts'
import { BatchDecoder } from '../../src/partition/decoding/batch-decoder.ts'
import type { PartitionMessage } from '../../src/partition/interface/partition-message.ts'
import { BackupSource } from '../../src/replication/backup-source.ts'
import { LeaderTable } from '../../src/replication/leader-table.ts'
import { ReportPacer } from '../../src/scheduling/report-pacer.ts'
import { mapInSteps, type Steps } from '../../src/scheduling/steps.ts'
import { waitFor } from '../../src/scheduling/task.ts'
import { TimeShares } from '../../src/scheduling/time-shares.ts'
import type { GivenUpNode } from '../../src/storage/folder/given-up-file.ts'
import type { Members } from '../../src/storage/folder/plan.ts'
import { type ShardId, shardKey } from '../../src/storage/log/log-entry.ts'
import { atLevel } from '../at-level.ts'
import { MetadataBuilder } from '../metadata/metadata-builder.ts'
import { noGroups } from '../partition/no-groups.ts'

const encoder = new TextEncoder()
const decoder = new TextDecoder()

export interface Forwarded {
  readonly node: string
  readonly request: { subject: string; headers: (readonly [string, string])[]; payload: Chunks }
  readonly timeoutMs: number
  readonly done: (error: QuorateError | undefined, reply: WireReply | undefined) => void
}

export class FakeNode implements NodeContext {
  readonly #shared = noGroups()
  groups: NodeContext['groups'] = this.#shared.groups
  held = { ...this.#shared.held, clusterTimeMs: () => 1_700_000_000_000 }
  checks = this.#shared.checks
  deadLetterIndexes = this.#shared.deadLetterIndexes
  degrading = this.#shared.degrading
  diskCaps = this.#shared.diskCaps
  fullDisks = this.#shared.fullDisks
  usage = {
    filling: () => mapInSteps([], (each) => each),
    topicBytes: () => new Map<number, number>(),
    dataDirectory: () => ({ path: 'data', totalBytes: undefined, freeBytes: undefined }),
  }
  connections = () => []
  attempts = this.#shared.attempts
  senders = this.#shared.senders
  history = this.#shared.history
  plan = { formatVersion: 1, clusterId: '00112233445566aa', nodes: [] }
  pause = this.#shared.pause
  backupSource = new BackupSource(
    { logOf: () => undefined, readCheckpoint: () => {} },
    { admitsBackup: () => true, backupSent: () => {} },
  )
  changes = new ChangeLog('n1-1')
  kafka = { coordinator: undefined }
  longPolls = new LongPolls()
  olderClients = new OlderClients()
  fetchStarts = new FetchStarts()
  producerIds = new ProducerIds()
  shares = new TimeShares({ monotonicMs: () => 0, nextTurn: (run) => this.after(0, run) })
  reports = new ReportPacer({ monotonicMs: () => 0, nextTurn: (run) => this.after(0, run) })
  decoder = new BatchDecoder()
  diskMs = () => undefined
  secrets: NodeContext['secrets'] = {
    report: () => ({ stage: 'unknown', plainTo: [] }),
    take: (_step, done) => done(undefined),
  }
  readonly builder = new MetadataBuilder(3)
  readonly leaders = new LeaderTable()
  autoCreateTopics = false
  level: ClusterLevel = atLevel()
  topicIds = new TopicIds('00112233445566aa', false)
  heldBy: readonly string[] = []
  nowMs = 0
  readonly defects: unknown[] = []
  readonly inboxes = new Map<string, PartitionMessage[]>()
  readonly proposals: {
    readonly request: MetadataRequest
    readonly done: Respond<ProposalResult>
  }[] = []
  readonly reads: Respond<number>[] = []
  readonly forwards: Forwarded[] = []
  readonly questions: {
    readonly node: string
    readonly question: string
    answer(body: unknown): void
  }[] = []
  readonly later: { readonly atMs: number; readonly run: () => void }[] = []
  /** Shards this node leads. */
  readonly led: LedShard[] = []
  readonly down = new Set<string>()
  /** Of the metadata shard. */
  leader: string | undefined = 'n2'
  readonly gaveUp: GivenUpNode[] = []
  readonly givenUp: NodeContext['givenUp'] = {
    problem: () => this.givingUpRefusal,
    includes: ({ nodeId, incarnation }) =>
      this.gaveUp.some((each) => each.nodeId === nodeId && each.incarnation === incarnation),
    giveUp: (node, done) => {
      this.gaveUp.push(node)
      done(undefined)
    },
  }
  readonly auditLog = recordingLog()
  readonly log = recordingLog()
  readonly guard = new Guard(
    new CurrentAccess(openTable, false),
    new Audit(this.auditLog, { monotonicMs: () => this.nowMs, setTimer: () => 0 }),
  )
  readonly access: NodeContext['access'] = {
    report: () => ({ savedIndex: 0, anonymousClients: 0, sinceRefusalMs: null }),
  }
  readonly self: string = 'n1'
  readonly quotas = new Quotas(this.guard.current, {
    monotonicMs: () => this.monotonicMs(),
    setTimer: (run, delayMs) => this.after(delayMs, run),
    clearTimer: () => {},
  })
  readonly host = this
  readonly cluster = this
  readonly metadataLog = this
  readonly health = this
  readonly replicas: NodeContext['replicas'] = {
    get: (shard) => this.partition(shard),
    led: () => waitFor((resume) => resume(this.led)),
  }
  readonly peers: MeshPeers<NodeContext> = new MeshPeers<NodeContext>({
    self: 'n1',
    methods: peerMethods,
    mesh: () => this,
    context: () => this,
    nodesUp: () => this.nodeIds().filter((node) => this.isUp(node)),
    api: (request) => this.handle(request),
    defect: (_subject, error) => this.defects.push(error),
  })
  readonly #adapter: WireHandler = natsAdapter(
    createDispatch(this, {
      defect: (_verb, error) => this.defects.push(error),
    }),
  )
  givingUpRefusal: QuorateError | undefined
  /** Mailboxes take nothing. */
  full = false
  #ids = 0

  monotonicMs(): number {
    return this.nowMs
  }
  wallMs(): number {
    return this.nowMs
  }
  requestId(): string {
    this.#ids += 1
    return `n1/broker-${this.#ids}`
  }
  draw(_purpose: string, bound: number): number {
    return bound - 1
  }
  after(delayMs: number, run: () => void): void {
    this.later.push({ atMs: this.nowMs + delayMs, run })
  }
  metadata(): MetadataMachine {
    return this.builder.machine
  }
  propose(request: MetadataRequest, _deadlineMs: number, done: Respond<ProposalResult>): void {
    this.proposals.push({ request, done })
  }
  synchronize(_deadlineMs: number, done: Respond<number>): void {
    this.reads.push(done)
  }
  addressOf(node: string): string | undefined {
    return this.builder.machine.nodeById(node)?.address
  }
  members(): Members {
    const { applied } = this.builder.machine
    return { index: applied.index, nodes: this.builder.machine.nodes() }
  }
  nodeIds(): readonly string[] {
    return this.builder.machine.nodes().map(({ nodeId }) => nodeId)
  }
  /** Calls a peer method as another node would. Returns its JSON replies, and errors at the mesh's level. */
  servePeer(
    method: string,
    body: unknown,
    peers: Pick<MeshPeers<unknown>, 'serve'> = this.peers,
  ): unknown[] {
    const replies: unknown[] = []
    peers.serve({
      fromNode: 'n2',
      caller: new ConnectedCaller('mesh', 1),
      subject: `$Q.internal.${method}`,
      headers: undefined,
      payload: jsonBytes(body),
      deadlineMs: this.nowMs + 1000,
      respond: (reply) =>
        replies.push(
          reply instanceof QuorateError
            ? reply
            : JSON.parse(decoder.decode(joinChunks(reply.payload))),
        ),
    })
    return replies
  }

  /** Keeps what the node sends to its peers. */
  request(
    ...[node, subject, entries, payload, timeoutMs, done]: Parameters<Mesh['request']>
  ): void {
    const [, question] = subject.split('$Q.internal.')
    if (question === undefined) {
      this.forwards.push({
        node,
        request: { subject, headers: [...(entries ?? [])], payload },
        timeoutMs,
        done,
      })
    } else {
      const answer = (body: unknown) => done(undefined, { payload: jsonBytes(body) })
      this.questions.push({ node, question, answer })
    }
  }
  isUp(node: string): boolean {
    return !this.down.has(node)
  }
  wasLostWithin(): boolean {
    return false
  }
  isSilent(): boolean {
    return false
  }
  levelHeldBy(): readonly string[] {
    return this.heldBy
  }
  refusing(): null {
    return null
  }
  *status(): Steps<OwnStatus> {
    yield
    return {
      node: 'n1',
      incarnation: '0'.repeat(16),
      address: 'h:1',
      http: null,
      version: '0',
      ready: true,
      replicas: 0,
      leaders: 0,
      halted: [],
      amnesiac: [],
      retentionHeld: [],
      damage: [],
      damageCount: 0,
      refusing: null,
      peersUp: [],
    }
  }
  /** Serves a request as a door does: an error that is thrown at once becomes its reply. */
  readonly handle: WireHandler = (request) => {
    try {
      this.#adapter(request)
    } catch (error) {
      if (!(error instanceof QuorateError)) throw error
      request.respond(errorReply(error))
    }
  }
  metadataLeader(): { readonly node: string | undefined; readonly term: number } {
    return { node: this.leader, term: 3 }
  }

  partition(shard: ShardId): ActorRef<PartitionMessage> | undefined {
    const inbox = this.inboxes.get(shardKey(shard))
    if (inbox === undefined) return undefined
    const take = (message: PartitionMessage): boolean => {
      if (!this.full) inbox.push(message)
      return !this.full
    }
    return { path: shardKey(shard), send: take, reply: take }
  }

  /** This node hosts the shard; what it is sent is in the list. */
  hosts(shard: ShardId): PartitionMessage[] {
    const inbox: PartitionMessage[] = []
    this.inboxes.set(shardKey(shard), inbox)
    return inbox
  }

  leads(shard: ShardId, node: string, term = 1): void {
    this.leaders.observe({ topicId: shard.topicId, partition: shard.partition, node, term })
  }

  create(name: string, partitions = 1): number {
    return this.builder.create(name, partitions).reply!.topicId!
  }

  pass(forMs: number): void {
    const untilMs = this.nowMs + forMs
    for (;;) {
      const next = this.later
        .filter(({ atMs }) => atMs <= untilMs)
        .sort((one, other) => one.atMs - other.atMs)[0]
      if (next === undefined) break
      this.later.splice(this.later.indexOf(next), 1)
      this.nowMs = Math.max(this.nowMs, next.atMs)
      next.run()
    }
    this.nowMs = untilMs
  }
}

export class TestRequest implements WireRequest {
  readonly subject: string
  readonly verb: Verb
  readonly topic?: string
  readonly group?: string
  readonly headers: WireRequest['headers']
  readonly payload: Chunks
  readonly caller: ConnectedCaller
  readonly replies: WireReply[] = []

  constructor(
    verb: Verb,
    topic: string | undefined,
    body: unknown = {},
    more: {
      readonly headers?: Readonly<Record<string, string>>
      /** Instead of `headers`, as a door read them. */
      readonly decoded?: ReadonlyHeaders
      readonly door?: DoorKind
      readonly payload?: Chunks
    } = {},
  ) {
    this.subject = `$Q.1.${verb}.${topic}`
    this.verb = verb
    if (topic !== undefined) this.topic = topic
    if (operationOf(verb).names?.includes('group')) this.group = 'billing'
    const entries = Object.entries(more.headers ?? {})
    this.headers =
      more.headers === undefined
        ? more.decoded
        : {
            entries,
            get: (name) => entries.find(([each]) => each.toLowerCase() === name.toLowerCase())?.[1],
          }
    this.payload = more.payload ?? jsonBytes(body)
    this.caller = new ConnectedCaller(more.door ?? 'nats', 1)
  }

  respond = (reply: WireReply): void => {
    this.replies.push(reply)
  }

  // biome-ignore lint/suspicious/noExplicitAny: replies are looked at field by field
  get json(): any {
    if (this.replies.length !== 1) throw new Error(`${this.replies.length} replies`)
    return JSON.parse(decoder.decode(joinChunks(this.replies[0]!.payload)))
  }

  get code(): string | undefined {
    return this.json.error?.code
  }

  /** The detail of the error that it was answered with so far, if any. */
  get refusal(): string | undefined {
    return this.replies.length === 0 ? undefined : errorOfBody(this.json)?.detail
  }
}

export function jsonBytes(body: unknown): Chunks {
  return chunksOf(encoder.encode(typeof body === 'string' ? body : JSON.stringify(body)))
}
