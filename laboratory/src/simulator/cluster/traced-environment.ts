// Wraps the environment of a node so that a trace can report, without changing anything, every
// message from another node, what those messages say is committed, and every disk operation that
// changes something.

import type { NodeEnvironment } from '@quorate/node/config/node-environment'
import type { MeshItem } from '@quorate/node/mesh/frame-codec'
import type { RaftItem } from '@quorate/node/mesh/raft-codec'
import type { MeshTap } from '@quorate/node/mesh/tap'
import type { Disk, DiskError, DiskFile, Done, OpenMode } from '@quorate/node/storage/disk/disk'
import { shardKey } from '@quorate/node/storage/log/log-entry'
import { messageText } from '@quorate/raft/testing'
import { valueMarks } from '../history/values.ts'

/** Reports an event that is happening at a node now. */
export type Tell = (event: string, fields: object) => void

export function tracedEnvironment(
  node: string,
  environment: NodeEnvironment,
  tell: Tell,
  nowMs: () => number,
): NodeEnvironment {
  const disk = new TracedDisk(environment.disk, nowMs, (text) => tell('disk', { node, text }))
  return { ...environment, disk, tap: tracedTap(node, environment.tap, tell) }
}

function tracedTap(node: string, tap: MeshTap | undefined, tell: Tell): MeshTap {
  /** The highest commit index seen for each shard. */
  const commits = new Map<string, number>()
  return {
    received: (from, item, deliver) => {
      const taken = (delivered: MeshItem): void => {
        tell('msg', { node, from, text: itemText(delivered) })
        const news = commitIn(delivered, commits)
        if (news !== undefined) tell('commit', { node, text: news })
        deliver(delivered)
      }
      if (tap === undefined) taken(item)
      else tap.received(from, item, taken)
    },
  }
}

function commitIn(item: MeshItem, commits: Map<string, number>): string | undefined {
  if (item.type !== 'raft' || !('commit' in item.message)) return undefined
  const key = shardKey(item.group)
  const { commit, term } = item.message
  if (commit <= (commits.get(key) ?? 0)) return undefined
  commits.set(key, commit)
  return `${key} up to ${commit}, by the leader of t${term}`
}

function recordsOf(message: RaftItem['message']): string {
  if (message.type !== 'append') return ''
  return recordsText(message.entries.flatMap(({ payload }) => payload.pieces))
}

function itemText(item: MeshItem): string {
  switch (item.type) {
    case 'raft':
      return `${shardKey(item.group)} ${messageText(item.message)}${recordsOf(item.message)}`
    case 'request':
      return `request ${item.id} ${item.subject} ${item.payload.byteLength} bytes`
    case 'reply': {
      const { outcome } = item
      const text =
        outcome instanceof Error ? outcome.message : `${outcome.payload.byteLength} bytes`
      return `reply ${item.id} ${text}`
    }
    case 'node-heartbeat':
    case 'node-heartbeat-reply':
      return `${item.type} v${item.version}${item.update ? ` with ${item.update.claims.length} claims` : ''}`
    case 'message':
      return `${item.kind} ${item.bytes.byteLength} bytes`
  }
}

type TellText = (text: string) => void

/**
 * A disk that reports each write or other modification when it completes or fails. An operation that a crash
 * interrupts is therefore missing from the trace. Reads are not reported.
 */
class TracedDisk implements Disk {
  readonly #disk: Disk
  readonly #nowMs: () => number
  readonly #tell: TellText

  constructor(disk: Disk, nowMs: () => number, tell: TellText) {
    this.#disk = disk
    this.#nowMs = nowMs
    this.#tell = tell
  }

  openSync(path: string, mode: OpenMode): DiskFile {
    const open = (): DiskFile => this.#disk.openSync(path, mode)
    return this.#file(mode === 'create' ? this.now(`create ${path}`, open) : open())
  }

  open(
    path: string,
    mode: OpenMode,
    done: (error: DiskError | undefined, file: DiskFile) => void,
  ): void {
    const told: Done = mode === 'create' ? this.later(`create ${path}`, () => {}) : () => {}
    this.#disk.open(path, mode, (error, file) => {
      told(error)
      done(error, error === undefined ? this.#file(file) : file)
    })
  }

  listSync(folder: string): string[] {
    return this.#disk.listSync(folder)
  }

  existsSync(path: string): boolean {
    return this.#disk.existsSync(path)
  }

  makeFolderSync(path: string): void {
    this.now(`folder ${path}`, () => this.#disk.makeFolderSync(path))
  }

  makeFolder(path: string, done: Done): void {
    this.#disk.makeFolder(path, this.later(`folder ${path}`, done))
  }

  renameSync(from: string, to: string): void {
    this.now(`rename ${from} to ${to}`, () => this.#disk.renameSync(from, to))
  }

  rename(from: string, to: string, done: Done): void {
    this.#disk.rename(from, to, this.later(`rename ${from} to ${to}`, done))
  }

  removeSync(path: string): void {
    this.now(`remove ${path}`, () => this.#disk.removeSync(path))
  }

  remove(path: string, done: Done): void {
    this.#disk.remove(path, this.later(`remove ${path}`, done))
  }

  syncFolderSync(folder: string): void {
    this.now(`sync ${folder}`, () => this.#disk.syncFolderSync(folder))
  }

  syncFolder(folder: string, done: Done): void {
    this.#disk.syncFolder(folder, this.later(`sync ${folder}`, done))
  }

  freeBytes(path: string, done: (error: DiskError | undefined, bytes: number) => void): void {
    this.#disk.freeBytes(path, done)
  }

  /** Runs a synchronous disk operation and reports it to the trace. `TracedFile` uses this too. */
  now<Result>(text: string, run: () => Result): Result {
    try {
      const result = run()
      this.#tell(text)
      return result
    } catch (error) {
      this.#tell(`${text}: ${error instanceof Error ? error.message : String(error)}`)
      throw error
    }
  }

  /** Wraps the callback of an operation that starts now, so that its completion is reported. */
  later(text: string, done: Done): Done {
    const fromMs = this.#nowMs()
    return (error) => {
      const tookMs = (this.#nowMs() - fromMs).toFixed(1)
      this.#tell(error === undefined ? `${text}, took ${tookMs} ms` : `${text}: ${error.message}`)
      done(error)
    }
  }

  #file(file: DiskFile): DiskFile {
    return new TracedFile(this, file)
  }
}

class TracedFile implements DiskFile {
  readonly path: string
  readonly #disk: TracedDisk
  readonly #file: DiskFile

  constructor(disk: TracedDisk, file: DiskFile) {
    this.path = file.path
    this.#disk = disk
    this.#file = file
  }

  readSync(into: Uint8Array, position: number): number {
    return this.#file.readSync(into, position)
  }

  read(
    into: Uint8Array,
    position: number,
    done: (error: DiskError | undefined, bytesRead: number) => void,
  ): void {
    this.#file.read(into, position, done)
  }

  writeSync(bytes: Uint8Array, position: number): void {
    this.#disk.now(this.#writing('write', [bytes], position), () =>
      this.#file.writeSync(bytes, position),
    )
  }

  write(pieces: readonly Uint8Array[], position: number, done: Done): void {
    const text = this.#writing('write', pieces, position)
    this.#file.write(pieces, position, this.#disk.later(text, done))
  }

  writeDurable(pieces: readonly Uint8Array[], position: number, done: Done): void {
    const text = this.#writing('write+sync', pieces, position)
    this.#file.writeDurable(pieces, position, this.#disk.later(text, done))
  }

  syncSync(): void {
    this.#disk.now(`sync ${this.path}`, () => this.#file.syncSync())
  }

  sync(done: Done): void {
    this.#file.sync(this.#disk.later(`sync ${this.path}`, done))
  }

  sizeSync(): number {
    return this.#file.sizeSync()
  }

  close(): void {
    this.#file.close()
  }

  #writing(what: string, pieces: readonly Uint8Array[], position: number): string {
    const bytes = pieces.reduce((sum, { byteLength }) => sum + byteLength, 0)
    return `${what} ${this.path} ${bytes} bytes at ${position}${recordsText(pieces)}`
  }
}

const namedMax = 4

/**
 * Lists the marks (history/values.ts) of the workload's records in the bytes, as in
 * ` with <p0-1> <p0-2>`. Returns an empty string if there are none.
 */
function recordsText(pieces: readonly Uint8Array[]): string {
  const marks = pieces.flatMap((piece) => valueMarks(piece))
  if (marks.length === 0) return ''
  const more = marks.length > namedMax ? ` and ${marks.length - namedMax} more` : ''
  return ` with ${marks.slice(0, namedMax).join(' ')}${more}`
}
