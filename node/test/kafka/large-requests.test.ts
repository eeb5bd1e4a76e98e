// Requests with many topics or partitions, on a locked node. Simulated time stands still while code runs, so these tests
// count each check of a right as a unit of time instead.
import type { Host } from '@quorate/actors'
import { sliceChunks } from '@quorate/protocol'
import { afterEach, beforeAll, expect, test, vi } from 'vitest'
import { Audit } from '../../src/access/audit.ts'
import { Guard } from '../../src/access/guard.ts'
import { ConnectedCaller } from '../../src/api/caller.ts'
import { kafkaErrors } from '../../src/api/kafka-errors.ts'
import { readResponse } from '../../src/doors/kafka/wire/reader.ts'
import { writeResponse } from '../../src/doors/kafka/wire/writer.ts'
import { type LocalPartition, locate } from '../../src/handlers/kafka/partitions.ts'
import { limits } from '../../src/limits/limits.ts'
import { finished } from '../../src/scheduling/steps.ts'
import { TimeShares } from '../../src/scheduling/time-shares.ts'
import { RightsRig } from '../access/rights-rig.ts'
import { FakeNode } from '../handlers/fake-node.ts'
import { batchOf } from '../node/client.ts'
import { errorIn, TopicsClient } from './topics-rig.ts'

let rig: RightsRig
let host: Host
beforeAll(() => {
  rig = new RightsRig(1, { kafka: true, autoCreateTopics: true }).lock()
  host = rig.cluster.simulation.host('turns')
})
afterEach(() => {
  vi.restoreAllMocks()
  expect(rig.cluster.defects).toEqual([])
})

function as(...rights: string[]): TopicsClient {
  const { name } = rig.as(rights)
  const client = new TopicsClient(rig.cluster)
  expect(client.logIn(name, name)).toBe(0)
  return client
}

/** Lets a turn of the event loop last for `checksMax` checks. Returns a list that gets the checks of each turn. */
function limitTurns(checksMax: number): number[] {
  const turns: number[] = []
  const { has } = Guard.prototype
  let checks = 0
  vi.spyOn(Guard.prototype, 'has').mockImplementation(function (this: Guard, ...question) {
    if (checks++ === 0)
      host.nextTurn(() => {
        turns.push(checks)
        checks = 0
      })
    return has.apply(this, question)
  })
  vi.spyOn(TimeShares.prototype, 'isSpent', 'get').mockImplementation(() => checks >= checksMax)
  return turns
}

const names = Array.from({ length: 200 }, (_, index) => `t${index}`)
const shape = { numPartitions: 1, replicationFactor: 1, assignments: [], configs: [] }
const position = { partition: 0, partitionIndex: 0, timestamp: -1, fetchOffset: 0, offset: 0 }
const topics = names.map((name) => ({
  name,
  topic: name,
  partitions: [{ ...position, partitionMaxBytes: 1 }],
  partitionData: [{ index: 0 }],
}))

test.each<[string, (by: TopicsClient) => unknown]>([
  ['Produce', (by) => by.request('Produce', { acks: 1, timeoutMs: 0, topicData: topics })],
  ['Fetch', (by) => by.request('Fetch', { maxWaitMs: 0, minBytes: 0, topics }, 12)],
  ['ListOffsets', (by) => by.request('ListOffsets', { topics })],
  ['Metadata', (by) => by.request('Metadata', { topics })],
])('%s lets the event loop run between its topics', (_api, run) => {
  const client = as()
  const turns = limitTurns(10)
  expect(errorIn(run(client))).toBe('TOPIC_AUTHORIZATION_FAILED')
  expect(turns.length).toBeGreaterThan(10)
  expect(Math.max(...turns)).toBeLessThan(20)
})

test('pipelined Produce requests keep their order when they are interrupted', () => {
  const client = as('admin')
  for (const name of 'abc') client.create(name, {}, { numPartitions: 1 })
  const turns = limitTurns(1)
  const partitionData = [{ index: 0, records: batchOf({ values: ['x'] }) }]
  const pending = ['abc', 'c', 'bc', 'c'].map((named) => {
    const topicData = [...named].map((name) => ({ name, partitionData }))
    return client.ask('Produce', { acks: 1, timeoutMs: 0, topicData })
  })
  const results = pending.map((each) => client.wait(each).responses.at(-1)!.partitionResponses[0]!)
  expect(results.map(({ baseOffset }) => baseOffset)).toEqual([0, 1, 2, 3])
  expect(turns.length).toBeGreaterThan(pending.length)
})

test('a user without rights cannot fill the audit log through an invalid topic name', () => {
  const client = as()
  const change = vi.spyOn(Audit.prototype, 'change')
  const name = 'x'.repeat(30_000)
  const resources = [{ resourceType: 2, resourceName: name, configs: [] }]
  const responses = [
    client.request('DeleteRecords', { timeoutMs: 0, topics: [{ name, partitions: [position] }] }),
    client.request('AlterConfigs', { resources, validateOnly: false }),
    client.create(name),
    client.remove(name),
  ]
  expect(responses.map(errorIn)).toEqual(Array(4).fill('INVALID_TOPIC_EXCEPTION'))
  expect(change.mock.calls.length).toBe(0)
})

test('an interrupted request sends nothing to a replica that is being removed, which would never answer', () => {
  const node = new FakeNode()
  node.builder.create('t', 1, 3)
  const send = vi.fn(() => true)
  const lookUp = vi.spyOn(node.replicas, 'get').mockReturnValue({ send } as never)
  const request = { caller: new ConnectedCaller('kafka', 1) } as never
  const [local] = finished(
    locate(node, request, 'produce', [{ topic: { name: 't' }, partition: 0 }]),
  )
  lookUp.mockReturnValue(undefined)
  expect((local as LocalPartition).replica.send({ type: 'browse', respond: () => {} })).toBe(false)
})

test('a long response is written in steps', () => {
  const type = { api: 'Metadata', version: 12 } as const
  const listed = names.map((name) => ({
    errorCode: kafkaErrors.UNKNOWN_TOPIC_OR_PARTITION,
    name: name.padEnd(1000),
    partitions: [],
  }))
  const write = (count: number) =>
    writeResponse(type, 0, { brokers: [], topics: listed.slice(0, count) })
  expect([write(10).next().done, write(200).next().done]).toEqual([true, false])
  expect(readResponse(type, sliceChunks(finished(write(200)), 4)).body.topics).toMatchObject(listed)
})

test('CreateTopics does not validate more topics than a cluster can have', () => {
  const wanted = Array.from({ length: limits.topicsMax + 1 }, (_, at) => ({
    name: `v${at}`,
    ...shape,
  }))
  const response = as('admin').request('CreateTopics', { topics: wanted, validateOnly: true })
  expect(errorIn(response)).toBe('INVALID_REQUEST')
})

// Invariant 12.
test('a request about many groups stops when its client disconnects', () => {
  const client = as()
  const has = vi.spyOn(Guard.prototype, 'has')
  const groups = Array.from({ length: 2000 }, (_, at) => `g${at}`)
  client.ask('DescribeGroups', { groups })
  client.hangUp()
  rig.cluster.pass(3000)
  expect(has.mock.calls.length).toBeGreaterThan(0)
  expect(has.mock.calls.length).toBeLessThan(groups.length)
})

// Invariant 12.
test('a request about many topics stops when its client disconnects', () => {
  const client = as('admin')
  const change = vi.spyOn(Audit.prototype, 'change')
  const wanted = names.slice(0, 64).map((name) => ({ name, ...shape }))
  client.ask('CreateTopics', { topics: wanted, validateOnly: false })
  client.hangUp()
  rig.cluster.pass(3000)
  expect(change.mock.calls.length).toBe(16)
})
