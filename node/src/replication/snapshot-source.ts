// Reads the snapshot that a leader sends, which is the checkpoint at the log start. It reads the file once to
// compute the checksums for the header, and then again piece by piece. The header and one slice stay cached
// while pieces are being requested. The Raft core decides which replicas need a snapshot.
import { chunksOf, joinChunks } from '@quorate/protocol'
import type { Configuration, SnapshotPoint } from '@quorate/raft'
import { required } from '../observe/invariants.ts'
import { readThrough } from '../storage/checkpoints/checkpoint-file.ts'
import { sameChain } from '../storage/log/chain.ts'
import { membersWithoutNode, type NodeOf } from '../storage/log/configuration-entry.ts'
import type { ShardKey } from '../storage/log/log-entry.ts'
import type { CheckpointSlice, LogMark, ShardLog, Storage } from '../storage/storage.ts'
import { encodeSnapshotHeader, snapshotCrcs } from './shard-snapshot.ts'

export interface SnapshotPiece {
  readonly snapshot: SnapshotPoint
  readonly offset: number
  readonly totalBytes: number
  readonly data: Uint8Array
}

export interface SnapshotDependencies {
  readonly key: ShardKey
  readonly log: ShardLog
  readonly storage: Pick<Storage, 'readCheckpoint'>
  readonly nodeOf: NodeOf
  /**
   * Returns the newest committed Raft configuration. It is safe for it to be newer than the snapshot, because the
   * receiver gets the corresponding configuration entry after the snapshot.
   */
  committed(): Configuration
  /** Returns true if the node may send this many bytes now. After a refusal, the core asks again later. */
  admits(bytes: number): boolean
}

interface Held {
  readonly point: SnapshotPoint
  readonly header: Uint8Array
  /** The slice that was read last. */
  slice: CheckpointSlice
}

type Done = (piece: SnapshotPiece) => void

export class SnapshotSource {
  readonly #dependencies: SnapshotDependencies
  #held: Held | undefined
  /** True if a piece was requested since the last tick. */
  #used = false
  #reading = false

  constructor(dependencies: SnapshotDependencies) {
    this.#dependencies = dependencies
  }

  /**
   * Reads one piece of the snapshot. `done` may be called asynchronously or never. The Raft core repeats a request
   * that gets no answer.
   */
  read(offset: number, bytesMax: number, done: Done): void {
    this.#used = true
    const { start } = this.#dependencies.log
    if (this.#held?.point.index === start.index) this.#give(this.#held, offset, bytesMax, done)
    else if (!this.#reading) this.#load(start, (held) => this.#give(held, offset, bytesMax, done))
  }

  /** Frees the cache if no piece was requested since the last tick. Call it periodically. */
  tick(): void {
    if (!this.#used) this.#held = undefined
    this.#used = false
  }

  #give(held: Held, offset: number, bytesMax: number, done: Done): void {
    const { point, header, slice } = held
    const { stateBytes } = slice.checkpoint
    const stateOffset = Math.max(0, offset - header.byteLength)
    const at = stateOffset - slice.offset
    if (stateOffset < stateBytes && (at < 0 || at >= slice.data.byteLength)) {
      this.#readSlice(held, stateOffset, () => this.#give(held, offset, bytesMax, done))
      return
    }
    const ofHeader = header.subarray(offset, offset + bytesMax)
    const ofState = slice.data.subarray(at, at + bytesMax - ofHeader.byteLength)
    const data = ofHeader.byteLength === 0 ? ofState : joinChunks(chunksOf(ofHeader, ofState))
    if (!this.#dependencies.admits(data.byteLength)) return
    done({ snapshot: point, offset, totalBytes: header.byteLength + stateBytes, data })
  }

  /**
   * Reads another slice of the checkpoint file. If the read fails or the file's size has changed, the cached header is
   * dropped and computed again later, because a damaged file is replaced with a peer's copy, whose bytes may differ.
   */
  #readSlice(held: Held, offset: number, done: () => void): void {
    const { key, storage } = this.#dependencies
    storage.readCheckpoint(key, held.point.index, offset, (slice) => {
      if (slice?.checkpoint.stateBytes === held.slice.checkpoint.stateBytes) {
        held.slice = slice
        done()
      } else if (this.#held === held) this.#held = undefined
    })
  }

  #load(mark: LogMark, done: (held: Held) => void): void {
    const { key, storage, log, nodeOf, committed } = this.#dependencies
    const { index, term, chain } = mark
    const crcs = snapshotCrcs()
    let first: CheckpointSlice | undefined
    this.#reading = true
    readThrough(
      (offset, came) => storage.readCheckpoint(key, index, offset, came),
      (slice) => {
        first ??= slice
        crcs.add(slice.data)
      },
      (checkpoint) => {
        this.#reading = false
        if (checkpoint === undefined || log.start.index !== index) return
        if (!sameChain(checkpoint.chain, chain)) return
        const configuration = committed()
        // A leader that joined the shard recently may not have learned the voters and their nodes from its log yet. A
        // snapshot without that information would be useless.
        if (configuration.voters.length === 0) return
        if (membersWithoutNode(configuration, nodeOf).length > 0) return
        const header = encodeSnapshotHeader({ mark, configuration }, crcs, nodeOf)
        const slice = required(first, 'a checkpoint that was read has a first slice')
        this.#held = { point: { index, term, chain, configuration }, header, slice }
        done(this.#held)
      },
    )
  }
}
