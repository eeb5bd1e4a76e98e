// Tells waiting requests how many bytes of records a leader commits. A fetch that waits for a minimum size can then
// count them without reading the log after each append.

import { readableOf } from '../../storage/log/compound-entry.ts'
import type { LogEntry } from '../../storage/log/log-entry.ts'

export interface AppendWatcher {
  /** Receives the size of the batches that have just become readable. */
  appended(byteLength: number): void
  /** Called when the leadership has ended. */
  ended(): void
}

export class AppendWatchers {
  /** A connection has one fetch in work at a time, so the number of connections bounds this set. */
  readonly #watchers = new Set<AppendWatcher>()
  #isClosed = false

  /** Adds a watcher, and returns the function that removes it. If the leadership has ended, the watcher is told at once. */
  add(watcher: AppendWatcher): () => void {
    if (this.#isClosed) watcher.ended()
    else this.#watchers.add(watcher)
    return () => this.#watchers.delete(watcher)
  }

  applied(entries: readonly LogEntry[]): void {
    if (this.#watchers.size === 0) return
    const byteLength = entries.reduce((sum, entry) => sum + readableOf(entry).byteLength, 0)
    // A watcher may add another one, which must not be told of these entries.
    if (byteLength > 0) for (const watcher of [...this.#watchers]) watcher.appended(byteLength)
  }

  close(): void {
    this.#isClosed = true
    for (const watcher of [...this.#watchers]) watcher.ended()
    this.#watchers.clear()
  }
}
