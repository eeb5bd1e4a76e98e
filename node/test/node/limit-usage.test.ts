// The metric of all limits, and the warnings of `cluster status` and `doctor` about those that are nearly full.
import { readFileSync } from 'node:fs'
import { limitWarnings } from '@quorate/cli/common/limit-warnings'
import type { Diagnosis } from '@quorate/protocol'
import { expect, onTestFinished, test } from 'vitest'
import { sizeLevel } from '../../src/limits/level.ts'
import { watchedLimits } from '../../src/limits/watched-limits.ts'
import { keyBytesMax } from '../../src/partition/intake/key-capacity.ts'
import { RightsRig } from '../access/rights-rig.ts'
import { jsonBytes } from '../handlers/fake-node.ts'
import { MixedRig } from '../kafka/mixed-rig.ts'
import { changeLimits } from './per-test.ts'

let rig: RightsRig

function startRig(...settings: ConstructorParameters<typeof RightsRig>): void {
  rig = new RightsRig(...settings)
  onTestFinished(() => expect(rig.cluster.defects).toEqual([]))
}

function ratiosAt(node: string, cluster = rig.cluster): Record<string, number> {
  const text = cluster.node(node).broker!.metrics.render()
  const samples = text.matchAll(/^quorate_limit_usage_ratio\{limit="(\w+)"\} (.+)$/gm)
  return Object.fromEntries(Array.from(samples, ([, limit, value]) => [limit, Number(value)]))
}

const fullest = (limit: string): number =>
  Math.max(...rig.cluster.names.map((node) => ratiosAt(node)[limit]!))
const lines = (): string[] => limitWarnings(rig.owner.call('status').nodes)
const diagnose = (name: string, by = rig.owner): Diagnosis =>
  by.call('diagnose', { name }).diagnoses[0]

function delay(topic: string, count: number, partition = 0): string | undefined {
  const { client } = rig.owner
  const headers = { 'q-delay': '1h', 'q-partition': `${partition}` }
  const sends = Array.from({ length: count }, () =>
    client.ask(`$Q.1.send.${topic}`, jsonBytes('a'), headers),
  )
  return sends.map((send) => client.wait(send).error).find(Boolean)
}

test('a node has one series for each watched limit, however many partitions it has, and warns of none at first', () => {
  startRig(1, { kafka: true })
  rig.create('orders', { partitions: 8 })
  const ratios = ratiosAt('n1')
  expect(Object.keys(ratios)).toEqual(Object.keys(watchedLimits))
  expect(Object.values(ratios).filter((ratio) => !(ratio >= 0 && ratio < 0.1))).toEqual([])
  expect(rig.owner.call('status').nodes[0]).not.toHaveProperty('fillingLimits')
})

test('a limit of partitions warns from 80% on, and is full exactly when sends are refused', () => {
  changeLimits({ delayedRecordsMax: 10 })
  startRig(3)
  rig.create('reminders', { partitions: 3 })
  rig.create('orders')
  expect(delay('reminders', 7, 1)).toBeUndefined()
  expect([fullest('delayedRecordsMax'), lines()]).toEqual([0.7, []])

  delay('reminders', 2, 1)
  delay('reminders', 8, 2)
  const cause =
    'the limit delayedRecordsMax is 90% full in reminders/1 (9 of 10 delayed records); when it is full, sends with a delay are refused'
  const { advice } = watchedLimits.delayedRecordsMax
  expect(lines()).toEqual([`! ${cause}; it is nearly full in 1 more partition; ${advice}`])
  expect(diagnose('reminders')).toMatchObject({
    verdict: 'limit-filling',
    cause: `${cause}; it is nearly full in 1 more partition`,
    advice,
  })
  expect(diagnose('orders').verdict).toBe('healthy')

  expect([delay('reminders', 1, 1), fullest('delayedRecordsMax')]).toEqual([undefined, 1])
  expect(delay('reminders', 1, 1)).toBe('QUORATE_HELD_FULL')
  expect(diagnose('reminders').verdict).toBe('sends-refused')
})

test('a limit of the cluster has one line, although every node reports it', () => {
  changeLimits({ topicsMax: 5 })
  startRig(3)
  for (const topic of ['a', 'b', 'c', 'd']) rig.create(topic)
  expect(lines()).toEqual([
    '! the limit topicsMax is 80% full in the cluster (4 of 5 topics); when it is full, no topic or dead-letter queue can be created; remove unused topics with `quorate topic rm`',
  ])
})

test("the disk warns while sends still succeed, and names the node's largest topics", () => {
  const diskReserveBytes = 2 ** 26
  startRig(1, { diskReserveBytes })
  rig.create('orders')
  for (let count = 0; count < 8; count += 1) rig.owner.client.produce('orders', 'x'.repeat(65_536))
  const { disk } = rig.cluster.node('n1')
  disk.capacityBytes = disk.usedBytes() + diskReserveBytes + 100_000
  rig.cluster.pass(2000)
  expect(lines()).toEqual([
    expect.stringMatching(/^! the limit disk is 8\d% full on n1 \(.*largest topic is orders with/),
  ])
  expect(rig.owner.client.produce('orders', 'a')).toMatchObject({ offset: 8 })
})

test("a group's limits appear only in that group's diagnosis, and only for users who may see it", () => {
  changeLimits({ failingRecordsMax: 5 })
  startRig(1)
  rig.create('orders')
  for (const group of ['billing', 'hidden']) rig.join(group, 'orders')
  rig.bury('hidden', 'orders')
  for (let count = 0; count < 4; count += 1)
    rig.owner.send(rig.plainLease('hidden', 'orders'), jsonBytes('-NAK {"delay": 600000000000}'))
  changeLimits({ deadLetterBytesMax: 1 })
  const { also, ...first } = diagnose('hidden')
  const causes = [first, ...also].map(({ cause }) => cause).join('\n')
  expect(causes).toContain('the limit failingRecordsMax is 80% full for group hidden in orders/0')
  expect(causes).toContain('the limit deadLetterBytesMax is full in $dlq.hidden/0')
  rig.lock()
  const user = rig.as(['manage orders', 'manage-group billing'])
  expect(user.ask('diagnose').text).not.toMatch(/hidden|the limit/)
  expect(user.code('status')).toBe('QUORATE_PERMISSION')
})

test('the segments of a topic count only if it has a retention limit', () => {
  changeLimits({ rollPointsMax: 4 })
  // At the latest feature level, the list of segments is thinned before it is full.
  startRig(1, { level: sizeLevel - 1, levelMax: sizeLevel - 1 })
  rig.create('archive', { retentionMs: -1, segmentBytes: 16_384 })
  for (let count = 0; count < 5; count += 1) rig.owner.client.produce('archive', 'x'.repeat(16_384))
  expect(fullest('rollPointsMax')).toBe(0)
  rig.owner.call('alter.archive', { retentionMs: 86_400_000 })
  rig.cluster.pass(500)
  expect(fullest('rollPointsMax')).toBe(1)
})

test('Kafka groups that would be evicted to make room do not count', () => {
  changeLimits({ groupsMax: 3, groupIdleMs: 10_000 })
  const kafka = new MixedRig()
  const sizes = ['groupStateBytesMax', 'kafkaOffsetBytesMax']
  const ratios = (): Record<string, number> => ratiosAt('n1', kafka.cluster)
  for (const name of ['first', 'second', 'third']) kafka.commit(name, [1])
  expect(ratios()['groupsMax']).toBe(1)
  expect(sizes.filter((limit) => ratios()[limit] === 0)).toEqual([])
  kafka.cluster.pass(11_000)
  expect(ratios()).toMatchObject({ groupsMax: 0, groupStateBytesMax: 0, kafkaOffsetBytesMax: 0 })
  kafka.commit('first', [2])
  expect(ratios()['groupsMax']).toBe(1 / 3)
  expect(kafka.cluster.defects).toEqual([])
})

test('the advice for each limit names only commands and flags that exist', () => {
  const reference = readFileSync(new URL('../../../docs/reference/cli.md', import.meta.url), 'utf8')
  const advice = Object.values(watchedLimits).map((each) => each.advice)
  for (const [, command, flags] of advice.join().matchAll(/`(quorate(?: [a-z][a-z-]*)+)(.*?)`/g)) {
    const section = reference.split('\n## ').find((each) => each.startsWith(`${command}\n`))
    expect(section, command).toBeDefined()
    const known = section!.match(/(?<=^ {2}(?:-[\w-]+, )*)--[a-z-]+/gm)
    for (const flag of flags!.match(/--[a-z-]+/g) ?? []) expect(known).toContain(flag)
  }
})

test('a node that has no room for idempotency keys appears in the diagnosis of the topics that it stores', () => {
  startRig(1)
  rig.cluster.crash('n1')
  rig.cluster.start('n1', { memory: { idempotencyKeyBytes: 2 * keyBytesMax } })
  rig.cluster.untilReady()
  const owner = rig.connect('$owner', 'n1')
  owner.client.create('orders')
  const errors = ['a', 'b', 'c'].map((key) => {
    const send = owner.client.ask('$Q.1.send.orders', jsonBytes(key), { 'q-idempotency-key': key })
    return owner.client.wait(send).error
  })
  expect(errors).toEqual([undefined, undefined, 'QUORATE_IDEMPOTENCY_WINDOW_FULL'])
  expect(diagnose('orders', owner)).toMatchObject({
    verdict: 'sends-refused',
    cause: expect.stringContaining('the limit idempotencyKeyMemory is full on n1 (2 of 2'),
  })
})
