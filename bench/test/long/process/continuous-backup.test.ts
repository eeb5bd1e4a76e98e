import { areS3ServersInstalled } from '@quorate/cluster-tests'
import { expect, test } from 'vitest'
import {
  backupBaseline,
  continuousBackup,
  interleavedBackup,
  pointAges,
} from '../../../src/backup/continuous.ts'
import type { LongTurn, SenderPair } from '../../../src/backup/continuous-tables.ts'
import type { InterleavedWindow } from '../../../src/backup/interleaved.ts'

test.skipIf(!areS3ServersInstalled())(
  'the benchmark of a continuous backup sees its restore points, and no send fails',
  async () => {
    const lengths = { rounds: 1, warmUpSeconds: 1, longTurnSeconds: 25, pairsPerTurn: 2 }
    const raw = { ...(await pointAges(lengths)).raw, ...(await continuousBackup(lengths)).raw }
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

test.skipIf(!areS3ServersInstalled())(
  'the backup keeps storing points while it is paused again and again, and sends are measured in the pauses',
  async () => {
    const { raw } = await interleavedBackup({ rounds: 1, warmUpSeconds: 1, windowsPerTurn: 12 })
    const { interleavedWindows: windows } = raw as { interleavedWindows: InterleavedWindow[] }
    expect(windows.map(({ all }) => all.failed)).toEqual(Array(36).fill(0))
    expect(Math.min(...windows.map(({ pausedP50Ms }) => pausedP50Ms))).toBeGreaterThan(0)
    // A turn lasts a minute, so a younger point was stored during it, and the command has read one back.
    for (const last of [windows[11]!, windows[35]!]) expect(last.endAgeMs).toBeLessThan(24_000)
  },
  480_000,
)
