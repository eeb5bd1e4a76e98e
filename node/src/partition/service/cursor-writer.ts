// Writes the progress of a partition's groups to its log. While one cursor entry is uncommitted,
// changes are gathered for the next, so under load an entry carries thousands of settlements.
// parts/cursors.ts applies the entries.

import { chunksOf, joinChunks, maxBatchBytes } from '@quorate/protocol'
import { outOfBounds } from '../../observe/invariants.ts'
import type { EntryRun } from '../../replication/entry-run.ts'
import { EntryType } from '../../storage/log/log-entry.ts'
import type { Cut, Ended, EndKind } from '../cursors/cursor.ts'
import { type ErrorText, errorText, type Failure } from '../cursors/failures.ts'
import { rangesOf } from '../cursors/offset-set.ts'
import type { BatchAdmission } from '../machine/admission.ts'
import { type CursorChange, encodeCursorChange } from '../parts/cursor-entry.ts'

/** `isCommitted` is false if leadership ended before the commit, in which case the outcome is unknown. */
type Committed = (isCommitted: boolean) => void

class Round {
  /** The progress by group id. It is written before `changes`, which may drop or reset a group. */
  readonly progress = new Map<number, GatheredProgress>()
  readonly changes: CursorChange[] = []
  readonly waiting: Committed[] = []
  /** The log index of the last entry that holds these changes, once they are proposed. */
  index = 0
}

export class CursorWriter {
  readonly #proposeSoon: () => void
  /** Called with a group's id when new dead letters of that group have been committed. */
  died: ((groupId: number) => void) | undefined
  #gathering: Round | undefined
  /** The sets of changes that are proposed but not committed, oldest first. Only `flush` can cause more than one. */
  readonly #outstanding: Round[] = []
  #closed = false

  constructor(proposeSoon: () => void) {
    this.#proposeSoon = proposeSoon
  }

  /**
   * Returns the progress that the group's next cursor entry will carry. Add to it immediately, before that
   * entry is proposed.
   */
  progressOf(groupId: number): GatheredProgress {
    const { progress } = this.#round()
    let gathered = progress.get(groupId)
    if (gathered === undefined) {
      gathered = new GatheredProgress()
      progress.set(groupId, gathered)
    }
    return gathered
  }

  /**
   * Returns whether the group's pending progress fills a log entry. The group must then pause reading and
   * delivering.
   */
  isFull(groupId: number): boolean {
    return this.#gathering?.progress.get(groupId)?.isFull === true
  }

  /** Returns the ids of the groups for which `isFull` is true. */
  fullGroups(): number[] {
    return [...(this.#gathering?.progress.keys() ?? [])].filter((groupId) => this.isFull(groupId))
  }

  add(change: CursorChange): void {
    this.#round().changes.push(change)
  }

  /** Calls `done` when everything gathered so far is applied, which may be immediately. */
  afterCommit(done: Committed): void {
    const last = this.#gathering ?? this.#outstanding.at(-1)
    if (this.#closed || last === undefined) done(!this.#closed)
    else last.waiting.push(done)
  }

  propose(run: EntryRun, admission: BatchAdmission): void {
    if (this.#outstanding.length === 0) this.flush(run, admission)
  }

  /** Proposes the gathered changes without waiting for earlier entries to commit. */
  flush(run: EntryRun, admission: BatchAdmission): void {
    this.flushInto((payload) => {
      const entry = run.add(EntryType.cursor, chunksOf(payload))
      admission.appended(entry)
      return entry.index
    })
  }

  /** Works like `flush`, but `append` writes each payload and returns the index of its entry. */
  flushInto(append: (payload: Uint8Array) => number): void {
    const round = this.#gathering
    if (round === undefined) return
    this.#endGathering()
    this.#outstanding.push(round)
    const progress = [...round.progress].flatMap(([groupId, each]) => each.asChanges(groupId))
    for (const payload of inEntries(progress.concat(round.changes))) {
      round.index = append(payload)
    }
  }

  applied(index: number): void {
    while ((this.#outstanding[0]?.index ?? Infinity) <= index) {
      const { waiting, progress } = this.#outstanding.shift() ?? outOfBounds()
      for (const done of waiting) done(true)
      for (const [groupId, { failures }] of progress) {
        if (failures.some(({ dead }) => dead)) this.died?.(groupId)
      }
      if (this.#gathering !== undefined) this.#proposeSoon()
    }
  }

  close(): void {
    this.#closed = true
    for (const round of [...this.#outstanding.splice(0), this.#gathering]) {
      for (const done of round?.waiting ?? []) done(false)
    }
    this.#endGathering()
  }

  #endGathering(): void {
    for (const progress of this.#gathering?.progress.values() ?? []) progress.isOpen = false
    this.#gathering = undefined
  }

  #round(): Round {
    if (this.#gathering === undefined) {
      this.#gathering = new Round()
      if (this.#outstanding.length === 0) this.#proposeSoon()
    }
    return this.#gathering
  }
}

function* inEntries(changes: readonly CursorChange[]): Generator<Uint8Array> {
  let pieces: Uint8Array[] = []
  let byteLength = 0
  for (const change of changes) {
    const piece = encodeCursorChange(change)
    if (byteLength > 0 && byteLength + piece.byteLength > maxBatchBytes) {
      yield joinChunks({ pieces, byteLength })
      pieces = []
      byteLength = 0
    }
    pieces.push(piece)
    byteLength += piece.byteLength
  }
  yield joinChunks({ pieces, byteLength })
}

/** The size limit for gathered offsets and failures, counting 4 bytes for each offset. */
const bytesMax = 160 * 1024
const textsMax = 256

/** Offsets of records that leave a group unhandled, gathered for one change. */
export class GatheredEnds {
  size = 0
  readonly #byKind = new Map<EndKind, number[]>()

  add(kind: EndKind, offset: number): void {
    const offsets = this.#byKind.get(kind)
    if (offsets === undefined) this.#byKind.set(kind, [offset])
    else offsets.push(offset)
    this.size += 1
  }

  /**
   * Returns an object with the change's `ended` field. It omits an empty field, so that older nodes can read
   * the change.
   */
  asField(): { readonly ended?: Ended } {
    if (this.size === 0) return {}
    const entries = [...this.#byKind].map(([kind, offsets]) => [kind, rangesOf(offsets)])
    return { ended: Object.fromEntries(entries) }
  }
}

/**
 * One group's progress since the last cursor entry. It must fit into one entry, so once it is full, only the
 * results of already leased records can be added, at most 26 bytes each. Error texts have a separate limit.
 */
export class GatheredProgress {
  /** True while `CursorWriter.progressOf` returns this object, so that more can be added to it. */
  isOpen = true
  readonly settled: number[] = []
  readonly ended: GatheredEnds = new GatheredEnds()
  readonly deferred: number[] = []
  /** The ranges of offsets whose records compaction has removed. */
  readonly removed: (readonly [from: number, to: number])[] = []
  readonly failures: Failure[] = []
  /**
   * The cuts that have changed, by key hash. Their values are read only when the entry is built, so it gets
   * the latest ones.
   */
  readonly cuts = new Map<number, Cut>()
  readonly #errors = new Map<string, ErrorText>()
  readonly #endedSessions = new Set<string>()

  get isFull(): boolean {
    const others = this.failures.length + this.cuts.size + this.removed.length
    return (
      4 * (this.settled.length + this.ended.size + this.deferred.length) + 28 * others >= bytesMax
    )
  }

  /** Interns an error text. Returns undefined if this entry has no room for another text. */
  errorOf(text: string): ErrorText | undefined {
    if (!this.#errors.has(text) && this.#errors.size < textsMax)
      this.#errors.set(text, errorText(text))
    return this.#errors.get(text)
  }

  sessionEnded(session: string): void {
    if (this.#endedSessions.size < textsMax) this.#endedSessions.add(session)
  }

  /** The removed offsets get a change of their own, because the offsets that `progress` settles count as acknowledged. */
  asChanges(groupId: number): CursorChange[] {
    const progress = this.#asProgress(groupId)
    if (this.removed.length === 0) return [progress]
    const settled: number[] = []
    for (const [from, to] of this.removed.toSorted(([one], [other]) => one - other)) {
      const end = settled.at(-1) ?? -1
      if (from > end) settled.push(from, to)
      else settled[settled.length - 1] = Math.max(to, end)
    }
    return [progress, { kind: 'remove', groupId, settled, parked: [], uncut: [], cuts: [] }]
  }

  #asProgress(groupId: number): CursorChange {
    return {
      kind: 'progress',
      groupId,
      settled: rangesOf(this.settled),
      ...this.ended.asField(),
      deferred: rangesOf(this.deferred),
      failures: this.failures,
      cuts: [...this.cuts.values()],
      endedSessions: [...this.#endedSessions],
    }
  }
}
