// Counts of unhandled records at the wire: in the metrics, and across an upgrade.
import { apiSubject, chunksOf } from '@quorate/protocol'
import { expect, test } from 'vitest'
import { GroupRig, utf8 } from './raw-member.ts'

const eu = { headers: [{ key: 'region', value: utf8('eu') }] }

function stateOf(rig: GroupRig, offset: number): string {
  return rig.any().call('trace', 'jobs', { partition: 0, offset }).groups[0].state
}

function samplesOf(rig: GroupRig): string[] {
  const text = rig.cluster.node('n1').broker!.metrics.render()
  return text.match(/(?<=^quorate_group_unhandled_records_total).* [1-9]\d*$/gm) ?? []
}

// Guarantee 59.
test('the metrics count unhandled records by reason, and dead letters in a series of their own', () => {
  // Only a reset below feature level 8 skips dead letters.
  const rig = new GroupRig({ filter: { region: 'eu' } }, { level: 7, levelMax: 7 })
  rig.send('ab')
  rig.send('c', eu)
  const member = rig.member()
  member.settle(member.take(), { kind: 'terminal' })
  rig.cluster.pass(1000)
  const client = rig.any()
  client.wait(client.ask(apiSubject('group-reset', 'jobs', 'g'), chunksOf(utf8('{"to":"latest"}'))))
  expect(samplesOf(rig)).toEqual([
    '{group="g",topic="jobs",partition="0",reason="filtered"} 2',
    '{group="g",topic="jobs",partition="dead-letters",reason="skipped"} 1',
  ])
})

// Guarantee 59.
test('counting begins with feature level 6, and a trace does not claim to know earlier records', () => {
  const rig = new GroupRig({ filter: { region: 'eu' } }, { level: 5, levelMax: 5 })
  rig.send('a')
  rig.member().drain()
  expect([rig.state.lag, rig.state.unhandled]).toEqual([0, undefined])
  rig.cluster.stop('n1')
  rig.cluster.start('n1', { levelMax: 6 })
  rig.cluster.pass(12_000)
  expect(rig.state.unhandled).toMatchObject({ filtered: 0 })
  rig.send('b')
  rig.send('c', eu)
  rig.member().drain()
  expect(rig.state.unhandled).toMatchObject({ filtered: 1 })
  expect([0, 1, 2].map((offset) => stateOf(rig, offset))).toEqual([
    'unknown',
    'filtered',
    'settled',
  ])
})
