// What searches and `doctor` do in a simulated cluster that has no quorum.

import { searchSettings } from '@quorate/cli/common/connection'
import { expect, test } from 'vitest'
import { backlogOf } from '../../backlog/support/backlog.ts'
import { jobs } from '../../consuming/support/scene.ts'

test('without a quorum, searches fail within the default timeout and no name is called unknown', async () => {
  const { cluster, client } = await backlogOf(3, { nodes: 3 })
  const { admin } = client
  for (const node of ['n2', 'n3']) await cluster.crash(node)
  await cluster.advance('3s')
  const settings = searchSettings()
  const calls = {
    offset: admin.trace(jobs, { partition: 0, offset: 1, ...settings }),
    key: admin.trace(jobs, { key: 'k1', ...settings }),
    idempotencyKey: admin.trace(jobs, { idempotencyKey: 'once', ...settings }),
    parked: admin.listParked('g', settings),
    deadLetters: admin.listDeadLetters('g', { key: 'k1', ...settings }),
    doctor: admin.diagnose('made-elsewhere', settings),
  }
  const retriable: Record<string, boolean> = {}
  for (const [name, call] of Object.entries(calls)) {
    call.catch((error) => {
      retriable[name] = error.retriable
    })
  }
  await cluster.advance('12s')
  expect(retriable).toEqual(Object.fromEntries(Object.keys(calls).map((name) => [name, true])))
})
