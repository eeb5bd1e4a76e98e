// Selects the fastest build of CRC-32C that the processor can run. A node computes the checksum of every byte that it
// receives or reads from its disk. A continuous backup does so for every byte that it copies.
//
// `crc32-sse42` is version 1.10.7 of @node-rs/crc32, the last one that was compiled for SSE 4.2. It is about three times as
// fast as later versions, but loading it kills the process on a processor without those instructions.
import { readFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { useNativeCrc32c } from '@quorate/protocol/private'

/** Switches to the faster build if Linux reports SSE 4.2, and returns whether it did. */
export function useFastCrc(cpuInfoPath = '/proc/cpuinfo'): boolean {
  return useNativeCrc32c(() =>
    /^flags\s*:.*\bsse4_2\b/m.test(readFileSync(cpuInfoPath, 'latin1'))
      ? createRequire(import.meta.url)('crc32-sse42')
      : undefined,
  )
}
