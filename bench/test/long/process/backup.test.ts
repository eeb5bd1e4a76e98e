import { rmSync } from 'node:fs'
import { resolve } from 'node:path'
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

test('under load, another checkout takes turns with this one, and both get their CPU times', async () => {
  const dataFolder = temporaryFolder('bench')
  onTestFinished(() => rmSync(dataFolder, { recursive: true, force: true }))
  const checkouts = [`same=${resolve(import.meta.dirname, '../../../..')}`]
  const options = { gibibytes: 0.005, rounds: 1, warmUpSeconds: 0.1, dataFolder, checkouts }
  const { tables } = await backup({ ...options, parts: ['full-load'] })
  const [sends = [], costs = []] = tables.map(({ rows }) => rows)
  expect(sends.map(([system, load]) => [system, load])).toEqual([
    ['quorate', 'As fast as possible'],
    ['same', 'As fast as possible'],
  ])
  expect(costs.map(([system]) => system)).toEqual(['quorate', 'same'])
  for (const [, ...times] of costs) expect(Math.min(...times.map(Number))).toBeGreaterThan(0)
})
