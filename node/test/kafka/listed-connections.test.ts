// Tests that /connz and the HTTP API list Kafka connections beside those of NATS clients.
import type { QuorateError } from '@quorate/protocol'
import type { ReplyOf, RequestOf } from '@quorate/protocol/private'
import { expect, test } from 'vitest'
import { ConnectedCaller } from '../../src/api/caller.ts'
import { RightsRig } from '../access/rights-rig.ts'
import { TestCluster } from '../node/cluster.ts'
import { KafkaTestClient } from './support.ts'

type Reply = ReplyOf<'http-connections'>

/** Calls the operation as the HTTP door does. */
function list(
  cluster: TestCluster,
  body: RequestOf<'http-connections'>,
  caller = new ConnectedCaller('http', 1),
): Reply {
  let outcome: Reply | QuorateError | undefined
  const settle = (value: Reply | QuorateError) => {
    outcome = value
  }
  cluster.node('n1').broker!.api.dispatch({
    ...{ verb: 'http-connections', topic: '', group: '', body, caller },
    ...{ isForwarded: false, deadlineMs: undefined, hasShortTimeout: false },
    ...{ respond: settle, fail: settle },
  })
  cluster.until('the connections are listed', () => outcome !== undefined)
  if (outcome instanceof Error) throw outcome
  return outcome!
}

function connz(cluster: TestCluster, query = '') {
  const page = cluster.node('n1').broker!.natsPages().connz(new URLSearchParams(query))
  return (page as { connections: { cid: number; type: string }[] }).connections
}

test('/connz shows a Kafka connection with its user, client id and software, once it has logged in', () => {
  const rig = new RightsRig(1, { kafka: true }).lock()
  const { name } = rig.as(['produce orders'])
  const ofKafka = () => connz(rig.cluster).filter(({ type }) => type === 'kafka')
  const client = new KafkaTestClient(rig.cluster)
  client.request('ApiVersions', { clientSoftwareName: 'sarama', clientSoftwareVersion: '1.2' })
  expect(ofKafka()).toEqual([])
  client.logIn(name, name)
  client.request('ApiVersions', { clientSoftwareName: 'x'.repeat(101) })
  expect(ofKafka()).toMatchObject([
    {
      authorized_user: name,
      name: 'test',
      lang: 'sarama',
      version: '1.2',
      in_msgs: 4,
      out_msgs: 4,
    },
  ])
  const cids = connz(rig.cluster).map(({ cid }) => cid)
  expect(cids.length).toBeGreaterThan(1)
  expect(new Set(cids).size).toBe(cids.length)
  expect(connz(rig.cluster, `cid=${ofKafka()[0]!.cid}&subs=1`)).toMatchObject([
    { type: 'kafka', subscriptions_list: [] },
  ])

  const callerWith = (rights: string[]) => {
    const added = rig.addUser(rights)
    const user = rig.cluster.node('n1').broker!.api.guard.current.table!.users.get(added)!
    const login = { user: user.name, credential: user.credentials[0]!.id }
    return Object.assign(new ConnectedCaller('http', 1), { login })
  }
  const body = { protocol: 'kafka' } as const
  expect(() => list(rig.cluster, body, callerWith(['produce orders']))).toThrow('the role monitor')
  expect(list(rig.cluster, body, callerWith(['monitor'])).connections).toMatchObject([
    { node: 'n1', protocol: 'kafka', user: name, name: 'test', software: 'sarama', tls: false },
  ])
  client.hangUp()
  rig.cluster.pass(100)
  expect(ofKafka()).toEqual([])
})

test('the HTTP API lists the connections of all nodes in pages, and names the nodes that do not answer', () => {
  const cluster = TestCluster.ready('listed-connections', 3, { kafka: true })
  const { network } = cluster.directProcess()
  const nodes = [...Array(190).fill('n1'), ...Array(20).fill('n2'), 'n3']
  for (const node of nodes) new KafkaTestClient(cluster, node, network).ask('ApiVersions', {})
  cluster.client('n3').call('list', undefined)
  cluster.pass(100)
  const first = list(cluster, { protocol: 'kafka' })
  const second = list(cluster, { protocol: 'kafka', after: first.next! })
  expect([first.connections.length, second.next]).toEqual([200, undefined])
  const all = [...first.connections, ...second.connections]
  expect(all.map(({ node }) => node)).toEqual(nodes)
  expect(new Set(all.map(({ node, cid }) => `${node} ${cid}`)).size).toBe(nodes.length)
  expect(list(cluster, { after: first.next! }).connections.at(-1)).toMatchObject({
    node: 'n3',
    protocol: 'nats',
  })
  expect(() => list(cluster, { after: 'n1' })).toThrow('after must be the value of next')

  cluster.crash('n3')
  expect(list(cluster, {}).missing).toEqual(['n3'])
  expect(cluster.defects).toEqual([])
})
