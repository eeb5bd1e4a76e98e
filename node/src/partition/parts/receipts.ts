// The part of the partition machine that remembers the receipts of each producer's latest bundles.
// When producers.ts detects a resend, this part supplies the same ids, offsets and errors as the
// first time. The row is big-endian:
//
//   row = producer:uint64 time:uint64 count:uint16 *(epoch:uint16 sequence:uint32 count:uint16 *receipt)
import {
  type Bundle,
  heldLimits,
  type Receipt,
  readReceipt,
  receiptBytes,
  writeReceipt,
} from '@quorate/protocol'
import { limits } from '../../limits/limits.ts'
import { required } from '../../observe/invariants.ts'
import { EntryType } from '../../storage/log/log-entry.ts'
import type { HeldChange } from './held-change.ts'
import type { ChangeStep, PartKind } from './part.ts'
import { type RowFormat, TabledPart } from './tabled-part.ts'

interface AnsweredBundle extends Pick<Bundle, 'producerEpoch' | 'baseSequence'> {
  readonly receipts: readonly Receipt[]
}

interface Answers {
  readonly timeMs: number
  readonly bundles: readonly AnsweredBundle[]
}

const [headBytes, bundleBytes] = [18, 8]

export const receipts: PartKind<Receipts> = {
  tag: 6,
  entryTypes: [EntryType.compound],
  rowBytesMax:
    1 +
    headBytes +
    limits.producerWindowBatches * (bundleBytes + heldLimits.bundleRecords * receiptBytes),
  create: () => new Receipts({}, undefined),
}

const format: RowFormat<number, Answers> = {
  bytesOf: ({ bundles }) =>
    bundles.reduce(
      (sum, bundle) => sum + bundleBytes + bundle.receipts.length * receiptBytes,
      headBytes,
    ),
  write: (fields, producerId, { timeMs, bundles }) => {
    fields.uint64(producerId)
    fields.uint64(timeMs)
    fields.list(bundles, (into, bundle) => {
      into.uint16(bundle.producerEpoch)
      into.uint32(bundle.baseSequence)
      into.list(bundle.receipts, writeReceipt)
    })
  },
  read: (fields) => {
    const [producerId, timeMs] = [fields.uint64(), fields.uint64()]
    const bundles = fields.list((from) => ({
      producerEpoch: from.uint16(),
      baseSequence: from.uint32(),
      receipts: from.list(readReceipt),
    }))
    return [producerId, { timeMs, bundles }]
  },
}

export class Receipts extends TabledPart {
  readonly #byProducer = this.table(format)

  layer(): Receipts {
    return new Receipts({}, this)
  }

  /** Returns the receipts of a bundle, or an empty list if they are no longer remembered. */
  of({ producerId, producerEpoch, baseSequence, records }: Bundle): readonly Receipt[] {
    const found = this.#byProducer.get(producerId)?.bundles.findLast((bundle) => {
      return bundle.producerEpoch === producerEpoch && bundle.baseSequence === baseSequence
    })
    return found?.receipts.length === records.length ? found.receipts : []
  }

  change(change: HeldChange, step: ChangeStep): undefined {
    if (change.kind !== 'bundle') return
    const before = this.#byProducer.get(change.producerId)?.bundles ?? []
    const bundles = [...before, change].slice(-limits.producerWindowBatches)
    this.#byProducer.set(change.producerId, { timeMs: this.steadyMs(step.appendTimeMs), bundles })
  }

  hasExpired(logTimeMs: number): boolean {
    const oldest = this.#byProducer.oldest()
    if (oldest === undefined) return false
    return (
      this.byteLength > limits.receiptBytesMax ||
      this.steadyMs(logTimeMs) - oldest.value.timeMs > limits.producerSilenceMs
    )
  }

  protected sweep(): void {
    this.#byProducer.delete(required(this.#byProducer.oldest(), 'a row has expired').key)
  }
}
