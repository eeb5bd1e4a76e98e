// The long polls of `read` and `receive`, and how both behave under faults, on a simulated cluster.
import { chunksOf, partitionForKey, QuorateError } from '@quorate/protocol'
import { describe, expect, test, vi } from 'vitest'
import { ConnectedCaller } from '../../../src/api/caller.ts'
import { LongPolls } from '../../../src/handlers/common/long-polls.ts'
import { limits } from '../../../src/limits/limits.ts'
import { jsonBytes } from '../../handlers/fake-node.ts'
import type { TestClient } from '../../node/client.ts'
import { TestCluster } from '../../node/cluster.ts'
import {
  admin,
  ask,
  bytes,
  client,
  clientAt,
  cluster,
  create,
  leaderOf,
  messagesOf,
  nowMs,
  put,
  range,
  read,
  receive,
  say,
  topic,
  useCluster,
  valuesOf,
  without,
  write,
} from '../../node/json-rig.ts'
import { GroupRig, offsetsOf } from '../../node/raw-member.ts'

useCluster()

describe('read', () => {
  test('waits for a new record in any partition, and returns as soon as it is stored', () => {
    create(3)
    put('old', 0)
    let askedMs = nowMs()
    let page = read({ from: 'latest', waitMs: 6000 })
    expect(page).toMatchObject({ records: [], ended: true })
    expect(nowMs() - askedMs).toBeGreaterThanOrEqual(6000)
    for (const partition of range(3)) {
      const pending = client.askJson('read', topic, { after: page.next, waitMs: 20_000 })
      cluster.pass(700)
      put(partition, partition)
      askedMs = nowMs()
      page = JSON.parse(client.wait(pending).text)
      expect(nowMs() - askedMs).toBeLessThan(30)
      expect(valuesOf(page.records)).toEqual([`${partition}`])
    }
  })

  test('searches for a key in pages of bounded work', () => {
    create(1)
    const value = new Uint8Array(900_000)
    for (const at of range(15))
      write([
        ...range(4).map(() => ({ key: bytes('hay'), value })),
        { key: bytes(`pin${at % 14}`) },
      ])
    const first = read({ key: 'pin0' })
    expect(first).toMatchObject({ records: [{ offset: 4 }], ended: false })
    const second = read({ key: 'pin0', after: first.next! })
    expect(second).toMatchObject({ records: [{ offset: 74 }], ended: true })
    expect(first.scanned + second.scanned).toBe(75)
    create(5)
    put('found', partitionForKey('käse', 5), 'käse')
    expect(valuesOf(read({ key: 'käse', order: 'newest' }).records)).toEqual(['found'])
  })

  test('says how many records retention has deleted since the cursor was made', () => {
    create(1, { retentionMs: 1000, segmentMs: 1000 })
    const after = read({}).next!
    for (const at of range(3)) put(at, 0)
    cluster.until(
      'retention has run',
      () => {
        cluster.pass(1000)
        return client.call('offsets', topic, { partition: 0, at: 'earliest' }).offset === 3
      },
      120_000,
    )
    expect(read({ after, waitMs: 20_000 })).toMatchObject({ records: [], skipped: 3 })
    expect(read({})).not.toHaveProperty('skipped')
  })

  test('keeps waiting through a failover, but fails while a partition has no leader', () => {
    create(3)
    const leader = leaderOf(0)
    const tailing = clientAt(cluster.names.find((name) => name !== leader)!)
    const pending = tailing.askJson('read', topic, { from: 'latest', waitMs: 20_000 })
    const tailed = topic
    create(3, { replicas: 1 })
    without(leader, (other) => {
      expect(other.wait(other.askJson('read', topic)).error).toBe('QUORATE_NO_LEADER')
      cluster.pass(1500)
      other.produce(tailed, 'after', { 'q-partition': '0' })
      expect(valuesOf(JSON.parse(other.wait(pending, 100).text).records)).toEqual(['after'])
    })
  })

  test('gives a caller over HTTP the whole of a value that a reply between nodes has to cut', () => {
    create(1)
    write([{ value: bytes('first') }, { value: new Uint8Array(168_000) }])
    const by = cluster.client(cluster.names.find((name) => name !== leaderOf(0))!)
    expect(read({ order: 'newest' }, by).records[0]).toMatchObject({ truncated: true })
    // The simulation has no HTTP door, so the caller of this connection is made to look like one.
    const watching = vi.spyOn(ConnectedCaller.prototype, 'whenClosed')
    read({ from: 'latest', waitMs: 50 }, by)
    const callers = watching.mock.contexts as ConnectedCaller[]
    Object.assign(callers.find(({ door }) => door === 'nats')!, { door: 'http' })
    watching.mockRestore()
    const first = read({}, by)
    expect(valuesOf(first.records)).toEqual(['first'])
    const [whole] = read({ after: first.next! }, by).records
    expect([whole!.value!.length, whole!.truncated]).toEqual([168_000, undefined])
  })
})

describe('receive', () => {
  test('waits for up to 20 s, and returns as soon as any leader has a record', () => {
    create(3)
    let askedMs = nowMs()
    expect(receive({ waitMs: 20_000 })).toEqual([])
    expect(nowMs() - askedMs).toBeGreaterThanOrEqual(20_000)
    expect(nowMs() - askedMs).toBeLessThan(20_050)
    for (const partition of range(3)) {
      const pending = ask({ waitMs: 20_000 })
      cluster.pass(partition === 0 ? 11_000 : 300)
      put(partition, partition)
      askedMs = nowMs()
      expect(valuesOf(messagesOf(client.wait(pending)))).toEqual([`${partition}`])
      expect(nowMs() - askedMs).toBeLessThan(20)
    }
  })

  test('delivers each message alone after its lease has expired twice', () => {
    create(3)
    for (const at of range(4)) put(at, at % 3)
    for (const _ of range(2)) {
      expect(receive({ max: 9 })).toHaveLength(4)
      cluster.pass(31_000)
    }
    const batches = range(4).map(() => JSON.parse(client.wait(ask({ max: 9 })).text))
    expect(batches).toMatchObject(Array(4).fill({ isolated: true, messages: [{ attempt: 3 }] }))
  })

  test('gets from the next leader what a killed one had leased, within the same long poll', () => {
    create(1)
    put('done', 0, 'key')
    put('open', 0, 'key')
    say(receive({})[0]!, '+ACK')
    const [open] = receive({})
    const leader = leaderOf(0)
    const waiting = clientAt(cluster.names.find((name) => name !== leader)!)
    const pending = ask({ waitMs: 20_000 }, waiting)
    cluster.pass(100)
    without(leader, (other) => {
      cluster.pass(100)
      const askedMs = nowMs()
      expect(say(open!, '+ACK', other).text).toContain(`${leader}, which holds the lease`)
      expect(nowMs() - askedMs).toBeLessThan(500)
      expect(valuesOf(messagesOf(other.wait(pending, 2000)))).toEqual(['open'])
    })
  })

  test('keeps waiting at the other leaders while a partition has no quorum', () => {
    create(3, { replicas: 1 })
    receive({ waitMs: 0 })
    without(leaderOf(0), (other) => {
      cluster.pass(500)
      const pending = ask({ waitMs: 20_000 }, other)
      cluster.pass(3000)
      expect(pending.answer).toBeUndefined()
      other.produce(topic, 'alive', { 'q-partition': '1' })
      expect(valuesOf(messagesOf(other.wait(pending, 100)))).toEqual(['alive'])
    })
  })

  test('loses nothing and keeps each key in order while nodes are killed under several workers', () => {
    create(3)
    for (const at of range(120)) put(at, at % 3, `key${at % 6}`)
    const handled: number[][] = range(6).map(() => [])
    const work = (by: TestClient): void => {
      const answers = range(3).map(() => ask({ max: 2, waitMs: 300 }, by))
      const batches = answers.map((each) => by.wait(each)).filter(({ error }) => !error)
      for (const message of batches.flatMap(messagesOf)) {
        handled[Number(message.value) % 6]!.push(Number(message.value))
        say(message, '+ACK', by)
      }
    }
    for (const node of cluster.names) {
      work(clientAt(node))
      // These workers die with their node, and may have leases.
      for (const _ of range(2)) ask({ waitMs: 5000 }, clientAt(node))
      cluster.pass(2)
      without(node, (other) => {
        for (const _ of range(5)) work(other)
      })
    }
    for (let round = 0; round < 300 && new Set(handled.flat()).size < 120; round++) work(client)
    const withoutRepeats = handled.map((all) => all.filter((value, at) => value !== all[at - 1]))
    expect(withoutRepeats).toEqual(range(6).map((key) => range(20).map((at) => 6 * at + key)))
  })

  test('leases nothing to a long poll whose node has died', () => {
    create(1)
    const dying = cluster.names.find((name) => name !== leaderOf(0))!
    ask({ waitMs: 20_000 }, clientAt(dying))
    cluster.pass(300)
    without(dying, (other) => {
      cluster.pass(500)
      other.produce(topic, 'free')
      expect(receive({}, other)).toMatchObject([{ value: 'free', attempt: 1 }])
    })
  })

  test('shares a group with a member that has a session, and never gets a key that it holds', () => {
    const rig = new GroupRig()
    const member = rig.member()
    member.credit = { ...member.credit, records: 1 }
    rig.send(['a', 'b', 'a'])
    const held = member.take()
    const by = rig.any()
    const received = () => messagesOf(by.wait(by.ask('$Q.1.receive.g.jobs', jsonBytes({ max: 9 }))))
    expect([offsetsOf(held), received()]).toMatchObject([[0], [{ offset: 1 }]])
    member.settle(held)
    expect(received()).toMatchObject([{ offset: 2 }])
  })

  test('stops watching the connection of a long poll that is refused while no partition has a leader', () => {
    create(1, { replicas: 1 })
    receive({})
    without(leaderOf(0), (other) => {
      cluster.pass(500)
      const stopped = vi.fn()
      const spies = [
        vi.spyOn(ConnectedCaller.prototype, 'whenClosed').mockReturnValue(stopped),
        vi.spyOn(LongPolls.prototype, 'admit').mockImplementation(() => {
          throw new QuorateError('QUORATE_OVERLOADED')
        }),
      ]
      const { error } = other.wait(ask({ waitMs: 20_000 }, other))
      for (const spy of spies) spy.mockRestore()
      expect([error, stopped.mock.calls.length]).toEqual(['QUORATE_OVERLOADED', 1])
    })
  })

  test('lists a bounded number of member names', () => {
    create(1)
    receive({})
    const asked = range(120).map((at) => ask({ member: `worker-${at}`, waitMs: 0 }))
    for (const each of asked) client.wait(each)
    expect(admin('group-members').members).toHaveLength(limits.plainLabelsMax + 1)
  })

  test('is refused, like all that an earlier version lacks, until every node is upgraded', () => {
    const old = TestCluster.ready('earlier', 1, { level: 5, levelMax: 5 }).client('n1')
    old.create('jobs')
    old.produce('jobs', 'job')
    const code = (subject: string, words = '') =>
      old.wait(old.ask(subject, chunksOf(bytes(words)))).error
    const lease = old.wait(old.ask('$Q.1.next.mail.jobs', jsonBytes({}))).reply!
    const codes = [code('$Q.1.read.jobs'), code('$Q.1.receive.mail.jobs'), code(lease, '+GET')]
    expect(codes).toEqual(range(3).map(() => 'QUORATE_UNSUPPORTED'))
  })
})

test('-NAK stores its reason below feature level 6 too, and accepts any reason beside a delay', () => {
  const old = TestCluster.ready('reasons', 3, { level: 5, levelMax: 5 })
  const first = old.client('n1')
  first.create('jobs')
  first.produce('jobs', 'job')
  const { leader } = first.call('route', 'jobs').partitions[0]
  const by = old.client(old.names.find((name) => name !== leader)!)
  const fail = (words: string): string => {
    const lease = by.wait(by.ask('$Q.1.next.mail.jobs', jsonBytes({}))).reply!
    expect(by.wait(by.ask(lease, chunksOf(bytes(words)))).text).toBe('{"ok":true}')
    return by.call('trace', 'jobs', { partition: 0, offset: 0 }).groups[0].error
  }
  const settings = { topic: 'jobs', retry: { attempts: 9, backoffMs: [100] } }
  by.wait(by.ask('$Q.1.join.mail', jsonBytes(settings)))
  expect(fail('-NAK {"delay":100000000,"reason":"both"}')).toBe('both')
  expect(fail('-NAK {"delay":100000000,"reason":null}')).toBe('-NAK')
  expect(fail('-NAK {"reason":"alone"}')).toBe('alone')
})
