// Bounds the work that three simulated nodes do for the common workloads, so that it cannot grow unnoticed. The counts
// are the same in every run. Each is the sum over the nodes, and includes their periodic work but not the client's.

import { SimulatedHost } from '@quorate/actors/testing'
import { byteLinkOpener, type ClientCore, clientCore } from '@quorate/client/testing'
import { SimulatedLink } from '@quorate/laboratory/simulator/devices/simulated-link'
import { ProcessDisk } from '@quorate/laboratory/simulator/devices/simulated-process-disk'
import { expect, test, vi } from 'vitest'
import type { DiskFile } from '../../src/storage/disk/disk.ts'
import { usualSettings } from '../consuming/support/wire.ts'
import { TestCluster } from './cluster.ts'

const workloads = ['an idle second', 'a lone write', '1,000 writes', '1,000 drained'] as const

/**
 * The upper bounds, with one column for each workload. They are up to about 10% above the highest counts of five seeds,
 * because any change of timing also changes the batches. Lower a bound when you lower its count.
 */
const bounds = {
  actorMessages: [180, 24, 190, 32],
  turns: [110, 9.6, 77, 17],
  timers: [55, 4.2, 8.5, 4.4],
  frames: [91, 5.7, 30, 8],
  socketWrites: [130, 7.1, 40, 12],
  networkBytes: [13_000, 3300, 2_300_000, 1_200_000],
  diskWrites: [2, 3.3, 45, 4.2],
  syncs: [4, 3.5, 45, 4.2],
  diskBytes: [540, 28_000, 3_500_000, 33_000],
}

type Counts = Record<keyof typeof bounds, number>
const countNames = Object.keys(bounds) as (keyof Counts)[]
const sum = (values: readonly number[]): number => values.reduce((total, each) => total + each, 0)

/** Starts counting, and returns a function that reads the totals. */
function startCounting(cluster: TestCluster): () => Counts {
  const file: DiskFile = Object.getPrototypeOf([...cluster.node('n1').disk.open.keys()][0])
  const turns = vi.spyOn(SimulatedHost.prototype, 'nextTurn').mock
  const timers = vi.spyOn(SimulatedHost.prototype, 'setTimer').mock
  const sends = vi.spyOn(SimulatedLink.prototype, 'write').mock
  const writes = (['write', 'writeSync'] as const).map((name) => vi.spyOn(file, name).mock)
  const durableWrites = vi.spyOn(file, 'writeDurable').mock
  const syncs = [
    durableWrites,
    vi.spyOn(file, 'sync').mock,
    vi.spyOn(file, 'syncSync').mock,
    vi.spyOn(ProcessDisk.prototype, 'syncFolder').mock,
    vi.spyOn(ProcessDisk.prototype, 'syncFolderSync').mock,
  ]
  const isNode = ({ name }: { name: string }) => cluster.names.includes(name)
  return () => {
    const lines = [...cluster.nodes.values()].flatMap(({ broker }) =>
      broker!.metrics.render().split('\n'),
    )
    const metric = (name: string) =>
      sum(lines.filter((line) => line.startsWith(name)).map((line) => Number(line.split(' ')[1])))
    const sent = sends.calls.filter((_, at) =>
      cluster.names.includes((sends.contexts[at] as SimulatedLink).incarnation.host),
    )
    const written = [...writes, durableWrites].flatMap(({ calls }) => calls.map(([bytes]) => bytes))
    return {
      actorMessages: metric('quorate_actor_messages_total'),
      turns: (turns.contexts as SimulatedHost[]).filter(isNode).length,
      timers: (timers.contexts as SimulatedHost[]).filter(isNode).length,
      frames: metric('quorate_mesh_frames_total'),
      socketWrites: sent.length,
      networkBytes: sum(sent.map(([bytes]) => bytes.byteLength)),
      diskWrites: written.length,
      syncs: sum(syncs.map(({ calls }) => calls.length)),
      diskBytes: sum(written.flat().map(({ byteLength }) => byteLength)),
    }
  }
}

/** Returns a function that sends records of 1 KiB with distinct keys, and waits until all are acknowledged. */
function senderOf(
  cluster: TestCluster,
  core: ClientCore,
): (count: number, inFlight: number) => void {
  const producer = core.producer({
    lingerMs: 0,
    deliveryTimeoutMs: 30_000,
    compression: 'none',
    maxBatchBytes: 2 ** 17,
    maxBufferedBytes: 2 ** 25,
  })
  const record = { topic: 'jobs', value: new Uint8Array(1024).fill(1), headers: [], timestampMs: 0 }
  let sent = 0
  let acknowledged = 0
  const settled = (error: unknown): void => {
    if (error === undefined) acknowledged += 1
  }
  return (count, inFlight) => {
    const end = sent + count
    while (acknowledged < end) {
      const before = acknowledged
      for (; sent < Math.min(end, before + inFlight); sent += 1) {
        producer.send({ ...record, key: Buffer.from(`k${sent}`), partition: undefined, settled })
      }
      cluster.until('a send is acknowledged', () => acknowledged > before)
    }
  }
}

/** Lets one member of a new group handle `count` records, each of which takes no time. */
function drain(cluster: TestCluster, core: ClientCore, count: number): void {
  let handled = 0
  const ready = (): void => {
    for (let work = consumer.start(); work; work = consumer.start()) {
      for (const lease of work.leases) consumer.settle(lease, { kind: 'ack' })
      handled += work.leases.length
      consumer.finish(work)
    }
  }
  const consumer = core.consumer(
    { ...usualSettings, concurrency: 256 },
    { started: ready, ready, aborted: () => {}, timedOut: () => {}, ended: () => {} },
  )
  cluster.until('all records are handled', () => handled === count)
}

/** Runs the workloads on a topic with six partitions, and returns their counts in the order of `workloads`. */
function runWorkloads(): Counts[] {
  const cluster = new TestCluster('cost', 3)
  // The small files and caches of other tests would cause work that real nodes do not have.
  for (const name of cluster.names) cluster.start(name, { storage: {} })
  cluster.untilReady()
  cluster.client('n1').create('jobs', { partitions: 6 })
  const { host, network } = cluster.clientProcess()
  const { random } = cluster.simulation
  const linkOpener = byteLinkOpener(network, host, random)
  const core = clientCore({ servers: [cluster.node('n1').address], host, random, linkOpener })
  core.start(() => {})
  const send = senderOf(cluster, core)
  send(100, 100)
  // The nodes finish the work that follows their start.
  cluster.pass(15_000)
  const read = startCounting(cluster)
  const measure = (units: number, run: () => void, warmUp = (): void => {}): Counts => {
    cluster.pass(2000)
    warmUp()
    const before = read()
    run()
    const counts = read()
    for (const name of countNames) counts[name] = (counts[name] - before[name]) / units
    return counts
  }
  return [
    measure(10, () => cluster.pass(10_000)),
    measure(400, () => {
      for (let write = 0; write < 400; write += 1) {
        send(1, 1)
        cluster.pass(5)
      }
    }),
    measure(
      20,
      () => {
        send(20_000, 2000)
        // Followers and segment files finish their work after the last acknowledgement.
        cluster.pass(200)
      },
      // A partition writes its first 2 MiB twice, until it counts as busy.
      () => send(16_000, 2000),
    ),
    measure(36.5, () => {
      drain(cluster, core, 36_500)
      cluster.pass(200)
    }),
  ]
}

test('the work for a record and for an idle second stays within its bounds', () => {
  const measured = runWorkloads()
  const rows = countNames.map((name) => ({ name, counts: measured.map((each) => each[name]) }))
  const table = rows.map(
    ({ name, counts }) => `${name}: [${counts.map((count) => count.toFixed(1)).join(', ')}],`,
  )
  const problems = rows.flatMap(({ name, counts }) => {
    if (!(sum(counts) > 0)) return `${name} is no longer counted`
    return counts.flatMap((count, at) =>
      count > bounds[name][at]! ? `${name} of ${workloads[at]} exceeds ${bounds[name][at]}` : [],
    )
  })
  expect(problems, `The counts of ${workloads.join('; ')}:\n${table.join('\n')}\n`).toEqual([])
})

test('the partitions of a new topic share their fsyncs and frames', () => {
  const partitions = 200
  const cluster = TestCluster.ready('creation', 3)
  const client = cluster.client('n1')
  const elected = () =>
    sum(cluster.names.map((name) => cluster.events(name, 'raft.leader-elected').length))
  const read = startCounting(cluster)
  const [before, electedBefore] = [read(), elected()]
  client.call('create', 'many', { partitions })
  cluster.until('every partition has a leader', () => elected() === electedBefore + partitions)
  const after = read()
  // These are sums over the three nodes. A topic with a single partition takes about 30 of each.
  expect((after.syncs - before.syncs) / partitions).toBeLessThan(1.5)
  expect((after.frames - before.frames) / partitions).toBeLessThan(1.5)
})
