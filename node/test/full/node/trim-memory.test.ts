// A process frees a burst of buffers between which others survive, so that the allocator cannot shrink its heap by itself.
import { execFile } from 'node:child_process'
import { promisify } from 'node:util'
import { expect, test } from 'vitest'

const source = new URL('../../../src/runtime/trim-memory.io.ts', import.meta.url)
const script = (limitMiB: number) => `
  import { trimMemoryNear } from '${source}'
  trimMemoryNear(${limitMiB} * 2 ** 20)
  const residentMiB = () => process.memoryUsage.rss() / 2 ** 20
  const buffers = Array.from({ length: 4096 }, () => Buffer.allocUnsafeSlow(64 * 1024).fill(1))
  setTimeout(() => {
    const beforeMiB = residentMiB()
    for (const index of buffers.keys()) if (index % 64 < 63) buffers[index] = undefined
    gc()
    setTimeout(() => console.log(String(buffers.length && beforeMiB - residentMiB())), 1500)
  }, 500)
`

async function returnedMiB(limitMiB: number) {
  const words = ['--expose-gc', '--input-type=module', '-e', script(limitMiB)]
  const { stdout, stderr } = await promisify(execFile)(process.execPath, words)
  expect(stderr).toBe('')
  return Number(stdout)
}

test('a node that has no file descriptor left keeps running', async () => {
  const program = `
    import { openSync } from 'node:fs'
    import { trimMemoryNear } from '${source}'
    trimMemoryNear(2 ** 20)
    const { stdout } = process
    try {
      for (;;) openSync('/dev/null')
    } catch (error) {
      setTimeout(() => stdout.write(error.code), 600)
    }`
  const words = [
    '-c',
    'ulimit -n 64; exec "$0" "$@"',
    process.execPath,
    '--input-type=module',
    '-e',
    program,
  ]
  expect((await promisify(execFile)('sh', words)).stdout).toBe('EMFILE')
})

test('a node returns freed buffers to the system only if it is near its limit', async () => {
  const [near, far] = await Promise.all([returnedMiB(400), returnedMiB(4000)])
  expect(near).toBeGreaterThan(200)
  expect(far).toBeLessThan(100)
})
