// Finding records by text, and dead letters by their error and time, on a simulated cluster.
import type { DeadLettersReply } from '@quorate/protocol'
import { expect, test } from 'vitest'
import { jsonBytes } from '../handlers/fake-node.ts'
import { TestCluster } from './cluster.ts'
import {
  admin,
  bytes,
  client,
  cluster,
  create,
  leaderOf,
  put,
  range,
  read,
  readAll,
  receive,
  say,
  topic,
  useCluster,
  valuesOf,
  write,
} from './json-rig.ts'

useCluster()

test('contains finds literal text in a value or a header, but not in a key', () => {
  create(1)
  const text = 'Grö.*'
  write([
    { key: bytes('k'), value: bytes(`a ${text} b`) },
    { headers: [{ key: 'h', value: bytes(text) }] },
    { headers: [{ key: text, value: null }] },
    { value: Uint8Array.of(0xff, ...bytes(text)) },
    { key: bytes(text) },
    { key: bytes('k'), value: bytes('Größe grö.*') },
  ])
  const offsets = (body: object) =>
    readAll({ contains: text, maxValueBytes: 1, ...body }).map(({ offset }) => offset)
  expect(offsets({})).toEqual([0, 1, 2, 3])
  expect(offsets({ order: 'newest', limit: 1 })).toEqual([3, 2, 1, 0])
  expect(offsets({ key: 'k' })).toEqual([0])
})

test.each(['oldest', 'newest'] as const)(
  'a search from the %s counts and returns each record once',
  (order) => {
    create(3)
    for (const at of range(24)) put(at % 2 ? `hit ${at}` : 'miss', at % 3)
    // This batch is searched in several slices.
    write(
      range(300).map((at) => ({ value: bytes(`${at % 100 ? 'miss' : 'hit'} ${at}`.padEnd(999)) })),
    )
    const ids: string[] = []
    let scanned = 0
    const request = { contains: 'hit', order, limit: 2 }
    for (let page = read(request); ; page = read({ ...request, after: page.next! })) {
      ids.push(...page.records.map(({ id }) => id))
      scanned += page.scanned
      expect(scanned + page.remaining!).toBe(324)
      if (page.ended) break
    }
    expect([ids.length, new Set(ids).size, scanned]).toEqual([15, 15, 324])
  },
)

test('a page of a search ends at its limit on work, and has the matches of the other nodes', () => {
  create(3)
  const large = { value: new Uint8Array(5 * 1024 * 1024) }
  for (const _ of range(11)) write([large])
  put('hit far', 0)
  put('hit near', range(3).find((each) => leaderOf(each) !== leaderOf(0))!)
  const first = read({ contains: 'hit' })
  expect(first).toMatchObject({ records: [{ value: 'hit near' }], ended: false, remaining: 2 })
  expect(valuesOf(readAll({ contains: 'hit', after: first.next! }))).toEqual(['hit far'])
})

function bury(reason: string, partition: number): void {
  put(reason, partition)
  const [message] = receive({ waitMs: 5000, member: 'mailer-1' })
  say(message!, `+TERM ${reason}`)
}

test('countErrors counts each dead letter once, also while it moves to the dead-letter queue', () => {
  create(3)
  for (const at of range(9)) bury(at < 2 ? `no card ${at} left` : `no card ${at}`, at % 3)
  const totals: Record<string, number> = {}
  let after: string | undefined
  do {
    const page: DeadLettersReply = admin('dlq-list', { countErrors: true, limit: 2, after })
    expect(page.deadLetters).toEqual([])
    for (const { errorLine, count } of page.errors!)
      totals[errorLine] = (totals[errorLine] ?? 0) + count
    after = page.next
    cluster.pass(300)
  } while (after !== undefined)
  expect(totals).toEqual({ 'no card *': 7, 'no card * left': 2 })
})

test('an attempt of a plain worker has the name that the worker gave', () => {
  create(1)
  bury('no card', 0)
  const { groups } = client.call('trace', topic, { partition: 0, offset: 0 })
  expect(groups[0].failures).toMatchObject([{ attempt: 1, member: 'mailer-1' }])
})

test('below feature level 7, errors are counted, and the filters that a peer would ignore are refused', () => {
  const old = TestCluster.ready('old', 1, { level: 6, levelMax: 6 }).client('n1')
  const ask = (subject: string, body: object) =>
    JSON.parse(old.wait(old.ask(`$Q.1.${subject}`, jsonBytes(body))).text)
  old.create('t', { partitions: 1 })
  old.produce('t', 'value')
  say(ask('receive.g.t', { waitMs: 5000 }).messages[0], '+TERM no card 1', old)
  for (const verb of ['dlq-list', 'dlq-replay', 'dlq-delete']) {
    for (const filter of [{ sinceMs: 0 }, { untilMs: 0 }, { errorLine: '*' }])
      expect(ask(`${verb}.g`, filter).error.code).toBe('QUORATE_UNSUPPORTED')
  }
  expect(ask('read.t', { contains: 'v' }).error.code).toBe('QUORATE_UNSUPPORTED')
  expect(ask('dlq-list.g', { countErrors: true }).errors).toMatchObject([
    { errorLine: 'no card *', count: 1 },
  ])
})
