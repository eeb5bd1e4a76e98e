// Runs a node and the command from the clone's sources on the oldest version of Node.js that `engines` allows.
import { realpathSync } from 'node:fs'
import { quorateScript, runCommand } from 'quorate/laboratory'
import { expect, test } from 'vitest'
import { plannedCluster } from '../../process/support.ts'
import { needs, oldestServerNode } from '../../support/needs.ts'

test('a node and the command run on Node.js 26.0.0', needs('oldest-node'), async () => {
  // The launcher replaces the first word of the node's command, which is the pinned Node. Without the variable, the
  // process would load the tests' bundle instead of the sources.
  const script = 'unset CHECKOUT_BUNDLE; shift; exec "$0" "$@"'
  const launcher = ['-c', script, oldestServerNode]
  const cluster = await plannedCluster({ nodes: 1, launcher: () => ['sh', ...launcher] })
  const node = cluster.nodes[0]!
  expect(realpathSync(`/proc/${node.pid}/exe`)).toBe(realpathSync(oldestServerNode))
  const words = ['node', quorateScript, 'topic', 'create', 'orders', '--server', node.address]
  expect(await runCommand('sh', [...launcher, ...words])).toMatchObject({ exitCode: 0 })
  const client = await cluster.connect()
  expect(await client.admin.describeTopic('orders')).toMatchObject({ topic: 'orders' })
})
