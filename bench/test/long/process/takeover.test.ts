import { rmSync } from 'node:fs'
import { temporaryFolder } from '@quorate/cluster-tests'
import { expect, onTestFinished, test } from 'vitest'
import { takeover } from '../../../src/backup/takeover.ts'

test('the takeover benchmark measures both ways at two sizes, and a standby of 2,000 partitions stays below 300 MiB', async () => {
  const dataFolder = temporaryFolder('bench')
  onTestFinished(() => rmSync(dataFolder, { recursive: true, force: true }))
  const { tables } = await takeover(50 * 1024 ** 2, dataFolder)
  const [takeovers = [], passes = []] = tables.map(({ rows }) => rows)
  expect(takeovers.map(([way]) => way)).toEqual([
    'standby',
    'plain restore',
    'standby',
    'plain restore',
  ])
  expect(passes.map(([partitions]) => partitions)).toEqual(['100', '100', '2,000'])
  for (const [, , , peakMiB] of passes) expect(Number(peakMiB)).toBeLessThan(300)
}, 600_000)
