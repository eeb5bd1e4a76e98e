// The demo load of the playground: a paced producer, a consumer group, and a check of the log every second. It runs
// inside the `dev` process, so no error may escape from it. An error is shown as a problem of the load instead.
import { randomUUID } from 'node:crypto'
import { setTimeout as sleep } from 'node:timers/promises'
import { type Client, connect, type Message, QuorateError, topic } from '@quorate/client'
import type { PolledRecord } from '@quorate/laboratory/simulator/history/event'
import type { DemoLoadState } from '@quorate/protocol/private'
import { withTarget } from '../../common/connection.ts'
import type { Target, TargetOptions } from '../../common/target.ts'
import { LogCheck, type LogRead } from './log-check.ts'
import { demoGroup, demoTopic, unusedLoad } from './names.ts'
import { Billing, newOrder } from './orders.ts'

/** The values are JSON. They are sent and read as text, so that the check compares them exactly. */
const orders = topic(demoTopic, { codec: 'text' })
/** A topic with other settings belongs to the user, and the load leaves it alone. */
const topicSettings = {
  partitions: 6,
  retention: '1h',
  retentionBytes: 4 * 1024 * 1024,
  unsettled: 'expire',
} as const
const retry = { attempts: 3, backoff: '500ms' } as const
/** The header that tells the records of this `dev` process from all others in the topic. */
const runHeader = 'demo-run'

const sendIntervalMs = 40
/** Sending pauses while this many sends are unsettled, as it does when the cluster has no quorum. */
const inFlightMax = 250
const checkIntervalMs = 1000
const callTimeoutMs = 5000
/** After the load is switched off, the group gets this long to handle the remaining records. */
const drainMs = 10_000
const violationsMax = 10

/** Ends the load, because trying again would not help. */
class LoadError extends Error {}

export class DemoLoad {
  readonly #target: TargetOptions
  readonly #runId = randomUUID().slice(0, 8)
  readonly #billing = new Billing()
  readonly #closed = new AbortController()
  readonly #counts = { sent: 0, acknowledged: 0, unconfirmed: 0, checked: 0 }
  /** Undefined until a check has covered a record. */
  #verdict: { readonly lost: number; readonly duplicated: number } | undefined
  #violations: readonly string[] = []
  /** Why the load is not running, or is not being checked, at the moment. */
  #obstacle: string | undefined
  #isOn = false
  #switchedMs = 0
  #inFlight = 0
  #running: Promise<void> | undefined

  constructor(target: TargetOptions) {
    this.#target = target
  }

  get state(): DemoLoadState {
    const { handled, deadLettered, redelivered } = this.#billing
    return {
      ...unusedLoad,
      running: this.#isOn,
      ...this.#counts,
      handled,
      deadLettered,
      redelivered,
      ...this.#verdict,
      problems: [...this.#violations, ...(this.#obstacle === undefined ? [] : [this.#obstacle])],
    }
  }

  /** Starts or stops sending. After a stop, the records that were sent are still handled and checked. */
  setRunning(isOn: boolean): void {
    if (this.#closed.signal.aborted || isOn === this.#isOn) return
    this.#isOn = isOn
    this.#switchedMs = performance.now()
    if (isOn) this.#running ??= this.#run()
  }

  /** Ends the load at once, without waiting for the cluster. */
  async close(): Promise<void> {
    this.#isOn = false
    this.#closed.abort()
    await this.#running
  }

  async #run(): Promise<void> {
    this.#obstacle = undefined
    let isRefused = false
    while (this.#isOn) {
      try {
        await withTarget(this.#target, (target) => this.#connectAndRun(target), this.#closed.signal)
      } catch (error) {
        isRefused = error instanceof LoadError
        const what = isRefused ? 'has stopped' : 'is waiting for the cluster'
        this.#obstacle = `the demo load ${what}: ${(error as Error).message}`
        if (isRefused) this.#isOn = false
        else await sleep(checkIntervalMs, null, this.#closed).catch(() => {})
      }
    }
    if (!isRefused) this.#obstacle = undefined
    this.#running = undefined
  }

  async #connectAndRun({ servers, login, via }: Target): Promise<void> {
    const client = await connect(servers, { ...login, ...via, signal: this.#callSignal() })
    try {
      const topicId = await createTopic(client, this.#callSignal())
      const ends = await offsetsOf(client, 'latest', this.#callSignal())
      this.#obstacle = undefined
      await this.#load(client, topicId, new LogCheck(demoTopic, ends))
    } finally {
      await client.close({ signal: this.#callSignal() })
    }
  }

  /** Runs until the load is switched off and every record is accounted for. */
  async #load(client: Client, topicId: number, check: LogCheck): Promise<void> {
    let consumerError: Error | undefined
    this.#consume(client).catch((error: Error) => {
      consumerError = error
    })
    const sender = setInterval(this.#sender(client, check), sendIntervalMs)
    try {
      while (this.#isOn || !check.isComplete || this.#isDraining()) {
        await sleep(checkIntervalMs, null, this.#closed)
        if (consumerError !== undefined) throw new LoadError(consumerError.message)
        await this.#check(client, topicId, check)
      }
    } finally {
      clearInterval(sender)
    }
  }

  #isDraining(): boolean {
    const { handled, deadLettered } = this.#billing
    const isBehind = handled + deadLettered < this.#counts.acknowledged
    return isBehind && performance.now() < this.#switchedMs + drainMs
  }

  /** Returns a function that sends the next order, unless the load is off or has to wait. */
  #sender(client: Client, check: LogCheck): () => void {
    const producer = client.producer()
    const headers = { [runHeader]: this.#runId }
    const send = async (): Promise<void> => {
      this.#counts.sent += 1
      this.#inFlight += 1
      const order = newOrder(this.#counts.sent)
      const value = JSON.stringify(order)
      const settle = check.sending(order.customer, value)
      try {
        settle(await producer.send(orders, value, { key: order.customer, headers }))
        this.#counts.acknowledged += 1
      } catch (error) {
        settle({ error })
        this.#counts.unconfirmed += 1
      }
      this.#inFlight -= 1
    }
    return () => {
      if (this.#isOn && this.#inFlight < inFlightMax && !check.isFull) void send()
    }
  }

  /** Runs a member of the group until the client is closed. It acknowledges foreign records without counting them. */
  async #consume(client: Client): Promise<void> {
    const isOwn = ({ headers }: Message<string>): boolean => headers[runHeader] === this.#runId
    const onError = (_: unknown, message: Message<string>, next: string): void => {
      if (next === 'dead-letter' && isOwn(message)) this.#billing.giveUp(JSON.parse(message.value))
    }
    const consumer = await client.consume(
      orders,
      { group: demoGroup, retry, onError },
      (message) => {
        if (isOwn(message)) this.#billing.bill(JSON.parse(message.value), message.attempt)
      },
    )
    await consumer.closed
  }

  async #check(client: Client, topicId: number, check: LogCheck): Promise<void> {
    try {
      const found = await check.check(
        (from) => readLog(client, from, this.#callSignal()),
        () => assertSameTopic(client, topicId, this.#callSignal()),
      )
      this.#obstacle = undefined
      this.#counts.checked += found.checked
      this.#violations = [...this.#violations, ...found.problems].slice(0, violationsMax)
      if (this.#counts.checked === 0) return
      const { lost = 0, duplicated = 0 } = this.#verdict ?? {}
      this.#verdict = { lost: lost + found.lost, duplicated: duplicated + found.duplicated }
    } catch (error) {
      if (error instanceof LoadError) throw error
      this.#obstacle = `the newest records are not checked yet, because the log cannot be read: ${(error as Error).message}`
    }
  }

  /** Returns a signal that aborts when one call has taken too long, or when `dev` ends. */
  #callSignal(): AbortSignal {
    const controller = new AbortController()
    const late = new Error(`the cluster did not answer within ${callTimeoutMs / 1000} s`)
    setTimeout(() => controller.abort(late), callTimeoutMs).unref()
    return AbortSignal.any([this.#closed.signal, controller.signal])
  }
}

/** Creates the demo topic unless it exists, and returns its id. */
async function createTopic(client: Client, signal: AbortSignal): Promise<number> {
  try {
    const options = { ...topicSettings, ifNotExists: true, signal }
    return (await client.admin.createTopic(orders, options)).topicId
  } catch (error) {
    if (!(error instanceof QuorateError) || error.code !== 'QUORATE_TOPIC_EXISTS') throw error
    throw new LoadError(
      `it does not use a topic with settings other than its own (${error.detail}); to run it, delete the topic ${demoTopic}`,
    )
  }
}

async function offsetsOf(
  client: Client,
  at: 'earliest' | 'latest',
  signal: AbortSignal,
): Promise<number[]> {
  return (await client.admin.offsets(orders, { at, signal })).map(({ offset }) => offset)
}

/** Reads the demo topic as a `TopicReader`. */
async function readLog(
  client: Client,
  from: readonly number[],
  signal: AbortSignal,
): Promise<LogRead> {
  const [firsts, ends] = await Promise.all([
    offsetsOf(client, 'earliest', signal),
    offsetsOf(client, 'latest', signal),
  ])
  const starts = from.map((offset, at) => Math.min(Math.max(offset, firsts[at]!), ends[at]!))
  const offsets = new Map(starts.entries())
  const records: PolledRecord[] = []
  const stream = client.stream(topic(demoTopic, { codec: 'bytes' }), {
    from: { offsets },
    until: 'end',
    signal,
  })
  for await (const { partition, offset, key, value } of stream) {
    // A record of the user need not be valid text, and must not end the read.
    const record = { topic: demoTopic, partition, offset, value: Buffer.from(value).toString() }
    records.push(key === null ? record : { ...record, key })
  }
  return { starts, records }
}

/** Ends the load if the topic was deleted, so that its records do not count as lost. */
async function assertSameTopic(
  client: Client,
  topicId: number,
  signal: AbortSignal,
): Promise<void> {
  const topics = await client.admin.listTopics({ signal })
  if (!topics.some((each) => each.topicId === topicId)) {
    throw new LoadError(`the topic ${demoTopic} was deleted`)
  }
}
