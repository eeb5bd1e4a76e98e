// What names a mark in a store, at the wire: who is told of resets, and from which level on.
import { apiSubject, chunksOf } from '@quorate/protocol'
import { expect, test } from 'vitest'
import { GroupRig, utf8 } from './raw-member.ts'

function reset(rig: GroupRig): void {
  const client = rig.any()
  const asked = client.ask(
    apiSubject('group-reset', 'jobs', 'g'),
    chunksOf(utf8('{"to":"earliest"}')),
  )
  expect(client.wait(asked).error).toBeUndefined()
}

const resetsTold = (rig: GroupRig, marks: boolean) =>
  rig
    .member(marks ? { marks } : {})
    .drain()
    .map(({ resets }) => resets)

test('only who asks is told of resets, and only for records that were there', () => {
  const rig = new GroupRig()
  rig.send('a')
  expect([rig.joined.markScope, resetsTold(rig, true)]).toEqual([undefined, [undefined]])
  reset(rig)
  expect(resetsTold(rig, false)).toEqual([undefined])
  reset(rig)
  rig.send('b')
  rig.failOver()
  expect(resetsTold(rig, true)).toEqual([2, undefined])
})

test('a cluster of level 3 refuses a consumer with a store, and counts resets from its upgrade on', () => {
  const rig = new GroupRig({}, { level: 3, levelMax: 3 })
  const join = () => rig.call('join', { topic: 'jobs', marks: true })
  rig.send('a')
  rig.member().drain()
  reset(rig)
  expect(join().error.code).toBe('QUORATE_UNSUPPORTED')
  rig.cluster.stop('n1')
  rig.cluster.start('n1', { levelMax: 4 })
  rig.cluster.pass(8000)
  expect(join().topics).toEqual([{ ...rig.joined, markScope: expect.any(String) }])
  expect(resetsTold(rig, true)).toEqual([undefined])
  reset(rig)
  expect(resetsTold(rig, true)).toEqual([1])
})
