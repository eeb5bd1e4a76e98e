// Pauses and other durations that are far longer than the program meant.

import { inFlightRow } from '@quorate/cli/group/describe'
import { RetryAfterError } from '@quorate/client'
import { expect, test } from 'vitest'
import { jobs, processWarnings, sceneOf } from './support/scene.ts'
import { TappedClient, Wire } from './support/wire.ts'

const dayMs = 86_400_000

test('a timestamp as the pause of a retry waits 30 days, with one warning and the time in the list', async () => {
  const scene = await sceneOf()
  const warnings = processWarnings()
  await scene.member('a', {}, () => {
    throw new RetryAfterError('busy', 1_800_000_060_000)
  })
  await scene.send(2)
  await scene.cluster.advance('1s')
  const [record] = await scene.client.admin.listInFlight('g')
  const nextMs = record!.nextAttemptTimestampMs!
  expect(nextMs - scene.starts[0]!.message.timestamp.getTime() - 30 * dayMs).toSatisfy(
    (offMs: number) => offMs >= 0 && offMs < 1000,
  )
  expect(inFlightRow(record!)['nextAttempt']).toBe(`${new Date(nextMs).toJSON().slice(0, 19)}Z`)
  expect(warnings).toEqual([
    expect.stringMatching(/1800000060000, which looks like a timestamp.*a Date.*waits 30 days/),
  ])
})

test('a Date beyond 30 days is warned of too', async () => {
  const scene = await sceneOf()
  const warnings = processWarnings()
  await scene.member('a', {}, ({ timestamp }) => {
    throw new RetryAfterError('busy', new Date(timestamp.getTime() + 45 * dayMs))
  })
  await scene.send(1)
  await scene.started(1)
  await scene.cluster.advance('1s')
  expect(warnings).toEqual([expect.stringMatching(/a pause of 45 days.*waits 30 days/)])
})

test('the node bounds the pause of a client that does not', () => {
  const wire = new Wire()
  wire.send(1)
  const client = new TappedClient(wire, 'old')
  client.consume({}, () => [0, { kind: 'fail', error: 'busy', afterMs: 1_800_000_060_000 }])
  wire.run(1000)
  const nowMs = client.core.environment.host.wallMs()
  expect(Math.round((wire.inFlight[0]!.nextAttemptTimestampMs! - nowMs) / dayMs)).toBe(30)
})

test('any other duration that looks like a timestamp is warned of once', async () => {
  const { client } = await sceneOf()
  const warnings = processWarnings()
  const producer = client.producer({ bufferTimeout: Number.MAX_SAFE_INTEGER })
  for (const ttl of [100 * 365 * dayMs, 1_800_000_000_000, 1_800_000_000_001]) {
    await producer.send(jobs, { key: 'k', number: 0 }, { ttl })
  }
  expect(warnings).toEqual([
    expect.stringMatching(/^ttl is 1800000000000, which looks like a timestamp.* 57 years/),
  ])
})
