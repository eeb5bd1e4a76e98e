// Odd values of every field of the JSON requests, and of every header, with their right result. The
// types of the tables fail to compile when a field or a header has no row.

import {
  chunksOf,
  decodeBatch,
  decodeHeaders,
  type headerNames,
  nearestName,
  type Verb,
} from '@quorate/protocol'
import { type JsonSchema, operationOf, operations, type RequestOf } from '@quorate/protocol/private'
import { describe, expect, test } from 'vitest'
import type {
  PartitionMessage,
  WriteCommand,
} from '../../src/partition/interface/partition-message.ts'
import { FakeNode, TestRequest } from './fake-node.ts'

type WithoutBody = { [Each in Verb]: [RequestOf<Each>] extends [undefined] ? Each : never }[Verb]
type Unchecked =
  | WithoutBody
  | `kafka-${string}`
  | 'http-connections'
  | 'http-settle'
  | 'produce'
  | 'send'
  | 'write'
  | 'fetch'
  | 'delete'
  | 'list'
  | 'session'
  | 'take'
  | 'settle'
  | 'next'
  | 'ack'
  | 'transact'
  | 'checks'
  | 'clock'
  | `user-${string}`
  | 'explain'
  | 'default-quota'
  | 'lock'
  | 'secret'
  | `backup-${'read' | 'recent' | 'cut' | 'done'}`
  | `group-${'forward' | 'park'}`
  | `park-${string}`
/** The requests whose field names are checked for misspellings. */
type JsonRequests = {
  [Each in Exclude<Verb, Unchecked | 'alter' | 'route'>]: Omit<
    RequestOf<Each>,
    'reversible' | 'withCounts'
  >
} & {
  alter: Omit<RequestOf<'alter'>, 'partitions' | 'force' | 'keepData'>
  route: Omit<RequestOf<'route'>, 'partition' | 'batchBytes'>
}

const spelled = (schema: JsonSchema) =>
  Object.entries(schema.properties!).filter(([, field]) => field.checkSpelling !== false)
const requestFields = Object.fromEntries(
  (Object.keys(operations) as Verb[])
    .map((verb) => [verb, operationOf(verb).request] as const)
    .filter(([, schema]) => schema.checkSpelling)
    .map(([verb, schema]) => [verb, Object.fromEntries(spelled(schema))]),
)

/** The request goes on, as if the field were absent. */
const passed = ''
type Row = readonly [value: unknown, words: string]
type Table = {
  readonly [Each in keyof JsonRequests]: {
    readonly [Field in keyof Required<JsonRequests[Each]>]: readonly Row[]
  }
}

const number = (name: string): Row[] =>
  ['3', 1.5, -2, null, [3], 1e300].map((value) => [value, `${name} must be a whole number`])
const incarnation: readonly Row[] = [
  ['', 'incarnation must be 16 hex digits'],
  ['ABCDEFABCDEFABCD', 'incarnation must be 16 hex digits'],
]
const node: readonly Row[] = [
  [2, 'node must be a string'],
  [undefined, 'node must be a string'],
]

const alter: Table['alter'] = {
  replicas: number('replicas'),
  retentionMs: [...number('retentionMs'), [-1, passed]],
  retentionBytes: [...number('retentionBytes'), [-1, passed]],
  segmentBytes: number('segmentBytes'),
  segmentMs: number('segmentMs'),
  idempotencyWindowMs: number('idempotencyWindowMs'),
  unsettled: [
    ['drop', 'unsettled must be "keep" or "expire"'],
    ['keep', passed],
  ],
  importance: [
    ['urgent', 'importance must be "low", "normal" or "high"'],
    ['low', passed],
  ],
  maxBacklog: [
    ...[0, -2, 1.5, '3'].map((value): Row => [value, 'maxBacklog must be a whole number']),
    [-1, passed],
  ],
  whenFull: [['drop', 'whenFull must be "refuse" or "slow"']],
  cleanupPolicy: [['keep', 'cleanupPolicy must be "delete", "compact" or "compact,delete"']],
  deleteRetentionMs: number('deleteRetentionMs'),
  minCompactionLagMs: number('minCompactionLagMs'),
  maxMessageBytes: number('maxMessageBytes'),
  timestampType: [['now', 'timestampType must be "CreateTime" or "LogAppendTime"']],
}

const each = (words: string, ...values: unknown[]): Row[] => values.map((value) => [value, words])
const after = each('after must be the value of next', 7, '', '1-2', '1e3', '9'.repeat(20))
const letters = {
  ids: [
    ...each('ids must be a list', 'orders/3/17'),
    ...each('such as "orders/3/17"', [17], ['orders/3']),
  ],
  topic: each('topic must be a topic name', 1, 'logs.*'),
  key: [...each('key must be a string', 1), ['', passed]],
  error: each('error must be a string', 1),
  errorLine: each('errorLine must be a string', 1),
  sinceMs: each('sinceMs must be a whole number', -1, '1h', null),
  untilMs: each('untilMs must be a whole number', -1, '1h', null),
} satisfies Record<string, Row[]>
const taken = { ...letters, after, dryRun: each('dryRun must be true or false', 'true', 1) }
const orderBy = each('orderBy must be "key", "partition" or "none"', 'Key', null, 1)

const id = each('id must be 32 hexadecimal digits', undefined, 7, '7f3a', 'A'.repeat(32))

const idOrTimer: Record<'id' | 'timer', ReturnType<typeof each>> = {
  id: [
    ...each('id must be', 7, ''),
    [undefined, 'exactly one of id and timer'],
    ['orders/3/17', 'the id of a message'],
    ['other/0/h1-1', 'belongs to topic other'],
  ],
  timer: [...each('timer must be', 7, '', 'a'.repeat(257)), ['a', 'exactly one of id and timer']],
}

const table: Table = {
  fire: idOrTimer,
  'schedule-pause': idOrTimer,
  'schedule-resume': idOrTimer,
  cancel: {
    ...idOrTimer,
    dryRun: [
      ['true', 'dryRun must be'],
      [true, 'dryRun only together with timer'],
    ],
  },
  delayed: {
    id: [...each('id must be', 7, ''), ['other/0/h1-1', 'belongs to topic other']],
    timer: [
      ...each('timer must be', 7, '', 'a'.repeat(257)),
      ['ä'.repeat(129), 'has 258 bytes'],
      ['\ud800', 'unpaired surrogate'],
    ],
    limit: each('limit must be a whole number', 0, 1001, '3'),
    after: [[7, 'after must be'], ...each('after must be the value of next', '', '1-2', '1e3')],
  },
  'schedule-list': {
    topic: each('topic must be a string', 7),
    setBy: each('setBy must be', 7, ''),
    after: [[7, 'after must be'], ...each('after must be the value of next', '', '1-2')],
  },
  'txn-list': {
    state: each('state must be "open" or "unanswered"', 'parked', null),
    endsWith: each('endsWith must be 1 to 32 hexadecimal digits', '', 'xyz', 7),
    after,
  },
  partitions: {
    topic: each('topic must be a string', 7),
    limit: each('limit must be a whole number', 0, 2001, '3'),
    after,
  },
  usage: { after: each('after must be the value of next', 7) },
  rates: {
    topic: each('topic must be a string', 7),
    group: each('group must be a string', 7),
    sinceMs: number('sinceMs'),
  },
  changes: {
    after: [...each('after must be the value of next', 7), ['n2-1-5', passed]],
    waitMs: [...number('waitMs'), [20_001, 'waitMs must be a whole number']],
  },
  read: {
    partition: number('partition'),
    order: each('order must be "oldest" or "newest"', 'latest', null),
    from: each('from must be "earliest" or "latest"', 'newest', 0),
    offset: [...number('offset'), [0, 'offset needs partition']],
    timeMs: number('timeMs'),
    byTimestamp: [
      ...each('byTimestamp must be true or false', 1),
      [true, 'byTimestamp needs timeMs'],
    ],
    key: each('key must be a string', 1, 'k'.repeat(4097)),
    contains: [
      ...each('contains must be a string', 1, '', 't'.repeat(251)),
      ['ü'.repeat(126), 'contains has 252 bytes'],
    ],
    limit: each('limit must be a whole number', 0, 1001, '3'),
    maxValueBytes: number('maxValueBytes'),
    waitMs: each('waitMs must be a whole number', -1, 20_001),
    after: each('after must be the value of next', 7),
  },
  receive: {
    max: each('max must be a whole number', 0, 101, '3'),
    waitMs: each('waitMs must be a whole number', -1, 20_001),
    member: each('member must be a string', '', 7, 'm'.repeat(129)),
  },
  'txn-check': { id, dryRun: each('dryRun must be true or false', 'true') },
  'txn-decide': {
    id,
    decision: each('decision must be "commit" or "rollback"', undefined, 'unknown'),
  },
  join: {
    topic: [
      ...each('topic must be a string', undefined, ['a']),
      ...each('the topic must be', '', 'a*', '>.a'),
    ],
    from: each(
      'from must be "earliest", "latest" or an object with timeMs',
      'now',
      0,
      {},
      { timeMs: -1 },
    ),
    keepSettings: each('keepSettings must be true or false', 'true'),
    marks: each('marks must be true or false', 'true'),
    orderBy,
    retry: [
      ...each('retry must be an object', 3, null, []),
      ...each('retry.attempts', ...[0, 1.5, '3', 1e7].map((attempts) => ({ attempts }))),
      ...each(
        'back',
        ...[1, [], [-1], ['1s'], [3e9], Array(101).fill(1)].map((backoffMs) => ({ backoffMs })),
      ),
      [{ backoff: [1] }, 'retry has no field "backoff", but "backoffMs"'],
      [{ attempts: 'unlimited', newer: 1 }, passed],
    ],
    rate: each('such as "200/s"', 200, '0/s', '1/d'),
    filter: each('filter', 'a', ['a'], { a: 1 }, { a: [] }, { a: '€'.repeat(1400) }),
  },
  'group-members': { after: each('after must be the value of next', 7) },
  'group-inflight': {
    sort: each('sort must be', 'oldest', 1),
    limit: each('limit must be', 0, 501, '5'),
  },
  degrade: { below: each('below must be', undefined, 'low', true) },
  diagnose: {
    name: each('name must be a string', 7, null),
    after: each('after must be the value of next', 7, '1'),
  },
  trace: {
    partition: number('partition'),
    offset: [...number('offset'), [undefined, 'offset must be']],
    // An invalid value is ignored, as it was before the field existed.
    group: [],
  },
  'find-key': { keyHash: each('keyHash must be', undefined, 'order-17') },
  'group-list': { after },
  'group-describe': { after },
  'group-reset': {
    to: [
      [undefined, 'a reset needs `to`, `orderBy`, or both'],
      ...each(
        'to must be "earliest"',
        'now',
        0,
        null,
        { offsets: [] },
        { offsets: { 0: 1 } },
        { timeMs: -1 },
      ),
    ],
    orderBy,
    keepMarks: each('keepMarks must be true or false', 'true', 1),
    dryRun: each('dryRun must be true or false', 'true', 1),
  },
  'dlq-list': {
    ...letters,
    countErrors: each('countErrors must be true or false', 'true', 1),
    limit: each('limit must be a whole number of at least 1', 0, '5', 1.5),
    after,
  },
  'dlq-replay': taken,
  'dlq-delete': taken,
  route: { create: [['yes', passed]] },
  offsets: {
    partition: [...number('partition'), [undefined, 'partition must be']],
    at: [
      ['first', 'at must be "earliest", "latest" or an object with timeMs'],
      [{ timeMs: '1' }, 'at must be "earliest", "latest" or an object with timeMs'],
      [undefined, 'at must be "earliest", "latest" or an object with timeMs'],
      [{ timems: 1 }, 'at has no field "timems", but "timeMs"'],
      [{ time: 1 }, 'at has no field "time", but "timeMs"'],
      [{ timeMs: 1, zone: 'UTC' }, passed],
    ],
    topicId: number('topicId'),
  },
  create: {
    partitions: number('partitions'),
    ...alter,
  },
  alter,
  leader: { topicId: number('topicId'), partition: number('partition') },
  move: {
    partition: number('partition'),
    replicas: [
      ['n1,n2', 'replicas must be a list'],
      [[1, 2], 'replicas.0 must be a string'],
    ],
  },
  rebalance: {
    // What is not understood must not move anything.
    dryRun: [
      ['true', 'dryRun must be true or false'],
      [1, 'dryRun must be true or false'],
    ],
  },
  'backup-logs': { after: [['orders', 'after must be the value of next']] },
  'can-stop': { node },
  'can-stop-zone': {
    zone: [
      [2, 'zone must be a string'],
      ['eu west', 'zone must have 1 to 63 letters'],
      [undefined, 'zone must be a string'],
    ],
  },
  'node-add': {
    node: [
      ['n 4', 'node must have 1 to 32 characters from A-Z a-z 0-9 -'],
      [4, 'node must be a string'],
    ],
    incarnation,
    address: [
      ['10.0.0.4', 'address must be host:port'],
      [undefined, 'address must be host:port'],
    ],
  },
  'node-replace': {
    node: [...node, ['n 2', 'node must have 1 to 32 characters from']],
    incarnation,
    address: [['10.0.0.4', 'address must be host:port']],
    force: each('force must be true or false', 'true', 1),
  },
  'node-remove': { node },
  'node-give-up': {
    node,
    incarnation: [
      ['ABCDEFABCDEFABCD', 'n2 has incarnation 0000000000000002, not ABCDEFABCDEFABCD'],
      [null, 'incarnation must be a string'],
    ],
  },
}

/** A request that is understood, of which one field is changed. */
const usual: { readonly [Each in keyof JsonRequests]: JsonRequests[Each] } = {
  route: {},
  cancel: { id: 'orders/0/h1-1' },
  fire: { id: 'orders/0/h1-1' },
  'schedule-pause': { id: 'orders/0/h1-1' },
  'schedule-resume': { id: 'orders/0/h1-1' },
  delayed: {},
  'schedule-list': {},
  'txn-list': {},
  partitions: { topic: 'orders' },
  usage: {},
  rates: { topic: 'orders' },
  changes: {},
  read: {},
  receive: {},
  'txn-check': { id: 'a'.repeat(32) },
  'txn-decide': { id: 'a'.repeat(32), decision: 'commit' },
  join: { topic: 'orders' },
  'group-members': {},
  'group-inflight': {},
  degrade: { below: 'off' },
  diagnose: {},
  trace: { partition: 0, offset: 0 },
  'find-key': { keyHash: 'a'.repeat(32) },
  'group-list': {},
  'group-describe': {},
  'group-reset': { to: 'latest' },
  'dlq-list': {},
  'dlq-replay': {},
  'dlq-delete': {},
  offsets: { partition: 0, at: 'latest' },
  create: {},
  alter: { replicas: 3 },
  leader: { topicId: 1, partition: 0 },
  move: { partition: 0, replicas: ['n1', 'n2', 'n3'] },
  rebalance: { dryRun: true },
  'backup-logs': {},
  'can-stop': { node: 'n2' },
  'can-stop-zone': { zone: 'a' },
  'node-add': { node: 'n4', incarnation: 'a'.repeat(16), address: 'host:1' },
  'node-replace': { node: 'n2', incarnation: 'a'.repeat(16) },
  'node-remove': { node: 'n2' },
  'node-give-up': { node: 'n2' },
}
function refusal(verb: Verb, body: unknown, payload?: Uint8Array): string | undefined {
  const topic = operationOf(verb).names?.includes('topic') ? 'orders' : undefined
  const more = payload === undefined ? {} : { payload: chunksOf(payload) }
  return refusalOf(new FakeNode(), new TestRequest(verb, topic, body, more))
}

function refusalOf(context: FakeNode, request: TestRequest): string | undefined {
  context.handle(request)
  return request.refusal
}

/** As people write a name who do not look it up. */
function slipsOf(name: string): string[] {
  const snake = name.replaceAll(/[A-Z]/g, (letter) => `_${letter.toLowerCase()}`)
  const cases = [name.toLowerCase(), name.toUpperCase(), snake, snake.replaceAll('_', '-')]
  const counts = name.endsWith('s') ? [name.slice(0, -1)] : [`${name}s`]
  const swapped = `${name.slice(0, -2)}${name.at(-1)}${name.at(-2)}`
  const slips = name.length < 3 ? cases : [...cases, ...counts, swapped]
  return [...new Set(slips)].filter((slip) => slip !== name)
}

const rows = Object.entries(table).flatMap(([verb, fields]) =>
  Object.entries<readonly Row[]>(fields).flatMap(([field, values]) =>
    values.map(([value, words]) => [verb as keyof JsonRequests, field, value, words] as const),
  ),
)

describe('a request with an odd field', () => {
  test.each(rows)('%s: %s %j gives %j', (verb, field, value, words) => {
    const found = refusal(verb, { ...usual[verb], [field]: value })
    if (words === passed) expect(found).toBeUndefined()
    else expect(found).toContain(words)
  })

  const fields = Object.entries(requestFields).flatMap(([verb, known]) =>
    Object.keys(known).map((field) => [verb as keyof JsonRequests, field] as const),
  )

  test.each(fields)('%s: %s written otherwise is refused with its right name', (verb, field) => {
    for (const slip of slipsOf(field)) {
      const { [field]: value = 1, ...others }: Record<string, unknown> = { ...usual[verb] }
      expect(refusal(verb, { ...others, [slip]: value })).toBe(
        `${verb} has no field "${slip}", but "${field}"`,
      )
    }
  })

  // Deeper than any recursive function can go.
  const deep = `${'['.repeat(6_000)}${']'.repeat(6_000)}`
  const unprintable = [deep, `{"timeMs":${deep},"attempts":${deep},"offsets":${deep},"toString":0}`]

  // `create` of a route means false unless it is `true`.
  const checked = fields.filter(([verb]) => verb !== 'route')

  test.each(checked)('%s: %s that is deeply nested gets a short refusal', (verb, field) => {
    for (const value of unprintable) {
      const body = JSON.stringify({ ...usual[verb], [field]: 'HERE' }).replace('"HERE"', value)
      expect(refusal(verb, {}, new Uint8Array(Buffer.from(body)))).toMatch(/^.{1,300}$/)
    }
  })

  test.each(Object.keys(requestFields) as (keyof JsonRequests)[])(
    '%s takes fields of newer versions, and the topic that its subject names',
    (verb) => {
      const newer = { colour: 'red', topic: 'orders', x: { dryrun: 1 } }
      // But for these: a filter that is passed over would take more than was meant.
      const isStrict = verb === 'dlq-replay' || verb === 'dlq-delete'
      expect(refusal(verb, { ...usual[verb], ...newer })).toBe(
        isStrict ? `${verb} has no field "colour"` : refusal(verb, usual[verb]),
      )
      const names = Object.keys(requestFields[verb]!)
      for (const name of names) {
        const others = names.filter((each) => each !== name)
        expect(nearestName(name, others), 'older nodes would refuse the newer one').toBeUndefined()
      }
    },
  )

  test('is one whose body is no JSON object; no body, and a byte-order mark, are fine', () => {
    const bytes = (text: string) => new Uint8Array(Buffer.from(text))
    expect(refusal('create', {}, bytes('partitions=3'))).toBe('the body is not JSON')
    expect(refusal('create', {}, bytes('[3]'))).toBe('the body is not a JSON object')
    expect(refusal('create', {}, bytes('null'))).toBe('the body is not a JSON object')
    for (const text of ['', '\ufeff{"partitions":3}', ' {}\r\n']) {
      expect(refusal('create', {}, bytes(text))).toBeUndefined()
    }
  })
})

interface Stored {
  readonly key?: string | null
  readonly partition?: number
  readonly headers?: readonly (readonly [name: string, value: string])[]
}
/** Lines as ISO-8859-1, so that each character is a byte, and what is stored or said. */
type HeaderRow = readonly [lines: string, result: Stored | string]

const utf8 = (text: string) => Buffer.from(text).toString('latin1')
const noPartition = 'its highest partition is 2'

const headerTable: {
  readonly [Each in keyof typeof headerNames | 'ofRecord' | 'misspelt']: readonly HeaderRow[]
} = {
  key: [
    ['', { key: null }],
    ['q-key:', { key: '' }],
    ['Q-KEY: \t a b \t ', { key: 'a b' }],
    ['q-key: a\r\nq-key: b', { key: 'a' }],
    [utf8('q-key: Müller'), { key: 'Müller' }],
    [utf8('q-key: a\u00a0'), { key: 'a\u00a0' }],
    [utf8('q-key: M\ufffdller'), { key: 'M\ufffdller' }],
    ['q-key: M\xfcller', 'header q-key is not UTF-8'],
    ['trace: 1\r\nQ-Key: M\xf6ller', 'header Q-Key is not UTF-8'],
  ],
  partition: [
    ['q-partition: 1', { partition: 1 }],
    ['q-partition: 01\r\nq-key: a', { partition: 1, key: 'a' }],
    ['q-partition:', 'q-partition must be the number of a partition'],
    ['q-partition: 3', noPartition],
    ['q-partition: -1', 'q-partition must be the number of a partition'],
    ['q-partition: 1.0', 'q-partition must be the number of a partition'],
    ['q-partition: 0x1', 'q-partition must be the number of a partition'],
    ['q-partition: one', 'q-partition must be the number of a partition'],
    ['q-partition: 1\xa0', 'header q-partition is not UTF-8'],
  ],
  tombstone: [
    ['q-tombstone: false', { headers: [] }],
    ['q-tombstone:', 'q-tombstone must be true or false'],
    ['q-key: a\r\nQ-Tombstone: 1', 'q-tombstone must be true or false'],
  ],
  // Of replies: in a request it is a header like any other.
  error: [['q-error: x', { headers: [['q-error', 'x']] }]],
  ofRecord: [
    ['trace:', { headers: [['trace', '']] }],
    [
      'a: 1\r\nA: 2\r\na: 1',
      {
        headers: [
          ['a', '1'],
          ['A', '2'],
          ['a', '1'],
        ],
      },
    ],
    [utf8('name: Müller'), { headers: [['name', 'Müller']] }],
    ['name: M\xfcller', 'header name is not UTF-8'],
    ['M\xfcller: name', 'header M\ufffdller is not UTF-8'],
    ['key: a', { key: null, headers: [['key', 'a']] }],
    ['x-key: a', { key: null, headers: [['x-key', 'a']] }],
    ['q-colour: red', { headers: [['q-colour', 'red']] }],
  ],
  misspelt: [
    ['q-kye: a', 'unknown header q-kye; did you mean q-key?'],
    ['Q-Keys: a', 'unknown header Q-Keys; did you mean q-key?'],
    ['q_key: a', 'unknown header q_key; did you mean q-key?'],
    ['q-partiton: 1', 'unknown header q-partiton; did you mean q-partition?'],
    ['q-key: a\r\nq-part-ition: 1', 'unknown header q-part-ition; did you mean q-partition?'],
  ],
}

describe('a record produced with an odd header', () => {
  const rows = Object.values(headerTable).flat()

  test.each(rows)('%j gives %j', (lines, result) => {
    const context = new FakeNode()
    const topicId = context.create('orders', 3)
    const inboxes = [0, 1, 2].map((partition) => {
      const inbox: PartitionMessage[] = []
      context.leads({ topicId, partition }, 'n1')
      context.inboxes.set(`${topicId}-${partition}`, inbox)
      return inbox
    })
    const block = `NATS/1.0\r\n${lines}${lines === '' ? '' : '\r\n'}\r\n`
    const decoded = decodeHeaders(Buffer.from(block, 'latin1'))
    const request = new TestRequest('produce', 'orders', {}, { decoded })
    const refusal = refusalOf(context, request)
    // The node refuses an unknown partition only after a linearizable read, because it may just have been added.
    for (const read of context.reads.splice(0)) read({ value: 0 })
    const found = refusal ?? request.replies.map(() => request.json.error.message)
    if (typeof result === 'string') {
      expect(String(found)).toContain(result)
      expect(inboxes.flat()).toEqual([])
      return
    }
    const { batch } = inboxes.flat()[0] as WriteCommand
    const { key, headers } = decodeBatch(batch)[0]!
    expect({
      key: key && Buffer.from(key).toString(),
      partition: inboxes.findIndex((inbox) => inbox.length === 1),
      headers: headers.map((each) => [each.key, Buffer.from(each.value!).toString()]),
    }).toMatchObject(result)
  })
})
