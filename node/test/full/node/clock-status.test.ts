// What the status and the metrics say about a wrong clock, from a cold start until the clock is corrected.

import { needsAttention, statusLines } from '@quorate/cli/cluster/cluster'
import { expect, test } from 'vitest'
import { TestCluster } from '../../node/cluster.ts'

const skewMs = 2 * 3_600_000

test('the status and the metrics name a wrong clock until it is corrected', () => {
  const cluster = TestCluster.ready('named-clock', 3)
  const status = () => cluster.client('n2').call('status', undefined)
  const clockLines = () => statusLines(status()).filter((line) => line.includes('clock'))
  const seconds = (node: string, metric: string): number => {
    const text = cluster.node(node).broker!.metrics.render()
    return Number(new RegExp(`^quorate_clock_${metric}_seconds (.*)`, 'm').exec(text)?.[1])
  }
  const skewHours = (node: string): number => Math.trunc(seconds(node, 'skew') / 3599) || 0

  for (const name of cluster.names) cluster.stop(name)
  cluster.start('n1')
  cluster.node('n1').host!.jumpWall(skewMs)
  cluster.start('n2')
  cluster.pass(3000)
  expect(clockLines()).toEqual([
    expect.stringMatching(/^! the clock of n1 is 2h ahead of another node's, and no majority/),
    expect.stringMatching(/^! the clock of n2 is 2h behind another node's, and no majority/),
  ])
  expect(['n1', 'n2'].map(skewHours)).toEqual([2, -2])

  cluster.start('n3')
  cluster.pass(3000)
  expect(statusLines(status()).slice(1)).toEqual([
    '! the clock of n1 is 2h ahead of the clocks of most nodes, so it uses their time; correct the wrong clock',
  ])
  expect(needsAttention(status())).toBe(true)
  expect(cluster.names.map(skewHours)).toEqual([2, 0, 0])
  expect(seconds('n1', 'time') - seconds('n2', 'time')).toBeCloseTo(skewMs / 1000, 0)

  cluster.node('n1').host!.jumpWall(-skewMs)
  cluster.pass(1000)
  expect(needsAttention(status())).toBe(false)
  expect(cluster.names.map(skewHours)).toEqual([0, 0, 0])
  expect(cluster.defects).toEqual([])
})
