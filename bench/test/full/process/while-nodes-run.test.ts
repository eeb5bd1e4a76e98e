import { PlannedCluster } from '@quorate/cluster-tests'
import { expect, onTestFinished, test } from 'vitest'
import { whileNodesRun } from '../../../src/while-nodes-run.ts'

test('a measurement that would wait for ever ends when a node does, and names the node', async () => {
  const cluster = await PlannedCluster.start()
  onTestFinished(() => cluster.stop())
  expect(await whileNodesRun(cluster, async () => 'measured')).toBe('measured')
  const waiting = expect(whileNodesRun(cluster, () => new Promise(() => {}))).rejects.toThrow(
    'n2 ended by itself',
  )
  await cluster.node('n2').kill('SIGKILL')
  await waiting
})
