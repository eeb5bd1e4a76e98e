// A simulated cluster with users, and clients that say exactly what a test wants. A user is named by its rights,
// such as `produce orders` or `monitor`, and is created when a test first asks for it.
import { simulatedClientCertificate } from '@quorate/laboratory/simulator/devices/simulated-tls'
import {
  apiSubject,
  type Chunks,
  chunksOf,
  decodeSettleReply,
  decodeTakeReply,
  decodeTransactReply,
  emptyChunks,
  encodeSettleRequest,
  encodeTakeRequest,
  encodeTransactRequest,
  type JoinedTopic,
  type SessionMember,
  type TakenRecord,
  type TransactionAck,
  type TransactOperation,
  transactionId,
  type Verb,
} from '@quorate/protocol'
import { expect } from 'vitest'
import { ownerLogin } from '../../src/access/owner.ts'
import { tokenVerifier } from '../../src/access/verifiers.ts'
import { jsonBytes } from '../handlers/fake-node.ts'
import { type Answer, batchOf, type TestClient } from '../node/client.ts'
import { TestCluster, type TestClusterOptions } from '../node/cluster.ts'

export const refused = 'QUORATE_PERMISSION'

/** How a user logs in: with a token of the cluster, a token of the issuer, or a client certificate. */
export type LoginKind = 'token' | 'oidc' | 'certificate'

/** One connection of one user. */
export class Login {
  readonly name: string
  readonly node: string
  readonly client: TestClient

  constructor(name: string, node: string, client: TestClient) {
    this.name = name
    this.node = node
    this.client = client
  }

  /** `path` is the verb, followed by the group and the topic that the subject names. */
  ask(path: string, body: object = {}): Answer {
    return this.send(`$Q.1.${path}`, jsonBytes(body))
  }

  send(subject: string, payload: Chunks): Answer {
    return this.client.wait(this.client.ask(subject, payload))
  }

  /** Returns the reply, which must not be an error. */
  call(path: string, body: object = {}) {
    const { error, text } = this.ask(path, body)
    if (error !== undefined) throw new Error(`${path}: ${text}`)
    return JSON.parse(text)
  }

  /** Returns the code of the error, or `ok`. */
  code(path: string, body: object = {}): string {
    return this.ask(path, body).error ?? 'ok'
  }

  askTransact(topicId: number, ...operations: TransactOperation[]): Answer {
    return this.send(
      apiSubject('transact'),
      encodeTransactRequest({ topicId, partition: 0, operations }),
    )
  }

  /** Returns the verdict, or the code of the error, for each operation. */
  transact(topicId: number, ...operations: TransactOperation[]): string[] {
    const { results } = decodeTransactReply(this.askTransact(topicId, ...operations).payload)
    return results.map((result) => (typeof result === 'string' ? result : result.error))
  }
}

/** A session with one member. Every request names the connection that it is sent over. */
export class RawSession {
  readonly id: string
  readonly member: SessionMember
  #sequence = 0
  #received = 0

  constructor(id: string, joined: JoinedTopic, told: Partial<SessionMember> = {}) {
    this.id = id
    this.member = { ...joined, member: 1, name: id, concurrency: 1, working: 0, ...told }
  }

  #head() {
    this.#sequence += 1
    const credits = [{ member: 1, records: 1, bytes: 1 << 20, run: 1 }]
    return { session: this.id, sequence: this.#sequence, credits, received: this.#received }
  }

  /** Returns the code with which the request or its member is refused, or `ok`. */
  renew(by: Login, more: object = {}): string {
    const request = { ...this.#head(), begins: true, process: 'test', members: [this.member] }
    const { error, text } = by.ask('session', { ...request, ...more })
    return error ?? JSON.parse(text).refused[0]?.code ?? 'ok'
  }

  /** Returns the code of the error, or the records. `meanwhile` runs while the request waits. */
  take(by: Login, meanwhile?: () => void): string | readonly TakenRecord[] {
    const request = encodeTakeRequest({ ...this.#head(), waitMs: meanwhile ? 2000 : 100 })
    const pending = by.client.ask(apiSubject('take'), chunksOf(request))
    meanwhile?.()
    const { error, payload } = by.client.wait(pending)
    if (error !== undefined) return error
    const { answer, records } = decodeTakeReply(payload)
    this.#received = answer
    return records
  }

  /** Returns the ack of the next record, or one for no lease if the session gets none. */
  lease(by: Login): TransactionAck & { readonly partition: number } {
    const [taken] = this.take(by)
    const none = { partition: 0, term: 1, token: 1, record: { offset: 0 } }
    const { partition, term, token, record } = typeof taken === 'object' ? taken : none
    return { session: this.id, member: 1, partition, term, token, offset: record.offset }
  }

  settle(by: Login, lease: ReturnType<RawSession['lease']>): string {
    const request = encodeSettleRequest(this.#head(), [{ ...lease, kind: 'ack' }])
    const { error, payload } = by.send(apiSubject('settle'), chunksOf(request))
    return error ?? decodeSettleReply(payload).results[0]!
  }
}

export class RightsRig {
  readonly cluster: TestCluster
  readonly owner: Login
  /** How the users that are added from now on log in. The cluster must support that kind of login. */
  loginKind: LoginKind = 'token'
  readonly #kinds = new Map<string, LoginKind>()
  readonly #users = new Map<string, string>()
  readonly #logins = new Map<string, Login>()
  #count = 0

  /** The cluster is open until `lock` is called. */
  constructor(nodes: number, options: TestClusterOptions = {}) {
    this.cluster = TestCluster.ready('rights', nodes, options)
    this.owner = this.as(['owner'], 'n1')
    // The nodes take a moment to agree on the cluster time, which transactions need.
    this.cluster.pass(4000)
  }

  lock(): this {
    this.owner.call('lock', { locked: true, force: true })
    return this
  }

  /** Returns a name that has not been used before. */
  fresh(prefix: string): string {
    this.#count += 1
    return `${prefix}${this.#count}`
  }

  addUser(rights: readonly string[]): string {
    const name = this.fresh('user')
    const words = rights.map((right) => right.split(' '))
    const grant = words.flatMap(([right, on]) => (on === undefined ? [] : { right, on }))
    const role = words.find(({ length }) => length === 1)?.[0]
    const credential = {
      token: tokenVerifier(name),
      oidc: { kind: 'oidc', claim: 'sub', value: name },
      certificate: { kind: 'certificate', id: `spiffe://test/${name}` },
    }[this.loginKind]
    this.#kinds.set(name, this.loginKind)
    this.owner.call('user-set', { name, create: true, role, grant, credential })
    return name
  }

  connect(user: string, node: string): Login {
    const asOwner = ownerLogin([this.cluster.plan.secret], () => 'nonce', false)
    const kind = this.#kinds.get(user)
    if (kind === 'certificate') {
      const certificate = simulatedClientCertificate({ uris: [`spiffe://test/${user}`] })
      return new Login(
        user,
        node,
        this.cluster.client(node, () => ({}), certificate),
      )
    }
    const token = kind === 'oidc' ? this.cluster.issuer.issue({ sub: user }, 86_400_000) : user
    const client = this.cluster.client(node, (info, exporter) =>
      user === '$owner' ? asOwner(info, exporter)!.fields : { auth_token: token },
    )
    return new Login(user, node, client)
  }

  /** Returns a connection of a user with exactly these rights. Tests share both, and must not change the user. */
  as(rights: readonly string[], node = 'n1'): Login {
    const key = [...new Set(rights)].sort().join()
    const known = key === 'owner' ? '$owner' : this.#users.get(`${this.loginKind} ${key}`)
    const user = known ?? this.addUser(key ? key.split(',') : [])
    this.#users.set(`${this.loginKind} ${key}`, user)
    const login = this.#logins.get(`${user} ${node}`) ?? this.connect(user, node)
    this.#logins.set(`${user} ${node}`, login)
    return login
  }

  /** Creates a topic with one partition, and returns its id. */
  create(topic: string, options: object = {}): number {
    return this.owner.client.create(topic, options)
  }

  leaderOf(topic: string): string {
    const leader = () => JSON.parse(this.owner.ask(`route.${topic}`).text).partitions?.[0].leader
    while (leader() === undefined) this.cluster.pass(50)
    return leader()
  }

  endOf(topic: string): number {
    return this.owner.call(`offsets.${topic}`, { partition: 0, at: 'latest' }).offset
  }

  join(group: string, topic: string): JoinedTopic {
    return this.owner.call(`join.${group}`, { topic, orderBy: 'none' }).topics[0]
  }

  session(joined: JoinedTopic, told?: Partial<SessionMember>): RawSession {
    return new RawSession(this.fresh('session'), joined, told)
  }

  /** Produces a record and leases one, without a session. Returns the subject that settles it. */
  plainLease(group: string, topic: string, value = 'value'): string {
    this.owner.client.produce(topic, value)
    return this.owner.ask(`next.${group}.${topic}`).reply!
  }

  /** Gives the group a dead letter, and waits until it is in the dead-letter queue. Returns the queue's id. */
  bury(group: string, topic: string, value?: string): number {
    const queue = `$dlq.${group}`
    const before = this.owner.code(`route.${queue}`) === 'ok' ? this.endOf(queue) : 0
    const subject = this.plainLease(group, topic, value)
    expect(this.owner.send(subject, jsonBytes('+TERM')).error).toBeUndefined()
    this.leaderOf(queue)
    while (this.endOf(queue) === before) this.cluster.pass(20)
    return this.owner.call(`route.${queue}`).topicId
  }

  newId(): string {
    return transactionId(this.owner.call('clock').nowMs + 60_000, () => ++this.#count)
  }

  /** Stores a half message with one part in each topic, and returns its id. */
  half(topics: readonly string[], producerGroup = 'shop', sender = 'sender'): string {
    const id = this.newId()
    for (const topic of topics) {
      const { topicId } = this.owner.call(`route.${topic}`)
      const at = this.as(['owner'], this.leaderOf(topic))
      const owner = { producerGroup, sender, keyHashes: [] }
      expect(at.transact(topicId, { kind: 'half', ...partOf(id), ...owner })).toEqual(['open'])
    }
    return id
  }

  /** Returns the audit records that a node has written about one user. */
  audit(
    event: 'refused' | 'change',
    { name, node }: Pick<Login, 'node'> & { name?: string },
    verb?: Verb,
  ) {
    return this.cluster
      .events(node, `audit.${event}`)
      .map(({ fields }) => fields)
      .filter((fields) => fields['user'] === name && (verb ?? fields['verb']) === fields['verb'])
  }
}

export const oneRecord = batchOf({ values: ['value'] })

export function partOf(id: string) {
  return { id, part: 0, parts: 1, batch: oneRecord }
}

export function commitOf(
  id: string,
  others: readonly number[],
  ack?: TransactionAck,
  batch = emptyChunks,
) {
  const named = others.map((topicId) => ({ topicId, partition: 0 }))
  return { kind: 'commit', id, others: named, ack, batch } as const
}

export function checksOf(member: string, sequence: number, more: object = {}): object {
  return { producerGroup: 'shop', member, sequence, left: [], answers: [], goodbye: false, ...more }
}
