// Reads held batches from a leader's log, in the order in which they lie and each entry once: at once where
// they are still in memory, as those of quick transactions are. Used by copy-queue.ts.
import { type Chunks, chunksOf, joinChunks, sliceChunks } from '@quorate/protocol'
import { sectionsOf } from '../../storage/log/compound-entry.ts'
import { EntryType, type LogEntry } from '../../storage/log/log-entry.ts'
import type { Leadership } from '../leader-service.ts'
import type { BatchPlace } from './held-change.ts'

/** One read takes so much of what lies close together. */
const [nearEntries, readBytes] = [16, 256 * 1024]

/** A batch for each place; undefined from the first read on that fails. */
export function readHeld(
  { host, runLater }: Pick<Leadership, 'host' | 'runLater'>,
  places: readonly BatchPlace[],
  done: (batches: readonly (Chunks | undefined)[]) => void,
): void {
  const batches: (Chunks | undefined)[] = places.map(() => undefined)
  const wanted = new Map<number, number[]>()
  for (const [at, { index }] of places.entries()) {
    if (wanted.get(index)?.push(at) === undefined) wanted.set(index, [at])
  }
  const left = [...wanted.keys()].sort((one, other) => other - one)
  const take = (entries: readonly LogEntry[], isKept: boolean): void => {
    const before = left.length
    for (const { index, type, payload } of entries) {
      if (index !== left.at(-1) || type !== EntryType.compound) continue
      const { held } = sectionsOf(payload)!
      for (const at of wanted.get(left.pop()!)!) batches[at] = batchAt(held, places[at]!, isKept)
    }
    if (left.length === before) left.length = 0
  }
  const readOn = (): void => {
    while (left.length > 0) {
      const before = left.length
      const index = left.at(-1)!
      const last = left.slice(-nearEntries).find((near) => near < index + nearEntries)!
      let inline = true
      host.log.read({ index }, { index: last, bytes: readBytes }, (_error, _previous, entries) => {
        take(entries, inline)
        if (!inline) runLater(readOn)
      })
      inline = false
      if (left.length === before) return
    }
    done(batches)
  }
  readOn()
}

/** Unless the entry is kept in memory anyway, a slice would keep all that was read with it. */
function batchAt(
  held: Chunks,
  { position, byteLength }: BatchPlace,
  isKept: boolean,
): Chunks | undefined {
  // Another leader may have put its own entry there while this one was reading.
  if (position + byteLength > held.byteLength) return undefined
  const slice = sliceChunks(held, position, position + byteLength)
  return isKept ? slice : chunksOf(new Uint8Array(joinChunks(slice)))
}
