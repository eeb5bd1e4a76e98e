// Makes the calls of the soak test, which shape.ts lists, and enters each record and its outcome into the ledger.
import { randomInt, randomUUID } from 'node:crypto'
import { setTimeout as pause } from 'node:timers/promises'
import {
  type Client,
  type HalfMessages,
  type Producer,
  QuorateError,
  TerminalError,
  topic,
  withTombstones,
} from '@quorate/client'
import { connectWith, type SoakContext, type SoakPrograms, textCodec } from './clients.ts'
import {
  acknowledged,
  type IntendedRecord,
  type RecordFate,
  type RecordPosition,
} from './ledger.ts'
import type { SoakProgram } from './program.ts'
import {
  bulkRecordBytes,
  callKinds,
  mebibyte,
  minuteMs,
  type SoakCallKind,
  tableKeys,
  topicsOf,
} from './shape.ts'
import { readValue, valueFor } from './values.ts'

interface CallOutcome {
  readonly fate: RecordFate
  /** The acknowledged position of each record, if the call reports final ones. */
  readonly positions?: readonly RecordPosition[]
  readonly error?: string
}

interface KeyedValue {
  readonly key: string
  readonly value: string
}

interface Call extends Partial<IntendedRecord> {
  /** The number of records. The default is 1, and the default topic is `orders`. */
  readonly count?: number
  readonly sizeBytes?: number
  readonly isAtomic?: boolean
  /** Is `never` if the records must not become readable, however the call ends. */
  readonly fate?: 'never'
  send(records: readonly [KeyedValue, ...KeyedValue[]], topic: string): Promise<CallOutcome>
}

const orders = topic('orders', textCodec)
const table = withTombstones(topic('table', textCodec))
const usualBytes = 500
export const timerDelayMsMax = minuteMs
const stored = (...positions: RecordPosition[]): CallOutcome => ({ fate: 'stored', positions })
const largeBytes = (): number => randomInt(mebibyte, 8 * mebibyte)

export class SoakSenders {
  readonly #context: SoakContext
  readonly #stopping = new AbortController()
  readonly #lanes: Promise<void>[] = []

  /** Starts all lanes. `native` and `bulk` are logged in as the users of those names. */
  static async start(context: SoakContext, programs: SoakPrograms, native: Client, bulk: Client) {
    const kindOf = 'SELECT count(*) FROM records WHERE id = ? AND kind = ?'
    const half = await native.halfMessages(orders, {
      producerGroup: 'half',
      check: ({ value }) =>
        context.ledger.number(kindOf, readValue(value).id, 'committed half messages')
          ? 'commit'
          : 'rollback',
    })
    return new SoakSenders(context, {
      ...plainCalls(context, native, bulk.producer()),
      ...heldCalls(native.producer(), half),
      ...programCalls(programs),
    })
  }

  private constructor(context: SoakContext, calls: Record<SoakCallKind, () => Call>) {
    this.#context = context
    for (const kind of Object.keys(callKinds) as SoakCallKind[])
      for (let lane = 0; lane < callKinds[kind].lanes; lane += 1)
        this.#lanes.push(this.#repeat(kind, calls[kind]))
  }

  /** Lets each lane make a last call. An error of that call is a problem, so the cluster must be healthy. */
  async finish(): Promise<void> {
    this.#stopping.abort()
    await Promise.all(this.#lanes)
  }

  async #repeat(kind: SoakCallKind, next: () => Call): Promise<void> {
    const { signal } = this.#stopping
    while (!signal.aborted) {
      const { error } = await this.#make(kind, next())
      // The longer pause keeps a call that fails at once from being counted thousands of times.
      const pauseMs = Math.max(callKinds[kind].pauseMs, error === undefined ? 0 : 1_000)
      await pause(pauseMs, undefined, { signal: AbortSignal.any([signal]) }).catch(() => {})
    }
    const { error } = await this.#make(kind, next())
    if (error !== undefined)
      this.#context.ledger.note('problem', `${kind}: a call failed after the faults: ${error}`)
  }

  async #make(kind: SoakCallKind, call: Call): Promise<CallOutcome> {
    const { ledger } = this.#context
    const { count = 1, sizeBytes = usualBytes, topic = orders.name } = call
    const keys = Array.from({ length: count }, () => call.key ?? `key-${randomInt(500)}`)
    const intended = keys.map((key) => ({ ...call, topic, key }))
    const ids = ledger.intend(kind, intended, call)
    const records = ids.map((id, index) => ({ key: keys[index]!, value: valueFor(id, sizeBytes) }))
    const outcome = await call.send([records[0]!, ...records.slice(1)], topic).catch(failed)
    // The offset of a repeated record can be unknown.
    for (const [index, position] of (outcome.positions ?? []).entries())
      if ((position.offset ?? -1) >= 0)
        ledger.deliver(acknowledged, { id: ids[index]!, isIntact: true }, { ...position, topic })
    ledger.settle(ids, outcome.fate, outcome.error)
    return outcome
  }
}

function failed(error: unknown): CallOutcome {
  const isRefused = error instanceof QuorateError && error.outcome === 'not-applied'
  return { fate: isRefused ? 'never' : 'unknown', error: String(error) }
}

/** The outcome of a failed second step. The first step may have stored the record, whatever this error says. */
const undecided = (error: unknown): CallOutcome => ({ fate: 'unknown', error: String(error) })

function plainCalls(context: SoakContext, client: Client, flooder: Producer) {
  const [producer, repeater] = [client.producer(), client.producer()]
  const sendWith = (sender: Producer): Call['send'] => {
    return async ([{ key, value }], name) =>
      stored(await sender.send(topic(name, textCodec), value, { key }))
  }
  const send = sendWith(producer)
  const tenants = topicsOf(context.ledger.shape).filter(({ name }) => name.startsWith('tenant.'))
  return {
    sends: (): Call => ({ send }),
    'tenant sends': (): Call => {
      const { name } = tenants[randomInt(tenants.length)]!
      return { topic: name, key: `key-${randomInt(5_000)}`, send }
    },
    'large records': (): Call => ({ topic: 'large', sizeBytes: largeBytes(), send }),
    'sends beyond a quota': (): Call => {
      const send = sendWith(flooder)
      return { topic: 'bulk', key: randomUUID(), sizeBytes: bulkRecordBytes, send }
    },
    'sends that are repeated with an idempotency key': (): Call => ({
      async send([{ key, value }]) {
        const options = { key, idempotencyKey: randomUUID() }
        const first = await producer.send(orders, value, options)
        return repeater.send(orders, value, options).then(() => stored(first), undecided)
      },
    }),
    'writes to the compacted topic': (): Call => {
      // Half of the keys are written rarely, so their values must survive many compactions.
      const key = `key-${randomInt(randomInt(20) === 0 ? tableKeys : tableKeys / 2)}`
      const isTombstone = randomInt(7) === 0
      const send: Call['send'] = async ([{ value }]) =>
        stored(await producer.send(table, isTombstone ? null : value, { key }))
      return { topic: table.name, key, isTombstone, sizeBytes: 2_000, send }
    },
    'sends with an expired token': (): Call => ({
      fate: 'never',
      async send([{ key, value }]) {
        const { token, expiresMs } = context.issuer.sign('native', 15)
        const late = await connectWith(context, { token })
        const sender = late.producer({ deliveryTimeout: '2s' })
        await pause(expiresMs + 100 - Date.now())
        const outcome = await sender.send(orders, value, { key }).then(stored, () => undefined)
        await late.close({ signal: AbortSignal.abort() }).catch(() => {})
        return outcome ?? { fate: 'never' }
      },
    }),
  }
}

/** The calls whose records the cluster holds before it makes them readable. */
function heldCalls(producer: Producer, half: HalfMessages<string>) {
  return {
    timers: (): Call => {
      const [timer, dueMs] = [randomUUID(), Date.now() + randomInt(1_000, timerDelayMsMax)]
      const send: Call['send'] = ([{ value }]) =>
        producer.send(orders, value, { timer, delay: new Date(dueMs) }).then(() => stored())
      return { key: timer, dueMs, send }
    },
    'cancelled timers': (): Call => {
      const [timer, dueMs] = [randomUUID(), Date.now() + 2 * minuteMs]
      const send: Call['send'] = async ([{ value }]) => {
        await producer.send(orders, value, { timer, delay: new Date(dueMs) })
        const judge = (isCancelled: boolean): CallOutcome =>
          isCancelled ? { fate: 'never' } : undecided('the timer was no longer pending')
        return producer.cancel(orders, { timer }, { timeout: '30s' }).then(judge, undecided)
      }
      return { key: timer, dueMs, send }
    },
    transactions: (): Call => ({
      count: 3,
      isAtomic: true,
      async send(records) {
        await producer.transaction(
          (send) => {
            for (const { key, value } of records) send(orders, value, { key })
          },
          { timeout: '30s' },
        )
        return stored()
      },
    }),
    'committed half messages': (): Call => ({
      send: ([{ key, value }]) =>
        half.send(value, () => {}, { key }).then(() => stored(), undecided),
    }),
    'half messages that are rolled back': (): Call => ({
      fate: 'never',
      send: ([{ key, value }]) =>
        half
          .send(value, () => Promise.reject(new TerminalError('the work has failed')), { key })
          .catch((error) => (error instanceof TerminalError ? { fate: 'never' } : failed(error))),
    }),
  }
}

function programCalls({ python, kafka, kafkaTransactions }: SoakPrograms) {
  const by = (program: SoakProgram, action: string): Call['send'] => {
    return async (records, topic) =>
      (await program.ask<CallOutcome>({ action, topic, records })) ?? { fate: 'unknown' }
  }
  const transaction = { count: 5, isAtomic: true }
  return {
    'Python sends': (): Call => ({ send: by(python, 'send') }),
    'Python batches': (): Call => ({ count: 10, send: by(python, 'batch') }),
    'Kafka sends': (): Call => ({ count: 10, send: by(kafka, 'send') }),
    'large Kafka records': (): Call => {
      return { topic: 'large', sizeBytes: largeBytes(), send: by(kafka, 'send') }
    },
    'committed Kafka transactions': (): Call => {
      return { ...transaction, send: by(kafkaTransactions, 'commit') }
    },
    'aborted Kafka transactions': (): Call => {
      return { ...transaction, fate: 'never', send: by(kafkaTransactions, 'abort') }
    },
  }
}
