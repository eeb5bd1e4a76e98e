// Keeps the cursor of a Kafka group in one partition equal to the offset that the group has committed. Nothing is
// delivered from such a cursor. It exists so that lag, `doctor` and retention treat Kafka groups like native ones.

import { limits } from '../../limits/limits.ts'
import { firstOpen, openBelow } from '../cursors/cursor.ts'
import type { CursorWriter } from '../leader/cursor-writer.ts'
import { admissionOf, type LeaderContext } from '../leader/leader-service.ts'
import type { Flow } from '../leases/flow.ts'
import type { GroupContext } from '../leases/group-context.ts'
import { cursors } from '../parts/cursors.ts'

export interface MirroredOffset {
  /** The committed offset, which may lie outside the log. It is negative if the group has committed none. */
  readonly offset: number
  readonly hasMembers: boolean
  /** The applied log index of `$kafka` when the offset was read. It lets the partition recognize stale updates. */
  readonly index: number
}

type MirroredGroup = Pick<GroupContext, 'writer' | 'flow' | 'group'>

export class MirroredCursor {
  readonly #leadership: LeaderContext
  readonly #writer: CursorWriter
  readonly #flow: Flow
  readonly #groupId: number
  /**
   * The highest `MirroredOffset.index` so far. An update with a lower one is refused, because it was delayed or comes
   * from a deposed coordinator.
   */
  #index = 0
  /** Whether the cursor exists once all changes that were given to the writer are applied. */
  #willExist: boolean
  #isWriting = false

  constructor(leadership: LeaderContext, { writer, flow, group }: MirroredGroup) {
    this.#leadership = leadership
    this.#writer = writer
    this.#flow = flow
    this.#groupId = group.id
    this.#willExist = this.exists
  }

  /**
   * Whether the group has a cursor here. It gets one at its first commit for this partition, or when this partition is
   * added to its topic.
   */
  get exists(): boolean {
    return this.#leadership.machine.part(cursors).get(this.#groupId) !== undefined
  }

  /**
   * Moves the cursor. `done` gets false if the offset must be sent again. An unchanged offset is not logged, because
   * that would count as activity, and an abandoned group would then block retention forever.
   */
  follow({ offset, hasMembers, index }: MirroredOffset, done: (isStored: boolean) => void): void {
    if (index < this.#index || this.#isWriting) {
      done(false)
      return
    }
    this.#index = index
    if (offset < 0) this.drop()
    else this.#moveTo(offset, hasMembers)
    this.#isWriting = true
    this.#writer.afterCommit((isCommitted) => {
      this.#isWriting = false
      done(isCommitted)
    })
  }

  drop(): void {
    if (this.#willExist) this.#writer.add({ kind: 'drop', groupId: this.#groupId })
    this.#willExist = false
  }

  #moveTo(committed: number, hasMembers: boolean): void {
    const { machine, host, clock } = this.#leadership
    const groupId = this.#groupId
    const { readableFrom } = admissionOf(this.#leadership)
    const offset = machine.gaps.after(
      Math.max(readableFrom, Math.min(committed, machine.nextOffset)),
    )
    const cursor = machine.part(cursors).get(groupId)
    if (cursor === undefined || firstOpen(cursor) !== offset)
      this.#writer.add({ kind: 'start', groupId, offset })
    else if (hasMembers && host.logTimeMs() - cursor.seenMs >= limits.groupSeenMs)
      this.#writer.add({ kind: 'seen', groupId })
    // For a new cursor, start counting the records that retention deletes before the group has consumed them.
    if (cursor === undefined) this.#writer.add({ kind: 'count', groupId, offset: 0 })
    this.#willExist = true
    const consumed = cursor === undefined ? 0 : openBelow(cursor, offset)
    this.#flow.handled += consumed
    if (consumed > 0 || cursor === undefined) this.#flow.acknowledgedMs = clock.monotonicMs()
  }
}
