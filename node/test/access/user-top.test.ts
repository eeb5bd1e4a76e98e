// Tests that an operator can find the users that send and read most.
import { expect, test } from 'vitest'
import { RightsRig } from './rights-rig.ts'

test('the busiest user comes first, with what it has sent to all nodes together', () => {
  const rig = new RightsRig(3).lock()
  rig.create('orders')
  rig.leaderOf('orders')
  const quiet = rig.as(['produce >'], 'n1')
  const loud = ['n2', 'n3'].map((node) => rig.as(['produce orders'], node))
  quiet.client.produce('orders', 'x'.repeat(60_000))
  for (const each of loud) each.client.produce('orders', 'x'.repeat(50_000))
  const { users, missing } = rig.owner.call('user-top')
  expect(missing).toEqual([])
  expect(users).toMatchObject([
    { user: loud[0]!.name, connections: 2, consumeBytesPerSecond: 0, produceThrottled: false },
    { user: quiet.name, connections: 1 },
  ])
  expect(users[0].produceBytesPerSecond / users[1].produceBytesPerSecond).toBeCloseTo(100 / 60, 1)
})

test('the metrics and the list have a bounded number of users, and keep the one that sends most', () => {
  const rig = new RightsRig(1).lock()
  rig.create('orders')
  rig.leaderOf('orders')
  const logins = Array.from({ length: 70 }, () =>
    rig.connect(rig.addUser(['produce orders']), 'n1'),
  )
  for (const each of logins) each.client.produce('orders', 'x')
  const loud = logins.at(-1)!
  loud.client.produce('orders', 'x'.repeat(50_000))
  const lines = rig.cluster.node('n1').broker!.metrics.render().split('\n')
  const series = lines.filter((line) => line.startsWith('quorate_user_produced_bytes_total{'))
  expect(series.length).toBeLessThanOrEqual(60)
  expect(series).toContainEqual(expect.stringMatching(`user="${loud.name}"} 500\\d\\d$`))
  const { users } = rig.owner.call('user-top')
  expect(users.length).toBeLessThan(logins.length)
  expect(users[0].user).toBe(loud.name)
})
