import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { readdirSync, readFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { temporaryFolder } from '@quorate/cluster-tests'
import { expect, onTestFinished, type TestOptions, test } from 'vitest'
import { findIoController, IoCgroups } from '../../../src/io-cgroups.ts'
import type { SystemResult } from '../../../src/peers/figures.ts'
import { peers } from '../../../src/peers/peers.ts'

function needsIoCgroups(): Pick<TestOptions, 'skip' | 'meta'> {
  try {
    using _trial = new IoCgroups(tmpdir())
    return {}
  } catch (error) {
    return { skip: true, meta: { skipAdvice: [(error as Error).message] } }
  }
}

function ownCgroups(): string[] {
  const { parent } = findIoController(readFileSync('/proc/self/cgroup', 'utf8'), '/sys/fs/cgroup')
  return readdirSync(parent).filter((name) => name.startsWith(`quorate-bench-${process.pid}-`))
}

test.for([
  ['direct writes', 'oflag=direct'],
  ['writes with O_DSYNC', 'oflag=dsync'],
  ['buffered writes that are then synced', 'conv=fdatasync'],
] as const)('the limit slows and counts %s', needsIoCgroups(), async ([, mode]) => {
  const folder = temporaryFolder('limited-disk')
  const bytes = 8 * 1024 ** 2
  using cgroups = new IoCgroups(folder)
  // The shell waits for a line, so that it is in its cgroup before it writes.
  const script = `read line && exec dd if=/dev/zero of="$0" bs=1M count=8 ${mode}`
  const writer = spawn('sh', ['-c', script, join(folder, 'file')])
  onTestFinished(() => void writer.kill())
  const pid = writer.pid!
  cgroups.add([pid])
  using _limit = cgroups.limit([pid], bytes)
  const startMs = performance.now()
  writer.stdin.end('\n')
  expect(await once(writer, 'exit')).toEqual([0, null])
  expect(performance.now() - startMs).toBeGreaterThan(700)
  expect(cgroups.traffic(pid).writtenBytes / bytes).toBeCloseTo(1, 1)
})

test(
  'the part disk holds each server to the rate, counts three copies of a record, and removes its cgroups',
  needsIoCgroups(),
  async () => {
    const { raw } = await peers({
      ...{ rounds: 1, kills: 1, seconds: 0.5, warmUpSeconds: 0.001, diskRate: 10 },
      dataFolder: temporaryFolder('limited-disk'),
      systems: ['quorate', 'limit'],
      parts: ['disk'],
    })
    for (const { name, failure, rounds } of raw['systems'] as SystemResult[]) {
      expect(failure).toBeUndefined()
      expect(rounds[0]?.limitedSends, name).toBeGreaterThan(0)
      // A write is counted when it is queued, so a short run can exceed the rate by a few large writes.
      expect(rounds[0]?.limitedWriteRate, name).toBeLessThan(20)
      expect(rounds[0]?.writtenPerRecord, name).toBeGreaterThan(3 * 1024)
    }
    expect(ownCgroups()).toEqual([])
  },
)
