// Tunes V8's garbage collector for a node. Records are stored in array buffers outside V8's heap. A node deliberately
// holds up to 100 MiB of them, while the heap itself is small. By default, V8 starts a full collection for every 64
// MiB of new buffers. Under load that happens several times a second and costs more CPU than all other work. These
// flags count the buffers together with the heap, and let the total double before the next collection.
import { setFlagsFromString } from 'node:v8'

const flags = ['--external-memory-accounted-in-global-limit', '--heap-growing-percent=100'] as const

/** V8's flags are not a stable interface, so they are set only on Node.js 24, where their effect was measured. */
const measuredVersion = /^24\./

export function tuneGarbageCollection(): void {
  if (!measuredVersion.test(process.versions.node)) return
  for (const flag of flags) setFlagsFromString(flag)
}
