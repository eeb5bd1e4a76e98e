// Real nodes and commands meet the records that only Kafka producers write, and small batches that inflate to 60 MiB.
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { existsSync, readFileSync, statSync } from 'node:fs'
import { createConnection } from 'node:net'
import { join } from 'node:path'
import zlib from 'node:zlib'
import { type Client, connect, topic } from '@quorate/client'
import { readResponse } from '@quorate/node/doors/kafka/wire/reader'
import { writeRequest } from '@quorate/node/doors/kafka/wire/writer'
import { batchHeaderBytes, chunksOf, encodeBatch } from '@quorate/protocol'
import { EncodedHeaders, noProducer } from '@quorate/protocol/private'
import { afterAll, beforeAll, expect, test } from 'vitest'
import { kafkaBatch, withAttributes, withRecords } from '../../../../node/test/kafka/batches.ts'
import { Bench, type Dev, type Ended, until } from '../../process/command-line.ts'

const mib = 1024 * 1024
const bench = new Bench()
let dev: Dev
let client: Client
beforeAll(async () => {
  dev = await bench.dev(['--nodes', '1', '--kafka', '0'])
  client = await connect(dev.server)
})
afterAll(async () => {
  await client.close()
  dev.started.signal('SIGTERM')
  await dev.started.ended
  await bench.clear()
})

/** Runs a line of bash, in which `q` is the command with a heap of 512 MiB. */
async function shell(line: string): Promise<Ended> {
  const q = `q() { ${process.execPath} --max-old-space-size=512 ${bench.script} "$@" --server ${dev.server}; }`
  const ended = await bench.startCommand(['bash', '-c', `set -o pipefail; ${q}; ${line}`]).ended
  expect(ended.exitCode, ended.stderr).toBe(0)
  return ended
}

/** Creates a topic, and sends the batches over one Kafka connection without waiting for the responses in between. */
async function produce(name: string, batches: readonly Uint8Array[], options = {}) {
  await client.admin.createTopic(name, { partitions: 1, ...options })
  await client.admin.offsets(name, { at: 'latest' })
  const [host, port] = dev.file.nodes[0]!.kafka!.split(':')
  const socket = createConnection(Number(port), host!)
  await once(socket, 'connect')
  const kind = { api: 'Produce', version: 9 } as const
  for (const [correlationId, batch] of batches.entries()) {
    const topicData = [{ name, partitionData: [{ index: 0, records: chunksOf(batch) }] }]
    const body = { acks: -1, timeoutMs: 60_000, topicData }
    socket.write(
      Buffer.concat(writeRequest(kind, { correlationId, clientId: 'test' }, body).pieces),
    )
  }
  const results: (number | string)[] = []
  let input = Buffer.alloc(0)
  for await (const chunk of socket) {
    input = Buffer.concat([input, chunk])
    while (input.length >= 4 && input.length >= 4 + input.readInt32BE(0)) {
      const end = 4 + input.readInt32BE(0)
      const { responses } = readResponse(kind, chunksOf(input.subarray(4, end))).body
      const { errorCode, baseOffset } = responses[0]!.partitionResponses[0]!
      results.push(errorCode === 0 ? baseOffset : `error ${errorCode}`)
      input = input.subarray(end)
    }
    if (results.length === batches.length) break
  }
  return results
}

function at(timestampMs: number, batch: Uint8Array): Uint8Array {
  const changed = Buffer.from(batch)
  changed.writeBigInt64BE(BigInt(timestampMs), 27)
  return withAttributes(new Uint8Array(changed), batch[22]!)
}

function zstdBatch(value: Uint8Array): Uint8Array {
  const batch = kafkaBatch([{ value }])
  return withRecords(batch, zlib.zstdCompressSync(batch.subarray(batchHeaderBytes)), 4)
}

/** Exports a topic, loads it into a second one, and expects the export of that to be the same. Returns its lines. */
async function roundTrip(name: string): Promise<string> {
  await client.admin.createTopic(`${name}2`, { partitions: 1 })
  const [first, second] = [name, `${name}2`].map((each) => join(bench.folder, each))
  await shell(`q consume ${name} -o jsonl | tee ${first} | q produce ${name}2 --input jsonl`)
  await shell(
    `q consume ${name}2 -o jsonl | sed 's/${name}2/${name}/' > ${second}; cmp ${first} ${second}`,
  )
  return first!
}

test('a later request does not overtake a batch that is checked in the background', async () => {
  const large = Array(6).fill({ value: new Uint8Array(500_000) })
  const small = [{ value: 'a' }]
  const batches = [
    kafkaBatch(large, 'gzip'),
    kafkaBatch(small),
    kafkaBatch(large, 'lz4', 5),
    kafkaBatch(small, 'zstd'),
  ]
  expect(await produce('ordered', batches)).toEqual([0, 6, 'error 87', 7])
})

test('an export of whatever a Kafka producer can write loads without a change', async () => {
  const binary = Uint8Array.of(0xff)
  const headerLists = [
    [
      ['twice', 'a'],
      ['other', binary],
      ['twice', 'b'],
    ],
    [
      ['none', null],
      ['empty', ''],
    ],
    [
      ['b', '1'],
      ['7', '2'],
      ['__proto__', '3'],
    ],
    [
      [binary, 'a'],
      [Uint8Array.of(0xfe), 'b'],
    ],
    [['marked', '\ufeffa']],
  ] as const
  const timestamps = [0, -5, Number.MAX_SAFE_INTEGER, Number.MIN_SAFE_INTEGER, 8.64e15, -1e14]
  const batches = [
    kafkaBatch([
      { value: null },
      { key: '', value: null },
      { key: binary, value: '' },
      { value: '\ufeff' },
    ]),
    kafkaBatch(headerLists.map((headers) => ({ value: 'v', headers }))),
    ...timestamps.map((timestampMs) => at(timestampMs, kafkaBatch([{ value: 'timed' }]))),
    kafkaBatch([{ value: randomBytes(900_000) }]),
    kafkaBatch([{ value: 'x'.repeat(1_200_000) }], 'gzip'),
  ]
  await produce('odd', batches)
  const lines = readFileSync(await roundTrip('odd'), 'utf8')
    .trimEnd()
    .split('\n')
    .map((line) => JSON.parse(line))
  expect(lines[0]).toMatchObject({ timestamp: '1969-12-31T23:59:59.999Z', key: null, value: null })
  expect(lines[11].timestamp).toBe(Number.MAX_SAFE_INTEGER)
  expect(lines[7].headerList).toEqual([
    { keyBase64: '/w==', value: 'a' },
    { keyBase64: '/g==', value: 'b' },
  ])
  const [original, loaded] = await Promise.all(
    ['odd', 'odd2'].map(async (name) => {
      const all: unknown[] = []
      for await (const { keyBytes, value, rawHeaders, timestamp } of client.stream(
        topic(name, { codec: 'bytes' }),
        { until: 'end' },
      ))
        all.push([keyBytes, value && Buffer.from(value).toString('base64'), rawHeaders, timestamp])
      return all
    }),
  )
  expect(loaded).toEqual(original)
  expect(loaded).toHaveLength(17)
}, 120_000)

test('the commands print and load 8 million headers and 60 MiB of one record on a heap of 512 MiB', async () => {
  const headers = [new EncodedHeaders(new Uint8Array(16_000_000), 8_000_000)]
  const record = { key: null, value: Buffer.from('crowded'), timestampMs: 0, headers }
  const crowded = encodeBatch([record], { ...noProducer, compression: 'zstd' })
  expect(await produce('crowded', [crowded, zstdBatch(new Uint8Array(60 * mib))])).toEqual([0, 1])
  expect((await shell('q consume crowded --contains crowded')).stdout).toBe('crowded\n')
  expect(statSync(await roundTrip('crowded')).size).toBeLessThan(110 * mib)
}, 240_000)

test('twenty batches that inflate to 60 MiB each take a bounded amount of the memory of a node with a group', async ({
  skip,
}) => {
  const status = `/proc/${dev.file.nodes[0]!.pid}/status`
  skip(!existsSync(status), 'This system has no /proc. Run the tests on Linux.')
  const mibOf = (name: string): number =>
    Number(new RegExp(`${name}:\\s*(\\d+)`).exec(readFileSync(status, 'utf8'))![1]) / 1024
  await produce('inflating', Array(20).fill(zstdBatch(new Uint8Array(60 * mib))))
  const consumer = await client.consume(
    topic('inflating', { codec: 'bytes' }),
    { group: 'g' },
    () => {},
  )
  await until(
    'all are dead letters',
    async () => (await client.admin.listDeadLetters('g')).length === 20,
  )
  await consumer.close()
  expect(mibOf('VmHWM')).toBeLessThan(450)
}, 240_000)

test('--from -3 prints three records of a topic whose offsets have gaps', async () => {
  const expired = { value: 'expired', headers: [['q-expires-at', '1']] } as const
  const records = ['a', 'b', 'c', 'd'].flatMap((value) => [{ value }, ...Array(20).fill(expired)])
  await produce('gaps', [kafkaBatch(records)])
  expect((await shell('q consume gaps --from -3')).stdout).toBe('b\nc\nd\n')
}, 60_000)

test('a group that prints into a pipe says what it has acknowledged, and how to print that again', async () => {
  await produce('piped', [kafkaBatch([{ value: 'a' }, { value: 'b' }, { value: 'c' }])])
  const limited = await shell('q consume piped --group p --max 1 | cat')
  expect([limited.stdout, limited.stderr]).toEqual(['a\n', ''])
  const { stdout, stderr } = await shell('q consume piped --group p --yes | sed -n 1p')
  expect(stdout).toBe('b\n')
  expect(stderr).toContain('acknowledged 2 records for p')
  expect(stderr).toContain('quorate consume piped --partition 0 --from 1')
}, 60_000)
