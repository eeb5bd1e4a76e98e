import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { isNatsServerInstalled } from '@quorate/cluster-tests'
import { expect, onTestFinished, test } from 'vitest'
import { fabric } from '../../../src/peers/fabric.ts'
import { figureTitles, type SystemResult } from '../../../src/peers/figures.ts'

const skip = !isNatsServerInstalled()

test('the fabric benchmark gives every figure and counts disturbances', { skip }, async () => {
  const dataFolder = mkdtempSync(join(tmpdir(), 'quorate-fabric-'))
  onTestFinished(() => rmSync(dataFolder, { recursive: true, force: true }))
  const size = { rounds: 1, kills: 1, seconds: 0.02, warmUpSeconds: 0.001 }
  const { raw } = await fabric({ ...size, dataFolder, systems: ['fabric'] })
  const [{ failure, rounds }] = raw['systems'] as [SystemResult]
  expect(failure).toBeUndefined()
  const measured = Object.entries(rounds[0]!).filter(([, value]) => value > 0)
  expect(new Set(measured.map(([name]) => name))).toEqual(new Set(Object.keys(figureTitles)))
  // A busy machine can cause elections, so the test demands only that they were counted.
  const counted = expect.toSatisfy(Number.isInteger)
  expect(raw['disturbances']).toEqual({ turns: 3, elections: counted, slowConsumers: 0 })
})
