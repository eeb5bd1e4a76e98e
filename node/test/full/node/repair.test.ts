// Damaged files of one node are filled from the others while they serve, whoever leads.

import { damageableFiles } from '@quorate/laboratory/simulator/devices/damageable-files'
import { decodeBatch, splitBatches } from '@quorate/protocol'
import { afterEach, describe, expect, test } from 'vitest'
import { topicIndexOf } from '../../../src/handlers/common/topic-ids.ts'
import { limits } from '../../../src/limits/limits.ts'
import { verifyStorage } from '../../../src/storage/offline/verify.ts'
import type { TestClient } from '../../node/client.ts'
import { TestCluster } from '../../node/cluster.ts'

const decoder = new TextDecoder()
const kib = 1024
let cluster: TestCluster

afterEach(() => {
  expect(cluster.defects).toEqual([])
})

/** So large that a few fill a WAL file, and segments are made. */
function value(number: number): string {
  return `${number}:`.padEnd(60 * kib, 'x')
}

function produce(client: TestClient, from: number, to: number): void {
  for (let number = from; number < to; number++) client.produce('orders', value(number))
}

function numbersIn(client: TestClient, topicId: number): number[] {
  const numbers: number[] = []
  for (let offset = 0; ;) {
    const { batches, error } = client.fetch(topicId, 0, offset)
    expect(error).toBeUndefined()
    const records = splitBatches(batches).flatMap(({ bytes }) => decodeBatch(bytes))
    if (records.length === 0) return numbers
    for (const record of records) numbers.push(Number.parseInt(decoder.decode(record.value!), 10))
    offset = records.at(-1)!.offset + 1
  }
}

/** Where the value with this number lies in the newest file of a kind that holds it. */
function placeOf(
  name: string,
  kind: 'wal' | 'segment',
  number: number,
): { path: string; at: number } {
  const { disk } = cluster.node(name)
  const files = damageableFiles(disk, '/data').filter((file) => file.kind === kind)
  for (const { path, sizeBytes } of files.reverse()) {
    const bytes = Buffer.alloc(sizeBytes)
    disk.syncedView().openSync(path, 'read').readSync(bytes, 0)
    const at = bytes.lastIndexOf(value(number).slice(0, 100))
    if (at >= 0) return { path, at }
  }
  throw new Error(`${name} has no ${kind} with value ${number}`)
}

/** A block of zeros inside of the value. Returns the file. */
function damage(name: string, kind: 'wal' | 'segment', number: number): string {
  const { path, at } = placeOf(name, kind, number)
  const from = Math.ceil(at / 4096) * 4096
  expect(cluster.node(name).disk.damage.apply({ kind: 'zero', path, from })).toBeDefined()
  return path
}

function damagedRanges(name: string): readonly unknown[] {
  const { ranges } = verifyStorage(cluster.node(name).disk.process(), '/data')
  return ranges.filter(({ state }) => state === 'damaged' || state === 'missing')
}

function repaired(
  name: string,
): readonly { file: string; firstIndex: number; lastIndex: number }[] {
  return cluster.events(name, 'storage.repaired').map(({ fields }) => fields as never)
}

describe('a node with damaged files', () => {
  test('gets what it cannot read from the others, while records keep coming', () => {
    cluster = TestCluster.ready('repair', 3)
    const client = cluster.client('n1')
    const topicId = client.create('orders', { partitions: 1 })
    produce(client, 0, 60)
    cluster.pass(3000)
    produce(client, 60, 70)
    cluster.crash('n2', 'power')
    const segment = damage('n2', 'segment', 7)
    const wal = damage('n2', 'wal', 64)
    produce(client, 70, 75)
    cluster.start('n2')
    produce(client, 75, 80)
    const files = cluster.events('n2', 'storage.damaged').map(({ fields }) => fields['file'])
    expect(files).toContain(wal)
    cluster.until('both files are whole', () => repaired('n2').length >= 2)
    expect(
      repaired('n2')
        .map(({ file }) => file)
        .sort(),
    ).toEqual([segment, wal].sort())
    expect(numbersIn(client, topicId)).toEqual(Array.from({ length: 80 }, (_, number) => number))
    cluster.pass(2000)
    cluster.stop('n2')
    expect(damagedRanges('n2')).toEqual([])
  })
})

describe('a damaged range that all others have retired', () => {
  test('goes with its replica, once nothing is lost with it, and another one takes its place', {
    timeout: 60_000,
  }, () => {
    cluster = TestCluster.ready('retired', 3, { cacheBytesMax: 64 * kib })
    const client = cluster.client('n1')
    const options = { partitions: 1, retentionBytes: 1200 * kib, segmentBytes: 200 * kib }
    const topicId = client.create('orders', options)
    produce(client, 0, 16)
    cluster.pass(1000)
    cluster.crash('n2', 'power')
    damage('n2', 'segment', 7)
    // Its machine begins before the damage, and comes to no state behind it.
    for (const path of checkpointsOf('n2', topicId)) {
      cluster.node('n2').disk.damage.apply({ kind: 'delete', path })
    }
    const startOf = () => client.call('offsets', 'orders', { partition: 0, at: 'earliest' }).offset
    let sent = 16
    const write = () => {
      produce(client, sent, sent + 1)
      sent += 1
      cluster.pass(500)
    }
    while (startOf() <= 7) write()
    expect(startOf()).toBeLessThan(16)
    cluster.start('n2')
    for (let count = 0; count < 12; count += 1) write()
    // Until then its leader keeps for it what it may still need.
    cluster.pass(limits.catchUpHoldMs)
    write()
    const replica = () =>
      client
        .call('describe', 'orders')
        .partitionStates[0].replicas.find(({ node }: { node: string }) => node === 'n2')
    cluster.until('n2 has all again', () => {
      const { condition, commitIndex, learner } = replica()
      const leader = client.call('describe', 'orders').partitionStates[0].replicas[0]
      return condition === undefined && learner === undefined && commitIndex === leader.commitIndex
    })
    expect(cluster.events('n2', 'replica.amnesiac')).toHaveLength(1)
    expect(cluster.events('n2', 'snapshot.installed')).toHaveLength(1)
    expect(replica().endOffset).toBe(sent)
  })
})

/** Files of the states a node holds of a topic. */
function checkpointsOf(name: string, topicId: number): string[] {
  const { disk } = cluster.node(name)
  return damageableFiles(disk, '/data')
    .filter(
      ({ kind, path }) => kind === 'checkpoint' && path.includes(`/${topicIndexOf(topicId)}-0.`),
    )
    .map(({ path }) => path)
}

function indexOf(path: string): number {
  return Number(path.slice(path.lastIndexOf('-') + 1))
}

describe('a node that has lost the state at the start of a log', () => {
  test.each([
    ['all its states', () => true, 1],
    ['the one at the log start', (index: number, start: number) => index === start, 0],
  ])('and %s gets it from another and takes part again', (what, isLost, waits) => {
    cluster = TestCluster.ready(`state-${what}`, 3)
    const client = cluster.client('n1')
    const limits = { partitions: 1, retentionBytes: 512 * kib, segmentBytes: 128 * kib }
    const topicId = client.create('orders', limits)
    produce(client, 0, 60)
    cluster.pass(12_000)
    const [replica] = client.call('describe', 'orders').partitionStates[0].replicas
    const start = replica.logStart - 1
    expect(start).toBeGreaterThan(0)
    cluster.crash('n2', 'power')
    const files = checkpointsOf('n2', topicId).filter((path) => isLost(indexOf(path), start))
    expect(files.length).toBeGreaterThan(0)
    for (const path of files) {
      expect(cluster.node('n2').disk.damage.apply({ kind: 'delete', path })).toBeDefined()
    }
    produce(client, 60, 65)
    cluster.start('n2')
    cluster.until(
      'the state is there',
      () => cluster.events('n2', 'replica.state-fetched').length > 0,
    )
    expect(cluster.events('n2', 'replica.state-lost')).toHaveLength(waits)
    produce(client, 65, 70)
    // The others do not suffice without it.
    cluster.crash('n3', 'power')
    cluster.pass(3000)
    const again = cluster.client('n2')
    cluster.until('it takes part', () => again.produce('orders', value(70)).error === undefined)
    cluster.until('both have it', () => {
      const { partitionStates } = again.call('describe', 'orders')
      const replicas = partitionStates[0].replicas as { endOffset?: number }[]
      return replicas.filter(({ endOffset }) => endOffset === 71).length === 2
    })
    expect(cluster.events('n2', 'partition.halted')).toEqual([])
  })
})

test('a node that finds the state at a log start damaged while it runs gets it from another', () => {
  cluster = TestCluster.ready('state-read', 3)
  const client = cluster.client('n2')
  const limits = { partitions: 1, retentionBytes: 512 * kib, segmentBytes: 128 * kib }
  const topicId = client.create('orders', limits)
  produce(client, 0, 60)
  cluster.pass(12_000)
  const [replica] = client.call('describe', 'orders').partitionStates[0].replicas
  const start = replica.logStart - 1
  const atStart = (name: string) =>
    checkpointsOf(name, topicId).find((path) => indexOf(path) === start)!
  const path = atStart('n3')
  expect(cluster.node('n3').disk.damage.apply({ kind: 'flip', path })).toBeDefined()
  // Nobody reads it before another node asks for it, and this one first.
  cluster.crash('n1', 'power')
  cluster.node('n1').disk.damage.apply({ kind: 'delete', path: atStart('n1') })
  expect(cluster.events('n3', 'storage.damaged')).toEqual([])
  cluster.start('n1')
  const fetched = (name: string) => cluster.events(name, 'replica.state-fetched').length > 0
  cluster.until('both have it from the third', () => fetched('n1') && fetched('n3'))
  expect(cluster.events('n3', 'storage.damaged')[0]!.fields).toMatchObject({ file: path })
  cluster.stop('n3')
  expect(damagedRanges('n3')).toEqual([])
})

describe('a power cut of all nodes', () => {
  test('in the middle of writes needs nobody to come back, however its last writes were torn', () => {
    let undecided = 0
    for (let round = 0; round < 6; round++) {
      cluster = TestCluster.ready(`cut-${round}`, 3)
      const client = cluster.client('n1')
      const topicId = client.create('orders', { partitions: 1 })
      produce(client, 0, 3)
      const asked = Array.from({ length: 40 }, (_, more) =>
        client.askProduce('orders', value(3 + more)),
      )
      cluster.pass(3 + 4 * round)
      const acked = 3 + asked.filter(({ answer }) => answer?.error === undefined && answer).length
      for (const name of cluster.names) cluster.crash(name, 'power')
      for (const name of cluster.names) {
        const { ranges } = verifyStorage(cluster.node(name).disk.process(), '/data')
        undecided += ranges.filter(({ state, firstIndex }) => state === 'torn' && firstIndex).length
      }
      for (const name of cluster.names) cluster.start(name)
      cluster.untilReady()
      const again = cluster.client('n2')
      expect(again.produce('orders', value(1000)).error).toBeUndefined()
      const { leader } = again.call('leader', undefined, { topicId, partition: 0 })
      const numbers = numbersIn(cluster.client(leader.node), topicId)
      expect(numbers.slice(0, acked)).toEqual(Array.from({ length: acked }, (_, number) => number))
      expect(numbers.at(-1)).toBe(1000)
    }
    // Some of it was torn behind its directory: that is what the last-resort round is for.
    expect(undecided).toBeGreaterThan(0)
  })
})
