import fc from 'fast-check'
import { expect, test } from 'vitest'
import {
  batchHeaderBytes,
  type Chunks,
  chunksOf,
  decodeBatch,
  decodeSettleReply,
  decodeTakeReply,
  decodeTakeRequest,
  encodeBatch,
  encodeSettleReply,
  encodeSettleRequest,
  encodeTakeRequest,
  joinChunks,
  keptError,
  murmur2,
  QuorateError,
  type RecordInput,
  rateStepMs,
  SettleRequestReader,
  sliceChunks,
  stampBatch,
  TakeReplyWriter,
  WalkedBatch,
} from '../src/index.ts'
import { expiryHeader, neverMs } from '../src/records/expiry.ts'
import { sealBatch } from '../src/records/record-batch.ts'

const noProducer = { producerId: -1, producerEpoch: -1, baseSequence: -1 }
const field = fc.option(fc.uint8Array())
const headers = fc.array(fc.record({ key: fc.string(), value: field }), { maxLength: 2 })
const records = fc.array(fc.record({ key: field, value: field, headers, timestampMs: fc.nat() }), {
  minLength: 1,
})
const run = { member: 3, partition: 2, term: 7, token: 2 ** 40 }
const head = { session: 's', sequence: 9, credits: [{ member: 3, records: 8, bytes: 99, run: 2 }] }

function isRefused(read: () => unknown): boolean {
  try {
    read()
    return false
  } catch (error) {
    if (error instanceof QuorateError) return true
    throw error
  }
}

test('any records of a batch, in any order, arrive as a reader of the batch sees them', () => {
  fc.assert(
    fc.property(
      records,
      fc.constantFrom('none', 'gzip'),
      fc.array(fc.nat()),
      (given, compression, picks) => {
        const batch = stampBatch(
          chunksOf(encodeBatch(given, { ...noProducer, compression })),
          500,
          7,
        )
        const [walked, writer] = [new WalkedBatch(batch), new TakeReplyWriter()]
        const expected = picks.map((pick) => {
          const record = decodeBatch(batch)[pick % given.length]!
          const keyHash = record.key === null ? undefined : murmur2(record.key)
          expect(walked.keyHashOf(record.offset)).toBe(keyHash ?? 0)
          const fields = {
            ...run,
            attempt: pick,
            keyHash,
            last: pick % 2 === 0,
            isolated: pick % 3 === 0,
            dedicated: pick % 5 === 0,
          }
          writer.add(fields, walked, record.offset)
          return { ...fields, record, byteLength: walked.byteLengthOf(record.offset) }
        })
        expect(decodeTakeReply(joinChunks(writer.finish(4, [run])))).toEqual({
          answer: 4,
          ended: [run],
          records: expected,
        })
      },
    ),
  )
})

function takeReplyOf(given: readonly RecordInput[]): Uint8Array {
  const walked = new WalkedBatch(chunksOf(encodeBatch(given, noProducer)))
  const writer = new TakeReplyWriter()
  const fields = { ...run, attempt: 1, keyHash: 5, last: false, isolated: false }
  for (const offset of given.keys()) writer.add(fields, walked, offset)
  return joinChunks(writer.finish(4, [run]))
}

test('the expiry of a stored record is that of its last expiry header with a value', () => {
  const given = [[], ['5'], ['5', '7'], ['5', null], ['5', 'soon'], [null], []].map((values) => ({
    key: null,
    value: null,
    timestampMs: 0,
    headers: values.map((text) => ({
      key: expiryHeader,
      value: text === null ? null : Buffer.from(text),
    })),
  }))
  const walked = new WalkedBatch(chunksOf(encodeBatch(given, noProducer)))
  const expiries = given.map((_, offset) => walked.expiryOf(offset))
  expect(expiries).toEqual([neverMs, 5, 7, 5, neverMs, neverMs, neverMs])
})

function cutAt(bytes: Uint8Array, positions: readonly number[]): Chunks {
  const ends = [...positions.toSorted((one, other) => one - other), bytes.length]
  return chunksOf(...ends.map((end, index) => bytes.slice(ends[index - 1] ?? 0, end)))
}

test('a reply to take reads the same wherever it is split, also if it is damaged or cut off', () => {
  const outcomeOf = (reply: Chunks | Uint8Array) =>
    isRefused(() => decodeTakeReply(reply)) ? 'refused' : decodeTakeReply(reply)
  fc.assert(
    fc.property(records, fc.array(fc.nat()), fc.nat(), fc.nat(255), (given, cuts, at, byte) => {
      const reply = takeReplyOf(given)
      const positions = cuts.map((cut) => cut % (reply.length + 1))
      const whole = decodeTakeReply(reply)
      expect(decodeTakeReply(cutAt(reply, positions))).toEqual(whole)
      expect(decodeTakeReply(cutAt(reply, [...reply.keys()]))).toEqual(whole)
      expect(outcomeOf(sliceChunks(cutAt(reply, positions), 0, at % reply.length))).toBe('refused')
      expect(outcomeOf(chunksOf(reply, Uint8Array.of(byte)))).toBe('refused')
      const damaged = reply.with(at % reply.length, byte)
      expect(outcomeOf(cutAt(damaged, positions))).toEqual(outcomeOf(damaged))
    }),
  )
})

test('only the record that spans two pieces of a reply to take is copied', () => {
  const record = { key: null, value: new Uint8Array(1000), timestampMs: 0 }
  const reply = cutAt(takeReplyOf([record, record, record]), [1500])
  const buffers = reply.pieces.map(({ buffer }) => buffer)
  const { records } = decodeTakeReply(reply)
  expect(records.map(({ record }) => buffers.indexOf(record.value!.buffer))).toEqual([0, -1, 1])
})

test('a leader lets through exactly the batches that a member can read', () => {
  fc.assert(
    fc.property(records, fc.nat(), fc.nat(255), (given, at, byte) => {
      const batch = encodeBatch(given, noProducer)
      batch[batchHeaderBytes + (at % (batch.length - batchHeaderBytes))] = byte
      sealBatch(batch)
      expect(isRefused(() => new WalkedBatch(chunksOf(batch)))).toBe(
        isRefused(() => decodeBatch(batch)),
      )
    }),
    { numRuns: 1000 },
  )
})

test('requests are read as they were written, and refused when they are cut off', () => {
  const take = { ...head, received: 5, waitMs: 100 }
  expect(decodeTakeRequest(chunksOf(encodeTakeRequest(take)))).toEqual(take)
  expect(() => decodeTakeRequest(chunksOf(encodeTakeRequest(take).slice(0, -1)))).toThrow('cut off')
  const settlements = [
    { ...run, offset: 1, kind: 'fail', afterMs: 0, error: 'größe' },
    { ...run, offset: 2, kind: 'ack', afterMs: undefined, error: undefined },
  ] as const
  const bytes = encodeSettleRequest(head, settlements)
  const reader = new SettleRequestReader(chunksOf(bytes))
  for (const each of settlements) expect(reader.next() && { ...reader }).toEqual({ head, ...each })
  expect(reader.next()).toBe(false)
  expect(() => new SettleRequestReader(chunksOf(bytes.slice(0, -1)))).toThrow('cut off')
  const reply = { answers: 3, results: ['lost', 'done', 'retry'] } as const
  expect(decodeSettleReply(joinChunks(encodeSettleReply(reply)))).toEqual(reply)
})

test('an error is cut to 512 bytes of whole characters', () => {
  expect(keptError(`a${'😀'.repeat(200)}`)).toBe(`a${'😀'.repeat(127)}`)
})

test('a rate is a number above 0 for each second, minute or hour', () => {
  expect(['200/s', '0.5/m', '3600/h'].map(rateStepMs)).toEqual([5, 120_000, 1000])
  expect(['0/s', '-1/s', '5', '5/d', ''].filter((rate) => rateStepMs(rate) !== undefined)).toEqual(
    [],
  )
})

test('a member decodes the many headers of a prefetched record only when they are read', () => {
  const headers = Array.from({ length: 300 }, (_, at) => ({ key: `h${at}`, value: null }))
  const given = [headers, []].map((each) => ({
    key: null,
    value: null,
    timestampMs: 0,
    headers: each,
  }))
  const [many, none] = decodeTakeReply(takeReplyOf(given)).records.map(({ record }) => record)
  expect(Object.getOwnPropertyDescriptor(many, 'headers')).not.toHaveProperty('value')
  expect([many, none]).toMatchObject([
    { offset: 0, headers },
    { offset: 1, headers: [] },
  ])
})
