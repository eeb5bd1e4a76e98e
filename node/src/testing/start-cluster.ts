// `testCluster`: checks what is asked for, draws a seed when none is given, and starts the cluster of
// test-cluster.ts.
import { checkOptions } from '@quorate/client/testing'
import { checkNodes, checkWhole, isNot } from './invalid.ts'
import { TestCluster } from './test-cluster.ts'
import type { TestClusterOptions } from './test-cluster-options.ts'
import { drawSeed, print } from './turns-node.ts'

/** Starts a cluster in this process: no ports, no files, no real time. */
export async function testCluster(options: TestClusterOptions = {}): Promise<TestCluster> {
  checkOptions('testCluster', options, { nodes: true, seed: true, time: true })
  const { nodes = 3, time = 'virtual', seed } = options
  checkNodes(nodes)
  if (time !== 'virtual' && time !== 'real') throw isNot('time', time, "'virtual' or 'real'")
  if (seed !== undefined) checkWhole('seed', seed, 0)
  const chosen = seed ?? drawSeed()
  if (seed === undefined) print(`testCluster: seed ${chosen}`)
  return new TestCluster({ nodes, time, seed: chosen })
}
