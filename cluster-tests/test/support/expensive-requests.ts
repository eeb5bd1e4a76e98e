// The most expensive requests that the limits allow, at every door. Each kind is sent over and over by several
// connections at once, as by a program that has gone wrong.
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { Agent, request } from 'node:http'
import { createConnection } from 'node:net'
import {
  chunksOf,
  emptyChunks,
  encodeBatch,
  encodeBundle,
  encodeWriteRequest,
  joinChunks,
  type RecordInput,
} from '@quorate/protocol'
import { noProducer } from '@quorate/protocol/private'

/** Where the requests go. The topic `heavy` has one partition, and the ports are those of its leader unless noted. */
export interface Doors {
  readonly nats: string
  readonly http: string
  /** The HTTP port of a node that has to forward to the leader. */
  readonly otherHttp: string
  readonly fabric: string
  readonly topicId: number
  /** The tokens of a user with all rights on `heavy`, and of a user without any right. */
  readonly token: string
  readonly rightlessToken: string
}

/** Sends a round of requests, and resolves with a summary of each distinct answer. */
type Round = () => Promise<string[]>

/** Builds the large inputs of a kind of request, which can block this process for seconds, and returns its round. */
type Load = (doors: Doors) => Round

const mebibyte = 1024 * 1024
const times = <Item>(count: number, make: (at: number) => Item): Item[] =>
  Array.from({ length: count }, (_unused, at) => make(at))
const randomName = (): string => randomBytes(16).toString('hex')
const nested = (bytes: number): string => '['.repeat(bytes / 2) + ']'.repeat(bytes / 2)
const wide = (count: number): string => `{${times(count, (at) => `"k${at.toString(36)}":""`)}}`
const shapes = (count: number): string => `[${times(count, (at) => `{"k${at.toString(36)}":0}`)}]`

const agent = new Agent({ keepAlive: false })

export async function askHttp(
  address: string,
  token: string,
  line: string,
  body?: Buffer,
): Promise<string> {
  const [method = '', path = ''] = line.split(' ')
  const headers = { authorization: `Bearer ${token}`, 'content-type': 'application/json' }
  const url = `http://${address}${path.startsWith('/') ? '' : '/api/v1/'}${path}`
  const sent = request(url, { method, headers, agent })
  // The node may answer and close before it has read the body.
  const [response] = await once(sent.end(body), 'response')
  sent.on('error', () => {})
  await once(response.resume(), 'end')
  return `${response.statusCode}`
}

function overHttp(
  count: number,
  line: string,
  body?: () => string,
  door: 'http' | 'otherHttp' = 'http',
  user: 'token' | 'rightlessToken' = 'token',
): Load {
  return (doors) => {
    const bytes = body && Buffer.from(body())
    return () => Promise.all(times(count, () => askHttp(doors[door], doors[user], line, bytes)))
  }
}

function publish(subject: string, payload: string | Uint8Array = '', headers = ''): Buffer {
  const block = headers && `NATS/1.0\r\n${headers}\r\n`
  const size = block.length + Buffer.byteLength(payload)
  const line = block
    ? `HPUB ${subject} _INBOX.a ${block.length} ${size}`
    : `PUB ${subject} _INBOX.a ${size}`
  return Buffer.concat([`${line}\r\n${block}`, payload, '\r\n'].map((each) => Buffer.from(each)))
}

/** Sends `input` on a new connection, and waits for `replies` replies and for the answer to a final PING. */
async function converse(
  address: string,
  token: string | undefined,
  input: Buffer,
  replies: number,
): Promise<string[]> {
  const [host = '', port] = address.split(':')
  const socket = createConnection(Number(port), host)
  const options = { headers: true, verbose: false, auth_token: token }
  socket.write(`CONNECT ${JSON.stringify(options)}\r\nSUB _INBOX.a 0\r\n`)
  socket.write(input)
  socket.write('PING\r\n')
  const answers = new Set<string>()
  let [left, hasPong, rest] = [replies, false, '']
  for await (const chunk of socket) {
    const lines = (rest + chunk.toString('latin1')).split('\r\n')
    rest = lines.pop()?.slice(-100) ?? ''
    for (const line of lines) {
      if (/^H?MSG _INBOX\.a 0 /.test(line)) left -= 1
      if (line.startsWith('MSG ')) answers.add('ok')
      if (/^(?:q-error|-ERR)/.test(line)) answers.add(line.replace('q-error: ', ''))
      hasPong ||= line === 'PONG'
    }
    if (hasPong && left <= 0) return [...answers]
  }
  return [...answers, 'closed']
}

function overNats(
  connections: number,
  repeats: number,
  one: (doors: Doors) => Buffer,
  user: 'token' | 'rightlessToken' | 'fabric' = 'token',
): Load {
  return (doors) => {
    const bytes = Buffer.concat(Array(repeats).fill(one(doors)))
    // On the fabric, all connections would get each other's replies.
    if (user === 'fabric') return () => converse(doors.fabric, undefined, bytes, repeats)
    return async () => {
      const all = times(connections, () => converse(doors.nats, doors[user], bytes, repeats))
      return (await Promise.all(all)).flat()
    }
  }
}

function write({ topicId }: Doors, count: number, batch: Uint8Array | undefined): Buffer {
  const item = { topicId, partition: 0, batch: batch === undefined ? emptyChunks : chunksOf(batch) }
  return publish('$Q.1.write', joinChunks(encodeWriteRequest(Array(count).fill(item))))
}

const tiny: RecordInput = { key: null, value: null, timestampMs: 0 }
const compressed = (records: RecordInput[]): Uint8Array =>
  encodeBatch(records, { ...noProducer, compression: 'zstd' })
const manyHeaders = (count: number): RecordInput => ({
  ...tiny,
  headers: Array(count).fill({ key: 'h', value: null }),
})

/** Returns a function that sends an HTTP request to the leader as the user with rights, and resolves with its status. */
function askerAt({ http, token }: Doors): (line: string, body?: object) => Promise<string> {
  return (line, body) => askHttp(http, token, line, body && Buffer.from(JSON.stringify(body)))
}

/** Sends a GET request, or a POST request if `body` is given, and returns the JSON of the response. */
async function replyTo<Reply>({ http, token }: Doors, path: string, body?: object): Promise<Reply> {
  const headers = { authorization: `Bearer ${token}`, 'content-type': 'application/json' }
  const posted = body && { method: 'POST', body: JSON.stringify(body) }
  const response = await fetch(`http://${http}/api/v1/${path}`, { headers, ...posted })
  if (!response.ok) throw new Error(`${path}: ${await response.text()}`)
  return (await response.json()) as Reply
}

async function newestOffset(doors: Doors): Promise<number | undefined> {
  const path = 'topics/heavy/records?order=newest&limit=1&maxValueBytes=0'
  return (await replyTo<{ records: { offset: number }[] }>(doors, path)).records[0]?.offset
}

/** Builds a batch once, and gives each round a function that writes it. */
function withBatch(
  batch: () => Uint8Array,
  round: (doors: Doors, store: Round) => Promise<string[]>,
): Load {
  return (doors) => {
    const store = overNats(1, 1, () => write(doors, 1, batch()))(doors)
    return () => round(doors, store)
  }
}

/** Writes a batch, and then makes the leader decode the latest records for several requests at once. */
function decoded(batch: () => Uint8Array): Load {
  return withBatch(batch, async (doors, store) => {
    const joined = `groups/heavy-${randomName()}/topics/heavy`
    const ask = askerAt(doors)
    const before = await newestOffset(doors)
    const answers = [await ask(`PUT ${joined}`, { from: 'latest' }), ...(await store())]
    if ((await newestOffset(doors)) === before) answers.push('not stored')
    const asked = [
      ...times(4, () => ask('GET topics/heavy/records?order=newest&limit=1')),
      ask(`POST ${joined}/receive`, { waitMs: 1000 }),
    ]
    return [...answers, ...(await Promise.all(asked))]
  })
}

/** Returns a record with `count` headers `h` whose value is empty, followed by one header for each of `names`. */
function emptyHeaders(count: number, names: readonly string[] = []): RecordInput {
  const header = (key: string) => ({ key, value: new Uint8Array() })
  return { ...tiny, headers: Array(count).fill(header('h')).concat(names.map(header)) }
}

/** The largest filters that fit in 4 KiB: one with many names, and one with many values for one name. */
const filterNames = times(450, (at) => (at + 36).toString(36))
const manyNames = Object.fromEntries(filterNames.map((name) => [name, '']))
const manyValues = { h: times(800, (at) => at.toString(36)) }

/**
 * Registers a new group, stores a batch of `count` copies of a record, and posts `body` to the group's HTTP `route`,
 * `calls` times at once.
 */
function examined(
  count: number,
  settings: object,
  route: string,
  body: object,
  record = (): RecordInput => manyHeaders(320_000),
  calls = 1,
): Load {
  const batch = (): Uint8Array => compressed(Array(count).fill(record()))
  return withBatch(batch, async (doors, store) => {
    const group = `groups/heavy-${randomName()}/topics/heavy`
    const ask = askerAt(doors)
    const answers = [await ask(`PUT ${group}`, { from: 'latest', ...settings }), ...(await store())]
    const post = async (): Promise<string> => {
      const asked = route === 'receive' ? body : { call: randomName(), ...body }
      // The first forward to a topic times out while the cluster records the destination, and must be repeated.
      let answer = '504'
      while (answer === '504') answer = await ask(`POST ${group}/${route}`, asked)
      return answer
    }
    return [...answers, ...(await Promise.all(times(calls, post)))]
  })
}

/** Turns `count` records with many headers into dead letters, and then lists and searches those. */
function deadLetters(count: number): Load {
  const batch = (): Uint8Array => compressed(Array(count).fill(emptyHeaders(320_000)))
  return withBatch(batch, async (doors, store) => {
    const group = `groups/heavy-${randomName()}`
    const ask = askerAt(doors)
    const settings = { from: 'latest', orderBy: 'none' }
    const answers = [await ask(`PUT ${group}/topics/heavy`, settings)]
    const before = await newestOffset(doors)
    answers.push(...(await store()))
    if ((await newestOffset(doors)) === before) return [...answers, 'not stored']
    const receive = (): Promise<{ messages: { lease: string }[] }> =>
      replyTo(doors, `${group}/topics/heavy/receive`, { waitMs: 1000 })
    for (let left = count; left > 0;) {
      const { messages } = await receive()
      for (const { lease } of messages)
        answers.push(await ask(`POST leases/${lease}/fail`, { terminal: true }))
      left -= messages.length
    }
    // The search is refused or times out until all dead letters have moved to their queue, and must be repeated.
    let answer = '503'
    while (answer === '503' || answer === '504')
      answer = await ask(`POST ${group}/dead-letters/drop`, { key: 'absent' })
    return [...answers, answer, await ask(`GET ${group}/dead-letters`)]
  })
}

/** Stores a delayed record with millions of headers, and lists it several times at once. */
function delayedListings(): Load {
  const storing = overNats(1, 1, ({ topicId }) => {
    const record = {
      batch: chunksOf(compressed([manyHeaders(15_000_000)])),
      delay: { afterMs: 600_000 },
    }
    const batch = encodeBundle({ ...noProducer, records: [record] })
    const request = encodeWriteRequest([{ topicId, partition: 0, batch, bundle: true }])
    return publish('$Q.1.write', joinChunks(request))
  })
  return (doors) => {
    const store = storing(doors)
    const list = overHttp(4, 'GET topics/heavy/delayed')(doors)
    return async () => [...(await store()), ...(await list())]
  }
}

const zones = Intl.supportedValuesOf('timeZone')
let schedules = 0
/** Every schedule differs from the one that it replaces, and from all others of its request. */
function cronRules(door: 'http' | 'otherHttp'): Load {
  return (doors) => () => {
    const body = (): Buffer => {
      const records = times(1000, (at) => {
        schedules += 1
        const cron = `${schedules % 59} ${schedules % 23} 29 2 *`
        return { timer: `t${at}`, cron, timeZone: zones[at % zones.length], value: '' }
      })
      return Buffer.from(JSON.stringify({ records }))
    }
    return Promise.all(
      times(2, () => askHttp(doors[door], doors.token, 'POST topics/heavy/records/batch', body())),
    )
  }
}

function subscriptions(count: number, pattern: (at: number) => string): Load {
  return ({ nats, rightlessToken }) => {
    const input = Buffer.from(times(count, (at) => `SUB ${pattern(at)} s${at}\r\n`).join(''))
    const asked = Buffer.concat([input, ...times(3, () => publish('$Q.1.clock'))])
    return () => converse(nats, rightlessToken, asked, 3)
  }
}

const batchPath = 'POST topics/heavy/records/batch'
const nestedBatch = (): string => `{"records":[{"valueJson":${nested(2 * mebibyte - 100)}}]}`
const headerLines = (count: number): string =>
  times(count, (at) => `h${at.toString(36)}:\r\n`).join('')

/** Each kind of request with the answers that it must get, which show that the node has done the expensive work. */
export const expensiveRequests: Readonly<
  Record<string, readonly [load: Load, ...answers: string[]]>
> = {
  'HTTP, nested JSON without a right': [
    overHttp(5, batchPath, nestedBatch, 'http', 'rightlessToken'),
    '403',
  ],
  'HTTP, nested JSON': [overHttp(5, batchPath, nestedBatch), '413'],
  'HTTP, many small objects': [
    overHttp(2, batchPath, () => `{"records":${shapes(150_000)}}`),
    '400',
  ],
  'HTTP, many headers': [
    overHttp(2, 'POST topics/heavy/records', () => `{"value":"","headers":${wide(120_000)}}`),
    '200',
  ],
  'HTTP, a wide filter': [
    overHttp(2, 'PUT groups/heavy-wide/topics/heavy', () => `{"filter":${wide(180_000)}}`),
    '400',
  ],
  'HTTP, many tiny records': [
    overHttp(40, batchPath, () =>
      JSON.stringify({
        records: times(1000, (at) => ({ value: '', key: `${at}`, delay: '1h', timer: `${at}` })),
      }),
    ),
    '200',
  ],
  'HTTP, cron rules': [cronRules('http'), '200'],
  'HTTP, cron rules that are forwarded': [cronRules('otherHttp'), '200'],
  'HTTP, metrics': [overHttp(200, 'GET /metrics'), '200'],
  'NATS, nested JSON without a right': [
    overNats(
      4,
      4,
      () => publish('$Q.1.session', `{"a":${nested(mebibyte - 100)}}`),
      'rightlessToken',
    ),
    'QUORATE_INVALID_REQUEST',
  ],
  'NATS, many small objects': [
    overNats(4, 2, () => publish('$Q.1.next.heavy-wide.missing', `{"a":${shapes(75_000)}}`)),
    'QUORATE_PERMISSION',
  ],
  'NATS, a wide object': [overNats(4, 2, () => publish('$Q.1.list', wide(90_000))), 'ok'],
  'NATS, many refused requests': [
    overNats(4, 10_000, () => publish('$Q.1.status'), 'rightlessToken'),
    'QUORATE_PERMISSION',
  ],
  'NATS, many requests that ask all nodes': [
    overNats(4, 200, () => publish('$Q.1.diagnose')),
    'ok',
  ],
  'NATS, many refused batches': [
    overNats(2, 1, (doors) => write(doors, 10_000, undefined), 'rightlessToken'),
    'ok',
  ],
  'NATS, many tiny batches': [
    overNats(2, 1, (doors) => write(doors, 11_000, encodeBatch([tiny], noProducer))),
    'ok',
  ],
  'NATS, many headers': [
    overNats(4, 100, () => publish('$Q.1.send.heavy', '', headerLines(1000))),
    'ok',
  ],
  'NATS, long patterns': [subscriptions(2000, (at) => `_INBOX.b.${at}${'.*'.repeat(2000)}`), 'ok'],
  'NATS, many subscriptions to one inbox': [subscriptions(99_999, () => '_INBOX.a'), 'ok'],
  'a compressed batch of many tiny records': [
    decoded(() => compressed(Array(200_000).fill(tiny))),
    '200',
    'ok',
  ],
  'a compressed batch of 63 MiB': [
    decoded(() => compressed(Array(70).fill({ ...tiny, key: new Uint8Array(0.9 * 1_024_000) }))),
    '200',
    'ok',
  ],
  'a compressed record with millions of headers': [
    decoded(() => compressed([manyHeaders(5_000_000)])),
    '200',
    'ok',
  ],
  'a record with many headers': [
    decoded(() => encodeBatch([manyHeaders(320_000)], noProducer)),
    '200',
    'ok',
  ],
  'searches through all of those records': [
    overHttp(20, 'GET topics/heavy/records?key=absent&from=earliest'),
    '200',
  ],
  'searches for text in those records': [
    overHttp(10, 'GET topics/heavy/records?contains=h&order=newest&maxValueBytes=0'),
    '200',
  ],
  'headers that a filter examines': [
    examined(64, { filter: { h: 'x' } }, 'receive', { waitMs: 1500 }),
    '200',
    'ok',
  ],
  'headers that a filter with many names examines': [
    examined(32, { filter: manyNames }, 'receive', { waitMs: 1500 }, () =>
      emptyHeaders(320_000, filterNames.slice(0, -1)),
    ),
    '200',
    'ok',
  ],
  'millions of headers and a filter with many values': [
    examined(1, { filter: manyValues }, 'receive', { waitMs: 1500 }, () =>
      emptyHeaders(15_000_000),
    ),
    '200',
    'ok',
  ],
  'headers that many selections with many values examine': [
    examined(
      2,
      {},
      'partitions/0/park',
      { headers: manyValues, dryRun: true },
      () => emptyHeaders(320_000),
      16,
    ),
    '200',
    'ok',
  ],
  'headers that a selection examines': [
    examined(64, {}, 'partitions/0/park', { headers: { h: 'x' } }),
    '200',
    'ok',
  ],
  'headers that are forwarded': [
    examined(4, {}, 'partitions/0/forward', { to: 'heavy-copy' }, () => emptyHeaders(320_000)),
    '200',
    'ok',
  ],
  'headers of dead letters': [deadLetters(8), '200', 'ok'],
  'headers of a delayed record': [delayedListings(), '200', 'ok'],
  'fabric, nested JSON': [
    overNats(1, 8, () => publish('$Q.1.list', `{"a":${nested(mebibyte - 100)}}`), 'fabric'),
    'ok',
  ],
  'fabric, many headers': [
    overNats(1, 8, () => publish('$Q.1.produce.heavy', '', headerLines(100_000)), 'fabric'),
    'QUORATE_INVALID_REQUEST',
  ],
  'fabric, many requests': [overNats(1, 10_000, () => publish('$Q.1.list'), 'fabric'), 'ok'],
}
