// The work that a soak test adds to the load of a chaos run: transactions, timers, a compacted topic, Kafka clients, backups
// and topic churn. Native transactions and Kafka producers write orders, and a handler turns each order into a result in
// another transaction. Timers write results directly. A native group and a Kafka group must each receive every result.
import { join } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import { type Client, connect, type Producer, topic, withTombstones } from '@quorate/client'
import { succeed } from './command.ts'
import type { PlannedCluster } from './planned-cluster.ts'
import { SoakChurn } from './soak-churn.ts'
import { SoakKafka } from './soak-kafka.ts'
import { CallTally, DeliveryLedger, LastValueLedger } from './soak-ledgers.ts'

/** The retention of a soak test's topics. It is short, so that disk usage levels off early in the run. */
export const soakRetention = { retention: '3m', segmentTime: '30s' } as const

/** The kinds of call, each with the pause between two calls and the share of calls that may fail. */
export const activities = {
  transactions: { title: 'Transactions', pauseMs: 200, failedShareMax: 0.1 },
  timers: { title: 'Timers', pauseMs: 300, failedShareMax: 0.1 },
  cancelledTimers: { title: 'Cancelled timers', pauseMs: 600, failedShareMax: 0.1 },
  compactedWrites: { title: 'Writes to the compacted topic', pauseMs: 100, failedShareMax: 0.1 },
  kafkaBatches: { title: 'Idempotent Kafka batches', pauseMs: 4_000, failedShareMax: 0.1 },
  kafkaTransactions: { title: 'Kafka transactions', pauseMs: 4_000, failedShareMax: 0.1 },
  recreatedTopics: { title: 'Recreated topics', pauseMs: 2_000, failedShareMax: 0.1 },
  // The pause is shorter than the retention, so that each backup can reuse files of the one before.
  backups: { title: 'Backups', pauseMs: 120_000, failedShareMax: 0 },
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
const cancelledDelayMs = 20_000
/** The bounds on the age of a partition's oldest record, once retention has begun. */
const [keptMsMin, keptMsMax] = [120_000, 600_000]
const tableKeys = 500
/** Without compaction, the table has this many records after about 20 minutes. */
const tableRecordsMax = 10_000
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
  readonly #churn: SoakChurn
  readonly #deliveries = new DeliveryLedger([groups.native, groups.kafka])
  readonly #lastValues = new LastValueLedger()
  readonly #sending = new AbortController()
  readonly #consuming = new AbortController()
  readonly #senders: Promise<void>[] = []

  private constructor(cluster: PlannedCluster, credentials: string, client: Client, owner: Client) {
    this.#cluster = cluster
    this.#credentials = credentials
    this.#client = client
    this.#producer = client.producer()
    this.#kafka = new SoakKafka(cluster, credentials)
    this.#churn = new SoakChurn(owner, client, (problem) => this.#report(problem))
  }

  /** Creates the topics, and a user with only the necessary grants. The cluster must be secure and serve Kafka clients. */
  static async create(cluster: PlannedCluster, owner: Client): Promise<SoakLoad> {
    const { admin } = owner
    const shape = { partitions: 3, replicas: 3, ...soakRetention }
    await admin.createTopic(orders, shape)
    await admin.createTopic(results, shape)
    await admin.createTopic(table, { ...shape, cleanupPolicy: 'compact', deleteRetention: '3m' })
    const credentials = join(cluster.folder, 'soak.json')
    const rights = ['--produce', '--consume', '--group', '--transactional-id']
    const grants = [...rights.flatMap((right) => [right, 'soak-*']), '--backup']
    const files = ['--plan', cluster.planFile, '--out', credentials]
    await succeed(['user', 'add', 'soak', ...grants, ...files])
    const client = await connect(cluster.servers, { credentials })
    return new SoakLoad(cluster, credentials, client, owner)
  }

  async start(): Promise<void> {
    await this.#consume()
    this.#repeat('transactions', (tally) => this.#transact(tally))
    this.#repeat('timers', (tally) => this.#setTimer(tally))
    this.#repeat('cancelledTimers', (tally) => this.#cancelTimer(tally))
    this.#repeat('compactedWrites', (tally) => this.#overwrite(tally))
    this.#repeat('kafkaBatches', (tally) => this.#produce(tally, 'batch'))
    this.#repeat('kafkaTransactions', (tally) => this.#produce(tally, 'transaction'))
    this.#churn.startWriting()
    this.#repeat('recreatedTopics', (tally) => tally.outcomeOf(this.#churn.cycle()))
    this.#repeat('backups', (tally) => tally.outcomeOf(this.#backUp()))
  }

  /** Stops sending, lets the groups catch up, and adds all violations to `problems`. The cluster must be healthy. */
  async finish(): Promise<void> {
    this.#sending.abort()
    await Promise.all(this.#senders)
    for (const { name } of [orders, results]) await this.#checkRetention(name)
    const hasCaughtUp = async (): Promise<boolean> => {
      if (this.#deliveries.missing().length > 0) return false
      const described = await this.#client.admin.describeGroup(groups.kafka)
      return described[0]?.lag === 0
    }
    await this.#cluster
      .waitUntil('the groups have caught up', hasCaughtUp, { timeoutMs: catchUpTimeoutMs })
      .catch(this.#failed('waiting'))
    for (const text of this.#deliveries.violations()) this.#report(text)
    await this.#checkTable()
  }

  async close(): Promise<void> {
    this.#sending.abort()
    this.#consuming.abort()
    this.#churn.stopWriting()
    await this.#client.close({ signal: AbortSignal.abort() }).catch(() => {})
  }

  async #checkRetention(name: string): Promise<void> {
    const { admin } = this.#client
    const ago = (ms: number) => admin.offsets(name, { at: { time: new Date(Date.now() - ms) } })
    // In this order, a deletion between two of the queries cannot cause a false alarm.
    const overdue = await ago(keptMsMax)
    const starts = await admin.offsets(name, { at: 'earliest' })
    const recent = await ago(keptMsMin)
    for (const [index, { partition, offset }] of starts.entries()) {
      if (offset < overdue[index]!.offset)
        this.#report(`retention has not deleted the old records of ${name}/${partition}`)
      if (offset > 0 && offset >= recent[index]!.offset)
        this.#report(`retention has deleted records of ${name}/${partition} too early`)
    }
  }

  async #checkTable(): Promise<void> {
    const found = new Map<string, string | null>()
    const signal = AbortSignal.timeout(catchUpTimeoutMs)
    let records = 0
    for await (const { key, value } of this.#client.stream(table, { until: 'end', signal })) {
      found.set(String(key), value?.trimEnd() ?? null)
      records += 1
    }
    for (const text of this.#lastValues.violations(found)) this.#report(text)
    if (records > tableRecordsMax)
      this.#report(`compaction has left ${records} records for ${found.size} keys`)
  }

  #report(problem: string): void {
    if (!this.#consuming.signal.aborted && this.problems.length < violationsMax)
      this.problems.push(problem)
  }

  #failed(what: string): (error: unknown) => void {
    return (error) => this.#report(`${what} failed: ${String(error)}`)
  }

  /** Repeats a call until the load ends. Then it makes a last one, which must succeed because the cluster is healthy. */
  #repeat(activity: SoakActivity, call: (tally: CallTally) => Promise<unknown>): void {
    const { signal } = this.#sending
    const { title, pauseMs, failedShareMax } = activities[activity]
    const tally = new CallTally()
    this.calls[activity] = tally
    const run = async (): Promise<void> => {
      while (await pause(pauseMs, true, { signal }).catch(() => false)) await call(tally)
      if (this.#consuming.signal.aborted) return
      await call(tally)
      const violation = tally.violation(failedShareMax)
      if (violation !== undefined) this.#report(`${title}: ${violation}`)
    }
    this.#senders.push(run().catch(this.#failed(title)))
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
      ({ value, partition, offset, timestamp }) => {
        this.#deliveries.received(groups.native, value, `${partition}@${offset}`)
        const lateMs = Date.now() - timestamp.getTime()
        if (value.startsWith('timer-') && (lateMs < 0 || lateMs > catchUpTimeoutMs))
          this.#report(`${value} arrived ${Math.abs(lateMs)} ms ${lateMs < 0 ? 'early' : 'late'}`)
      },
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

  async #transact(tally: CallTally): Promise<void> {
    const values = [`debit-${tally.made}`, `credit-${tally.made}`]
    const committing = this.#producer.transaction((send) => {
      for (const value of values) send(orders, value, { key: value })
    })
    this.#deliveries.sent(values, await tally.outcomeOf(committing))
  }

  /** Sets a timer whose timestamp is its due time. */
  async #setTimer(tally: CallTally): Promise<void> {
    const timer = `timer-${tally.made}`
    const due = new Date(Date.now() + delayMs)
    const sending = this.#producer.send(results, timer, { timer, delay: due, timestamp: due })
    this.#deliveries.sent([timer], await tally.outcomeOf(sending))
  }

  async #cancelTimer(tally: CallTally): Promise<void> {
    const timer = `cancelled-${tally.made}`
    const setAndCancel = async (): Promise<void> => {
      await this.#producer.send(results, timer, { timer, delay: cancelledDelayMs })
      if (!(await this.#producer.cancel(results, { timer })))
        throw new Error(`${timer} was no longer pending`)
    }
    const isCancelled = (await tally.outcomeOf(setAndCancel())) === 'applied'
    this.#deliveries.sent([timer], isCancelled ? 'not-applied' : 'unknown')
  }

  /** Writes a value or a tombstone. Half of the keys are written only once, so they must survive every compaction. */
  async #overwrite(tally: CallTally): Promise<void> {
    const number = tally.made
    const key = `key-${number < tableKeys ? number : number % (tableKeys / 2)}`
    const value = number % 7 === 0 ? null : `value-${number}`
    const sending = this.#producer.send(table, value?.padEnd(tableValueBytes) ?? null, { key })
    this.#lastValues.sent(key, value, await tally.outcomeOf(sending))
  }

  async #produce(tally: CallTally, kind: 'batch' | 'transaction'): Promise<void> {
    const values = [...Array(kafkaRecords).keys()].map((index) => `${kind}-${tally.made}-${index}`)
    const setting = kind === 'batch' ? 'enable.idempotence=true' : 'transactional.id=soak-kcat'
    const outcome = await tally.outcomeOf(this.#kafka.produce(orders.name, values, setting))
    for (const atomic of kind === 'batch' ? values.map((value) => [value]) : [values])
      this.#deliveries.sent(atomic, outcome)
  }

  async #backUp(): Promise<void> {
    const directory = join(this.#cluster.folder, 'backups')
    const login = ['--credentials', this.#credentials, '--server', this.#cluster.servers.join(',')]
    const create = ['create', directory, ...login, '--keep', '2', '--max-pause', '500ms']
    for (const words of [create, ['verify', directory]])
      await succeed(['backup', ...words], { timeoutMs: backupTimeoutMs, detached: true })
  }
}
