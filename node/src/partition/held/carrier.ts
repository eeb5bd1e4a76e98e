// Keeps held batches from keeping the log: before retention passes one, it is held again by a new entry.
// Part of held-service.ts; asked by partition-leader.ts before each log start.
import type { LogStart } from '../../replication/log-start.ts'
import type { Admission } from '../admission.ts'
import type { Leadership } from '../leader-service.ts'
import { delays } from '../parts/delays.ts'
import { holds } from '../parts/holds.ts'
import { backgroundBatches, CopyQueue } from './copy-queue.ts'

export class Carrier {
  readonly copies: CopyQueue
  readonly #leadership: Leadership
  /** The one that the queue was filled for. */
  #prepared: LogStart | undefined

  constructor(leadership: Leadership) {
    this.#leadership = leadership
    this.copies = new CopyQueue(leadership, 'carry', backgroundBatches)
  }

  /** The log start that may be proposed now. A busy log wants a later one each time, and takes the one before. */
  allowed(wanted: LogStart, end: Admission): LogStart | undefined {
    if (this.copies.size > 0) return undefined
    const names = end
      .part(delays)
      .heldThrough(wanted.index)
      .concat(end.part(holds).heldThrough(wanted.index))
    if (names.length === 0) return wanted
    for (const name of names) this.copies.add(name)
    this.#leadership.probe.reached('held.carried')
    this.#leadership.proposeSoon()
    const before = this.#prepared
    this.#prepared = wanted
    return this.#leadership.machine.rolls.some(({ index }) => index === before?.index)
      ? before
      : undefined
  }
}
