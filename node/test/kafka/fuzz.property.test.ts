// Fuzzes the Kafka reader, and whole connections to a simulated node. For a longer search with other cases, run:
//   FUZZ_RUNS=100000 PROPERTY_SEED=7 npx vitest run node/test/kafka/fuzz

import { type Chunks, chunksOf, joinChunks, sliceChunks } from '@quorate/protocol'
import fc from 'fast-check'
import { expect, onTestFinished, test, vi } from 'vitest'
import { KafkaDoor } from '../../src/doors/kafka/listener.ts'
import type { WireLayout } from '../../src/doors/kafka/wire/fields.ts'
import { apiNames, type MessageType, messages } from '../../src/doors/kafka/wire/messages.ts'
import { readRequest, readResponse } from '../../src/doors/kafka/wire/reader.ts'
import { writeRequest, writeResponse } from '../../src/doors/kafka/wire/writer.ts'
import { finished } from '../../src/scheduling/steps.ts'
import { batchOf } from '../node/client.ts'
import { TestCluster } from '../node/cluster.ts'
import { DoorRig, fetchFrame, framed, frameOf, RawKafkaLink } from './door-rig.ts'

const numRuns = Number(process.env['FUZZ_RUNS'] ?? 1000)
const timeout = 60_000 + 50 * numRuns

const types: MessageType[] = apiNames.flatMap((api) => {
  const { min, max } = messages[api].versions
  return Array.from({ length: max - min + 1 }, (_, index) => ({ api, version: min + index }))
})

/** Small numbers and existing names are frequent, so that requests get past the first checks. */
const integer = (max: number) =>
  fc.oneof(fc.constantFrom(0, 0, 1, -1, 2, -2), fc.integer({ min: -max, max }))
const oddNames = [
  '',
  '$kafka',
  '__dlq.orders',
  '__proto__',
  'constructor',
  'retention.ms',
  'x'.repeat(300),
]
const scalars = {
  bool: fc.boolean(),
  int8: integer(127),
  int16: integer(0x7fff),
  int32: fc.oneof({ weight: 4, arbitrary: integer(0x7fffffff) }, fc.constant(2000)),
  int64: integer(Number.MAX_SAFE_INTEGER),
  float64: fc.oneof(fc.constant(2048), fc.double()),
  uuid: fc.oneof(
    fc.constant('0'.repeat(32)),
    fc.uuid().map((uuid) => uuid.replaceAll('-', '')),
  ),
  string: fc.oneof(
    { weight: 2, arbitrary: fc.constant('orders') },
    fc.constantFrom(...oddNames),
    fc.string({ unit: 'binary' }),
  ),
  bytes: fc.uint8Array(),
  records: fc
    .oneof(fc.constant(joinChunks(batchOf({ values: ['a', 'b'] }))), fc.uint8Array())
    .map((bytes) => chunksOf(bytes)),
}

function valuesOf(layout: WireLayout, version: number): fc.Arbitrary<unknown> {
  if (version < layout.firstVersion || version > layout.lastVersion)
    return fc.constant(layout.fallback)
  if (layout.isNullable)
    return fc.option(valuesOf({ ...layout, isNullable: false }, version), { freq: 2 })
  if (layout.kind === 'array') return fc.array(valuesOf(layout.item, version), { maxLength: 3 })
  if (layout.kind !== 'struct') return scalars[layout.kind]
  return fc.record(
    Object.fromEntries(layout.members.map((member) => [member.name, valuesOf(member, version)])),
  )
}

const bodiesOf = ({ api, version }: MessageType, side: 'request' | 'response') =>
  valuesOf(messages[api][side].layout, version) as fc.Arbitrary<never>

/** Removes a frame's length after checking it, and cuts the rest into two pieces. */
function received(frame: Chunks, cut: number): Chunks {
  expect(Buffer.from(joinChunks(frame)).readInt32BE()).toBe(frame.byteLength - 4)
  const bytes = joinChunks(sliceChunks(frame, 4))
  return chunksOf(bytes.subarray(0, cut % bytes.length), bytes.subarray(cut % bytes.length))
}

/** Shows a message, regardless of how its records are cut into pieces. */
const textOf = (message: unknown) =>
  JSON.stringify(message, (_name, value) => (value?.pieces ? joinChunks(value).join() : value))

const insertions = fc.oneof(
  fc.array(fc.nat(255), { maxLength: 4 }),
  fc.constantFrom([0x7f, 0xff, 0xff, 0xff], [0x80, 0, 0, 0], [0xff, 0xff, 0xff, 0xff, 0x7f]),
)
const edits = fc.tuple(fc.nat(), fc.constantFrom(0, 1, 2, 4, Infinity), insertions)

/** Requests without their length, in which up to `editsMax` runs of bytes are replaced. */
function requests(editsMax: number) {
  const valid = types.map((type) => fc.tuple(fc.constant(type), bodiesOf(type, 'request')))
  return fc
    .tuple(fc.oneof(...valid), fc.array(edits, { maxLength: editsMax }))
    .map(([[type, body], changes]) => {
      const bytes = [...frameOf(type.api, type.version, body).subarray(4)]
      for (const [at, removed, added] of changes) bytes.splice(at % bytes.length, removed, ...added)
      return { type, bytes: Uint8Array.from(bytes) }
    })
}

test('every version of every message is read as it was written', { timeout }, () => {
  for (const type of types) {
    const cases = fc.tuple(
      bodiesOf(type, 'request'),
      bodiesOf(type, 'response'),
      fc.integer(),
      fc.nat(),
    )
    const property = fc.property(cases, ([request, response, correlationId, cut]) => {
      const asked = received(writeRequest(type, { correlationId, clientId: 'é' }, request), cut)
      expect(textOf(readRequest(type, asked))).toBe(textOf({ clientId: 'é', body: request }))
      const answered = received(finished(writeResponse(type, correlationId, response)), cut)
      expect(textOf(readResponse(type, answered))).toBe(textOf({ correlationId, body: response }))
    })
    fc.assert(property, { numRuns: Math.ceil(numRuns / types.length) })
  }
})

test('a damaged request is refused as invalid, or gives a value that is proportional to its size', {
  timeout,
}, () => {
  const property = fc.property(requests(3), ({ type, bytes }) => {
    let request: unknown
    try {
      request = readRequest(type, chunksOf(bytes))
    } catch (error) {
      expect(error).toMatchObject({ code: 'QUORATE_INVALID_REQUEST' })
      return
    }
    expect(textOf(request).length).toBeLessThan(30 * bytes.length)
  })
  fc.assert(property, { numRuns: 2 * numRuns })
})

test('no SASL exchange without the password reaches an adapter of a locked node', {
  timeout,
}, () => {
  const parts = ['n,,n=ada,r=x', 'c=biws,r=xkey', ',p=', ',', '\0', '\0ada\0', 'A'.repeat(43)]
  const token = fc.array(
    fc.oneof({ weight: 5, arbitrary: fc.constantFrom(...parts) }, scalars.string),
    { maxLength: 3 },
  )
  const mechanisms = fc.constantFrom('PLAIN', 'SCRAM-SHA-256', 'SCRAM-SHA-512')
  const property = fc.property(
    mechanisms,
    fc.nat(1),
    fc.array(token, { maxLength: 3 }),
    (mechanism, version, tokens) => {
      const rig = new DoorRig('locked')
      const frames = tokens
        .map((each) => Buffer.from(each.join('')))
        .map((authBytes) =>
          version === 0 ? framed(authBytes) : frameOf('SaslAuthenticate', 2, { authBytes }),
        )
      rig.connect().send(frameOf('SaslHandshake', version, { mechanism }), ...frames, fetchFrame(0))
      rig.pass(6000)
      expect([
        rig.started,
        rig.door.connections,
        rig.access.logged('door.connection-failed'),
      ]).toEqual([[], 0, []])
    },
  )
  fc.assert(property, { numRuns: Math.ceil(numRuns / 4) })
})

test('odd and damaged requests end at most their own connection, and leave no memory reserved', {
  timeout,
}, () => {
  const opened = vi.spyOn(KafkaDoor.prototype, 'open')
  onTestFinished(() => opened.mockRestore())
  const connections = fc.array(fc.oneof({ weight: 3, arbitrary: requests(0) }, requests(2)), {
    minLength: 1,
    maxLength: 3,
  })
  const property = fc.property(fc.array(connections, { minLength: 60, maxLength: 60 }), (all) => {
    opened.mockClear()
    const cluster = TestCluster.ready('kafka-fuzz', 1, { kafka: true })
    const door = opened.mock.contexts[0] as KafkaDoor
    cluster.client('n1').call('create', 'orders', { partitions: 2, replicas: 1 })
    const bystander = new RawKafkaLink(cluster)
    expect(bystander.isAnswered(frameOf('FindCoordinator', 0, { key: 'orders' }))).toBe(true)
    for (const frames of all) {
      const { link } = new RawKafkaLink(cluster)
      for (const { bytes } of frames) link.write(framed(bytes))
      cluster.pass(50)
      link.end()
    }
    cluster.until('only the bystander is connected', () => door.connections === 1, 32_000)
    expect(bystander.isAnswered(frameOf('Metadata', 12, {}))).toBe(true)
    expect([cluster.defects, door.context.budget.usedBytes, door.context.unsentBytes]).toEqual([
      [],
      0,
      0,
    ])
  })
  fc.assert(property, { numRuns: Math.ceil(numRuns / 200), endOnFailure: true })
})
