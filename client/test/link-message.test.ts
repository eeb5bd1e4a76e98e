// A reply that arrives in several reads of a socket keeps its pieces until somebody needs them joined.
import { chunksOf } from '@quorate/protocol'
import { expect, test } from 'vitest'
import { linkMessage, payloadChunks } from '../src/transport/link.ts'

test('a message in several pieces gives them without a copy, and spreads like a plain object', () => {
  const chunks = chunksOf(Uint8Array.of(1), Uint8Array.of(2, 3))
  const message = linkMessage('reply', {}, chunks)
  expect(payloadChunks(message)).toBe(chunks)
  const copy = { ...message }
  expect(copy).toEqual({ subject: 'reply', headers: {}, payload: Uint8Array.of(1, 2, 3) })
  expect(payloadChunks(copy)).toEqual(chunksOf(copy.payload))
})
