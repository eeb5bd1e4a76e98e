// The work that a soak test adds to the load of a chaos run: transactions, timers, a compacted topic, Kafka clients and
// backups. Native transactions and Kafka producers write orders, and a handler turns each order into a result in another
// transaction. Timers write results directly. A native group and a Kafka group must each receive every result.
import { join } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import { type Client, connect, type Producer, topic, withTombstones } from '@quorate/client'
import { succeed } from './command.ts'
import type { PlannedCluster } from './planned-cluster.ts'
import { SoakKafka } from './soak-kafka.ts'
import { DeliveryLedger, LastValueLedger, outcomeOf, type SoakOutcome } from './soak-ledgers.ts'

/** The retention of a soak test's topics. It is short, so that disk usage levels off early in the run. */
export const soakRetention = { retention: '3m', segmentTime: '30s' } as const

/** The kinds of call, each with the pause between two calls. */
export const activities = {
  transactions: { title: 'Transactions', pauseMs: 200 },
  timers: { title: 'Timers', pauseMs: 200 },
  compactedWrites: { title: 'Writes to the compacted topic', pauseMs: 100 },
  kafkaBatches: { title: 'Idempotent Kafka batches', pauseMs: 4_000 },
  kafkaTransactions: { title: 'Kafka transactions', pauseMs: 4_000 },
  backups: { title: 'Backups', pauseMs: 300_000 },
} as const
export type SoakActivity = keyof typeof activities

/** For each kind of call, how many were made and how many of those succeeded. */
export type SoakCalls = Record<string, { made: number; succeeded: number }>

const orders = topic('soak-orders', { codec: 'text' })
const results = topic('soak-results', { codec: 'text' })
const table = withTombstones(topic('soak-table', { codec: 'text' }))
export const soakTopics: readonly string[] = [orders.name, results.name, table.name]

const groups = { handler: 'soak-handler', native: 'soak-native', kafka: 'soak-kafka' }
const delayMs = 3_000
const tableKeys = 500
const tableValueBytes = 2_000
const kafkaRecords = 20
const catchUpTimeoutMs = 120_000
const backupTimeoutMs = 300_000
const violationsMax = 20

export class SoakLoad {
  readonly calls: SoakCalls = {}
  readonly problems: string[] = []
  readonly #cluster: PlannedCluster
  readonly #credentials: string
  readonly #client: Client
  readonly #producer: Producer
  readonly #kafka: SoakKafka
  readonly #deliveries = new DeliveryLedger([groups.native, groups.kafka])
  readonly #lastValues = new LastValueLedger()
  readonly #sending = new AbortController()
  readonly #consuming = new AbortController()
  readonly #senders: Promise<void>[] = []

  private constructor(cluster: PlannedCluster, credentials: string, client: Client) {
    this.#cluster = cluster
    this.#credentials = credentials
    this.#client = client
    this.#producer = client.producer()
    this.#kafka = new SoakKafka(cluster, credentials)
  }

  /** Creates the topics, and a user with only the necessary grants. The cluster must be secure and serve Kafka clients. */
  static async create(cluster: PlannedCluster, { admin }: Client): Promise<SoakLoad> {
    const shape = { partitions: 3, replicas: 3, ...soakRetention }
    await admin.createTopic(orders, shape)
    await admin.createTopic(results, shape)
    await admin.createTopic(table, { ...shape, cleanupPolicy: 'compact', deleteRetention: '3m' })
    const credentials = join(cluster.folder, 'soak.json')
    const rights = ['--produce', '--consume', '--group', '--transactional-id']
    const grants = [...rights.flatMap((right) => [right, 'soak-*']), '--backup']
    await succeed([
      'user',
      'add',
      'soak',
      ...grants,
      '--plan',
      cluster.planFile,
      '--out',
      credentials,
    ])
    return new SoakLoad(cluster, credentials, await connect(cluster.servers, { credentials }))
  }

  async start(): Promise<void> {
    await this.#consume()
    this.#repeat('transactions', (number) => this.#transact(number))
    this.#repeat('timers', (number) => this.#setTimer(number))
    this.#repeat('compactedWrites', (number) => this.#overwrite(number))
    this.#repeat('kafkaBatches', (number) => this.#produce(`kafka-${number}`, false))
    this.#repeat('kafkaTransactions', (number) => this.#produce(`kafka-atomic-${number}`, true))
    this.#repeat('backups', () => this.#backUp())
  }

  /** Stops sending, lets the groups catch up, and adds all violations to `problems`. The cluster must be healthy. */
  async finish(): Promise<void> {
    this.#sending.abort()
    await Promise.all(this.#senders)
    const hasCaughtUp = (): boolean => this.#deliveries.missing().length === 0
    await this.#cluster
      .waitUntil('the groups have caught up', hasCaughtUp, { timeoutMs: catchUpTimeoutMs })
      .catch(this.#failed('waiting'))
    this.problems.push(...this.#deliveries.violations().slice(0, violationsMax))
    const found = new Map<string, string | null>()
    for await (const { key, value } of this.#client.stream(table, { until: 'end' }))
      found.set(String(key), value?.trimEnd() ?? null)
    this.problems.push(...this.#lastValues.violations(found).slice(0, violationsMax))
  }

  async close(): Promise<void> {
    this.#sending.abort()
    this.#consuming.abort()
    await this.#client.close({ signal: AbortSignal.abort() }).catch(() => {})
  }

  #failed(what: string): (error: unknown) => void {
    return (error) => {
      if (this.#consuming.signal.aborted || this.problems.length >= violationsMax) return
      this.problems.push(`${what} failed: ${String(error)}`)
    }
  }

  /** Repeats a call until the load ends. Then it makes a last one, which must succeed because the cluster is healthy. */
  #repeat(activity: SoakActivity, call: (number: number) => Promise<SoakOutcome>): void {
    const { signal } = this.#sending
    const { title, pauseMs } = activities[activity]
    const counts = { made: 0, succeeded: 0 }
    this.calls[activity] = counts
    const once = async (): Promise<boolean> => {
      const isApplied = (await call(counts.made++).catch(this.#failed(title))) === 'applied'
      if (isApplied) counts.succeeded += 1
      return isApplied
    }
    const run = async (): Promise<void> => {
      while (await pause(pauseMs, true, { signal }).catch(() => false)) await once()
      if (this.#consuming.signal.aborted || (await once())) return
      this.problems.push(`${title} still fail after the faults have ended`)
    }
    this.#senders.push(run())
  }

  async #consume(): Promise<void> {
    const retry = { attempts: 'unlimited', backoff: ['1s'] } as const
    const options = { retry, onError: (): void => {} }
    const handler = await this.#client.consume(
      orders,
      { ...options, group: groups.handler },
      ({ value, offset, attempt, send }) => {
        send(results, value, { key: value })
        if (offset % 10 === 0 && attempt === 1) throw new Error('this attempt fails on purpose')
      },
    )
    const reader = await this.#client.consume(
      results,
      { ...options, group: groups.native },
      ({ value, partition, offset }) =>
        this.#deliveries.received(groups.native, value, `${partition}@${offset}`),
    )
    handler.closed.catch(this.#failed(groups.handler))
    reader.closed.catch(this.#failed(groups.native))
    const member = { topic: results.name, group: groups.kafka, signal: this.#consuming.signal }
    this.#kafka
      .consume(member, (value, position) =>
        this.#deliveries.received(groups.kafka, value, position),
      )
      .catch(this.#failed(groups.kafka))
  }

  async #transact(number: number): Promise<SoakOutcome> {
    const values = [`debit-${number}`, `credit-${number}`]
    const outcome = await outcomeOf(
      this.#producer.transaction((send) => {
        for (const value of values) send(orders, value, { key: value })
      }),
    )
    this.#deliveries.sent(values, outcome)
    return outcome
  }

  /** Sets a timer, and cancels every third one. */
  async #setTimer(number: number): Promise<SoakOutcome> {
    const timer = `timer-${number}`
    const outcome = await outcomeOf(this.#producer.send(results, timer, { delay: delayMs, timer }))
    let delivery = outcome
    if (outcome === 'applied' && number % 3 === 0) {
      const cancelling = this.#producer.cancel(results, { timer })
      const cancelled = await outcomeOf(cancelling)
      if (cancelled === 'unknown') delivery = 'unknown'
      else if (cancelled === 'applied' && (await cancelling)) delivery = 'not-applied'
    }
    this.#deliveries.sent([timer], delivery)
    return outcome
  }

  /** Writes a value or a tombstone. Half of the keys are written only once, so they must survive every compaction. */
  async #overwrite(number: number): Promise<SoakOutcome> {
    const key = `key-${number < tableKeys ? number : number % (tableKeys / 2)}`
    const value = number % 7 === 0 ? null : `value-${number}`
    const padded = value?.padEnd(tableValueBytes) ?? null
    const outcome = await outcomeOf(this.#producer.send(table, padded, { key }))
    this.#lastValues.sent(key, value, outcome)
    return outcome
  }

  async #produce(prefix: string, isAtomic: boolean): Promise<SoakOutcome> {
    const values = Array.from({ length: kafkaRecords }, (_unused, index) => `${prefix}-${index}`)
    const setting = isAtomic ? 'transactional.id=soak-kcat' : 'enable.idempotence=true'
    let outcome: SoakOutcome = 'unknown'
    try {
      outcome = await this.#kafka.produce(orders.name, values, setting)
      return outcome
    } finally {
      for (const unit of isAtomic ? [values] : values.map((value) => [value]))
        this.#deliveries.sent(unit, outcome)
    }
  }

  /** Takes an incremental backup and verifies it. A failure is a violation, because the command outwaits every fault. */
  async #backUp(): Promise<SoakOutcome> {
    const directory = join(this.#cluster.folder, 'backups')
    const login = ['--credentials', this.#credentials, '--server', this.#cluster.servers.join(',')]
    const create = ['create', directory, ...login, '--keep', '2', '--max-pause', '500ms']
    for (const words of [create, ['verify', directory]])
      await succeed(['backup', ...words], { timeoutMs: backupTimeoutMs, detached: true })
    return 'applied'
  }
}
