// File systems on which the two block sizes differ, such as those of virtual machines' shared folders,
// cannot be made by a test, so the answer of the kernel is given here.
import { expect, test, vi } from 'vitest'
import { createNodeDisk } from '../../src/storage/disk/disk.io.ts'

const statfs = vi.hoisted(() => vi.fn())
vi.mock('node:fs', async (load) => ({ ...(await load<object>()), statfs }))

test.each([
  { bsize: 1_048_576, frsize: 4_096, expected: 40_960 },
  { bsize: 512, frsize: 0, expected: 5_120 },
])(
  'ten free blocks are $expected bytes with bsize $bsize and frsize $frsize',
  ({ expected, ...sizes }) => {
    statfs.mockImplementation((_path, done) => done(null, { bavail: 10, blocks: 30, ...sizes }))
    const done = vi.fn()
    createNodeDisk().freeBytes('data', done)
    expect(done).toHaveBeenCalledExactlyOnceWith(undefined, expected, 3 * expected)
  },
)
