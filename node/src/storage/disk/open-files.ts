// A bounded cache of files that are open for reading, because each open costs a trip through the
// thread pool. Above the limit, the least recently used idle file is closed.

import { required } from '../../observe/invariants.ts'
import type { Disk, DiskError, DiskFile } from './disk.ts'

interface Entry {
  readonly path: string
  file: DiskFile | undefined
  users: number
  /** True if the entry was removed from the cache. Its last user then closes the file. */
  forgotten: boolean
  waiting: ((error: DiskError | undefined) => void)[]
}

export type Opened = (error: DiskError | undefined, file: DiskFile, release: () => void) => void

export class OpenFiles {
  readonly #disk: Disk
  readonly #limit: number
  /** The entries by path, with the least recently used first. */
  readonly #entries = new Map<string, Entry>()

  constructor(disk: Disk, limit: number) {
    this.#disk = disk
    this.#limit = limit
  }

  /**
   * Opens a file or takes it from the cache. `done` is called synchronously if the file is already
   * open, and must call `release` when it has finished with the file.
   */
  acquire(path: string, done: Opened): void {
    let entry = this.#entries.get(path)
    if (entry === undefined) {
      entry = { path, file: undefined, users: 0, forgotten: false, waiting: [] }
      this.#entries.set(path, entry)
      this.#open(entry)
    } else {
      this.#entries.delete(path)
      this.#entries.set(path, entry)
    }
    entry.users += 1
    const used = entry
    const opened = (error: DiskError | undefined): void => {
      if (error !== undefined) done(error, undefined as never, () => {})
      else {
        const file = required(used.file, 'a file is open unless opening it has failed')
        done(undefined, file, () => this.#release(used))
      }
    }
    if (entry.file !== undefined) opened(undefined)
    else entry.waiting.push(opened)
  }

  /** Removes a file from the cache, because it has been deleted or replaced. */
  forget(path: string): void {
    const entry = this.#entries.get(path)
    if (entry === undefined) return
    this.#entries.delete(path)
    entry.forgotten = true
    if (entry.users === 0) entry.file?.close()
  }

  /** Forgets all files in a directory that has been deleted or renamed. */
  forgetBelow(folder: string): void {
    for (const path of [...this.#entries.keys()]) {
      if (path.startsWith(`${folder}/`)) this.forget(path)
    }
  }

  close(): void {
    for (const path of [...this.#entries.keys()]) this.forget(path)
  }

  #open(entry: Entry): void {
    this.#disk.open(entry.path, 'read', (error, file) => {
      if (error?.code === 'EMFILE' && this.#closeIdle(0)) {
        this.#open(entry)
        return
      }
      const { waiting } = entry
      entry.waiting = []
      if (error === undefined) entry.file = file
      else {
        entry.users = 0
        if (!entry.forgotten) this.#entries.delete(entry.path)
      }
      for (const call of waiting) call(error)
    })
  }

  #release(entry: Entry): void {
    entry.users -= 1
    if (entry.forgotten) {
      if (entry.users === 0) entry.file?.close()
      return
    }
    this.#closeIdle(this.#limit)
  }

  /** Closes idle files, oldest first, until `limit` remain. Returns true if it closed any. */
  #closeIdle(limit: number): boolean {
    const before = this.#entries.size
    for (const [path, each] of this.#entries) {
      if (this.#entries.size <= limit) break
      if (each.users > 0 || each.file === undefined) continue
      this.#entries.delete(path)
      each.file.close()
    }
    return this.#entries.size < before
  }
}
