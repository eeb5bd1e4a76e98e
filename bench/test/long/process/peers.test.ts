import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { temporaryFolder } from '@quorate/cluster-tests'
import { expect, onTestFinished, test } from 'vitest'
import { figureTitles, type SystemResult, tailTitles } from '../../../src/peers/figures.ts'
import { peers } from '../../../src/peers/peers.ts'

test('the peers benchmark gives every figure for quorate, and those of sending for the baseline', async () => {
  const dataFolder = mkdtempSync(join(tmpdir(), 'quorate-peers-'))
  onTestFinished(() => rmSync(dataFolder, { recursive: true, force: true }))
  const size = { rounds: 1, kills: 1, seconds: 0.02, warmUpSeconds: 0.001 }
  const { raw } = await peers({ ...size, dataFolder, systems: ['quorate', 'limit'] })
  const measured = (raw['systems'] as SystemResult[]).map(({ failure, rounds: [round = {}] }) => ({
    failure,
    figures: new Set(Object.entries(round).flatMap(([name, value]) => (value > 0 ? [name] : []))),
  }))
  const all = Object.keys(figureTitles)
  expect(measured).toEqual([
    { figures: new Set(all) },
    { figures: new Set(all.filter((name) => name !== 'drained' && name !== 'gap')) },
  ])
})

test('the part tail gives the percentiles and the slowest send of every second', async () => {
  const { raw, tables } = await peers({
    ...{ rounds: 1, kills: 1, seconds: 0.02, warmUpSeconds: 0.001, tailSeconds: 2 },
    dataFolder: temporaryFolder('tail'),
    systems: ['quorate'],
    parts: ['tail'],
  })
  const [{ rounds, tailRuns }] = raw['systems'] as [SystemResult]
  expect(Object.keys(rounds[0] ?? {})).toEqual(Object.keys(tailTitles))
  expect(tailRuns?.[0]?.slowestMs).toHaveLength(2)
  expect(tables.at(-1)?.rows).toEqual([['quorate', '1', expect.stringMatching(/^0 s: .*; 1 s: /)]])
})
