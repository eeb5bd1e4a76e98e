// A file that bypasses the page cache must hold the same bytes as any other, whatever the file system refuses.
import fs from 'node:fs'
import { syncBuiltinESMExports } from 'node:module'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, expect, onTestFinished, test, vi } from 'vitest'
import { createNodeDisk } from '../../src/storage/disk/disk.io.ts'
import type { DiskError } from '../../src/storage/disk/disk.ts'

const block = 4096
const { O_DIRECT, O_DSYNC } = fs.constants
const { openSync } = fs
const onLinux = test.runIf(process.platform === 'linux')
const errorOf = (code: string) => Object.assign(new Error(code), { code })

afterEach(() => {
  vi.restoreAllMocks()
  syncBuiltinESMExports()
})

function directFile(writeBytesMax?: number) {
  syncBuiltinESMExports()
  const folder = fs.mkdtempSync(join(tmpdir(), 'quorate-direct-'))
  const file = createNodeDisk().openSync(join(folder, 'a'), 'create')
  file.bypassCache?.(writeBytesMax)
  onTestFinished(() => {
    file.close()
    fs.rmSync(folder, { recursive: true })
  })
  let expected = Buffer.alloc(0)
  const append = (sizeBytes: number) => {
    const position = expected.length
    const bytes = Buffer.alloc(sizeBytes, `at ${position},`)
    expected = Buffer.concat([expected, bytes])
    const pieces = [bytes.subarray(0, 7), bytes.subarray(7)]
    return new Promise<DiskError | undefined>((done) => file.writeDurable(pieces, position, done))
  }
  return { append, isIntact: () => fs.readFileSync(file.path).equals(expected) }
}

/** Replaces the direct writes. Each one fails with `code`, or without a code writes only its first block. */
function faultyWrites(code?: string) {
  // The test must not depend on whether the temporary directory supports direct IO.
  vi.spyOn(fs, 'openSync').mockImplementation((path, flags, mode) =>
    openSync(path, typeof flags === 'number' ? flags & ~O_DIRECT : flags, mode),
  )
  type Given = [
    number,
    Uint8Array,
    number,
    number,
    number,
    (error: Error | null, bytes: number) => void,
  ]
  const write = (...[descriptor, bytes, , , position, done]: Given): void => {
    if (code !== undefined) setImmediate(done, errorOf(code), 0)
    else setImmediate(done, null, fs.writeSync(descriptor, bytes, 0, block, position))
  }
  return vi.spyOn(fs, 'write').mockImplementation(write as never)
}

onLinux('whole blocks are written with O_DIRECT and O_DSYNC, from aligned memory', async () => {
  const [open, cached] = [vi.spyOn(fs, 'openSync'), vi.spyOn(fs, 'writev')]
  const { append, isIntact } = directFile()
  for (let count = 1; count <= 8; count += 1) expect(await append(count * block)).toBeUndefined()
  expect(Number(open.mock.calls[1]![1]) & (O_DIRECT | O_DSYNC)).toBe(O_DIRECT | O_DSYNC)
  const isSupported = open.mock.results[1]!.type === 'return'
  expect(cached).toHaveBeenCalledTimes(isSupported ? 0 : 8)
  expect(isIntact()).toBe(true)
})

test('writes succeed if they are unaligned, too large or too many for the staging buffers', async () => {
  const { append, isIntact } = directFile()
  const sizes = [...Array(6).fill(block), 1500 * block, 100, block]
  expect(await Promise.all(sizes.map(append))).toEqual(sizes.map(() => undefined))
  expect(isIntact()).toBe(true)
})

onLinux('a file system that refuses to open a file for direct IO is asked only once', async () => {
  const open = vi.spyOn(fs, 'openSync').mockImplementation((path, flags, mode) => {
    if (Number(flags) & O_DIRECT) throw errorOf('EINVAL')
    return openSync(path, flags, mode)
  })
  const { append, isIntact } = directFile()
  expect([await append(block), await append(block)]).toEqual([undefined, undefined])
  expect(open.mock.results.filter(({ type }) => type === 'throw')).toHaveLength(1)
  expect(isIntact()).toBe(true)
})

onLinux.each([
  ['refused', 'EINVAL', 1],
  ['short', undefined, 2],
])('a %s direct write is completed through the page cache', async (_name, code, attempts) => {
  const write = faultyWrites(code)
  const { append, isIntact } = directFile()
  expect([await append(3 * block), await append(2 * block)]).toEqual([undefined, undefined])
  expect(write).toHaveBeenCalledTimes(attempts)
  expect(isIntact()).toBe(true)
})

onLinux('after a write above the limit, a file stays with the page cache for a while', async () => {
  const write = faultyWrites()
  const { append, isIntact } = directFile(block)
  for (const blocks of [1, 2, ...Array(15).fill(1)]) await append(blocks * block)
  expect(write).toHaveBeenCalledTimes(1)
  await append(block)
  expect(write).toHaveBeenCalledTimes(2)
  expect(isIntact()).toBe(true)
})

onLinux('a file is never written again after a durable direct write has failed', async () => {
  const write = faultyWrites('EIO')
  const { append } = directFile()
  expect([await append(block), await append(10)]).toMatchObject([{ code: 'EIO' }, { code: 'EIO' }])
  expect(write).toHaveBeenCalledOnce()
})
