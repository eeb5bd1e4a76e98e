// `POST /topics/{topic}/producers` while the metadata log, from which producer ids come, has no quorum.
import { apiSubject, chunksOf } from '@quorate/protocol'
import { expect, test, vi } from 'vitest'
import { handlers } from '../../src/handlers/modules.ts'
import { TestCluster } from './cluster.ts'

test.each([
  ['cannot commit', 'stall', 2100],
  ['has no leader', 'crash', 50],
])(
  'a producer is refused early if the metadata log %s, and sends go on',
  (_when, fault, withinMs) => {
    const cluster = TestCluster.ready('http-producer', 3)
    const creator = cluster.client('n1')
    creator.create('jobs', { partitions: 1, replicas: 1 })
    const leader: string = creator.call('describe', 'jobs').partitionStates[0].leader
    const client = cluster.client(leader)
    const send = (forMs: number): string => {
      const headers = { 'q-idempotency-key': 'k' }
      const pending = client.ask(apiSubject('send', 'jobs'), chunksOf(Buffer.from('a')), headers)
      return client.wait(pending, forMs).text
    }
    for (const name of cluster.names.filter((each) => each !== leader)) {
      if (fault === 'crash') cluster.crash(name)
      else cluster.node(name).disk.stall(60_000)
    }
    if (fault === 'crash') cluster.pass(3000)
    // The operation has no NATS subject.
    vi.spyOn(handlers, 'send').mockImplementationOnce(function* (context, request) {
      yield* handlers['http-producer'](context, { ...request, body: undefined } as never)!
      return { results: [] }
    })
    expect(send(withinMs)).toContain('QUORATE_NO_LEADER')
    expect(JSON.parse(send(100))).toMatchObject({ offset: 0 })
    expect(cluster.defects).toEqual([])
  },
)
