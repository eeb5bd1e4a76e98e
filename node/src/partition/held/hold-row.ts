// A held transaction or half message in a checkpoint: a row of parts/holds.ts. Big-endian; the fields stand
// in change-fields.ts:
//
//   hold = id owner started:uint64 order:uint64 count:uint16 *(0:uint8 | 1:uint8 place) committed:uint8 checks
import { heldLimits } from '@quorate/protocol'
import type { RowFormat } from '../parts/tabled-part.ts'
import {
  checksBytes,
  ownerBytes,
  placeBytes,
  readChecks,
  readOwner,
  readPlace,
  writeChecks,
  writeOwner,
  writePlace,
} from './change-fields.ts'
import type { Hold } from './held-change.ts'

/** Names, the last error and all fixed fields take less than a KiB. */
export const holdBytesMax = 1024 + 4 * heldLimits.orderedKeys + (1 + placeBytes) * heldLimits.parts

export const holdFormat: RowFormat<string, Hold> = {
  bytesOf: ({ owner, places, checks }) => {
    let byteLength = 35 + ownerBytes(owner) + checksBytes(checks)
    for (const place of places) byteLength += place ? 1 + placeBytes : 1
    return byteLength
  },
  write: (fields, id, hold) => {
    fields.hex128(id)
    writeOwner(fields, hold.owner)
    fields.uint64(hold.startedMs)
    fields.uint64(hold.order)
    fields.list(hold.places, (into, place) => {
      into.uint8(place ? 1 : 0)
      if (place) writePlace(into, place)
    })
    fields.uint8(hold.committed ? 1 : 0)
    writeChecks(fields, hold.checks)
  },
  read: (fields) => {
    const hold = {
      id: fields.hex128(),
      owner: readOwner(fields),
      startedMs: fields.uint64(),
      order: fields.uint64(),
      places: fields.list((from) => (from.uint8() === 0 ? undefined : readPlace(from))),
      committed: fields.uint8() !== 0,
      checks: readChecks(fields),
    }
    return [hold.id, hold]
  },
}
