// Serves Kafka's DeleteRecords at a partition's leader. It writes a log entry that raises the floor, the first offset
// that clients can read (parts/floor.ts), and answers once that entry is applied. The request is idempotent, so a
// client can retry it if the leader steps down.
import { limits } from '../../limits/limits.ts'
import type { EntryRun } from '../../replication/entry-run.ts'
import { encodeLogStart } from '../../replication/log-start.ts'
import { EntryType } from '../../storage/log/log-entry.ts'
import type { DeliveryService } from '../delivery/delivery-service.ts'
import type { DeleteRecordsCommand } from '../interface/partition-message.ts'
import type { BatchAdmission } from '../machine/admission.ts'
import { floor } from '../parts/floor.ts'
import { findPosition } from '../reading/positions.ts'
import type { LeaderContext, LeaderService } from '../service/leader-service.ts'
import type { PositionService } from './position-service.ts'

export class FloorService implements LeaderService {
  readonly #leadership: LeaderContext
  readonly #positions: PositionService
  readonly #delivery: DeliveryService
  /** The unanswered requests, each with the floor that it waits for. */
  readonly #waiting = new Map<DeleteRecordsCommand, number>()

  constructor(leadership: LeaderContext, positions: PositionService, delivery: DeliveryService) {
    this.#delivery = delivery
    this.#leadership = leadership
    this.#positions = positions
  }

  raise(command: DeleteRecordsCommand): void {
    // Confirm the leadership first. A deposed leader has a stale end offset, so it would refuse valid
    // offsets or delete too little.
    this.#positions.confirm((isConfirmed) => {
      const { gaps, nextOffset } = this.#leadership.machine
      const offset = command.below === 'latest' ? nextOffset : gaps.after(command.below)
      if (!isConfirmed) command.respond({ error: 'QUORATE_NOT_LEADER' })
      else if (offset < 0 || offset > nextOffset)
        command.respond({ error: 'QUORATE_OFFSET_OUT_OF_RANGE' })
      else if (this.#waiting.size >= limits.waitingReadsMax)
        command.respond({ error: 'QUORATE_OVERLOADED' })
      else {
        this.#waiting.set(command, offset)
        this.applied()
        this.#leadership.proposeSoon()
      }
    })
  }

  propose(run: EntryRun, admission: BatchAdmission): void {
    if (this.#waiting.size === 0) return
    const wanted = Math.max(...this.#waiting.values())
    if (this.#leadership.handingOver) this.close()
    else if (wanted > admission.part(floor).offset) {
      this.#delivery.releaseSurvivors(wanted, 'request', run, admission)
      const logStart = { ...this.#leadership.machine.logStart, floor: wanted }
      admission.appended(run.add(EntryType.logStart, encodeLogStart(logStart)))
    }
  }

  applied(): void {
    if (this.#waiting.size === 0) return
    for (const [command, offset] of this.#waiting) {
      if (offset > this.#leadership.machine.readableFrom) continue
      this.#waiting.delete(command)
      findPosition(this.#leadership, 'earliest', command.respond)
    }
  }

  close(): void {
    for (const command of this.#waiting.keys())
      command.respond({ error: 'QUORATE_UNKNOWN_OUTCOME' })
    this.#waiting.clear()
  }
}
