import { areS3ServersInstalled } from '@quorate/cluster-tests'
import { expect, test } from 'vitest'
import { backupBaseline, continuousBackup } from '../../../src/backup/continuous.ts'
import type { LongTurn, SenderPair } from '../../../src/backup/continuous-tables.ts'

test.skipIf(!areS3ServersInstalled())(
  'the benchmark of a continuous backup sees its restore points, and no send fails',
  async () => {
    const lengths = { rounds: 1, warmUpSeconds: 1, longTurnSeconds: 25, pairsPerTurn: 2 }
    const { raw } = await continuousBackup(lengths)
    const { longTurns, senderPairs } = raw as { longTurns: LongTurn[]; senderPairs: SenderPair[] }
    for (const { objectTimesMs, peakBytes, fullBackup } of longTurns) {
      expect(objectTimesMs.length).toBeGreaterThan(0)
      expect(fullBackup.files).toBeGreaterThanOrEqual(100)
      expect(Math.min(peakBytes, fullBackup.peakBytes)).toBeGreaterThan(50 * 1024 ** 2)
    }
    const turns = [
      ...longTurns.map(({ sends }) => sends),
      ...senderPairs.map(({ during }) => during),
    ]
    expect(turns.map(({ failed }) => failed)).toEqual(Array(10).fill(0))
  },
  480_000,
)

test.skipIf(!areS3ServersInstalled())(
  'the baseline program keeps running through its pairs, and no send fails',
  async () => {
    const { raw } = await backupBaseline({ rounds: 1, warmUpSeconds: 1, pairsPerTurn: 2 })
    const { baselinePairs } = raw as { baselinePairs: SenderPair[] }
    expect(baselinePairs.map(({ during, without }) => during.failed + without.failed)).toEqual([
      0, 0,
    ])
  },
  180_000,
)
