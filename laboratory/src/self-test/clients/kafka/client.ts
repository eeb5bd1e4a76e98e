// The base of all simulated Kafka clients. It connects, logs in, fetches metadata and finds the coordinator.
// A client runs inside the process of a native client, so the same faults crash it, pause it and cut it off. An error
// that a standard client would pass to its application counts as a violation.

import type { SimulatedHost } from '@quorate/actors/testing'
import type { ByteNetwork } from '@quorate/client/testing'
import { type KafkaErrorName, kafkaErrors } from '@quorate/node/api/kafka-errors'
import {
  type ApiName,
  messages,
  type SentKafkaRequest,
} from '@quorate/node/doors/kafka/wire/messages'
import { runTask, sleep, type Task, type TaskHost } from '@quorate/node/scheduling/task'
import type { SimulatedCluster } from '../../../simulator/cluster/cluster.ts'
import type { PolledRecord } from '../../../simulator/history/event.ts'
import { topicName } from '../../../simulator/plan/plan.ts'
import type { PlanKafka } from '../../../simulator/plan/plan-kafka.ts'
import { type UserLogin, userLoginOf } from '../client-security.ts'
import { BrokerConnection, type ResponseTo } from './connection.ts'

/** The outcome of a send. A number is the offset at which the record was acknowledged. */
export type KafkaSendOutcome = number | 'not-applied' | 'unknown'

/** Receives what the clients send and read. */
export interface KafkaRecorder {
  /** Records the start of a send, and returns the function that records its outcome. */
  sending(client: string, partition: number, value: string): (outcome: KafkaSendOutcome) => void
  /** Records what a Fetch at the offset `from` has returned. `records` is not empty, and is from one partition. */
  fetched(client: string, from: number, records: readonly PolledRecord[]): void
  /** Records the start of a query for a partition's end, and returns the function that records the answer. */
  askingEnd?(client: string, partition: number): (offset: number) => void
}

/** The settings and state that all Kafka clients of one cluster share. */
export interface KafkaStage {
  readonly cluster: SimulatedCluster
  readonly plan: PlanKafka
  readonly recorder: KafkaRecorder
  /** True once the faults are over. No request is delayed then, and no member restarts. */
  isCalm: boolean
  /** Counts an event for the statistics of the run. */
  count(what: string): void
}

/** The error in a response, or `DISCONNECTED` if there was no response. */
export type KafkaStatus = KafkaErrorName | 'DISCONNECTED'

export const kafkaUser = { name: 'kafka', token: 'token-of-simulated-kafka-clients' }
export const backoffMs = 100
/** The longest time by which a request is delayed. */
export const lateMsMax = 2_500
const lateDelaysMs = [20, 200, 1_000, lateMsMax]
/** The minimum request timeout once the faults are over, so that a slow cluster is not mistaken for a stuck one. */
const calmTimeoutMs = 10_000
const connectTimeoutMs = 1_000
/** The first version of SaslAuthenticate whose response has the lifetime of the login. */
const lifetimeVersion = 1

const errorNames = new Map<number, string>(
  Object.entries(kafkaErrors).map(([name, code]) => [code, name]),
)
/** The lowest API versions that these clients use. Older ones lack fields that they need, such as instance ids. */
const versionsMin: { readonly [Api in ApiName]?: number } = {
  ...{ SaslHandshake: 1, Metadata: 10, OffsetFetch: 2, OffsetCommit: 7 },
  ...{ JoinGroup: 5, SyncGroup: 3, Heartbeat: 3 },
}
const coordinatorErrors: readonly KafkaStatus[] = [
  'NOT_COORDINATOR',
  'COORDINATOR_NOT_AVAILABLE',
  'COORDINATOR_LOAD_IN_PROGRESS',
]
const leaderErrors: readonly KafkaStatus[] = [
  'NOT_LEADER_OR_FOLLOWER',
  'LEADER_NOT_AVAILABLE',
  'UNKNOWN_TOPIC_OR_PARTITION',
  'KAFKA_STORAGE_ERROR',
]

export class SimulatedKafkaClient {
  readonly name: string
  readonly stage: KafkaStage
  readonly host: SimulatedHost
  /** The partitions of the topic under test. */
  readonly partitions: readonly number[]
  /** The topic's UUID. It is known once `leaders` has returned a leader. */
  topicId: string | undefined
  readonly #topic: string
  readonly #network: ByteNetwork
  readonly #timers: TaskHost
  /**
   * The connections by purpose and address. Group requests have their own, because a waiting Fetch would block them.
   */
  readonly #connections = new Map<string, BrokerConnection>()
  #leaders = new Map<string, number[]>()
  #refreshAtMs = 0
  #coordinator: string | undefined
  /** The latest token that the issuer has given this client. */
  #token: string | undefined
  #isClosed = false

  constructor(
    name: string,
    stage: KafkaStage,
    { host, network }: { readonly host: SimulatedHost; readonly network: ByteNetwork },
    topic: string = topicName,
  ) {
    this.name = name
    this.stage = stage
    this.host = host
    this.partitions = [...Array(stage.cluster.plan.workload.partitions).keys()]
    this.#topic = topic
    this.#network = network
    this.#timers = {
      monotonicMs: () => host.monotonicMs(),
      after: (delayMs, run) => void host.setTimer(() => this.#isClosed || run(), delayMs),
    }
  }

  /** Runs a task until it ends, the client is closed or its process crashes. */
  run<Result>(task: Task<Result>, done?: (result: Result) => void): void {
    const failed = (error: unknown) => this.report(`fails: ${(error as Error).stack}`)
    runTask({ host: this.#timers, failed }, task, done)
  }

  close(): void {
    this.#isClosed = true
    for (const connection of this.#connections.values()) connection.close()
  }

  report(violation: string): void {
    this.stage.cluster.alarms.push(`${this.name} ${violation}`)
  }

  draw(purpose: string, bound: number): number {
    return this.stage.cluster.simulation.random.integer(`${this.name}/${purpose}`, bound)
  }

  /** Sends a request in a random version. `waitMs` is how long the node may hold its response back. */
  *request<Api extends ApiName>(
    connection: BrokerConnection,
    api: Api,
    body: SentKafkaRequest<Api>,
    waitMs = 0,
    versionMin: number | undefined = versionsMin[api],
  ): Task<ResponseTo<Api>> {
    const { plan, isCalm, cluster } = this.stage
    const { versions } = messages[api]
    const min = versionMin ?? versions.min
    const version = min + this.draw('version', versions.max - min + 1)
    const isLate = !isCalm && this.draw('late', 1_000) < plan.latePerMille
    const delayMs = isLate ? lateDelaysMs[this.draw('delay', lateDelaysMs.length)]! : 0
    const timeoutMs = waitMs + Math.max(plan.requestTimeoutMs, isCalm ? calmTimeoutMs : 0)
    if (delayMs > timeoutMs) this.stage.count('requests after their timeout')
    const sentMs = cluster.simulation.nowMs
    const response = yield* connection.request({ api, version }, body, { timeoutMs, delayMs })
    this.#noteThrottle(connection, response)
    if (cluster.traced) {
      const sent = { client: this.name, to: connection.address, sentMs, delayMs }
      cluster.trace(`call.${api}`, { ...sent, body: shown(body), response: shown(response) })
    }
    return response
  }

  /** Obeys most throttle times, as newer clients do. Older ones send at once, and the node must hold them back. */
  #noteThrottle(connection: BrokerConnection, response: object | undefined): void {
    const { throttleTimeMs = 0 } = (response ?? {}) as { readonly throttleTimeMs?: number }
    if (throttleTimeMs === 0) return
    this.stage.count('throttled responses')
    if (this.draw('obeys', 4) > 0)
      connection.throttledUntilMs =
        this.host.monotonicMs() + Math.min(throttleTimeMs, calmTimeoutMs)
  }

  /** Returns the name of an error code, and reports a violation unless it is one of `handled`. */
  status(api: ApiName, code: number | undefined, handled: readonly KafkaStatus[]): KafkaStatus {
    if (code === undefined) return 'DISCONNECTED'
    const name = errorNames.get(code) as KafkaErrorName
    this.stage.count(`${api} ${name}`)
    if (name !== 'NONE' && !handled.includes(name))
      this.report(`gets the fatal error ${name} for ${api}`)
    return name
  }

  /** Works like `status` for a leader's response, and refreshes the metadata after an error. */
  leaderStatus(api: ApiName, code: number | undefined, ...handled: KafkaStatus[]): KafkaStatus {
    if (code !== kafkaErrors.NONE) this.#refreshAtMs = 0
    return this.status(api, code, [...leaderErrors, ...handled])
  }

  /** Works like `status` for the coordinator's response, and forgets a coordinator that has moved. */
  groupStatus(api: ApiName, code: number | undefined, ...handled: KafkaStatus[]): KafkaStatus {
    const status = this.status(api, code, [...coordinatorErrors, ...handled])
    const stays = status === 'COORDINATOR_LOAD_IN_PROGRESS' || handled.includes(status)
    if (status !== 'NONE' && !stays) this.#coordinator = undefined
    return status
  }

  /**
   * Returns a connection that has logged in, or a closed one if connecting fails. Two tasks must not call this
   * concurrently with the same address and purpose.
   */
  *connect(address: string, purpose: 'data' | 'group' = 'data'): Task<BrokerConnection> {
    const known = this.#connections.get(`${purpose} ${address}`)
    const quietMs = (known?.throttledUntilMs ?? 0) - this.host.monotonicMs()
    if (quietMs > 0) yield* sleep(quietMs)
    if (known?.isOpen && known.renewAtMs <= this.host.monotonicMs()) yield* this.#logIn(known)
    if (known?.isOpen) return known
    const connection = new BrokerConnection(address, this.#timers)
    this.#connections.set(`${purpose} ${address}`, connection)
    yield* connection.open(this.#network, connectTimeoutMs)
    yield* this.#logIn(connection)
    return connection
  }

  *#logIn(connection: BrokerConnection): Task {
    const { cluster } = this.stage
    const login = userLoginOf(cluster, this.host.name)
    if (login?.cert !== undefined) yield* connection.secure(login.cert, connectTimeoutMs)
    else if (login !== undefined) yield* this.#logInWithToken(connection, login)
    else if (cluster.plan.users !== undefined) {
      yield* this.request(connection, 'SaslHandshake', { mechanism: 'PLAIN' })
      const authBytes = Buffer.from(`\0${kafkaUser.name}\0${kafkaUser.token}`)
      const response = yield* this.request(connection, 'SaslAuthenticate', { authBytes })
      this.status('SaslAuthenticate', response?.errorCode, [])
    }
  }

  /** Logs in, or renews the login. While the issuer is down, it presents its latest token, even if that has expired. */
  *#logInWithToken(connection: BrokerConnection, login: UserLogin): Task {
    this.#token = login.newToken() ?? this.#token
    const token = this.#token
    if (token === undefined) return connection.close()
    const fromMs = this.host.monotonicMs()
    const handshake = yield* this.request(connection, 'SaslHandshake', { mechanism: 'OAUTHBEARER' })
    this.status('SaslHandshake', handshake?.errorCode, [])
    const authenticate = (text: string) =>
      this.request(
        connection,
        'SaslAuthenticate',
        { authBytes: Buffer.from(text) },
        0,
        lifetimeVersion,
      )
    let response = yield* authenticate(`n,,\x01auth=Bearer ${token}\x01\x01`)
    // A refusal begins with a challenge, which the client must acknowledge (RFC 7628).
    if (response?.errorCode === kafkaErrors.NONE && response.authBytes.byteLength > 0)
      response = yield* authenticate('\x01')
    const excused: KafkaStatus[] = login.mayHaveExpired(token) ? ['SASL_AUTHENTICATION_FAILED'] : []
    if (this.status('SaslAuthenticate', response?.errorCode, excused) !== 'NONE' || !response)
      return connection.close()
    if (response.sessionLifetimeMs <= 0) this.report('is not told when its login expires')
    // Older clients never renew a login, and connect again when the node has closed the connection.
    const renews = this.draw('renews', 4) > 0
    connection.renewAtMs = renews ? fromMs + response.sessionLifetimeMs / 2 : Infinity
  }

  /**
   * Returns the partitions, grouped by their leader's address. Like kafkajs, it ignores leader epochs, so a stale
   * Metadata response can replace a newer one.
   */
  *leaders(): Task<ReadonlyMap<string, readonly number[]>> {
    if (this.host.monotonicMs() < this.#refreshAtMs) return this.#leaders
    const connection = yield* this.connect(this.anyNode())
    const response = yield* this.request(connection, 'Metadata', {
      topics: [{ name: this.#topic }],
    })
    const topic = response?.topics[0]
    const status = this.status('Metadata', topic?.errorCode, ['LEADER_NOT_AVAILABLE'])
    if (response === undefined || topic === undefined || status !== 'NONE') return this.#leaders
    this.topicId ??= topic.topicId
    if (topic.topicId !== this.topicId) this.report('sees the UUID of the topic change')
    this.#refreshAtMs = this.host.monotonicMs() + this.stage.plan.metadataAgeMs
    this.#leaders = new Map()
    for (const { partitionIndex, leaderId } of topic.partitions) {
      const broker = response.brokers.find(({ nodeId }) => nodeId === leaderId)
      const address = broker && `${broker.host}:${broker.port}`
      if (address === undefined) this.#refreshAtMs = 0
      else this.#leaders.set(address, [...(this.#leaders.get(address) ?? []), partitionIndex])
    }
    return this.#leaders
  }

  /** Returns an open connection to the group's coordinator, however long that takes. */
  *coordinator(group: string): Task<BrokerConnection> {
    for (;;) {
      this.#coordinator ??= yield* this.#findCoordinator(group)
      if (this.#coordinator !== undefined) {
        const connection = yield* this.connect(this.#coordinator, 'group')
        if (connection.isOpen) return connection
      }
      this.#coordinator = undefined
      yield* sleep(backoffMs)
    }
  }

  *#findCoordinator(key: string): Task<string | undefined> {
    const connection = yield* this.connect(this.anyNode(), 'group')
    const body = { key, coordinatorKeys: [key] }
    const response = yield* this.request(connection, 'FindCoordinator', body)
    const found = response?.coordinators[0] ?? response
    const status = this.status('FindCoordinator', found?.errorCode, coordinatorErrors)
    return found && status === 'NONE' ? `${found.host}:${found.port}` : undefined
  }

  anyNode(): string {
    const { nodes } = this.stage.cluster
    return nodes[this.draw('node', nodes.length)]!.kafkaAddress
  }
}

/** Formats a message for the trace, without its record batches. */
function shown(message: unknown): unknown {
  const text = JSON.stringify(message ?? null, (key, value: unknown) => {
    if (key === 'pieces') return undefined
    return value instanceof Uint8Array ? new TextDecoder().decode(value) : value
  })
  return JSON.parse(text)
}
