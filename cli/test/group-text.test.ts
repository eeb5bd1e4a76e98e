import type { DeadLetter, GroupDescription } from '@quorate/client'
import { noEndings } from '@quorate/node/partition/cursors/endings'
import { expect, test } from 'vitest'
import { deadLetterRow } from '../src/group/dead-letters.ts'
import { descriptionText, summaryRow } from '../src/group/describe.ts'

const billing: GroupDescription = {
  ...{ group: 'billing', topic: 'orders', orderBy: 'key', paused: true, members: 1 },
  retry: { attempts: 8, backoffMs: [1000, 600_000] },
  partitions: [
    {
      ...{ partition: 0, offset: 17, lag: 40, lagBytes: 4096, oldestTimestampMs: 0, leased: 1 },
      ...{
        waiting: 2,
        blocked: 3,
        deadLetters: 1,
        lost: 5,
        heldBytes: 2 ** 30,
        stopped: 'window-full',
      },
    },
    { partition: 1 },
  ],
  connected: [{ member: 'one', process: 'host\u001b[2J', working: 1, concurrency: 8 }],
}

test('a description tells what is unknown, what holds the log, and what to run next', () => {
  expect(descriptionText(billing, 90_000).split('\n')).toEqual([
    'billing at orders: 1 member, lag unknown',
    'order by key, attempts 8, back-off 1s 10m',
    '',
    'PARTITION  OFFSET  LAG  LAG-BYTES  AGE  LEASED  WAITING  BLOCKED  DEAD-LETTERS',
    '0          17      40   4KiB       90s  1       2        3        1',
    '1          ?       ?    ?          ?    ?       ?        ?        ?',
    '',
    'MEMBER  PROCESS        WORKING  CONCURRENCY',
    'one     host\\u001b[2J  1        8',
    '',
    '! paused: quorate group resume billing',
    '! no leader answers for 1 partition: quorate cluster status',
    '! partition 0: window-full',
    '! 1 dead letter: quorate dlq ls billing',
    '! retention deleted 5 unsettled records',
    '! billing holds 1GiB of log past its retention, most in partition 0, for unsettled records from offset 17 on and any dead letters not yet moved to the dead-letter queue',
    '',
  ])
  expect(summaryRow(billing, 0)).toMatchObject({ lag: '?', age: '?', deadLetters: '?', lost: '?' })
})

test('a description counts the records that were not handled, as far as they are known', () => {
  const unhandled = { ...noEndings.counts, filtered: 120, expired: 3 }
  const partitions = [{ partition: 0, unhandled }, { partition: 1 }]
  expect(descriptionText({ ...billing, unhandled }, 0)).toContain(
    '\nnot handled: 120 filtered, 3 expired\n',
  )
  expect(descriptionText({ ...billing, partitions }, 0)).toContain(
    '\nnot handled: at least 120 filtered, 3 expired\n',
  )
})

test('key and error of a dead letter stay in their line, and steer no terminal', () => {
  const letter = { failedTimestampMs: 0, key: 'a\n\u009b\u202e', error: `${'😀'.repeat(120)}\n at` }
  expect(deadLetterRow(letter as DeadLetter)).toMatchObject({
    failed: '1970-01-01T00:00:00Z',
    key: 'a\\u000a\\u009b\\u202e',
    error: `${'😀'.repeat(99)}…`,
  })
})

test('a description shows the settings of members that disagree, and the filters that are protected', () => {
  const settings = { retry: { attempts: 1, backoffMs: [0] }, filter: { region: 'eu\u009b' } }
  const connected = [...billing.connected, { ...billing.connected[0]!, member: 'two', settings }]
  const description = { ...billing, members: 2, connected, protectedFilters: [settings.filter] }
  const text = descriptionText(description, 0)
  expect(text).toMatch(/^one .* those of the group$/m)
  expect(text).toMatch(/^two .* attempts 1, back-off \w+, filter \{"region":"eu\\u009b"\}$/m)
  expect(text).toContain("! 1 member asks for settings that differ from the group's")
  expect(text).toContain(
    '! records that only the earlier filter {"region":"eu\\u009b"} matches will be parked',
  )
})

test('a partition in which a Kafka group has not committed shows its lag', () => {
  const partitions = [{ partition: 0, lag: 7 }]
  expect(descriptionText({ ...billing, protocol: 'kafka', partitions }, 0)).toMatch(/^0 +- +7 /m)
})

test('a Kafka group is described without native settings, and its name cannot control the terminal', () => {
  const partitions = [{ partition: 0, lag: 0, member: 'one' }]
  const kafka = { group: 'a\u001b[2J', protocol: 'kafka', orderBy: 'partition', lag: 0 } as const
  expect(descriptionText({ ...billing, ...kafka, partitions }, 0).split('\n', 5)).toEqual([
    'a\\u001b[2J at orders: 1 member, lag 0',
    'Kafka group; its lag is measured from the committed offsets',
    '',
    'PARTITION  OFFSET  LAG  LAG-BYTES  AGE  MEMBER',
    '0          -       -    -          -    one',
  ])
})
