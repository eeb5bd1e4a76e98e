import { recurrenceOf } from '@quorate/protocol/private'
import { testCluster } from 'quorate/testing'
import { expect, test } from 'vitest'
import { describeFailure } from '../src/failure.ts'
import { inFlagWords } from '../src/flag-wording.ts'
import { createSettings } from '../src/topic/topic.ts'

const context = { command: 'quorate topic create', verbose: false }
const told = (error: unknown, line: string): string =>
  describeFailure(inFlagWords(error, line.split(' ')), context).text

test("an error about a topic's option uses the flag and the unit that the user typed", async () => {
  await using cluster = await testCluster({ seed: 1, nodes: 1 })
  const { admin } = await cluster.connect('client')
  await admin.createTopic('orders', { partitions: 1 })
  const create = (name: string, flags: Parameters<typeof createSettings>[0], line: string) =>
    admin
      .createTopic(name, createSettings({ ...flags, ifNotExists: true }))
      .catch((error) => told(error, line))
  expect(
    await create('orders', { retention: '720h' }, '--retention=720h --server nats://a:b@h:1'),
  ).toContain(
    'orders has --retention 7d, not 720h\nnext: quorate topic alter orders --retention 720h --server nats://h:1\n',
  )
  expect(
    await create(
      'orders',
      { partitions: '2', retentionBytes: '1GiB' },
      '--partitions 2 --retention-bytes 1GiB',
    ),
  ).toContain(
    '--partitions 1, not 2; --retention-bytes unlimited, not 1GiB\nnext: quorate topic alter orders --partitions 2 --retention-bytes 1GiB',
  )
  expect(
    await create('orders', { retention: '1h' }, '--retention 1h --fabric-tls-first --fabric h:1'),
  ).toContain('topic alter orders --retention 1h --fabric h:1 --fabric-tls-first\n')
  expect(await create('new', { segmentTime: '31d' }, '--segment-time 31d')).toContain(
    '--segment-time is 31d, but must be from 250ms to 30d\n',
  )
  expect(await create('new', { segmentBytes: '1KiB' }, '--segment-bytes 1KiB')).toContain(
    '--segment-bytes is 1KiB, but must be from 16KiB to 1GiB\n',
  )
  expect(await create('new', { segmentBytes: '2MiB', retentionBytes: '1MiB' }, '')).toContain(
    '--segment-bytes 2MiB is above --retention-bytes 1MiB; lower',
  )
})

test.each([
  [{ every: 10 }, '--every 10ms', '--every is 10ms, but must be from 1s'],
  [
    { every: 1000, ttl: 0 },
    '--ttl 0s',
    '--ttl is 0s, so the record would expire at once; leave --ttl out',
  ],
  [{ cron: '* * * * *', timeZone: 'PST' }, '--time-zone PST', '--time-zone is PST, not an IANA'],
  [{ every: 10 }, '--ttl 1s', ': every is 10ms'],
])('the error for %j after %s says "%s"', async (options, line, text) => {
  const check = async () => recurrenceOf<number>(options, (_name, ms) => ms)
  expect(await check().catch((error) => told(error, line))).toContain(text)
})
