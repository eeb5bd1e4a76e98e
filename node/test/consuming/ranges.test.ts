// How a backlog of unordered records is leased in ranges.
import type { Lease } from '@quorate/client/testing'
import { expect, test } from 'vitest'
import { range } from './support/scene.ts'
import { TappedClient, Wire } from './support/wire.ts'

const unordered = { orderBy: 'none', concurrency: 2 } as const

/** Sends a backlog to two waiting members, and returns how many records each got and how many of them in a row on average. */
function drain(records: number, handlerMs: number) {
  const wire = new Wire()
  const client = new TappedClient(wire, 'worker')
  for (const _member of range(2)) client.consume(unordered, () => [handlerMs])
  wire.run(1000)
  wire.send(records)
  wire.until(() => client.starts.length === records)
  const members = client.starts.toSorted(byOffset).map(({ member }) => member)
  return {
    share: members.filter((member) => member === members[0]).length / records,
    inRow: records / members.filter((member, at) => member !== members[at - 1]).length,
  }
}

const byOffset = (one: Lease, other: Lease): number => one.offset - other.offset

test('fast members share a backlog evenly, in ranges', () => {
  const { share, inRow } = drain(10_000, 0)
  expect(inRow).toBeGreaterThan(30)
  expect(Math.abs(share - 0.5)).toBeLessThan(0.1)
})

test('slow members get single records', () => {
  expect(drain(300, 100).inRow).toBeLessThan(3)
})

test('a lost reply costs its ranges no attempt, and a failure costs only its own record one', () => {
  const wire = new Wire()
  wire.send(5000)
  const client = new TappedClient(wire, 'worker')
  client.answer = ({ verb, link }, reply) => {
    if (verb !== 'take' || client.starts.length < 200 || client.links.length > 1) return reply
    link.close()
    return undefined
  }
  client.consume(unordered, ({ leases: [lease] }) =>
    lease!.offset === 3000 && lease!.taken.attempt === 1 ? [0, { kind: 'fail', error: 'no' }] : [0],
  )
  wire.until(() => client.starts.length > 5000)
  wire.run(1000)
  const ofAttempt = (attempt: number) =>
    client.starts
      .filter(({ taken }) => taken.attempt === attempt)
      .sort(byOffset)
      .map(({ offset }) => offset)
  expect([client.links.length, wire.lag, ofAttempt(1), ofAttempt(2)]).toEqual([
    2,
    0,
    range(5000),
    [3000],
  ])
})
