// Validates and decodes the batches of Kafka producers. producer-batches.json has one batch for each client and
// compression, as a node stored it. Its key is its name, and its value is long enough for several blocks.
import { readFileSync } from 'node:fs'
import {
  batchHeaderBytes,
  chunksOf,
  decodeBatch,
  encodeBatch,
  letterBatchFields,
  validateBatch,
} from '@quorate/protocol'
import { maxKafkaBatchBytes, validateKafkaBatch } from '@quorate/protocol/private'
import { expect, test } from 'vitest'
import { kafkaBatch, valueFilling, withAttributes } from './batches.ts'

const file = new URL('producer-batches.json', import.meta.url)
const stored = Object.entries<string>(JSON.parse(readFileSync(file, 'utf8')))
const orders = Array.from({ length: 20 }, (_, at) => `order ${at * at};`).join('')
const text = (bytes: Uint8Array | null): string => Buffer.from(bytes!).toString()

test.each(stored)('a batch of %s is accepted and decoded', (name, base64) => {
  const batch = chunksOf(Buffer.from(base64, 'base64'))
  expect(validateKafkaBatch(batch).compression).toBe(name.split(' ').at(-1))
  expect(decodeBatch(batch).map(({ key, value }) => [text(key), text(value)])).toEqual([
    [name, `${orders.padEnd(66_000, 'x')}order 1;order 4;`],
  ])
})

test("only a Kafka producer's batch may have Kafka's maximum size", () => {
  const ofSize = (bytes: number) => chunksOf(kafkaBatch([{ value: valueFilling(bytes) }]))
  expect(validateKafkaBatch(ofSize(maxKafkaBatchBytes)).byteLength).toBe(1_048_588)
  expect(() => validateKafkaBatch(ofSize(maxKafkaBatchBytes + 1))).toThrow('the limit is 1048588')
  expect(() => validateBatch(ofSize(maxKafkaBatchBytes))).toThrow('the limit is 983040')
})

test.each([
  [8, 'log append time'],
  [16, 'transactional'],
  [32, 'control'],
])('the attribute %i is refused as "%s"', (bit, name) => {
  const batch = withAttributes(kafkaBatch([{ value: 'a' }]), bit)
  expect(() => validateKafkaBatch(chunksOf(batch))).toThrow(`(${name})`)
})

// Each row overwrites one varint of the first record. A varint stores twice its value.
test.each([
  ['length', 0, 'record 0 is not as long as it says'],
  ['offset delta', 3, 'record 0 has another offset delta'],
  ['value length', 5, 'field of 50 bytes'],
])(
  'a record with a wrong %s is refused, wherever its batch is split',
  (_field, position, reason) => {
    const valid = kafkaBatch([{ value: 'a' }, { value: 'b', headers: [['h', null]] }])
    const invalid = withAttributes(valid.with(batchHeaderBytes + position, 100), 0)
    for (let at = 1; at <= valid.length; at += 1) {
      const validate = (batch: Uint8Array) =>
        validateKafkaBatch(chunksOf(batch.subarray(0, at), batch.subarray(at)))
      expect(validate(valid).recordCount).toBe(2)
      expect(() => validate(invalid)).toThrow(reason)
    }
  },
)

test('a Kafka producer cannot write dead letters', () => {
  const batch = encodeBatch([{ key: null, value: null, timestampMs: 0 }], letterBatchFields)
  expect(() => validateKafkaBatch(chunksOf(batch))).toThrow('only nodes')
})
