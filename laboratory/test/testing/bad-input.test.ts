// What people pass to `quorate/testing` by mistake. A test that does less than its author believes is
// worse than one that fails, so each is refused by name, and the cluster goes on.
import { afterAll, expect, test } from 'vitest'
import * as door from '../../src/testing/index.ts'

const c = await door.testCluster({ nodes: 1, seed: 1 })
const nothing = async () => {}
afterAll(() => c.close())

const table: readonly (readonly [call: string, given: readonly unknown[], says: string])[] = [
  ['testCluster', [{ node: 5 }], "no option 'node' (did you mean 'nodes'?)"],
  ['testCluster', [{ nodes: '3' }], "nodes is '3', not 1, 3 or 5"],
  ['testCluster', [{ seed: '42' }], "seed is '42', not a whole number"],
  ['testCluster', [{ time: 'Real' }], "not 'virtual' or 'real'"],
  ['testCluster', [null], 'not an object'],
  ['testCluster', [{ users: ['shop'] }], 'not an object such as { shop:'],
  ['testCluster', [{ users: { 'a b': {} } }], "a name in users is 'a b'"],
  ['testCluster', [{ users: { a: { role: 'root' } } }], "users.a.role is 'root'"],
  ['testCluster', [{ users: { a: { groups: ['g'] } } }], 'users.a.groups is not a right'],
  ['testCluster', [{ users: { a: { produce: 'orders' } } }], 'not a list of names'],
  [
    'testCluster',
    [{ users: { a: { consume: ['a b'] } } }],
    'users.a.consume: "a b" is not a topic',
  ],
  ['connect', [{ user: 'shop' }], "user is 'shop', not a name in the option users"],
  [
    'connect',
    [{ credentials: 'shop.json' }],
    "no option 'credentials'; name one of the cluster's users",
  ],
  ['connect', [{ users: 'shop' }], "did you mean 'user'"],
  ['process', ['a', nothing, { user: 'shop' }], 'not a name in the option users'],
  ['runChaos', [nothing], 'scenario is undefined, not a function'],
  ['runChaos', ['a', nothing, { run: 500 }], "did you mean 'runs'"],
  ['runChaos', ['a', nothing, { runs: '500' }], "runs is '500'"],
  ['runChaos', ['a', nothing, { nodes: 2 }], 'nodes is 2'],
  ['runChaos', ['a', nothing, { faults: ['crash'] }], 'pass { kinds'],
  ['runChaos', ['a', nothing, { faults: { kind: ['crash'] } }], "did you mean 'kinds'"],
  ['chaosTest', ['a', nothing, { test, timeoutMs: 5 }], "did you mean 'timeout'"],
  ['chaosTest', ['a', nothing, { test: 'vitest' }], 'not a function'],
  ['faults', [{ kinds: 'crash' }], 'a list with one or more of'],
  ['faults', [{ kinds: [] }], 'a list with one or more of'],
  ['faults', [{ most: '3' }], "most is '3'"],
  ['faultPlan', [{ node: 5 }], "did you mean 'nodes'"],
  ['faultPlan', [{ nodes: 4 }], 'nodes is 4'],
  ['process', ['a', nothing()], 'is a Promise, not a function'],
  ['process', ['a', nothing, { restartAfterMs: 5 }], "did you mean 'restartAfter'"],
  ['leader', [], 'was not created'],
  ['crash', ['n1', { powr: true }], "did you mean 'power'"],
  ['crash', ['n1', { power: 'true' }], 'not true or false'],
  ['crash', ['n1', true], 'not an object'],
  ['crash', [1], 'the machines are n1'],
  ['partition', ['n1,n2'], 'the machines are n1'],
  ['pause', ['n1', { forMs: 500 }], "did you mean 'for'"],
  ['pause', ['n1', '2s'], 'not an object'],
  ['corrupt', ['n1', { files: 'wal' }], "did you mean 'file'"],
  ['fillDisk', ['n1', { forMs: 500 }], "did you mean 'for'"],
  ['skewClock', ['n1', '5s'], 'not a whole number of milliseconds'],
  ['underFaults', [door.faults(), nothing], 'not a list of faults'],
  ['underFaults', [[], nothing()], 'work is a Promise'],
  ['advance', ['soon'], 'soon'],
  ['until', [false], 'condition is false, not a function'],
  ['until', [nothing, { withinMs: 5 }], "did you mean 'within'"],
]

test.each(table)('%s, row %#', async (call, given, says) => {
  const of = call in door ? door : c
  const called = async () => Reflect.apply(Reflect.get(of, call), of, given)
  await expect(called()).rejects.toMatchObject({
    code: 'QUORATE_INVALID_ARGUMENT',
    message: expect.stringContaining(says),
  })
})

test('a store finds what was written under a number, or from a Map', async () => {
  let found: unknown[] | undefined
  c.process('keeper', async ({ store }) => {
    await store.set(17 as never, 'a')
    await store.write(new Map([['next', 'b']]) as never)
    found = [await store.get(17 as never), await store.get('next')]
  })
  await c.until(() => found)
  expect(found).toEqual(['a', 'b'])
})
