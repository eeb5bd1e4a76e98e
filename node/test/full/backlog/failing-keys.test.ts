// What doctor says when a few keys keep failing, after the records of all other keys have been handled.
import { expect, test } from 'vitest'
import { watch } from '../../backlog/support/clinic.ts'
import { sceneOf } from '../../consuming/support/scene.ts'

test.each([
  ['the next records of those keys begin to fail', 1, { attempts: 4, backoff: '2s' }],
  ['the leader changes', 3, { attempts: 'unlimited', backoff: '1s' }],
] as const)('a few failing keys are not called an outage when %s', async (_when, nodes, retry) => {
  const scene = await sceneOf(nodes, 1)
  await scene.member('a', { retry }, async ({ value }) => {
    await scene.cluster.sleep(5)
    if (['k1', 'k2', 'k3'].includes(value.key)) throw new Error('no such customer')
  })
  await scene.send(150, (number) => number % 30)
  await scene.cluster.advance('5s')
  if (nodes === 3) await scene.cluster.crash(await scene.cluster.leader('jobs', 0))
  await scene.cluster.advance('5s')
  const all = await watch(scene, 12)
  expect(all.map(({ cause }) => cause).join('\n')).not.toContain('none has succeeded')
  expect(all.map(({ advice }) => advice).join('\n')).toContain('later records with other keys')
})
