import { expect, test, vi } from 'vitest'
import { senderOf } from './support/sender.ts'

test('a transaction commits although every disk write takes longer than the write timeout', () => {
  const sender = senderOf()
  const { disk } = sender.wire.world.node('n1')
  disk.slow(6000)
  // A slow disk draws its delays at random. This one always draws the longest.
  const draw = disk.random.integer.bind(disk.random)
  vi.spyOn(disk.random, 'integer').mockImplementation((purpose, bound) =>
    purpose === 'n1/slow' ? bound - 1 : draw(purpose, bound),
  )
  sender.begin('slow', 60_000)
  sender.wire.until(() => sender.ends.has('slow'), 90_000)
  expect(sender.end('slow')).toMatch(/^(committed|releasing)$/)
})

test('the wait for a reply doubles after each timeout, up to 20 seconds', () => {
  const sender = senderOf()
  const waitsMs: number[] = []
  for (const link of sender.links) {
    const request = link.request.bind(link)
    link.request = (subject, payload, timeoutMs, done) => {
      if (!subject.endsWith('.transact') || waitsMs.push(timeoutMs) > 4)
        request(subject, payload, timeoutMs, done)
      else sender.core.environment.host.nextTurn(() => done('timeout', undefined))
    }
  }
  sender.begin('late', 60_000)
  expect(sender.end('late')).toBe('committed')
  // The last request is the commit, which is a new operation.
  expect(waitsMs).toEqual([5000, 10_000, 20_000, 20_000, 20_000, 5000])
})
