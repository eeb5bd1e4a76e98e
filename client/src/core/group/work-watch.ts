// Watches the running handlers of one consumer with a single timer. It times them out, abandons
// those that keep running long after an abort, and warns the program about likely deadlocks.
import { type ErrorCode, QuorateError } from '@quorate/protocol'
import { durationText } from '../../common/duration.ts'
import { Alarm } from '../base/alarm.ts'
import type { CoreEnvironment } from '../base/environment.ts'
import { LinkedList } from '../base/linked-list.ts'
import type { ConsumerSettings } from './consumer-settings.ts'
import { groupLimits } from './group-limits.ts'
import { idsOf, isCommitting, type Lease, type Work } from './lease.ts'

export interface WorkListener {
  timedOut(work: Work, error: QuorateError): void
  /** Called when the consumer stops waiting for an aborted handler call that is still running. */
  abandoned(work: Work): void
}

/** If the handler timeout is at least this long, the consumer warns when a handler has used half of it. */
const longTimeoutMs = 60_000

export class WorkWatch {
  /** The running handler calls, oldest first. */
  readonly running: LinkedList<Work> = new LinkedList()
  readonly #environment: CoreEnvironment
  readonly #settings: ConsumerSettings
  readonly #listener: WorkListener
  readonly #alarm: Alarm
  readonly #warned = new Set<string>()
  #changedMs = 0

  constructor(environment: CoreEnvironment, settings: ConsumerSettings, listener: WorkListener) {
    this.#environment = environment
    this.#settings = settings
    this.#listener = listener
    this.#alarm = new Alarm(environment.host, () => this.#expire())
  }

  add(work: Work): void {
    this.running.add(work)
    this.#changedMs = work.startedMs
    this.#alarm.at(work.startedMs + this.#settings.timeoutMs)
  }

  restart(work: Work, nowMs: number): void {
    if (!this.running.delete(work)) return
    work.isWaiting = false
    work.startedMs = nowMs
    this.add(work)
  }

  delete(work: Work, nowMs: number): void {
    this.running.delete(work)
    this.#changedMs = nowMs
  }

  close(): void {
    this.running.clear()
    this.#alarm.clear()
  }

  /** Runs the periodic checks. `isAsking` means that the program is waiting for a record. */
  beat(nowMs: number, isAsking: boolean, closingSinceMs: number | undefined): void {
    const { timeoutMs, isLoop } = this.#settings
    const { running } = this
    for (const work of running) this.#abandonIfLate(work, nowMs)
    const [oldest] = running
    if (oldest === undefined || isSuspended(oldest)) return
    if (timeoutMs >= longTimeoutMs && nowMs - oldest.startedMs >= timeoutMs / 2) {
      this.#warnOnce(
        'half',
        () =>
          `${idsOf([oldest])} has used half of its ${durationText(timeoutMs)}; if it needs more, raise the option \`timeout\``,
      )
    }
    if (nowMs - (closingSinceMs ?? nowMs) >= groupLimits.warningMs && !isCommitting(oldest)) {
      const what = isLoop ? '`ack()` or `fail()`' : 'the handler'
      this.#warnOnce(
        'close',
        () =>
          `close() is waiting for ${what} of ${idsOf(running)}; if that code awaits close(), it deadlocks`,
      )
    }
    if (nowMs - oldest.startedMs >= groupLimits.warningMs && oldest.leases.some(isHeldBack)) {
      const rule =
        'an `ack()` is waiting for the messages before it; settle those first, or do not await it'
      this.#warnOnce('order', () => `in the batch of ${idsOf([oldest])}, ${rule}`)
    }
    if (
      isLoop &&
      isAsking &&
      !isCommitting(oldest) &&
      nowMs - this.#changedMs >= groupLimits.warningMs
    ) {
      const count = running.size === 1 ? '1 message is' : `${running.size} messages are`
      this.#warnOnce(
        'loop',
        () => `${count} neither acked nor failed, so the loop is waiting for \`message.ack()\``,
      )
    }
  }

  warnOfIsolation(lease: Lease | undefined, nowMs: number): void {
    if (lease?.state !== 'waiting' || this.running.size === 0) return
    if (nowMs - lease.sinceMs < groupLimits.warningMs) return
    const reason = `${lease.id} may have crashed a process and must be handled alone`
    this.#warnOnce(
      'isolated',
      () => `${reason}, so nothing starts until the work on ${idsOf(this.running)} has ended`,
    )
  }

  #abandonIfLate(work: Work, nowMs: number): void {
    if (nowMs - (work.abortedMs ?? nowMs) < groupLimits.abortedMs || isOpen(work)) return
    if (isCommitting(work)) return
    const open = this.#settings.isLoop ? 'is neither acked nor failed' : 'has not ended'
    const late = `${open} ${groupLimits.abortedMs} ms after its signal was aborted`
    this.#warn(
      timeout,
      `${idsOf([work])} ${late}; other messages with its key may now run concurrently with it`,
    )
    this.#listener.abandoned(work)
  }

  #expire(): void {
    const { timeoutMs } = this.#settings
    const nowMs = this.#environment.host.monotonicMs()
    for (const work of this.running) {
      if (isSuspended(work)) continue
      if (nowMs < work.startedMs + timeoutMs) {
        this.#alarm.at(work.startedMs + timeoutMs)
        return
      }
      work.abortedMs ??= nowMs
      if (!isOpen(work)) continue
      const open = this.#settings.isLoop ? 'neither acked nor failed ' : 'still running '
      const detail = `${open}after ${durationText(timeoutMs)}; to allow more time, raise the option \`timeout\``
      this.#listener.timedOut(work, new QuorateError(timeout, detail))
    }
  }

  #warnOnce(kind: string, text: () => string): void {
    if (!this.#warned.has(kind))
      this.#warn(kind === 'half' ? timeout : 'QUORATE_CONSUMER_STALLED', text())
    this.#warned.add(kind)
  }

  #warn(code: ErrorCode, text: string): void {
    this.#environment.warn?.(code, `${this.#settings.group}: ${text}`)
  }
}

const timeout: ErrorCode = 'QUORATE_HANDLER_TIMEOUT'

function isHeldBack({ run, state, done, offset }: Lease): boolean {
  const isAcked = (state === 'decided' || state === 'committing') && done !== undefined
  return isAcked && run.first?.state === 'started' && run.first.offset < offset
}

function isSuspended({ isWaiting, refusal }: Work): boolean {
  return isWaiting === true || refusal !== undefined
}

function isOpen({ leases }: Work): boolean {
  return leases.some(({ state }) => state === 'started')
}
