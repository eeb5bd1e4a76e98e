import { areS3ServersInstalled } from '@quorate/cluster-tests'
import { expect, test } from 'vitest'
import { continuousBackup } from '../../../src/backup/continuous.ts'
import type { LongTurn, SenderPair } from '../../../src/backup/continuous-tables.ts'

test.skipIf(!areS3ServersInstalled())(
  'the benchmark of a continuous backup sees its restore points, and no send fails',
  async () => {
    const { raw } = await continuousBackup({ rounds: 1, warmUpSeconds: 1, longTurnSeconds: 30 })
    const { longTurn, senderPairs } = raw as { longTurn: LongTurn; senderPairs: SenderPair[] }
    expect(longTurn.objectTimesMs.length).toBeGreaterThan(0)
    expect(longTurn.peakBytes.command).toBeGreaterThan(50 * 1024 ** 2)
    const turns = [longTurn.sends, ...senderPairs.map(({ during }) => during)]
    expect(turns.map(({ failed }) => failed)).toEqual([0, 0, 0])
  },
  300_000,
)
