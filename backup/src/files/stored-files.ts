// The index of the data files that a new backup can reuse. Files are linked by index and chain hash, so a file is
// reused only after exactly the log that preceded it. A shard's files can branch, for example where a salvaged backup
// kept entries that were never committed.
import { chainText } from '@quorate/node/storage/log/chain'
import type { LogMark } from '@quorate/node/storage/log/log-view'
import { type DataFile, type EntryFile, isSameMark } from './manifest.ts'

/** The data files of one shard. */
export class StoredFiles {
  readonly #states = new Map<string, EntryFile>()
  /** The entry files, by the position before their first entry. */
  readonly #following = new Map<string, EntryFile[]>()
  /** The positions at which an entry file begins or ends, even if that file has been lost. */
  readonly #ends = new Map<number, LogMark>()
  /** The entry files, each with the index before its first entry. */
  readonly #spans: { readonly beforeIndex: number; readonly file: EntryFile }[] = []
  readonly #isUsable: (file: DataFile) => boolean

  /** `isUsable` says whether a file still exists and is intact. */
  constructor(isUsable: (file: DataFile) => boolean) {
    this.#isUsable = isUsable
  }

  /** Adds a file that continues the log at `before`. If `file.last` equals `before`, it holds a state. */
  add(before: LogMark, file: EntryFile): void {
    const key = keyOf(before)
    if (file.last.index === before.index) {
      this.#states.set(key, file)
      return
    }
    const siblings = this.#following.get(key) ?? []
    if (siblings.some(({ sha256 }) => sha256 === file.sha256)) return
    this.#following.set(key, [...siblings, file])
    this.#spans.push({ beforeIndex: before.index, file })
    this.#ends.set(before.index, before).set(file.last.index, file.last)
  }

  stateAt(start: LogMark): DataFile | undefined {
    const file = this.#states.get(keyOf(start))
    if (file === undefined || !this.#isUsable(file)) return undefined
    return { sha256: file.sha256, sizeBytes: file.sizeBytes }
  }

  /** Returns the positions whose state is stored, highest first. */
  starts(): LogMark[] {
    return highestFirst([...this.#states.values()].filter(this.#isUsable))
  }

  /** Returns true if a file begins or ends at this position. */
  endsAt(mark: LogMark): boolean {
    const end = this.#ends.get(mark.index)
    return end !== undefined && isSameMark(end, mark)
  }

  /** Returns the lowest index after `index` at which a file begins or ends, or Infinity. */
  nextEndAfter(index: number): number {
    let next = Number.POSITIVE_INFINITY
    for (const end of this.#ends.keys()) if (end > index && end < next) next = end
    return next
  }

  /** Returns the shortest file that continues the log at `before`, even if that file has been lost. */
  shortestAfter(before: LogMark): EntryFile | undefined {
    return this.#following.get(keyOf(before))?.toSorted(byLastIndex)[0]
  }

  /** Estimates the size of the stored entries after `index`. An entry that is in several files counts once. */
  bytesAfter(index: number): number {
    let [countedIndex, bytes] = [index, 0]
    this.#spans.sort((one, other) => byLastIndex(one.file, other.file))
    for (const { beforeIndex, file } of this.#spans) {
      const entries = file.last.index - Math.max(beforeIndex, countedIndex)
      if (entries <= 0) continue
      bytes += (file.sizeBytes * entries) / (file.last.index - beforeIndex)
      countedIndex = file.last.index
    }
    return bytes
  }

  /** Returns the positions that files reach from `from` without a gap, highest first. */
  marksAfter(from: LogMark): LogMark[] {
    return highestFirst([...this.#reach(from).values()].map(({ file }) => file))
  }

  /** Returns the fewest files that lead from one position to another, or undefined if there is a gap. */
  path(from: LogMark, to: LogMark): EntryFile[] | undefined {
    const reached = this.#reach(from)
    const files: EntryFile[] = []
    for (let at = to; !isSameMark(at, from);) {
      const step = reached.get(keyOf(at))
      if (step === undefined) return undefined
      files.push(step.file)
      at = step.before
    }
    return files.reverse()
  }

  /** Searches breadth first, and returns the last step to each position that it reaches. */
  #reach(from: LogMark): Map<string, { readonly before: LogMark; readonly file: EntryFile }> {
    const reached = new Map<string, { readonly before: LogMark; readonly file: EntryFile }>()
    const queue = [from]
    for (const before of queue) {
      for (const file of this.#following.get(keyOf(before)) ?? []) {
        const key = keyOf(file.last)
        if (reached.has(key) || !this.#isUsable(file)) continue
        reached.set(key, { before, file })
        queue.push(file.last)
      }
    }
    return reached
  }
}

function keyOf({ index, chain }: LogMark): string {
  return `${index}/${chainText(chain)}`
}

function byLastIndex(one: EntryFile, other: EntryFile): number {
  return one.last.index - other.last.index
}

function highestFirst(files: readonly EntryFile[]): LogMark[] {
  return files.map(({ last }) => last).sort((one, other) => other.index - one.index)
}
