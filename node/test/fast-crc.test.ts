import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { crc32c } from '@quorate/protocol'
import { expect, onTestFinished, test } from 'vitest'
import { useFastCrc } from '../src/runtime/fast-crc.io.ts'

test('the faster CRC is not loaded if the processor is unknown or lacks SSE 4.2', () => {
  const folder = mkdtempSync(join(tmpdir(), 'quorate-crc-'))
  onTestFinished(() => rmSync(folder, { recursive: true }))
  const path = join(folder, 'cpuinfo')
  expect(useFastCrc(path)).toBe(false)
  writeFileSync(path, 'model name\t: QEMU Virtual CPU\nflags\t\t: fpu sse sse2 sse4_1 sse4a\n')
  expect(useFastCrc(path)).toBe(false)
})

test('the faster CRC is loaded where it can run, and gives the same checksums', () => {
  const bytes = Uint8Array.from({ length: 100_000 }, (_, index) => index % 251)
  const checksums = () => [300, 4099, 100_000].map((end) => crc32c(bytes.subarray(3, end), end))
  const before = checksums()
  const canRun = existsSync('/proc/cpuinfo') && readFileSync('/proc/cpuinfo').includes('sse4_2')
  expect(useFastCrc()).toBe(canRun)
  expect(checksums()).toEqual(before)
})
