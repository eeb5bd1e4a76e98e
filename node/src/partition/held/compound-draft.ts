// Builds compound entries, which apply several changes atomically, at a leader. Each change is applied to the
// state at the end of the log as soon as it is added, so the next request is checked against it. Therefore no
// other entry may be added to the `EntryRun` before `seal` is called.
import {
  allocate,
  type Chunks,
  chunksOf,
  FieldWriter,
  maxBatchBytes,
  stampInPlace,
  viewOf,
} from '@quorate/protocol'
import { required } from '../../observe/invariants.ts'
import type { LimitProbe } from '../../observe/probes.ts'
import type { EntryRun } from '../../replication/entry-run.ts'
import type { BatchAdmission } from '../machine/admission.ts'
import { changeBatch, isReadable, writeChange } from '../parts/change-codec.ts'
import type { ChangeBatch, HeldChange } from '../parts/held-change.ts'
import type { Part, PartKind } from '../parts/part.ts'

/**
 * The size limit of an entry that several requests share. It is small, because reading one held batch reads
 * its whole entry.
 */
const sharedBytesMax = maxBatchBytes / 4
const sharedChangesMax = 1024

export class CompoundDraft {
  /** Called just before `seal` finishes an entry. Changes that the callback adds are still part of that entry. */
  beforeSeal: (() => void) | undefined
  readonly #run: EntryRun
  readonly #admission: BatchAdmission
  /** The encoded changes of the open entry, or undefined if no entry is open. */
  #fields: FieldWriter | undefined
  #readable: ChangeBatch[] = []
  #held: ChangeBatch[] = []
  #batchBytes = 0
  #changes = 0

  constructor(run: EntryRun, admission: BatchAdmission) {
    this.#run = run
    this.#admission = admission
  }

  get logTimeMs(): number {
    return this.#run.appendTimeMs
  }
  /** The log index of the entry that receives the next change. */
  get index(): number {
    return this.#run.nextIndex
  }
  /** The offset of the next record that becomes readable. */
  get nextOffset(): number {
    return this.#admission.nextOffset
  }

  /** True if the partition must not take more delayed records, because one of its nodes is short of memory. */
  get isMemoryShort(): boolean {
    return this.meets('limit.memory-short', this.#admission.isMemoryShort)
  }

  /** Returns `isReached`. If it is true, a simulation counts that this limit has refused something. */
  meets(limit: LimitProbe, isReached: boolean): boolean {
    if (isReached) this.#admission.probe.reached(limit)
    return isReached
  }

  part<Kind extends Part>(kind: PartKind<Kind>): Kind {
    return this.#admission.part(kind)
  }

  /** Prepares a batch that enters this log for the first time. A copy of a held batch keeps its bytes instead. */
  newBatch(batch: Chunks): ChangeBatch {
    return changeBatch(this.#admission.timestamped(batch))
  }

  /**
   * Opens an entry, after sealing the current one if that has no room for `batchBytes` more. All
   * changes that are added before the next call go into the same entry.
   */
  reserve(batchBytes: number): void {
    const byteLength = this.#batchBytes + (this.#fields?.byteLength ?? 0) + batchBytes
    if (this.#changes >= sharedChangesMax || (this.#changes > 0 && byteLength > sharedBytesMax))
      this.seal()
    this.#fields ??= new FieldWriter(1024)
  }

  /**
   * Adds a change to the entry that `reserve` has opened. Throws MachineDisagreement if replicas would refuse
   * the change.
   */
  add(change: HeldChange): void {
    this.#admission.changed(change, this.logTimeMs)
    writeChange(required(this.#fields, 'reserve() precedes add()'), change)
    this.#changes += 1
    if (!('batch' in change)) return
    this.#batchBytes += change.batch.bytes.byteLength
    if (isReadable(change)) this.#readable.push(change.batch)
    else this.#held.push(change.batch)
  }

  seal(): void {
    const fields = this.#fields
    if (fields === undefined) return
    this.beforeSeal?.()
    const readableBytes = this.#readable.reduce((sum, { bytes }) => sum + bytes.byteLength, 0)
    fields.uint32(readableBytes)
    fields.uint32(this.#batchBytes - readableBytes)
    const count = this.#readable.reduce((sum, batch) => sum + batch.count, 0)
    const baseOffset = this.nextOffset - count
    const offsets = count === 0 ? undefined : { baseOffset, lastOffsetDelta: count - 1 }
    this.#admission.appended(
      this.#run.addCompound(this.#join(baseOffset, fields.finish()), offsets),
    )
    this.#fields = undefined
    this.#readable = []
    this.#held = []
    this.#batchBytes = 0
    this.#changes = 0
  }

  /**
   * Copies the batches and changes into one buffer. Hundreds of small pieces would cost more to
   * store and send, and would keep the buffers that they came from alive.
   */
  #join(baseOffset: number, changes: Uint8Array): Chunks {
    const payload = allocate(this.#batchBytes + changes.byteLength)
    let position = 0
    const put = ({ pieces }: Chunks): void => {
      for (const piece of pieces) {
        payload.set(piece, position)
        position += piece.byteLength
      }
    }
    const view = viewOf(payload)
    let offset = baseOffset
    for (const { bytes, count } of this.#readable) {
      put(bytes)
      stampInPlace(view, position - bytes.byteLength, offset, this.#run.term)
      offset += count
    }
    for (const { bytes } of this.#held) put(bytes)
    payload.set(changes, position)
    return chunksOf(payload)
  }
}
