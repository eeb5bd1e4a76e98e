// When a node serves the requests of standard NATS clients on a fabric, and with which rights.
import { encodeWho } from '@quorate/protocol/private'
import { expect, test } from 'vitest'
import { tokenVerifier } from '../../src/access/verifiers.ts'
import { RightsRig } from '../access/rights-rig.ts'
import { TestCluster } from '../node/cluster.ts'
import { PlainClient } from './plain-client.ts'

const nobody = 'no-responders'

function disabledReasons(cluster: TestCluster): unknown[] {
  return cluster.events('n1', 'fabric.plain-disabled').map(({ fields }) => fields['reason'])
}

test('a locked node without --fabric-user serves no requests, and says so once', () => {
  const rig = new RightsRig(1, { fabric: {} })
  const plain = new PlainClient(rig.cluster)
  rig.addUser(['admin'])
  expect(plain.ask('$Q.1.list').code).toBe('ok')
  rig.lock().cluster.pass(500)
  expect(plain.ask('$Q.1.list').code).toBe(nobody)
  expect(disabledReasons(rig.cluster)).toEqual([expect.stringContaining('without --fabric-user')])
})

test('requests have the rights of --fabric-user, for as long as it exists and is no admin', () => {
  const rig = new RightsRig(1, { fabric: { user: 'apps' } })
  const { cluster, owner } = rig
  const plain = new PlainClient(cluster)
  const produce = (topic = 'orders'): string => plain.ask(`$Q.1.produce.${topic}`, 'v').code
  const change = (fields: object): void => owner.call('user-set', { name: 'apps', ...fields })
  rig.create('orders')
  rig.create('secret')
  rig.addUser(['admin'])
  rig.lock()
  expect(produce()).toBe(nobody)

  const grant = [{ right: 'produce', on: 'orders' }]
  change({ create: true, grant, credential: tokenVerifier('first') })
  expect([produce(), produce('secret')]).toEqual(['ok', 'QUORATE_PERMISSION'])
  expect(plain.ask('$Q.1.list').text).not.toContain('secret')
  expect(plain.ask(rig.plainLease('g', 'secret'), '+GET').code).toBe('QUORATE_PERMISSION')
  expect(rig.audit('refused', { name: 'apps', node: 'n1' }, 'produce')).toMatchObject([
    { address: 'fabric', resource: 'produce on topic secret' },
  ])
  const useTimer = (topic: string): string[] => [
    plain.ask(`$Q.1.send.${topic}`, 'v', { 'q-timer': 'a', 'q-every': '1h' }).code,
    ...['delayed', 'cancel'].map(
      (verb) => plain.ask(`$Q.1.${verb}.${topic}`, '{"timer":"a"}').code,
    ),
  ]
  rig.create('readable')
  change({ grant: [{ right: 'consume', on: 'readable' }] })
  expect(useTimer('orders')).toEqual(['ok', 'QUORATE_PERMISSION', 'ok'])
  expect(useTimer('readable')).toEqual(['QUORATE_PERMISSION', 'ok', 'QUORATE_PERMISSION'])

  change({ credential: tokenVerifier('second') })
  change({ finishRotation: true })
  expect(produce()).toBe('ok')
  change({ role: 'admin' })
  expect(produce('secret')).toBe(nobody)
  change({ role: 'none' })
  expect(produce()).toBe('ok')
  owner.call('user-remove', { name: 'apps' })
  expect(produce()).toBe(nobody)
  expect(disabledReasons(cluster)).toEqual([
    '--fabric-user names apps, but there is no such user',
    '--fabric-user names apps, who must not be an admin',
    '--fabric-user names apps, but there is no such user',
  ])
  expect(cluster.defects).toEqual([])
})

test.each([
  ['next', '', '404'],
  ['receive', '{"waitMs":2000}', 'ok'],
])('a waiting %s gets no record after its user has lost the right', (verb, body, whenEmpty) => {
  const rig = new RightsRig(1, { fabric: { user: 'apps' } })
  const plain = new PlainClient(rig.cluster)
  const consume = { right: 'consume', on: 'orders' }
  const grant = [consume, { right: 'group', on: 'g' }]
  rig.create('orders')
  rig.addUser(['admin'])
  rig.owner.call('user-set', { name: 'apps', create: true, grant, credential: tokenVerifier('a') })
  rig.lock()
  expect(plain.ask(`$Q.1.${verb}.g.orders`).code).toBe(whenEmpty)
  const waiting = plain.start(`$Q.1.${verb}.g.orders`, body)
  rig.cluster.pass(20)
  rig.owner.call('user-set', { name: 'apps', revoke: [consume] })
  rig.owner.client.produce('orders', 'private')
  expect(waiting().code).toBe('QUORATE_PERMISSION')
})

test('a node serves requests only once it is ready, and stops when it has not been for 3 s', () => {
  const cluster = new TestCluster('plain', 3, { fabric: {} })
  const plain = new PlainClient(cluster)
  const codeAfter = (delayMs: number): string => {
    cluster.pass(delayMs)
    return plain.ask('$Q.1.list').code
  }
  cluster.start('n1')
  expect(codeAfter(1000)).toBe(nobody)
  cluster.start('n2')
  cluster.until('n1 is ready', () => cluster.isReady('n1'))
  expect(codeAfter(100)).toBe('ok')
  cluster.crash('n2')
  cluster.until('n1 is not ready', () => !cluster.isReady('n1'))
  expect(codeAfter(2000)).not.toBe(nobody)
  expect(codeAfter(1100)).toBe(nobody)
})

test('a node serves no requests while another cluster answers on its subjects', () => {
  const cluster = new TestCluster('plain', 1, { fabric: {} })
  const plain = new PlainClient(cluster)
  const answer = encodeWho({ clusterId: 'other', addresses: ['other:4222'] })
  const leave = plain.bus.subscribe('$Q.who', ({ reply }) =>
    plain.bus.publish(reply!, undefined, answer),
  )
  cluster.start('n1')
  cluster.untilReady()
  cluster.pass(2000)
  expect(plain.ask('$Q.1.list').code).toBe(nobody)
  expect(cluster.events('n1', 'fabric.plain-started')).toEqual([])
  leave()
  cluster.pass(65_000)
  expect(plain.ask('$Q.1.list').code).toBe('ok')
})

test('a stopping node answers the requests that wait in it or are on their way to it', () => {
  const cluster = TestCluster.ready('plain', 1, { fabric: {} })
  const plain = new PlainClient(cluster)
  const own = cluster.client('n1')
  own.create('orders')
  own.create('empty')
  cluster.pass(100)
  const waiting = plain.start('$Q.1.next.g.empty')
  const polling = plain.start('$Q.1.receive.g.empty', '{"waitMs":20000}')
  cluster.pass(50)
  const onItsWay = plain.start('$Q.1.produce.orders', 'v')
  let isStopped = false
  cluster.node('n1').broker!.stop(() => {
    isStopped = true
  })
  const late = plain.start('$Q.1.produce.orders', 'v')
  cluster.until('n1 has stopped', () => isStopped)
  cluster.crash('n1')
  expect([waiting().code, onItsWay().code, late().code]).toEqual(['404', 'ok', nobody])
  expect(polling().text).toBe('{"messages":[]}')
})
