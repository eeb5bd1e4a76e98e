// Writes the audit log: who logged in, who was refused, and who changed what. A login or refusal is logged at
// once, and its repetitions are summed per minute, so that a flood of them cannot fill the disk. Changes are
// logged one by one, except for those that a program can make as part of its normal work.

import type { Host } from '@quorate/actors'
import type { AuditActor, Caller } from '../api/caller.ts'
import type { EventLog } from '../observe/log.ts'

type SummedEvent = 'audit.login' | 'audit.login-failed' | 'audit.refused'
type Fields = Readonly<Record<string, string | undefined>>

/** Why a token or a certificate was not accepted. It has a `subject` only if its signature was valid. */
export interface LoginCause {
  readonly reason: string
  readonly subject?: string | undefined
}

/** One changed value in an audit record, such as a group's offset in the partition `name`, with its old and new value. */
interface ValueChange {
  readonly name: string
  readonly from: string
  readonly to: string
}

/** The changes that a connection has repeated in the current period, and that are not logged yet. */
interface MergedChanges {
  readonly fields: Fields
  readonly byName: Map<string, ValueChange>
  count: number
}

const periodMs = 60_000
/** The number of different records per event and period. Further ones are counted together, without their fields. */
const recordsMax = 1000
/** A client chooses the names in its requests, so a record keeps only this many characters of one. */
const resourceLengthMax = 300
/** The record of a change has room for all the grants that one user can gain and lose. */
const changeLengthMax = 65_536
/** Merged changes are logged early when they have this many values. That bounds the memory and the length of a record. */
const mergedValuesMax = 200

export class Audit {
  /** The monotonic time of the last failed login or refusal, if there has been one. */
  lastRefusalMs: number | undefined
  readonly counts: Record<SummedEvent, number> = {
    'audit.login': 0,
    'audit.login-failed': 0,
    'audit.refused': 0,
  }
  readonly #log: EventLog
  readonly #host: Pick<Host, 'monotonicMs' | 'setTimer'>
  /** The records of the current period, each with the number of repetitions that have not been logged. */
  readonly #seen = new Map<SummedEvent, Map<string, { fields: Fields; repeated: number }>>()
  readonly #merged = new Map<string, MergedChanges>()
  /** For each connection, the monotonic time at which each record of `continuedChange` was last logged. */
  readonly #continuedMs = new WeakMap<Caller, Map<string, number>>()

  constructor(log: EventLog, host: Pick<Host, 'monotonicMs' | 'setTimer'>) {
    this.#log = log
    this.#host = host
  }

  login(actor: AuditActor): void {
    this.#sum('audit.login', { ...fieldsOf(actor), outcome: 'accepted' })
  }

  /** `user` must be the name of an existing user. An unknown name may be a mistyped password, and is never logged. */
  loginFailed(
    actor: AuditActor,
    user: string | undefined,
    outcome: string,
    cause?: LoginCause,
  ): void {
    const subject = cause?.subject?.slice(0, resourceLengthMax)
    const details = { ...(subject && { subject }), ...(cause && { reason: cause.reason }) }
    this.lastRefusalMs = this.#host.monotonicMs()
    this.#sum('audit.login-failed', { ...fieldsOf(actor), user, ...details, outcome })
  }

  /** Records a missing right. `isEnforced` is false if the request is served anyway, because the cluster is open. */
  refused(actor: AuditActor, verb: string, resource: string, isEnforced: boolean): void {
    this.lastRefusalMs = this.#host.monotonicMs()
    const outcome = isEnforced ? 'refused' : 'would-be-refused'
    const shortened = resource.slice(0, resourceLengthMax)
    this.#sum('audit.refused', { ...fieldsOf(actor), verb, resource: shortened, outcome })
  }

  /** `outcome` is `done`, or the code of the error. */
  change(actor: AuditActor, verb: string, resource: string, outcome: string): void {
    const shortened = resource.slice(0, changeLengthMax)
    this.#log.info('audit.change', { ...fieldsOf(actor), verb, resource: shortened, outcome })
  }

  /**
   * Logs a step of an activity that goes on, such as a backup. A connection gets at most one record a minute for each
   * resource and outcome. Clients must not be able to choose `resource`, because each value is remembered.
   */
  continuedChange(caller: Caller, verb: string, resource: string, outcome: string): void {
    const loggedMs = this.#continuedMs.get(caller) ?? new Map<string, number>()
    this.#continuedMs.set(caller, loggedMs)
    const key = JSON.stringify([fieldsOf(caller), resource, outcome])
    const nowMs = this.#host.monotonicMs()
    if (nowMs - (loggedMs.get(key) ?? Number.NEGATIVE_INFINITY) < periodMs) return
    loggedMs.set(key, nowMs)
    this.change(caller, verb, resource, outcome)
  }

  /**
   * Logs a connection's first change of a resource at once. Its further changes in this period become one record, which
   * has the first and the last state of each value.
   */
  frequentChange(
    actor: AuditActor,
    verb: string,
    resource: string,
    changes: readonly ValueChange[],
    outcome: string,
  ): void {
    this.#beginPeriod()
    const fields = { ...fieldsOf(actor), verb, resource, outcome }
    const key = JSON.stringify([actor.peer, fields])
    const known = this.#merged.get(key)
    const merged = known ?? { fields, byName: new Map<string, ValueChange>(), count: 0 }
    merged.count += 1
    for (const change of changes) {
      const { from } = merged.byName.get(change.name) ?? change
      merged.byName.set(change.name, { ...change, from })
      if (merged.byName.size >= mergedValuesMax) this.#logMerged(merged)
    }
    if (known !== undefined) return
    this.#logMerged(merged)
    if (this.#merged.size < recordsMax) this.#merged.set(key, merged)
  }

  /** Logs the repetitions of the current period, and ends it. */
  flush(): void {
    for (const merged of this.#merged.values()) this.#logMerged(merged)
    this.#merged.clear()
    for (const [event, records] of this.#seen) {
      for (const { fields, repeated } of records.values()) {
        if (repeated > 0) this.#log.info(event, { ...fields, count: repeated })
      }
    }
    this.#seen.clear()
  }

  #beginPeriod(): void {
    if (this.#seen.size === 0 && this.#merged.size === 0)
      this.#host.setTimer(() => this.flush(), periodMs)
  }

  #logMerged(merged: MergedChanges): void {
    const { fields, byName, count } = merged
    if (byName.size === 0) return
    const texts = Array.from(
      byName.values(),
      ({ name, from, to }) => `${name} from ${from} to ${to}`,
    )
    const resource = [fields['resource'], ...texts].join(', ')
    this.#log.info('audit.change', { ...fields, resource, ...(count > 1 && { count }) })
    byName.clear()
    merged.count = 0
  }

  #sum(event: SummedEvent, fields: Fields): void {
    this.counts[event] += 1
    this.#beginPeriod()
    const records = this.#seen.get(event) ?? new Map()
    this.#seen.set(event, records)
    const key = JSON.stringify(fields)
    const known = records.get(key) ?? (records.size >= recordsMax ? records.get('') : undefined)
    if (known !== undefined) known.repeated += 1
    else if (records.size >= recordsMax) records.set('', { fields: {}, repeated: 1 })
    else {
      records.set(key, { fields, repeated: 0 })
      this.#log.info(event, { ...fields, count: 1 })
    }
  }
}

/** The port is left out, because it differs for each connection of the same program. */
function fieldsOf({ login, peer, door }: AuditActor): Fields {
  const subject = login?.subject?.slice(0, resourceLengthMax)
  return {
    user: login?.user,
    ...(subject && { subject }),
    address: peer.replace(/:\d+$/, ''),
    door,
  }
}
