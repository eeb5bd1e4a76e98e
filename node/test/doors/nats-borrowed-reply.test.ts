// A reply to `backup-recent`, `backup-read` or `fetch` can point into a buffer that the node reuses. The NATS door must
// therefore release that buffer only after the reply has been sent.
import { chunksOf } from '@quorate/protocol'
import { expect, test, vi } from 'vitest'
import { TimeShares } from '../../src/scheduling/time-shares.ts'
import { MemoryDoor } from './memory-door.ts'

function setUp() {
  const watches: (() => boolean)[] = []
  const door = new MemoryDoor({
    api(request) {
      watches.push(request.caller.hasSentAll!)
      request.respond({ payload: chunksOf(new Uint8Array(1000).fill(0x78)) })
    },
  })
  const link = door.client()
  link.say('SUB inbox 1\r\n')
  const ask = (verb = 'backup-recent') => link.say(`PUB $Q.1.${verb} inbox 0\r\n\r\n`)
  return { door, link, ask, areSent: () => watches.map((isSent) => isSent()) }
}

test('a reply counts as sent once its last byte has left', () => {
  const { link, ask, areSent } = setUp()
  link.stuck = true
  ask()
  expect(areSent()).toEqual([false])
  link.backlogBytes = 1
  expect(areSent()).toEqual([false])
  link.backlogBytes = 0
  expect(areSent()).toEqual([true])
})

test('a reply counts as unsent while it waits behind the deliveries to many subscriptions', () => {
  const { door, link, ask, areSent } = setUp()
  for (let id = 2; id < 5000; id += 1) link.say(`SUB inbox ${id}\r\n`)
  link.heard()
  // The turn's time is used up as soon as the first delivery has been written.
  const written = link.pieces.length
  const isSpent = vi.spyOn(TimeShares.prototype, 'isSpent', 'get')
  isSpent.mockImplementation(() => link.pieces.length > written)
  ask()
  isSpent.mockRestore()
  expect(areSent()).toEqual([false])
  door.pass(1000)
  expect(areSent()).toEqual([true])
})

test('the reply reaches no other subscriber of an open node, unlike other replies', () => {
  const { door, link, ask } = setUp()
  const other = door.client()
  other.say('SUB inbox 1\r\n')
  ask()
  expect([link.heard().includes('xxx'), other.heard()]).toEqual([true, ''])
  ask('backup-read')
  expect(other.heard()).toContain('xxx')
})

/** Returns a door that answers from its reusable buffers, and a function that tells in which of them a reply was. */
function setUpReads() {
  const buffers: ArrayBufferLike[] = []
  const door = new MemoryDoor({
    api(request) {
      const bytes = request.caller.allocateReply!(600_000)
      buffers.push(bytes.buffer)
      request.respond({ payload: chunksOf(bytes) })
    },
  })
  const link = door.client()
  link.say('SUB inbox 1\r\n')
  const bufferOfRead = (): number => {
    link.say('PUB $Q.1.backup-read inbox 0\r\n\r\n')
    return buffers.indexOf(buffers.at(-1)!)
  }
  return { door, link, bufferOfRead }
}

test('the buffer of a large read is reused only after its reply has been sent', () => {
  const { link, bufferOfRead } = setUpReads()
  expect([bufferOfRead(), bufferOfRead()]).toEqual([0, 0])
  link.stuck = true
  expect([bufferOfRead(), bufferOfRead()]).toEqual([0, 3])
  link.backlogBytes = 0
  expect([bufferOfRead(), bufferOfRead()]).toEqual([3, 0])
})

test.each(['SUB inbox 1', 'SUB > 1', 'SUB inbox workers 1', 'SUB inbox 1\r\nUNSUB 1 1'])(
  'the buffer of a reply is not reused if another connection has got it after %j',
  (subscription) => {
    const { door, bufferOfRead } = setUpReads()
    const other = door.client()
    other.say(`${subscription}\r\n`)
    other.stuck = true
    expect([bufferOfRead(), bufferOfRead()]).toEqual([0, 1])
  },
)
