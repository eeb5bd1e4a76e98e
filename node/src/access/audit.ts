// Writes the audit log: who logged in, who was refused, and who changed what. A login or refusal is logged at
// once, and its repetitions are summed per minute, so that a flood of them cannot fill the disk. Changes are
// never summed.

import type { Host } from '@quorate/actors'
import type { AuditActor } from '../api/caller.ts'
import type { EventLog } from '../observe/log.ts'

type SummedEvent = 'audit.login' | 'audit.login-failed' | 'audit.refused'
type Fields = Readonly<Record<string, string | undefined>>

const periodMs = 60_000
/** The number of different records per event and period. Further ones are counted together, without their fields. */
const recordsMax = 1000
/** A client chooses the names in its requests, so a record keeps only this many characters of one. */
const resourceLengthMax = 300
/** The record of a change has room for all the grants that one user can gain and lose. */
const changeLengthMax = 65_536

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

  constructor(log: EventLog, host: Pick<Host, 'monotonicMs' | 'setTimer'>) {
    this.#log = log
    this.#host = host
  }

  login(actor: AuditActor): void {
    this.#sum('audit.login', { ...fieldsOf(actor), outcome: 'accepted' })
  }

  /** `user` must be the name of an existing user. An unknown name may be a mistyped password, and is never logged. */
  loginFailed(actor: AuditActor, user: string | undefined, outcome: string): void {
    this.lastRefusalMs = this.#host.monotonicMs()
    this.#sum('audit.login-failed', { ...fieldsOf(actor), user, outcome })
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

  /** Logs the repetitions of the current period, and ends it. */
  flush(): void {
    for (const [event, records] of this.#seen) {
      for (const { fields, repeated } of records.values()) {
        if (repeated > 0) this.#log.info(event, { ...fields, count: repeated })
      }
    }
    this.#seen.clear()
  }

  #sum(event: SummedEvent, fields: Fields): void {
    this.counts[event] += 1
    if (this.#seen.size === 0) this.#host.setTimer(() => this.flush(), periodMs)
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
  return { user: login?.user, address: peer.replace(/:\d+$/, ''), door }
}
