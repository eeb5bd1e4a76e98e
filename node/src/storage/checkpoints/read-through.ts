// Walks a checkpoint from its first slice to its last, with one of them in memory at a time. Used to
// build a machine from it (checkpoint-store.ts) and to sum it up for a snapshot.
import type { StoredCheckpoint } from './checkpoint.ts'
import type { CheckpointSlice } from './checkpoint-file.ts'

/** `done` gets nothing when a slice could not be read, or the file was replaced on the way. */
export function readThrough(
  read: (offset: number, done: (slice: CheckpointSlice | undefined) => void) => void,
  take: (slice: CheckpointSlice) => void,
  done: (checkpoint: StoredCheckpoint | undefined) => void,
): void {
  let stateBytes: number | undefined
  const came = (slice: CheckpointSlice | undefined): void => {
    stateBytes ??= slice?.checkpoint.stateBytes
    if (slice === undefined || slice.checkpoint.stateBytes !== stateBytes) {
      done(undefined)
      return
    }
    take(slice)
    const end = slice.offset + slice.data.byteLength
    if (end < stateBytes) read(end, came)
    else done(slice.checkpoint)
  }
  read(0, came)
}
