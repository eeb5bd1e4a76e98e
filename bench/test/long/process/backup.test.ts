import { rmSync } from 'node:fs'
import { temporaryFolder } from '@quorate/cluster-tests'
import { expect, onTestFinished, test } from 'vitest'
import { backup } from '../../../src/backup/backup.ts'

test('the backup benchmark measures each command at two sizes, and a second backup reads only what is new', async () => {
  const dataFolder = temporaryFolder('bench')
  onTestFinished(() => rmSync(dataFolder, { recursive: true, force: true }))
  const options = { gibibytes: 0.005, rounds: 1, warmUpSeconds: 0.1, dataFolder, parts: ['size'] }
  const { tables } = await backup(options)
  const [steps = [], increments = []] = tables.map(({ rows }) => rows)
  expect([steps.length, increments.length]).toEqual([6, 2])
  for (const [, , , ratio] of increments) expect(Number(ratio)).toBeCloseTo(1, 1)
})
