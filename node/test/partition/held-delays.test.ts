// Delayed records that transactions hold in one partition: which set of a name wins, and what a hold reserves.
import { cancellingDueMs } from '@quorate/protocol/private'
import { expect, onTestFinished, test } from 'vitest'
import { limits } from '../../src/limits/limits.ts'
import { topicConfig } from '../../src/metadata/topic-config.ts'
import { batchWith, HeldRig, half } from './held-rig.ts'

const full = { error: 'QUORATE_HELD_FULL' }

/** Returns a leader, and the steps that a test takes on it. Each record's value is the name of its transaction. */
function partition() {
  const rig = new HeldRig().lead()
  const ids = new Map<string, string>()
  const idOf = (name: string) => ids.get(name) ?? ids.set(name, rig.id()).get(name)!
  const hold = (name: string, timer?: string, dueMs = rig.host.wallMs() + 500) => {
    const delay = { dueMs, timer }
    return rig.transact({ ...half(idOf(name), ''), batch: batchWith(name, timer), delay })[0]
  }
  const set = (name: string, timer?: string) =>
    rig.bundle([{ batch: batchWith(name, timer), delay: { afterMs: 500 }, timer }])[0]!
  const commit = (name: string) => rig.transact({ kind: 'release', id: idOf(name) })[0]
  const drop = (name: string) => rig.transact({ kind: 'drop', id: idOf(name) })[0]
  const cancel = (name: string, timer?: string) => hold(name, timer, cancellingDueMs)
  return { rig, cancel, hold, set, commit, drop, wait: () => rig.run(600) }
}

test.each([
  ['set old, hold a, commit a', 'a'],
  ['set old, hold a, drop a', 'old'],
  ['set old, hold a, wait, commit a', 'old a'],
  ['hold a, wait', ''],
  ['hold a, set new, commit a', 'new'],
  ['hold a, set new, wait, commit a', 'new'],
  ['hold a, set new, hold a, commit a', 'new'],
  ['hold a, set new, hold b, commit b, commit a', 'b'],
  ['hold a, hold b, commit a, commit b', 'b'],
  ['hold a, hold b, commit b, commit a', 'b'],
  ['hold a, hold b, drop b, commit a', 'a'],
  ['hold a, commit a, set new, commit a', 'new'],
  ['set old, cancel a, commit a', ''],
  ['set old, cancel a, drop a', 'old'],
  ['set old, cancel a, wait, commit a', 'old'],
  ['set old, cancel a, set new, commit a', 'new'],
  ['cancel a, commit a, set new, commit a', 'new'],
  ['hold a, cancel b, commit b, commit a', ''],
  ['hold a, cancel b, commit a, commit b', ''],
  ['hold a, cancel b, drop b, commit a', 'a'],
  ['cancel a, hold b, commit b, commit a', 'b'],
  ['cancel a, hold b, commit a, commit b', 'b'],
])('after "%s" of one timer, "%s" is delivered', (script, delivered) => {
  const { rig, ...steps } = partition()
  for (const step of script.split(', ')) {
    const [verb, name] = step.split(' ')
    steps[verb as keyof typeof steps](name!, 'timer')
  }
  steps.wait()
  expect([rig.read().join(' '), rig.failures]).toEqual([delivered, []])
})

test.each([
  ['delayedRecordsMax', () => undefined],
  ['timersMax', (name: string) => name],
] as const)('a hold reserves room under %s until its rollback', (limit, timerOf) => {
  const before = limits[limit]
  Object.assign(limits, { [limit]: 2 })
  onTestFinished(() => void Object.assign(limits, { [limit]: before }))
  const { rig, hold, cancel, set, commit, drop, wait } = partition()
  expect([hold('a', timerOf('a')), hold('b', timerOf('b'))]).toEqual(['open', 'open'])
  expect([hold('c', timerOf('c')), set('c', timerOf('c'))]).toMatchObject([full, full])
  expect(hold('b', timerOf('b'))).toBe('open')
  expect([cancel('x', 'other'), commit('x')]).toEqual(['open', 'committed'])
  drop('b')
  expect(set('d', timerOf('d')).error).toBeUndefined()
  expect([hold('c', timerOf('c')), commit('a')]).toMatchObject([full, 'committed'])
  wait()
  expect([rig.read().sort(), hold('c', timerOf('c'))]).toEqual([['a', 'd'], 'open'])
})

test('a full partition holds only a bounded number of cancellations', () => {
  const { rig, cancel } = partition()
  rig.topic = { config: { ...topicConfig({}), retentionBytes: 4 } }
  const delay = { dueMs: cancellingDueMs, timer: 'a' }
  const many = Array.from({ length: 1024 }, () => ({ ...half(rig.id(), ''), delay }))
  expect(new Set(rig.transact(...many))).toEqual(new Set(['open']))
  expect(cancel('more', 'a')).toMatchObject(full)
})
