// Keeps the cursor of a Kafka group in one partition equal to the offset that the group has committed. Nothing is
// delivered from such a cursor. It exists so that lag, `doctor` and retention treat Kafka groups like native ones.
//
// Until the group commits, the cursor is provisional: it marks where the group's consumer began to fetch. Some consumers
// never commit, so such a cursor only shows lag. It neither holds retention back nor counts towards `maxBacklog`.

import { limits } from '../../limits/limits.ts'
import type { GroupRecord } from '../../metadata/group-record.ts'
import { type Cursor, firstOpen, openBelow } from '../cursors/cursor.ts'
import type { Flow } from '../leases/flow.ts'
import type { GroupContext } from '../leases/group-context.ts'
import { cursors } from '../parts/cursors.ts'
import type { CursorWriter } from '../service/cursor-writer.ts'
import { admissionOf, type LeaderContext } from '../service/leader-service.ts'

export interface MirroredOffset {
  /** The committed offset, which may lie outside the log. It is negative if the group has committed none. */
  readonly offset: number
  readonly hasMembers: boolean
  /** True if a member reads the partition, but the group has not committed there. */
  readonly keepsProvisional: boolean
  /** The offset at which that member began to fetch, if this node knows it. */
  readonly firstFetched: number | undefined
  /** The applied log index of `$kafka` when the offset was read. It lets the partition recognize stale updates. */
  readonly index: number
}

type MirroredGroup = Pick<GroupContext, 'writer' | 'flow' | 'group'>

/** Returns true for a provisional cursor. Unlike the cursor of a commit, it does not count unhandled records. */
export function isProvisional(
  cursor: Cursor,
  group: Pick<GroupRecord, 'protocol'> | undefined,
): boolean {
  return cursor.endings === undefined && group?.protocol === 'kafka'
}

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
  /** The last committed offset that this leader has received, or -1. */
  #committed = -1

  constructor(leadership: LeaderContext, { writer, flow, group }: MirroredGroup) {
    this.#leadership = leadership
    this.#writer = writer
    this.#flow = flow
    this.#groupId = group.id
    this.#willExist = this.exists
  }

  /** Whether the group has a cursor here, which may be provisional. */
  get exists(): boolean {
    return this.#cursor !== undefined
  }
  get #cursor(): Cursor | undefined {
    return this.#leadership.machine.part(cursors).get(this.#groupId)
  }

  /**
   * Moves the cursor. `done` gets false if the offset must be sent again. An unchanged offset is not logged, because
   * that would count as activity, and an abandoned group would then block retention forever.
   */
  follow(to: MirroredOffset, done: (isStored: boolean) => void): void {
    const { offset, hasMembers, index } = to
    if (index < this.#index || this.#isWriting) {
      done(false)
      return
    }
    this.#index = index
    this.#committed = offset
    if (offset < 0) this.#followFetch(to)
    else this.#moveTo(offset, hasMembers)
    this.#afterWrite(done)
  }

  /**
   * Advances the cursor if the log has changed around it: a client has deleted the records ahead of it, or records have
   * arrived below an offset that was committed beyond the end. Neither kind is lag, because no consumer will read it.
   */
  tick(): void {
    const cursor = this.#cursor
    if (cursor === undefined || !this.#willExist || this.#isWriting) return
    const { readableFrom, nextOffset } = this.#leadership.machine
    const wanted = Math.max(readableFrom, Math.min(this.#committed, nextOffset))
    if (wanted <= firstOpen(cursor)) return
    const offset = this.#inLog(wanted)
    this.#writer.add({ kind: 'start', groupId: this.#groupId, offset })
    this.#afterWrite(() => {})
  }

  #afterWrite(done: (isStored: boolean) => void): void {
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

  #followFetch({ keepsProvisional, firstFetched }: MirroredOffset): void {
    if (!keepsProvisional || this.#cursor?.endings !== undefined) this.drop()
    if (this.#willExist || firstFetched === undefined) return
    this.#writer.add({ kind: 'start', groupId: this.#groupId, offset: this.#inLog(firstFetched) })
    this.#willExist = true
    this.#flow.acknowledgedMs = this.#leadership.clock.monotonicMs()
  }

  /** Returns the nearest offset from which a consumer can read. */
  #inLog(offset: number): number {
    const { machine } = this.#leadership
    const { readableFrom } = admissionOf(this.#leadership)
    return machine.gaps.after(Math.max(readableFrom, Math.min(offset, machine.nextOffset)))
  }

  #moveTo(committed: number, hasMembers: boolean): void {
    const { host, clock } = this.#leadership
    const groupId = this.#groupId
    const offset = this.#inLog(committed)
    const cursor = this.#cursor
    if (cursor === undefined || firstOpen(cursor) !== offset)
      this.#writer.add({ kind: 'start', groupId, offset })
    else if (hasMembers && host.logTimeMs() - cursor.seenMs >= limits.groupSeenMs)
      this.#writer.add({ kind: 'seen', groupId })
    // At the first commit, start counting the records that retention deletes before the group has consumed them.
    if (cursor?.endings === undefined) this.#writer.add({ kind: 'count', groupId, offset: 0 })
    this.#willExist = true
    const consumed = cursor === undefined ? 0 : openBelow(cursor, offset)
    this.#flow.handled += consumed
    if (consumed > 0 || cursor === undefined) this.#flow.acknowledgedMs = clock.monotonicMs()
  }
}
