// Checks the records inside the compressed and the large batches of a Produce request before they are stored. A malformed
// batch would otherwise stop the consumers that reach it. All the work counts toward the sender's share of the node's time.

import {
  batchHeaderBytes,
  type Chunks,
  joinChunks,
  QuorateError,
  sliceChunks,
} from '@quorate/protocol'
import {
  kafkaBatchLimit,
  maxKafkaBatchBytes,
  maxLargeBatchBytes,
  validateKafkaBatch,
  zstdFrames,
} from '@quorate/protocol/private'
import type { Caller } from '../../api/caller.ts'
import type { Steps } from '../../scheduling/steps.ts'
import { resultOf, type Task, waitFor } from '../../scheduling/task.ts'
import type { Needs } from '../common/context.ts'
import type { LocalPartition } from './partitions.ts'

export type CheckContext = Needs<'shares' | 'decoder'>

/** The reason for which each malformed batch must be refused. */
export type Refusals = ReadonlyMap<Chunks, QuorateError>

/** The position of the byte of a batch whose three lowest bits name its compression. */
const compressionPosition = 22

/** Returns the compressed and the large batches of the writes, except those that will be refused in any case. */
export function* batchesToValidate(
  writes: readonly { readonly batch: Chunks }[],
  partitions: readonly (LocalPartition | number)[],
): Steps<Chunks[]> {
  const unchecked: Chunks[] = []
  for (const [index, { batch }] of writes.entries()) {
    if (index > 0) yield
    const local = partitions[index]
    if (typeof local !== 'object' || batch.byteLength < batchHeaderBytes) continue
    if (batch.byteLength > kafkaBatchLimit(local.topic.config)) continue
    const [byte = 0] = joinChunks(sliceChunks(batch, compressionPosition, compressionPosition + 1))
    if ((byte & 7) !== 0 || batch.byteLength > maxKafkaBatchBytes) unchecked.push(batch)
  }
  return unchecked
}

/** Validates every record in the batches that `batchesToValidate` has returned. */
export function* validateBatches(
  context: CheckContext,
  caller: Caller,
  batches: readonly Chunks[],
  isTransactional: boolean,
): Task<Refusals> {
  const { shares, decoder } = context
  const refusals = new Map<Chunks, QuorateError>()
  if (batches.length === 0) return refusals
  const steps = validateOnEventLoop(context, batches, isTransactional, refusals)
  // Unlike `paced`, this does not take the first step in a turn that is spent, because that step may inflate 2 MiB.
  const large = yield* resultOf<readonly Chunks[]>((resume) =>
    shares.run(caller, () =>
      shares.begin(
        caller,
        steps,
        (error) => resume({ error }),
        (value) => resume({ value }),
      ),
    ),
  )
  for (const batch of large) {
    const refusal = yield* waitFor<QuorateError | undefined>((resume) =>
      decoder.checkInTurn(batch, caller, resume),
    )
    if (refusal !== undefined) refusals.set(batch, refusal)
  }
  return refusals
}

/** Adds to `refusals`, and returns the batches that are too large to be inflated on the event loop. */
function* validateOnEventLoop(
  { decoder }: CheckContext,
  batches: readonly Chunks[],
  isTransactional: boolean,
  refusals: Map<Chunks, QuorateError>,
): Steps<readonly Chunks[]> {
  const large: Chunks[] = []
  for (const [index, batch] of batches.entries()) {
    if (index > 0) yield
    try {
      const header = validateKafkaBatch(batch, isTransactional, maxLargeBatchBytes)
      if (header.compression === 'zstd') checkFrames(batch)
      if ((yield* decoder.check(batch, header)) === 'large') large.push(batch)
    } catch (error) {
      if (!(error instanceof QuorateError)) throw error
      refusals.set(batch, error)
    }
  }
  return large
}

/** Refuses bytes after the last zstd frame. quorate's readers ignore them, but Kafka's consumers fail. */
function checkFrames(batch: Chunks): void {
  try {
    const frames = zstdFrames(joinChunks(sliceChunks(batch, batchHeaderBytes)))
    let step = frames.next()
    while (!step.done) step = frames.next()
    if (step.value > 0) throw new RangeError(`${step.value} bytes after the last frame`)
  } catch (error) {
    if (!(error instanceof RangeError)) throw error
    throw new QuorateError('QUORATE_CORRUPT_BATCH', `zstd: ${error.message}`)
  }
}
