import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { figureTitles, type SystemResult } from '../../../src/peers/figures.ts'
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
