import { noProbe } from '@quorate/actors'
import {
  batchCrcFrom,
  batchHeaderBytes,
  chunksOf,
  crc32c,
  encodeBatch,
  viewOf,
} from '@quorate/protocol'
import fc from 'fast-check'
import { afterEach, describe, expect, onTestFinished, test } from 'vitest'
import { limits } from '../../../src/limits/limits.ts'
import { GroupRig, noProducer, offsetsOf, utf8 } from '../../node/raw-member.ts'

let rig: GroupRig
afterEach(() => expect(rig.cluster.defects).toEqual([]))

const retry = (attempts: number | 'unlimited', pauseMs = 0) => ({
  retry: { attempts, backoffMs: [pauseMs] },
})
const upTo = (count: number) => Array.from({ length: count }, (_, at) => at)
const wide = { member: 1, records: 10_000, bytes: 1 << 24, run: 1000 }

describe('a key', () => {
  test('goes out behind the first records of all other keys, and only as far as the credit says', () => {
    rig = new GroupRig()
    rig.send('aaaabc')
    const member = rig.member()
    member.credit.run = 2
    expect(offsetsOf(member.take())).toEqual([0, 4, 5, 1])
    expect(rig.member().take()).toEqual([])
    expect(rig.state).toMatchObject({ offset: 0, lag: 6, leased: 4, blocked: 2, waiting: 0 })
  })

  // Guarantees 38 and 40.
  test('is settled in order, by its own member, and an ack that is repeated changes nothing', () => {
    rig = new GroupRig()
    rig.send('aaa')
    const member = rig.member()
    const [first, second] = member.take()
    expect(rig.member().settle([first!])).toEqual(['lost'])
    expect(member.settle([first!], { term: 99 })).toEqual(['lost'])
    expect(member.settle([second!, first!, first!, second!])).toEqual([
      'retry',
      'done',
      'done',
      'done',
    ])
    expect(rig.state).toMatchObject({ offset: 2, lag: 1, leased: 1 })
  })

  // Guarantee 39.
  test('waits behind a failure, which counts once and survives the leader, and goes on after the last', () => {
    rig = new GroupRig(retry(2, 4000), { nodes: 3 })
    rig.send('aa')
    let member = rig.member()
    const [first, second] = member.take()
    const failedMs = rig.cluster.simulation.nowMs
    expect(member.settle([first!, first!, second!], { kind: 'fail' })).toEqual([
      'done',
      'lost',
      'lost',
    ])
    rig.failOver()
    member = rig.member()
    const again = member.take(member.askTake(5000))
    expect(rig.cluster.simulation.nowMs - failedMs).toBeGreaterThanOrEqual(4000)
    expect(again).toMatchObject([{ record: { offset: 0 }, attempt: 2, last: true }])
    member.settle(again, { kind: 'fail', error: 'no' })
    expect(member.drain()).toMatchObject([{ record: { offset: 1 }, attempt: 1 }])
    expect(rig.state).toMatchObject({ lag: 0, deadLetters: 1 })
  })

  test('that is given back in the middle goes to nobody before its earlier records are settled', () => {
    rig = new GroupRig()
    rig.send('aaa')
    const [member, other] = [rig.member(), rig.member()]
    const [first, second, third] = member.take()
    member.settle([second!], { kind: 'give-back' })
    expect(other.take()).toEqual([])
    expect(member.settle([third!, first!])).toEqual(['lost', 'done'])
    expect(other.take()).toMatchObject([1, 2].map((offset) => ({ record: { offset }, attempt: 1 })))
  })

  // Guarantee 41.
  test('that floods stops no other, and comes whole and in order also from the next leader', () => {
    rig = new GroupRig()
    for (let batch = 0; batch < 3; batch += 1) rig.send('a'.repeat(40_000))
    rig.send('b')
    let member = rig.member()
    member.credit.run = 1
    const taken = [...member.take(), ...member.take(member.askTake(1000))]
    expect(offsetsOf(taken)).toEqual([0, 120_000])
    member.settle(taken.slice(1))
    expect(rig.state).toMatchObject({ lag: 120_000, leased: 1, blocked: 119_999 })
    rig.failOver()
    member = rig.member()
    member.credit = wide
    const offsets = offsetsOf(member.drain())
    expect([offsets.length, offsets.every((offset, at) => offset === at)]).toEqual([120_000, true])
    expect(rig.state).toMatchObject({ offset: 120_001, lag: 0 })
  })

  // Guarantee 41.
  test('that floods stops no other at a member that takes one record at a time', () => {
    rig = new GroupRig()
    rig.send(`${'a'.repeat(5000)}b`)
    const member = rig.member({ concurrency: 1 })
    member.credit.records = 1
    const offsets = upTo(3).flatMap(() => {
      const taken = member.take()
      member.settle(taken)
      return offsetsOf(taken)
    })
    expect(offsets).toContain(5000)
  })

  test('that fails again and again takes turns with the others', () => {
    rig = new GroupRig(retry('unlimited'))
    rig.send(upTo(300).map(String))
    const member = rig.member({ concurrency: 1 })
    member.credit.records = 1
    for (let turn = 0; turn < 20; turn += 1) {
      const taken = member.take()
      member.settle(taken, { kind: taken[0]!.record.offset === 0 ? 'fail' : 'ack' })
    }
    expect(rig.state.lag).toBeLessThanOrEqual(290)
  })

  test('that floods from disk is handed out at once, and takes few places', () => {
    rig = new GroupRig()
    for (let batch = 0; batch < 12; batch += 1)
      rig.send('a'.repeat(2000), { value: new Uint8Array(200) })
    const member = rig.member()
    expect(member.take(member.askTake(1000))).toHaveLength(100)
    member.credit.records = 200
    member.take(member.askTake(3000))
    expect(rig.state).toMatchObject({ leased: 100, blocked: 23_900 })
    const metrics = rig.cluster.node('n1').broker!.metrics.render()
    expect(Number(/^quorate_delivery_window_bytes (\d+)/m.exec(metrics)![1])).toBeLessThan(200_000)
  })

  test('that fails stops no other in a window that cannot grow', () => {
    const { windowBytesMax } = limits
    Object.assign(limits, { windowBytesMax: 6000 })
    onTestFinished(() => void Object.assign(limits, { windowBytesMax }))
    rig = new GroupRig(retry(9, 60_000))
    rig.send([...'a'.repeat(100), ...upTo(100).map(String)])
    const member = rig.member()
    member.credit.records = 1
    member.settle(member.take(), { kind: 'fail' })
    expect(member.drain()).toHaveLength(100)
  })

  test('keeps its order in a tiny window, whatever is failed, given back or lost with a leader', () => {
    const probe = () => ({ ...noProbe, provoke: (site: string) => site === 'delivery.window-tiny' })
    const kinds = ['ack', 'ack', 'ack', 'fail', 'terminal', 'give-back', 'send', 'restart'] as const
    const keys = fc.array(fc.constantFrom(...'aaaabbcde'), { minLength: 10, maxLength: 30 })
    const steps = fc.array(fc.tuple(fc.constantFrom(...kinds), fc.nat()), {
      minLength: 20,
      maxLength: 40,
    })
    fc.assert(
      fc.property(keys, steps, (sent, all) => {
        rig = new GroupRig(retry('unlimited', 50), { probe })
        let count = 0
        let member = rig.member()
        let hand = member.take()
        const over: number[] = []
        for (const [kind, choice] of [['send', 0] as const, ...all]) {
          const first = hand.find(({ token }) => token === hand[choice % hand.length]!.token)
          if (kind === 'send') count = rig.send(sent).offset + sent.length
          else if (kind === 'restart') {
            rig.failOver()
            member = rig.member()
            hand = []
          } else if (first !== undefined) {
            expect(member.settle([first], { kind })).toEqual(['done'])
            if (kind === 'ack' || kind === 'terminal') over.push(first.record.offset)
            hand = hand.filter((each) =>
              kind === 'ack' ? each !== first : each.token !== first.token,
            )
          }
          hand = [...hand, ...member.take()]
        }
        expect(rig.state.lag).toBe(count - over.length)
        member.settle(hand)
        over.push(...offsetsOf([...hand, ...member.drain()]))
        const byKey = (offsets: number[]) =>
          [...'abcde'].map((key) => offsets.filter((offset) => sent[offset % sent.length] === key))
        expect(byKey(over)).toEqual(byKey(upTo(count)))
        expect(rig.state).toMatchObject({ offset: count, lag: 0 })
        expect(rig.cluster.defects).toEqual([])
      }),
      { numRuns: 20 },
    )
  })
})

describe('a session', () => {
  // Guarantee 42.
  test.each([
    ['a goodbye', 0, 300, 1],
    ['a closed connection', 3000, 3500, 2],
    ['silence', 29_900, 31_000, 2],
  ])('leaves its records to another member after %s', (how, fromMs, toMs, attempt) => {
    rig = new GroupRig()
    rig.send('a')
    const [other, member] = [rig.member(), rig.member()]
    const taken = member.take()
    const startMs = rig.cluster.simulation.nowMs
    if (how === 'a goodbye') member.renew({ members: [] })
    if (how === 'a closed connection') member.client.hangUp()
    let again = other.take()
    for (let takes = 0; takes < 8 && again.length === 0; takes += 1) {
      other.renew()
      again = other.take(other.askTake(5000))
    }
    expect(again).toMatchObject([{ attempt }])
    expect(rig.cluster.simulation.nowMs - startMs).toSatisfy(
      (ms: number) => ms >= fromMs && ms <= toMs,
    )
    member.reconnect()
    expect(() => member.settle(taken)).toThrow('QUORATE_LEASE_LOST')
  })

  test('that ends is a failure only of what it may have started, which is isolated the second time', () => {
    rig = new GroupRig()
    rig.send('aabc')
    const takeAndDie = () => {
      const member = rig.member({ concurrency: 1 })
      const taken = member.take()
      member.client.hangUp()
      rig.cluster.pass(15_000)
      return taken.map(
        ({ record, attempt, isolated }) => `${record.offset}/${attempt}${isolated ? '!' : ''}`,
      )
    }
    expect(takeAndDie()).toEqual(['0/1', '2/1', '3/1', '1/1'])
    rig.failOver()
    expect(takeAndDie()).toEqual(['0/2', '2/1', '3/1'])
    rig.failOver()
    expect(takeAndDie()).toEqual(['0/3!'])
  })

  test('keeps on a new connection what has arrived, gets the rest again, and ignores the old one', () => {
    rig = new GroupRig()
    rig.send('a')
    const member = rig.member()
    const arrived = member.take()
    rig.send('ab')
    const old = member.client
    old.wait(member.askTake())
    member.reconnect()
    expect(member.take()).toMatchObject([{ record: { offset: 2 }, attempt: 1 }])
    expect(member.settle(arrived)).toEqual(['done'])
    const second = member.take()
    expect(second).toMatchObject([{ record: { offset: 1 }, attempt: 1 }])
    member.client = old
    expect(member.renew({ sequence: 1, members: [] }).error.retriable).toBe(true)
    expect(() => member.settle(second)).toThrow('QUORATE_CONNECTION_FAILED')
  })

  test('gets no more bytes than its credit and one record, in answers that fit a message', () => {
    rig = new GroupRig()
    for (const key of 'abcde') rig.send(key, { value: new Uint8Array(600_000) })
    const member = rig.member()
    member.credit.bytes = 1_500_000
    expect(upTo(4).map(() => offsetsOf(member.take()))).toEqual([[0], [1], [2], []])
  })

  test('gets nothing for a member that names another topic than that of its group', () => {
    rig = new GroupRig()
    rig.send('a')
    const member = rig.member({ topicId: rig.any().create('other') })
    expect([member.take(), member.renew().refused]).toMatchObject([
      [],
      [{ code: 'QUORATE_UNKNOWN_GROUP' }],
    ])
  })

  test('is told what is wrong with its request', () => {
    rig = new GroupRig()
    const member = rig.member()
    expect(member.renew({ members: [{ member: -1 }] }).error.message).toContain('members.0.member')
    for (const verb of ['session', 'take', 'settle']) {
      expect(
        member.client.wait(member.client.ask(`$Q.1.${verb}`, chunksOf(utf8('hello')))).error,
      ).toBe('QUORATE_INVALID_REQUEST')
    }
    expect(() => member.take(upTo(9).map(() => member.askTake(5000))[8])).toThrow(
      'QUORATE_OVERLOADED',
    )
  })
})

describe('a node that stops', () => {
  test.each([
    [9000, []],
    [11_000, [0]],
  ])('waits 10 s for a handler: one of %i ms', (handlerMs, repeated) => {
    rig = new GroupRig({}, { nodes: 3 })
    rig.send('a')
    const { cluster, leader } = rig
    const member = rig.member()
    const taken = member.take()
    rig.send('b')
    let hasStopped = false
    cluster.node(leader).broker!.stop(() => {
      hasStopped = true
    })
    expect(member.take()).toEqual([])
    cluster.pass(handlerMs)
    member.askSettle(taken)
    cluster.until('it has stopped', () => hasStopped)
    cluster.crash(leader)
    expect(offsetsOf(rig.member().take())).toEqual([...repeated, 1])
  })
})

describe('records', () => {
  test('without the headers of the filter are settled unseen', () => {
    rig = new GroupRig({ filter: { region: ['eu', 'üs-*'], kind: '*' } })
    for (const region of ['eu', 'europe', 'üs-', 'üs-east', 'üs', null]) {
      rig.send('a', {
        headers: [
          { key: 'kind', value: utf8('') },
          { key: 'region', value: region === null ? null : utf8(region) },
        ],
      })
    }
    rig.send('a', { headers: [{ key: 'region', value: utf8('eu') }] })
    expect(offsetsOf(rig.member().drain())).toEqual([0, 2, 3])
    expect(rig.state).toMatchObject({ offset: 7, lag: 0 })
  })

  test('that nobody can read are dead letters, and compressed ones come plain', () => {
    rig = new GroupRig()
    const record = (bytes: number) => ({ key: null, value: new Uint8Array(bytes), timestampMs: 1 })
    const broken = encodeBatch(
      upTo(16_000).map(() => record(0)),
      noProducer,
    ).fill(0xff, batchHeaderBytes)
    viewOf(broken).setUint32(batchCrcFrom - 4, crc32c(broken.subarray(batchCrcFrom)))
    rig.write(broken)
    rig.write(encodeBatch([record(2 ** 21), record(5)], { ...noProducer, compression: 'gzip' }))
    expect(rig.member().drain()).toMatchObject([
      { record: { offset: 16_001, value: { length: 5 } } },
    ])
    expect(rig.state).toMatchObject({ lag: 0, deadLetters: 2, unhandled: { unreadable: 15_999 } })
  })

  test('that inflate a thousandfold take no more memory than others', () => {
    rig = new GroupRig({ filter: { none: 'such' } })
    const batch = encodeBatch([{ key: null, value: new Uint8Array(2 ** 21), timestampMs: 1 }], {
      ...noProducer,
      compression: 'zstd',
    })
    for (let count = 0; count < 50; count += 1) rig.write(batch)
    expect([rig.member().take(), rig.state.lag]).toEqual([[], 0])
    const metrics = rig.cluster.node('n1').broker!.metrics.render()
    expect(Number(/^quorate_\w+_batch_bytes (\d+)/m.exec(metrics)![1])).toBeLessThan(2 ** 24)
  })

  test('that were settled without order do not come again under the order by key', () => {
    rig = new GroupRig({ orderBy: 'none', ...retry(9) })
    rig.send('a'.repeat(3000))
    const first = rig.member()
    first.credit = wide
    const taken = first.take()
    first.settle(taken.slice(0, 1), { kind: 'fail' })
    first.settle(taken.slice(1500, 2500))
    first.renew({ members: [] })
    rig.any().callGroup('group-reset', 'g', { orderBy: 'key' }, 'jobs')
    expect(rig.member({ orderBy: 'key' }).drain()).toHaveLength(2000)
  })

  function failAll(): void {
    rig.send(upTo(20_000).map((at) => `k${at % 2000}`))
    const member = rig.member()
    member.credit = { ...wide, run: 1 }
    for (let taken = member.take(); taken.length > 0; taken = member.take())
      member.settle(taken, { kind: 'terminal' })
  }

  test('that are in the window do not fail on top of the bound', () => {
    // At feature level 3, dead letters stay in the cursor.
    rig = new GroupRig({}, { level: 3, levelMax: 3 })
    failAll()
    expect(rig.state).toMatchObject({ deadLetters: 10_000, lag: 10_000 })
  })

  test('reach a waiting member as soon as dead letters have moved out of a full cursor', () => {
    rig = new GroupRig()
    failAll()
    expect(rig.state).toMatchObject({ deadLetters: 20_000, lag: 0 })
  })

  test('stop coming while 10,000 have failed, visibly, and none is lost', () => {
    rig = new GroupRig(retry('unlimited', 8000))
    rig.send(upTo(12_000).map((at) => `k${at}`))
    const member = rig.member()
    member.credit = wide
    for (let taken = member.take(); taken.length > 0; taken = member.take())
      member.settle(taken, { kind: 'fail' })
    expect(rig.state.stopped).toMatch(
      /^window-full: 10\d{3} records have failed, .* 0 \(key "k0"\)/,
    )
    rig.cluster.pass(10_000)
    expect(rig.cluster.events('n1', 'group.window-full')).toHaveLength(1)
    expect(new Set(offsetsOf(member.drain())).size).toBe(12_000)
    expect(rig.state).not.toHaveProperty('stopped')
  })
})

describe('retention', () => {
  const earliest = () => rig.any().call('offsets', 'jobs', { partition: 0, at: 'earliest' }).offset

  // Guarantee 44.
  test('waits for a group, and goes on when it has settled', () => {
    rig = new GroupRig({}, { topic: { retentionMs: 1000 } })
    rig.send(upTo(1000).map(String))
    rig.cluster.pass(90_000)
    expect([earliest(), rig.state.heldBytes! > 9000]).toEqual([0, true])
    expect(rig.member().drain()).toHaveLength(1000)
    rig.cluster.pass(11_000)
    expect(earliest()).toBe(1000)
    expect(rig.state).toMatchObject({ lost: 0, heldBytes: 0 })
  })

  // Guarantee 44.
  test("with 'expire' takes the records, counts them, and the group goes on", () => {
    rig = new GroupRig({}, { topic: { retentionMs: 1000, unsettled: 'expire' } })
    rig.send(upTo(1000).map(String))
    const member = rig.member()
    const taken = member.take()
    member.settle(taken.slice(10, 20))
    rig.cluster.pass(20_000)
    expect(rig.state).toMatchObject({ offset: 1000, lag: 0, lost: 990 })
    expect(rig.cluster.events('n1', 'group.records-lost')).toMatchObject([
      { fields: { consumerGroup: 'g', lost: 990 } },
    ])
    expect(member.settle(taken.slice(0, 1))).toEqual(['lost'])
    rig.send('a')
    expect([offsetsOf(member.drain()), member.ended.length]).toEqual([[1000], 1])
  })

  test.each([
    [6, 0],
    [8, 1],
    [400, 1],
  ])('a group that was away for %i days goes on where it was', (days, lost) => {
    rig = new GroupRig({ from: 'latest' }, { topic: { retentionMs: 1000 } })
    rig.send('abc')
    rig.member().drain()
    rig.send('d')
    rig.cluster.crash('n1')
    rig.cluster.pass(days * 86_400_000)
    rig.cluster.start('n1')
    rig.cluster.pass(40_000)
    expect(rig.state.lost).toBe(0)
    rig.cluster.pass(40_000)
    rig.send('e')
    expect([offsetsOf(rig.member().drain()), rig.state.lost]).toEqual([[3, 4].slice(lost), lost])
  })

  test('counts a member that came only for a moment, and found nothing', () => {
    rig = new GroupRig({}, { topic: { retentionMs: 1000 } })
    rig.cluster.crash('n1')
    rig.cluster.pass(8 * 86_400_000)
    rig.cluster.start('n1')
    rig.cluster.pass(25_000)
    rig.member().renew({ members: [] })
    rig.cluster.pass(70_000)
    rig.send('a')
    rig.cluster.pass(20_000)
    expect(rig.state).toMatchObject({ lag: 1, lost: 0 })
  })

  test('a full disk names the group whose failing record holds the log', () => {
    rig = new GroupRig({}, { topic: { retentionMs: 1000 } })
    rig.send('a')
    const member = rig.member()
    member.settle(member.take(), { kind: 'fail' })
    rig.cluster.stop('n1')
    rig.cluster.node('n1').disk.capacityBytes = 2 ** 29
    rig.cluster.start('n1', {
      storage: { walFileBytes: 2 ** 20, walBatchBytesMax: 2 ** 18, diskReserveBytes: 2 ** 30 },
    })
    rig.cluster.pass(20_000)
    expect(rig.send('b')).toMatchObject({
      error: 'QUORATE_DISK_FULL',
      detail: expect.stringContaining('quorate group describe g'),
    })
  })
})
