// The order and the pace in which a node reads old entries for its peers.
import { noProbe } from '@quorate/actors'
import { Simulation } from '@quorate/actors/testing'
import { expect, test } from 'vitest'
import {
  CatchUpQueue,
  catchUpBytesMax,
  catchUpWaitMsMax,
} from '../../src/replication/catch-up-queue.ts'

const bytesMax = catchUpBytesMax / 2

function newQueue() {
  const simulation = new Simulation('catch-up')
  const queuedBytes = { n2: 0, n3: 0 }
  const queue = new CatchUpQueue(
    simulation.host('n1'),
    (node) => queuedBytes[node as 'n2' | 'n3'],
    noProbe,
  )
  const started = new Map()
  const add = (name: string, lagEntries = 1, node = 'n2') =>
    queue.add(node, { lagEntries, bytesMax, start: (done) => started.set(name, done) })
  const pass = (ms: number) => simulation.runUntil(simulation.nowMs + ms)
  return { queue, queuedBytes, started, add, pass, names: () => [...started.keys()] }
}

test('reads wait for earlier ones to the same node, and the least lagging goes first', () => {
  const { started, add, names } = newQueue()
  for (const [name, lag] of Object.entries({ a: 9, b: 9, far: 9, near: 2, later: 2 }))
    add(name, lag)
  add('withdrawn')()
  add('other node', 9, 'n3')
  expect(names()).toEqual(['a', 'b', 'other node'])
  for (const name of ['a', 'b', 'near']) started.get(name)(0)
  expect(names().slice(3)).toEqual(['near', 'later', 'far'])
})

test('entries count while they are on their way to the link, and while they are in its queue', () => {
  const { queuedBytes, started, add, pass, names } = newQueue()
  for (const name of ['a', 'b', 'c']) add(name)
  for (const name of ['a', 'b']) started.get(name)(bytesMax)
  queuedBytes.n2 = catchUpBytesMax
  pass(50)
  expect(names()).toEqual(['a', 'b'])
  queuedBytes.n2 -= 1
  pass(10)
  expect(names()).toEqual(['a', 'b', 'c'])
})

test('a link that is always busy still gets one read at a time', () => {
  const { queuedBytes, add, pass, names } = newQueue()
  queuedBytes.n2 = 2 * catchUpBytesMax
  for (const name of ['a', 'b', 'c']) add(name)
  pass(2.5 * catchUpWaitMsMax)
  expect(names()).toEqual(['a', 'b'])
})

test('thousands of small reads from memory end without a wait', () => {
  const { queue, started, add } = newQueue()
  for (const name of ['a', 'b']) add(name)
  let ended = 0
  const start = (done: (sizeBytes: number) => void) => {
    ended += 1
    done(100)
  }
  for (let count = 0; count < 5000; count += 1) queue.add('n2', { lagEntries: 1, bytesMax, start })
  started.get('a')(0)
  expect(ended).toBe(5000)
})
