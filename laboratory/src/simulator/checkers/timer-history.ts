// The data of the checker for timers and schedules: what clients asked and were told, and which records became readable.
// timer-rules.ts and tick-rules.ts judge it. The history knows nothing of how a partition stores timers.
//
// A field whose name ends in `At` is a position in the order of all events of the history, or `never`.

export const never = Number.POSITIVE_INFINITY

/** One send, transaction or half message. Either all of its settings take effect, or none does. */
export interface TimerCall {
  readonly beganAt: number
  /** The true wall-clock time at which the call began. */
  readonly beganMs: number
  /** The consumed message that the call acknowledges, if any. Only one call for each message may commit. */
  readonly input: string | undefined
  /** Set once the call is known to have stored nothing. A call with an unknown outcome is not refused. */
  isRefused: boolean
  /** From here on, the call is known to have committed, so a `cancel` finds its timers and a setting replaces them. */
  committedAt: number
  /** From here on, the call's timers have replaced their predecessors. Invariant: `committedAt <= storedAt`. */
  storedAt: number
}

/** The ticks of a schedule are the times that leave the remainder `phaseMs` when divided by `periodMs`. */
export interface TickTimes {
  readonly periodMs: number
  readonly phaseMs: number
  readonly ttlMs?: number | undefined
}

/** One record of a call. A record without a timer name gets a `name` that no other record has. */
export interface Setting {
  readonly call: TimerCall
  readonly name: string
  /** The start of the record's value. It is unique, except that identical definitions of a schedule share it. */
  readonly mark: string
  readonly delayMs?: number | undefined
  readonly ticks?: TickTimes | undefined
  /** True for a cancellation in a transaction. It replaces a timer as any setting does, but must never be seen. */
  readonly cancels?: true
  /** The due time in the acknowledgement of a send, and the true wall-clock time at which that arrived. */
  receipt?: { readonly dueMs: number; readonly arrivedMs: number }
}

export interface Cancel {
  readonly name: string
  readonly beganAt: number
  /** It stays `never` if the outcome is unknown, because the request may still take effect at any time. */
  endedAt: number
  result: boolean | 'unknown' | 'refused'
}

/** A call that pauses, resumes or fires. Its result says whether it has found the name. */
export interface OperatorCall extends Cancel {
  readonly action: 'schedule-pause' | 'schedule-resume' | 'fire'
}

/** A record that has become readable, or that the listing at the end of the run shows as pending. */
export interface Sighting {
  readonly kind: 'readable' | 'pending'
  readonly mark: string
  /** The event at which a record became readable, or at which the listing was requested. */
  readonly seenAt: number
  /** The event at which the sighting was recorded. Invariant: `seenAt <= knownAt`. */
  readonly knownAt: number
  /** The timestamp of a readable record, or the due time of a pending one. */
  readonly timeMs: number
  /** The true wall-clock time at `knownAt`. */
  readonly trueMs: number
}

/** Everything that has happened to one name. Each list is in the order of events. */
export interface NameHistory {
  readonly name: string
  readonly settings: Setting[]
  readonly cancels: Cancel[]
  readonly operated: OperatorCall[]
  sightings: Sighting[]
}

/** What the rules need to know about the run. */
export interface TimerTerms {
  /** Whether cluster time must have been the true time throughout the run. */
  readonly hasRightClocks: boolean
  /** An upper bound on how far cluster time has ever been ahead of the true time. */
  readonly aheadMs: number
  /** False if the hour for which a partition remembers a cancellation may have passed. */
  readonly remembersCancels: boolean
}

export class TimerHistory {
  readonly names = new Map<string, NameHistory>()
  /** How often each kind of event has happened. */
  readonly tally: Record<string, number> = {}
  readonly #trueMs: () => number
  /** The first setting with each mark. */
  readonly #marks = new Map<string, Setting>()
  #events = 0

  constructor(trueMs: () => number) {
    this.#trueMs = trueMs
  }

  begin(input?: string): TimerCall {
    const times = { beganAt: this.#next(), beganMs: this.#trueMs() }
    return { ...times, input, isRefused: false, committedAt: never, storedAt: never }
  }

  set(setting: Setting): Setting {
    this.#of(setting.name).settings.push(setting)
    if (!this.#marks.has(setting.mark)) this.#marks.set(setting.mark, setting)
    return setting
  }

  /** Records what the caller has learned. `committed` does not say that the partitions know of the commit. */
  told(call: TimerCall, outcome: 'stored' | 'committed' | 'refused' | 'unknown'): void {
    const at = this.#next()
    if (outcome === 'refused') call.isRefused = true
    if (outcome === 'stored') call.storedAt = Math.min(call.storedAt, at)
    if (outcome === 'stored' || outcome === 'committed')
      call.committedAt = Math.min(call.committedAt, at)
  }

  acknowledged(setting: Setting, dueMs: number): void {
    setting.receipt = { dueMs, arrivedMs: this.#trueMs() }
    this.told(setting.call, 'stored')
  }

  /** Records the start of a `cancel`, and returns the function that records its result. */
  cancel(name: string): (result: Cancel['result']) => void {
    const cancel: Cancel = { name, beganAt: this.#next(), endedAt: never, result: 'unknown' }
    this.#of(name).cancels.push(cancel)
    return (result) => this.#ended(cancel, result)
  }

  /** Works like `cancel`, for a call that pauses, resumes or fires. */
  operate(action: OperatorCall['action'], name: string): (result: Cancel['result']) => void {
    const call: OperatorCall = {
      action,
      name,
      beganAt: this.#next(),
      endedAt: never,
      result: 'unknown',
    }
    this.#of(name).operated.push(call)
    return (result) => this.#ended(call, result)
  }

  #ended(call: Cancel, result: Cancel['result']): void {
    call.result = result
    if (result !== 'unknown') call.endedAt = this.#next()
  }

  /** Returns the first setting with this mark. */
  settingOf(mark: string): Setting | undefined {
    return this.#marks.get(mark)
  }

  /** Records that a record has become readable, and returns its setting. */
  fired(mark: string, timestampMs: number): Setting {
    return this.#saw('readable', mark, timestampMs, this.#next())
  }

  /** Records the start of a listing, and returns the function that records its result in place of the previous one. */
  list(): (pending: readonly { readonly mark: string; readonly dueMs: number }[]) => void {
    const askedAt = this.#next()
    return (pending) => {
      for (const history of this.names.values())
        history.sightings = history.sightings.filter(({ kind }) => kind === 'readable')
      for (const { mark, dueMs } of pending) this.#saw('pending', mark, dueMs, askedAt)
    }
  }

  count(what: string): void {
    this.tally[what] = (this.tally[what] ?? 0) + 1
  }

  #saw(kind: Sighting['kind'], mark: string, timeMs: number, seenAt: number): Setting {
    const setting = this.#marks.get(mark)
    if (setting === undefined) throw new Error(`${mark} is ${kind}, but was never sent`)
    const sighting = { kind, mark, seenAt, knownAt: this.#next(), timeMs, trueMs: this.#trueMs() }
    this.#of(setting.name).sightings.push(sighting)
    // A tick does not show which of several identical definitions was stored.
    if (setting.ticks === undefined) this.told(setting.call, 'committed')
    return setting
  }

  #of(name: string): NameHistory {
    const known = this.names.get(name) ?? {
      name,
      settings: [],
      cancels: [],
      operated: [],
      sightings: [],
    }
    this.names.set(name, known)
    return known
  }

  #next(): number {
    this.#events += 1
    return this.#events
  }
}

/** Whether the call may have found a timer and changed it. */
export function mayTakeEffect({ result }: Cancel): boolean {
  return result === true || result === 'unknown'
}
