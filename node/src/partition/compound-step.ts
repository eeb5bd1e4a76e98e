// The partition machine inside a compound entry: gives each change to all parts, and counts where its batch
// lies. A leader comes with one change after the other while it makes the entry, every replica with the
// whole entry, and both change their tables in the same order. Used by machine.ts.
import { QuorateError, readBatchHeader } from '@quorate/protocol'
import { MachineDisagreement } from '../replication/disagreement.ts'
import type { LogProgress } from '../replication/log-progress.ts'
import type { LogEntry } from '../storage/log/log-entry.ts'
import { changesOf, isReadable } from './held/change-codec.ts'
import type { ChangeBatch, HeldChange } from './held/held-change.ts'
import type { ChangeStep, Part } from './parts/part.ts'

export class CompoundStep implements ChangeStep {
  readonly index: number
  readonly appendTimeMs: number
  readonly startOffset: number
  readonly endOffset: number
  offset: number
  position = 0
  readonly #parts: readonly Part[]

  constructor(log: LogProgress, parts: readonly Part[], appendTimeMs: number) {
    this.index = log.applied.index + 1
    this.appendTimeMs = appendTimeMs
    this.startOffset = log.logStart.offset
    this.endOffset = log.nextOffset
    this.offset = log.nextOffset
    this.#parts = parts
  }

  /** Throws MachineDisagreement. */
  obey(change: HeldChange): void {
    for (const part of this.#parts) {
      const objection = part.change?.(change, this)
      if (objection !== undefined) throw new MachineDisagreement(this.index, objection)
    }
    if (!('batch' in change)) return
    if (isReadable(change)) this.offset += change.batch.count
    else this.position += change.batch.bytes.byteLength
  }

  /** Throws alike. */
  obeyAll(entry: LogEntry): this {
    try {
      for (const change of changesOf(entry)) {
        if ('batch' in change && isReadable(change)) this.#checkStamps(change.batch, entry.term)
        this.obey(change)
      }
    } catch (cause) {
      if (cause instanceof MachineDisagreement || !(cause instanceof QuorateError)) throw cause
      throw new MachineDisagreement(this.index, cause.message, cause)
    }
    const [from, to] = this.offset > this.endOffset ? [this.endOffset, this.offset] : [-1, -1]
    if (entry.baseOffset === from && entry.nextOffset === to) return this
    throw new MachineDisagreement(
      this.index,
      `offsets ${entry.baseOffset}..${entry.nextOffset} are not those of its batches`,
    )
  }

  #checkStamps({ bytes, crc, count }: ChangeBatch, term: number): void {
    const header = readBatchHeader(bytes)
    const isSame =
      header.crc === crc && header.recordCount === count && header.byteLength === bytes.byteLength
    if (isSame && header.baseOffset === this.offset && header.leaderEpoch === term) return
    throw new MachineDisagreement(
      this.index,
      `the batch for offset ${this.offset} is not what its change says`,
    )
  }
}
