// Sets and cancels timers and schedules through the core of the real library, alone and in transactions, and records
// each call in the history. timer-traffic.ts starts one sender in every client process.
import type { Lease, PendingRecord, ProducerCore } from '@quorate/client/testing'
import { apiSubject, type Decision, type QuorateError } from '@quorate/protocol'
import { cancellingDueMs, type Recurrence, type SendTerms } from '@quorate/protocol/private'
import type {
  OperatorCall,
  Setting,
  TickTimes,
  TimerCall,
  TimerHistory,
} from '../../simulator/checkers/timer-history.ts'
import type { SimulatedCluster } from '../../simulator/cluster/cluster.ts'
import { TimerWitness } from '../../simulator/cluster/timer-witness.ts'
import type { PlanTimers } from '../../simulator/plan/plan-timers.ts'
import type { SimulatedClient } from '../clients/simulated-client.ts'

export const timerTopicName = 'timers'
export const scheduleNames: readonly string[] = ['schedule-0', 'schedule-1', 'schedule-2']

/** What the senders of a run share. */
export interface SenderCommons {
  /** The simulated database of half messages. Whoever writes a half message's row first decides its outcome. */
  readonly rows: Map<string, { readonly call: TimerCall; decision?: 'commit' | 'rollback' }>
  /** The latest definition of each schedule. */
  readonly definitions: Map<string, Definition>
  /** Maps the mark of each transaction's event to the name of the timer that the same transaction sets. */
  readonly events: Map<string, string>
  marks: number
}

interface Definition {
  readonly mark: string
  readonly recurrence: Recurrence
  readonly ticks: TickTimes
}

type Draft = Omit<PendingRecord, 'settled'> & { readonly dueMs?: number }

const [minuteMs, hourMs, dayMs] = [60_000, 3_600_000, 86_400_000]
/** A far timer is due after this time or a multiple of it, which no run reaches. */
export const farDelayMs: number = 1200 * dayMs
/** Cron expressions with their ticks. They use UTC, so that a run does not depend on the machine's time zone data. */
const minutely = [
  { cron: '* * * * *', periodMs: minuteMs, phaseMs: 0 },
  { cron: '*/2 * * * *', periodMs: 2 * minuteMs, phaseMs: 0 },
]
const ofSoakTest = [
  { cron: '30 * * * *', periodMs: hourMs, phaseMs: hourMs / 2 },
  { cron: '30 2 * * *', periodMs: dayMs, phaseMs: 2.5 * hourMs },
]

/** At any time, this many timer names are in use. Each stays in use for a few calls, and is then left alone. */
const namesInUse = 4
const callsPerName = 2
const raceMs = 10
const workMsMax = 400
const finalCallMs = 10_000
const joinAgainMs = 500
const unexpected = /_INTERNAL|_INVALID_REQUEST|_CORRUPT/
const encoder = new TextEncoder()

export class TimerSender {
  /** The number of calls that have not ended yet. */
  open = 0
  readonly host: SimulatedClient['host']
  readonly #cluster: SimulatedCluster
  readonly #plan: PlanTimers
  readonly #history: TimerHistory
  readonly #commons: SenderCommons
  readonly #client: string
  readonly #core: SimulatedClient['core']
  readonly #producer: ProducerCore
  readonly #member: ReturnType<SimulatedClient['core']['halfMember']> | undefined
  readonly #speed: number
  /** The messages whose handler's transaction has not ended yet. */
  readonly #committing = new Set<Lease>()

  constructor(cluster: SimulatedCluster, client: SimulatedClient, commons: SenderCommons) {
    const { deliveryTimeoutMs, calendarSpeed = 1 } = cluster.plan.settings
    this.host = client.host
    this.#cluster = cluster
    this.#plan = cluster.plan.timers!
    this.#history = cluster.witness(TimerWitness).history
    this.#commons = commons
    this.#client = client.name
    this.#core = client.core
    this.#speed = calendarSpeed
    this.#producer = client.core.producer({
      ...{ lingerMs: 0, deliveryTimeoutMs, compression: 'none' },
      ...{ maxBatchBytes: 16 * 1024, maxBufferedBytes: 4 * 1024 * 1024 },
    })
    this.#member =
      this.#plan.halfEveryMs === 0
        ? undefined
        : client.core.halfMember({ producerGroup: 'timers' }, ({ key }, answer) =>
            answer(this.#decide(key, 'rollback')),
          )
  }

  /** True while the consumer retries a handler's transaction that a full partition has refused. */
  get waitsForRoom(): boolean {
    return [...this.#committing].some(({ work }) => work?.refusal?.startsWith('QUORATE_HELD_FULL'))
  }

  /** Cancels a timer, or sets one. One in six of those that it sets is cancelled at the moment when it is due. */
  changeTimer(): void {
    const name = this.#timerName()
    if (this.#below('change', 4) === 0) {
      this.cancel(name)
      return
    }
    const { delayMs = 0 } = this.#setTimer(name)
    if (delayMs >= farDelayMs || this.#below('race', 6) > 0) return
    this.host.setTimer(() => this.cancel(name), delayMs / this.#speed + this.#below('late', raceMs))
  }

  /** Sets a schedule as it was last defined, changes it, cancels it, or replaces it with a one-time timer. */
  changeSchedule(): void {
    const name = scheduleNames[this.#below('schedule', scheduleNames.length)]!
    // The first schedule is never removed, so that every one of its ticks can be demanded.
    const way = this.#below('schedule-change', name === scheduleNames[0] ? 6 : 8)
    if (way === 6) this.cancel(name)
    else if (way === 7) this.#setTimer(name)
    else {
      const known = way < 4 ? this.#commons.definitions.get(name) : undefined
      const definition = known ?? this.#drawDefinition()
      const { mark, ticks, recurrence } = definition
      this.#commons.definitions.set(name, definition)
      const setting = this.#history.set({ call: this.#history.begin(), name, mark, ticks })
      this.#send(setting, this.#record(mark, name, { timer: name, recurrence }))
    }
  }

  cancel(name: string): void {
    const ended = this.#history.cancel(name)
    const end = this.#begin('cancel', name)
    const target = { topic: timerTopicName, timer: name }
    this.#producer.cancellations.add(target, this.#plan.timeoutMs, (result) => {
      const outcome = typeof result === 'boolean' ? result : this.#outcomeOf(result)
      ended(outcome)
      end(String(outcome))
    })
  }

  /** Pauses, resumes or fires a schedule, or fires a timer. The first schedule is never paused. */
  operateAny(): void {
    const way = this.#below('operate', 8)
    const schedule = scheduleNames[this.#below('operated', scheduleNames.length)]!
    if (way === 0 || (schedule === scheduleNames[0] && way > 1))
      this.operate('fire', this.#timerName())
    else if (way === 1) this.operate('fire', schedule)
    else this.operate(way < 5 ? 'schedule-pause' : 'schedule-resume', schedule)
  }

  /** Makes the call once. At the end of a run it names the record by its `id`, and has time to try several nodes. */
  operate(action: OperatorCall['action'], name: string, id?: string): void {
    const ended = this.#history.operate(action, name)
    const end = this.#begin(action, name)
    const body = id === undefined ? { timer: name } : { id }
    const options = {
      deadlineMs: id === undefined ? this.#plan.timeoutMs : finalCallMs,
      repeatable: false,
    }
    this.#core.call(apiSubject(action, timerTopicName), body, options, (error, reply) => {
      const outcome = error ? this.#outcomeOf(error) : (reply as { found: boolean }).found
      ended(outcome)
      end(String(outcome))
    })
  }

  /** Runs a two-phase commit. One in four is abandoned within the time that it needs, which often aborts it. */
  sendTransaction(): void {
    const abandon = this.transact(this.#plan.timeoutMs, () => {})
    if (this.#below('abandons', 4) > 0) return
    const { diskMaxMs, latencyMaxMs } = this.#cluster.plan.settings
    this.host.setTimer(abandon, this.#below('abandons-after', 2 * (diskMaxMs + latencyMaxMs) + 1))
  }

  /** Starts a two-phase commit, and returns the function that abandons it. With `mayCancel`, it may cancel a timer. */
  transact(
    timeoutMs: number,
    done: (error: QuorateError | undefined) => void,
    mayCancel = true,
  ): () => void {
    const call = this.#history.begin()
    const { records, about } = this.#recordsOf(call, mayCancel)
    const end = this.#begin('transaction', about)
    const untilMs = this.host.monotonicMs() + timeoutMs
    let isOver = false
    const finish = (outcome: 'stored' | 'committed' | 'refused' | 'unknown'): void => {
      isOver = true
      this.#history.told(call, outcome)
      end(outcome)
    }
    const request = { records, compression: 'none', untilMs } as const
    const transaction = this.#core.transaction(request, (error, isReadable) => {
      finish(error ? this.#outcomeOf(error) : isReadable ? 'stored' : 'committed')
      done(error)
    })
    const outcomes = { applied: 'committed', 'not-applied': 'refused', unknown: 'unknown' } as const
    return () => {
      if (!isOver) finish(outcomes[transaction.abandon()])
    }
  }

  /** Sends a half message. After the database has committed, somebody who has read the row may cancel the timer. */
  sendHalf(): void {
    const [call, half] = [this.#history.begin(), this.#member!.begin()]
    const { records, about, name } = this.#recordsOf(call)
    const end = this.#begin('half message', about)
    this.#commons.rows.set(half.key, { call })
    const worked = (): void => {
      const decision = this.#decide(half.key, this.#below('fails', 3) === 0 ? 'rollback' : 'commit')
      if (decision === 'commit' && this.#below('reads-row', 3) === 0) this.cancel(name)
      if (this.#below('unsure', 6) === 0) {
        half.leave()
        end('left to a check')
      } else if (decision === 'rollback') half.rollback(() => end('rolled back'))
      else {
        half.commit((outcome) => {
          if (outcome === 'committed') this.#history.told(call, 'stored')
          end(outcome)
        })
      }
    }
    half.hold(records, { timeoutMs: this.#plan.timeoutMs, ordered: true }, (error) => {
      if (error === undefined) this.host.setTimer(worked, this.#below('work', workMsMax))
      else {
        this.#decide(half.key, 'rollback')
        end(this.#outcomeOf(error))
      }
    })
  }

  /** Consumes the topic as `message.send` does: the handler of each event sets a timer together with its ack. */
  relay(isEvent: (partition: number, offset: number) => boolean): void {
    const handle = (lease: Lease): void => {
      if (lease.state !== 'started') return
      if (!isEvent(lease.partition, lease.offset)) {
        consumer.settle(lease, { kind: 'ack' })
        return
      }
      const call = this.#history.begin(`${lease.partition}@${lease.offset}`)
      const { setting, record } = this.#delayed(call, this.#timerName())
      const end = this.#begin('handler', `${setting.mark} ${setting.name}`)
      const records = [record, ...this.#cancellations(call, setting.name)]
      this.#committing.add(lease)
      consumer.settle(lease, { kind: 'ack', records }, (isCommitted) => {
        this.#committing.delete(lease)
        this.#history.told(call, isCommitted ? 'committed' : 'unknown')
        end(isCommitted ? 'committed' : 'unknown')
      })
    }
    const startAll = (): void => {
      for (let work = consumer.start(); work !== undefined; work = consumer.start()) {
        const started = work
        this.host.nextTurn(() => {
          for (const lease of started.leases) handle(lease)
          consumer.finish(started)
          startAll()
        })
      }
    }
    const consumer = this.#core.consumer(
      {
        ...{ group: 'timer-relay', topic: timerTopicName, from: 'earliest', orderBy: 'key' },
        ...{ concurrency: 8, batch: 1, timeoutMs: 60_000, isLoop: false, untilEnd: false },
        retry: { attempts: 'unlimited', backoffMs: [100, 100, 1_000, 3_000] },
      },
      {
        ...{ started: startAll, ready: startAll, aborted: () => {}, timedOut: () => {} },
        ended: () => this.host.setTimer(() => this.relay(isEvent), joinAgainMs),
      },
    )
  }

  #setTimer(name: string): Setting {
    const { setting, record } = this.#delayed(this.#history.begin(), name)
    this.#send(setting, record)
    return setting
  }

  #send(setting: Setting, record: Draft): void {
    const end = this.#begin(setting.ticks ? 'schedule' : 'timer', `${setting.mark} ${setting.name}`)
    this.#producer.send({
      ...record,
      settled: (error, _partition, _offset, receipt) => {
        if (error === undefined) this.#history.acknowledged(setting, receipt!.dueMs)
        else this.#history.told(setting.call, this.#outcomeOf(error))
        end(error ? this.#outcomeOf(error) : receipt!.duplicate ? 'unchanged' : 'stored')
      },
    })
  }

  /** Returns the records of a transaction: an event, a timer, and sometimes a cancellation or an unnamed delayed record. */
  #recordsOf(call: TimerCall, mayCancel = true): { records: Draft[]; name: string; about: string } {
    const [mark, name] = [this.#newMark(), this.#timerName()]
    this.#history.set({ call, name: `event ${mark}`, mark })
    this.#commons.events.set(mark, name)
    const names = this.#below('unnamed', 2) === 0 ? [name] : [name, undefined]
    const delayed = names.map((each) => this.#delayed(call, each))
    const records = [this.#record(mark, mark, undefined), ...delayed.map(({ record }) => record)]
    if (mayCancel) records.push(...this.#cancellations(call, name))
    const marks = delayed.map(({ setting }) => setting.mark)
    return { records, name, about: [mark, ...marks, name].join(' ') }
  }

  /** Sometimes returns the cancellation of a timer. It is never that of `ownName`, which the same call sets. */
  #cancellations(call: TimerCall, ownName: string): Draft[] {
    if (!this.#plan.operateEveryMs || this.#below('cancels', 2) > 0) return []
    const timer = this.#timerName()
    if (timer === ownName) return []
    const { mark } = this.#history.set({ call, name: timer, mark: this.#newMark(), cancels: true })
    this.#history.count('cancellations in transactions')
    const record = this.#record(mark, timer, { timer, delay: { atMs: cancellingDueMs } })
    return [{ ...record, value: encoder.encode(mark), dueMs: cancellingDueMs }]
  }

  #delayed(call: TimerCall, timer: string | undefined): { setting: Setting; record: Draft } {
    const mark = this.#newMark()
    const isFar = Boolean(this.#plan.operateEveryMs) && this.#below('far', 12) === 0
    const delayMs = isFar
      ? farDelayMs * (1 + this.#below('years', 3))
      : this.#below('delay', this.#plan.delayMs + 1) * this.#speed
    const isDated = this.#below('dated', 3) === 0
    const delay = isDated ? { atMs: call.beganMs + delayMs } : { afterMs: delayMs }
    const setting = this.#history.set({ call, name: timer ?? `record ${mark}`, mark, delayMs })
    return { setting, record: this.#record(mark, timer ?? mark, { delay, timer }) }
  }

  #record(mark: string, key: string, terms: SendTerms | undefined): Draft {
    return {
      ...{ topic: timerTopicName, partition: undefined, headers: [], terms },
      key: encoder.encode(key),
      value: encoder.encode(mark.padEnd(this.#plan.valueBytes, '.')),
      timestampMs: this.host.wallMs(),
    }
  }

  #drawDefinition(): Definition {
    const mark = this.#newMark()
    const ttlMs = [undefined, undefined, 300, 2_500][this.#below('ttl', 4)]
    const ttl = { ttlMs: ttlMs && ttlMs * this.#speed }
    const expressions = this.#speed === 1 ? minutely : ofSoakTest
    const drawn = expressions[this.#below('cron', 3 * expressions.length)]
    if (drawn !== undefined) {
      const { cron, ...times } = drawn
      return { mark, recurrence: { cron, timeZone: 'UTC', ...ttl }, ticks: { ...times, ...ttl } }
    }
    const everyMs = [1_000, 1_000, 1_300][this.#below('every', 3)]! * this.#speed
    const ticks = { periodMs: everyMs, phaseMs: 0, ...ttl }
    return { mark, recurrence: { everyMs, ...ttl }, ticks }
  }

  /** Writes a half message's row unless it exists, and returns the decision that the row holds. */
  #decide(key: string, wish: 'commit' | 'rollback'): Decision {
    const row = this.#commons.rows.get(key)!
    row.decision ??= wish
    this.#history.told(row.call, row.decision === 'commit' ? 'committed' : 'refused')
    return row.decision
  }

  #timerName(): string {
    const first = Math.floor(this.#commons.marks / (callsPerName * namesInUse)) * 2
    return `timer-${first + this.#below('name', namesInUse)}`
  }

  #newMark(): string {
    this.#commons.marks += 1
    return `<t${this.#commons.marks}>`
  }

  /** Traces the start of a call, and returns the function that traces and counts its end. */
  #begin(kind: string, about: string): (how: string) => void {
    const fields = { client: this.#client, kind, about }
    this.open += 1
    this.#cluster.trace('call.begun', fields)
    return (how) => {
      this.open -= 1
      this.#history.count(`${kind} ${how}`)
      this.#cluster.simulation.note(`${kind} ${about} ${how}`)
      this.#cluster.trace('call.ended', { ...fields, how })
    }
  }

  #outcomeOf({ code, message, outcome }: QuorateError): 'refused' | 'unknown' {
    this.#cluster.trace('call.failed', { client: this.#client, error: message })
    if (unexpected.test(code)) this.#cluster.alarms.push(`a call about a timer fails: ${message}`)
    return outcome === 'not-applied' ? 'refused' : 'unknown'
  }

  #below(purpose: string, bound: number): number {
    return this.#cluster.simulation.random.integer(`${this.#client}/timers/${purpose}`, bound)
  }
}
