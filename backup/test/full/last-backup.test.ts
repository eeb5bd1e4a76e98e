// The time of the last complete backup, which every node reports as a metric and in the status of the cluster.
import { afterEach, expect, test } from 'vitest'
import { TestCluster } from '../../../node/test/node/cluster.ts'
import { restore } from '../restore-rig.ts'
import { takeBackup } from '../take-backup.ts'

let cluster: TestCluster
afterEach(() => expect(cluster.defects).toEqual([]))

const metricOf = (name: string): string | undefined =>
  /^quorate_last_backup_seconds (.+)$/m.exec(cluster.node(name).broker!.metrics.render())?.[1]
const report = (timeMs: number) => cluster.client('n1').call('backup-done', undefined, { timeMs })

test('every node reports the last backup, also after a power cut, but a restored cluster has none', () => {
  cluster = TestCluster.ready('last-backup', 3)
  expect(cluster.names.map(metricOf)).toEqual(['0', '0', '0'])
  const { timeMs } = takeBackup(cluster).backup.manifest
  expect(report(timeMs)).toEqual({})
  const expected = cluster.names.map(() => String(timeMs / 1000))
  cluster.pass(500)
  expect(cluster.names.map(metricOf)).toEqual(expected)

  for (const name of cluster.names) cluster.crash(name, 'power')
  cluster.start('n1')
  cluster.pass(1000)
  // A node without a quorum cannot know whether its metadata is the latest.
  expect(metricOf('n1')).toBeUndefined()
  for (const name of ['n2', 'n3']) cluster.start(name)
  cluster.untilReady()
  expect(cluster.names.map(metricOf)).toEqual(expected)

  restore(cluster, takeBackup(cluster).backup, 1)
  expect(metricOf('n1')).toBe('0')
})

test('the status of the cluster has the time and the age of the last backup', () => {
  cluster = TestCluster.ready('status', 3)
  const lastBackup = () => cluster.client('n2').call('status', undefined).lastBackup
  expect(lastBackup()).toBeUndefined()
  const { timeMs } = takeBackup(cluster).backup.manifest
  report(timeMs)
  cluster.pass(90_000)
  expect(lastBackup()).toEqual({ timeMs, ageMs: expect.closeTo(90_000, -4) })
})

test('a backup cannot be reported for the future', () => {
  cluster = TestCluster.ready('future', 1)
  report(Number.MAX_SAFE_INTEGER)
  expect(Number(metricOf('n1'))).toBeCloseTo(cluster.node('n1').host!.wallMs() / 1000, 0)
})

test('below feature level 7, a backup works, but has neither the metric nor a longer pause', () => {
  cluster = TestCluster.ready('level', 1, { level: 6, levelMax: 6 })
  const { timeMs } = takeBackup(cluster).backup.manifest
  expect(report(timeMs).error.code).toBe('QUORATE_UNSUPPORTED')
  expect(metricOf('n1')).toBeUndefined()
  expect(() => takeBackup(cluster, { pauseMs: 500 })).toThrow('level')
})
