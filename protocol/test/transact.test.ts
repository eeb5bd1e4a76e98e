import fc from 'fast-check'
import { expect, test } from 'vitest'
import {
  type Chunks,
  chunksOf,
  deadlineOf,
  decodeBundle,
  decodeTransactReply,
  decodeTransactRequest,
  decodeWriteReply,
  decodeWriteRequest,
  encodeBundle,
  encodeTransactReply,
  encodeTransactRequest,
  encodeWriteReply,
  encodeWriteRequest,
  heldLimits,
  joinChunks,
  maxPayloadBytes,
  type TransactRequest,
  transactionId,
} from '../src/index.ts'

const id = '019b00000000ffeeddccbbaa99887766'
const home = { topicId: 2 ** 50, partition: 7 }
const batch = chunksOf(Uint8Array.of(1, 2, 3))
const request: TransactRequest = {
  ...home,
  operations: [
    { kind: 'hold', id, part: 1, parts: 2, batch, home },
    {
      kind: 'half',
      id,
      part: 0,
      parts: 1,
      batch,
      producerGroup: 'shop',
      sender: 'a',
      keyHashes: [0xffff_ffff],
    },
    {
      kind: 'commit',
      id,
      others: [home],
      batch,
      ack: { session: 's', member: 1, term: 2, token: 3, offset: 4 },
    },
    { kind: 'ask', id },
    { kind: 'release', id },
    { kind: 'drop', id },
    { kind: 'cancel', number: 9 },
    { kind: 'close' },
    { kind: 'check-delay', dueMs: 2 ** 42 },
    { kind: 'hold', id, part: 0, parts: 2, batch, home, delay: { dueMs: 9, timer: 'ü' } },
    { kind: 'hold', id, part: 1, parts: 2, batch, home, delay: { dueMs: 0 } },
  ],
}
const bundle = {
  producerId: 5,
  producerEpoch: 1,
  baseSequence: 2,
  records: [
    { batch, delay: { afterMs: 0 } },
    { batch, delay: { atMs: 9 }, idempotency: { key: id, payload: id } },
    { batch },
  ],
}

test('operations, bundles and their answers are read as they were written', () => {
  expect(decodeTransactRequest(encodeTransactRequest(request))).toEqual(request)
  const results = ['open', 'unknown', { error: 'QUORATE_HELD_FULL', detail: 'ü' }] as const
  const reply = { results, leader: { node: 'n1', address: 'a:1', term: 3 } }
  expect(decodeTransactReply(joinChunks(encodeTransactReply(reply)))).toEqual(reply)
  const [item] = decodeWriteRequest(
    encodeWriteRequest([{ ...home, bundle: true, batch: encodeBundle(bundle) }]),
  )
  expect(item!.bundle && decodeBundle(item!.batch)).toEqual(bundle)
  const receipts = [{ error: undefined, duplicate: true, offset: -1, number: 1, dueMs: 2 }]
  const written = [
    {
      ...home,
      offset: -1,
      duplicate: false,
      bundle: { receipts, retentionMs: -1, idempotencyWindowMs: 1 },
    },
  ]
  expect(decodeWriteReply(encodeWriteReply(written))).toEqual(written)
})

test.each<[string, Chunks, (bytes: Chunks) => unknown]>([
  ['transact request', encodeTransactRequest(request), decodeTransactRequest],
  ['bundle', encodeBundle(bundle), decodeBundle],
])(
  'a %s that is cut off is refused, and a changed one is read or refused by name',
  (_name, whole, decode) => {
    const bytes = joinChunks(whole)
    const outcome = (given: Uint8Array) => {
      try {
        return decode(chunksOf(given)) && 'read'
      } catch (error) {
        return (error as { code?: string }).code
      }
    }
    for (const at of bytes.keys()) {
      expect(outcome(bytes.subarray(0, at))).toBe('QUORATE_INVALID_REQUEST')
      expect(['read', 'QUORATE_INVALID_REQUEST']).toContain(outcome(bytes.with(at, ~bytes[at]!)))
    }
  },
)

test('the longest refusals of the most operations fit into a payload', () => {
  const results = new Array(heldLimits.operations).fill({
    error: 'QUORATE_INTERNAL',
    detail: '€'.repeat(2000),
  })
  expect(encodeTransactReply({ results }).byteLength).toBeLessThan(maxPayloadBytes)
})

test('an id says its deadline, whatever is drawn', () => {
  fc.assert(
    fc.property(fc.nat(2 ** 48 - 1), fc.nat(2 ** 32 - 1), (deadlineMs, drawn) => {
      const made = transactionId(deadlineMs, () => drawn)
      expect([made.length, deadlineOf(made)]).toEqual([32, deadlineMs])
    }),
  )
})
