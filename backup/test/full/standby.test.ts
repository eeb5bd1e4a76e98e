// A takeover gives the same node as a plain restore, whatever the workload, and whatever has happened to the standby.
import { topic } from '@quorate/client'
import { DiskCrash } from '@quorate/laboratory/simulator/devices/crash-points'
import { describe, expect, test } from 'vitest'
import { MixedRig } from '../../../node/test/kafka/mixed-rig.ts'
import { TestCluster } from '../../../node/test/node/cluster.ts'
import { fill, kib } from '../online-rig.ts'
import { recordsOf, restorePlan, startAll } from '../restore-rig.ts'
import { jobs, RestoredScene } from '../restored-scene.ts'
import {
  contentsOf,
  expectSameTakeover,
  logsOf,
  plainContents,
  Site,
  takeOver,
} from '../standby-rig.ts'
import { startJournal } from '../take-journal.ts'

const [brief, table, large] = [
  topic<string>('brief'),
  topic<string>('table'),
  topic<string>('large'),
]

/** Sends a random mix of everything that has state in a partition. */
async function work(scene: RestoredScene, below: (bound: number) => number): Promise<void> {
  await using producer = scene.client.producer()
  const text = (): string => 'v'.repeat(below(6000))
  const update = (key: number) => producer.send(table, `${key}${text()}`, { key: `${key}` })
  const actions = [
    () => producer.send(jobs, 'a', { idempotencyKey: `once-${below(20)}` }),
    () => producer.send(jobs, 'F'),
    () => producer.send(jobs, 'd', { delay: `${1 + below(40)}s`, timer: `timer-${below(8)}` }),
    () => producer.send(brief, text(), { delay: '1h' }),
    () => producer.schedule(jobs, 's', { timer: 'tick', every: '5s' }),
    () => Promise.all([1, 2, 3, 4].map(() => producer.send(brief, text()))),
    () => Promise.all([1, 2, 3, 4].map(() => update(below(5)))),
    () =>
      producer.transaction((send) => {
        send(jobs, 't')
        send(brief, text())
      }),
  ]
  for (let at = 0; at < 12; at += 1) await actions[below(actions.length)]!()
  if (below(4) === 0) await producer.send(large, 'l'.repeat(1_200_000 + below(500_000)))
}

test.each([1, 2])(
  'seed %i: a takeover at any point equals a plain restore, and its cluster serves',
  (seed) =>
    RestoredScene.run(1, async (scene) => {
      const { cluster, client } = scene
      const below = (bound: number): number =>
        cluster.simulation.random.integer(`work-${seed}`, bound)
      const small = { segmentBytes: 16 * kib }
      await client.admin.createTopic(jobs, { partitions: 2, ...small })
      await client.admin.createTopic(brief, { partitions: 2, retention: '10s', ...small })
      await client.admin.createTopic(table, { partitions: 1, cleanupPolicy: 'compact', ...small })
      await client.admin.createTopic(large, { partitions: 1, maxMessageBytes: 2048 * kib })
      const options = { group: 'g', retry: { attempts: 1 }, onError: () => {} }
      const consumer = await client.consume(jobs, options, ({ value }) => {
        if (value === 'F') throw new Error('a dead letter')
      })
      const journal = startJournal(cluster, { backupEveryMs: 25_000, objectBytesMax: 64 * kib })
      const site = new Site(cluster)
      const times: number[] = []
      const earlier: Site[] = []
      for (let round = 0; round < 14; round += 1) {
        await work(scene, below)
        await scene.sleep(1000 + below(6000))
        times.push(journal.pointMs)
        if (below(4) > 0) site.pass(journal, { stepBytes: 1 + below(60_000) })
        earlier.push(site.copy())
      }
      await consumer.close()
      await client.close()
      journal.finish()
      for (let trial = 0; trial < 5; trial += 1) {
        const { plan } = restorePlan(cluster, journal, 1, { atMs: times[below(times.length)] })
        expectSameTakeover(cluster, earlier[below(earlier.length)]!, journal, plan)
      }
      const { plan } = restorePlan(cluster, journal, 3)
      const node = expectSameTakeover(cluster, site, journal, restorePlan(cluster, journal, 1).plan)
      expect(
        logsOf(node)
          .slice(1)
          .filter(({ start }) => start.index > 0).length,
      ).toBeGreaterThan(2)
      const tableNow = () =>
        new Map(recordsOf(cluster, 'table').map(({ value }) => [value[1], value]))
      const before = tableNow()
      expect(before.size).toBeGreaterThan(3)
      takeOver(cluster, site, journal, plan, 2)
      startAll(cluster)
      expect(tableNow()).toEqual(before)
      expect(cluster.client().produce('jobs', 'new').offset).toBeGreaterThan(1e9)
    }),
)

test('a takeover has the Kafka offsets of its point', () => {
  const rig = new MixedRig(3)
  const { cluster } = rig
  const journal = startJournal(cluster)
  const site = new Site(cluster)
  for (const offsets of [
    [2, 3],
    [4, 10],
  ]) {
    journal.nextPoint()
    site.pass(journal)
    rig.commit('my.app', offsets)
  }
  journal.finish()
  const { plan } = restorePlan(cluster, journal, 3)
  expectSameTakeover(cluster, site, journal, plan, 'n2')
  takeOver(cluster, site, journal, plan)
  startAll(cluster)
  expect(rig.committed('my.app')).toEqual([4, 10])
})

describe('faults of the standby', () => {
  /** Returns a standby that has missed new records, a new topic, a deleted one, and a move of the log start. */
  function scene() {
    const cluster = TestCluster.ready('standby-faults', 1)
    const client = cluster.client('n1')
    client.create('orders', { segmentBytes: 16 * kib })
    client.create('gone')
    fill(client, 'orders', 4, 7 * kib)
    const journal = startJournal(cluster)
    const earlyMs = journal.nextPoint()
    fill(client, 'orders', 4, 7 * kib)
    journal.nextPoint()
    const site = new Site(cluster)
    site.pass(journal)
    client.call('delete', 'gone')
    client.create('later')
    client.call('alter', 'orders', { retentionBytes: 64 * kib })
    fill(client, 'orders', 5, 7 * kib)
    cluster.pass(10_000)
    expect(client.call('offsets', 'orders', { partition: 0, at: 'earliest' }).offset).toBe(3)
    journal.finish()
    const planAt = (atMs?: number) => restorePlan(cluster, journal, 1, { atMs }).plan
    return { cluster, journal, site, earlyMs, planAt }
  }

  /** Yields a copy of the standby for each disk operation of `run`, after a crash at that operation. */
  function* crashes(site: Site, run: (copy: Site) => unknown): Generator<[Site, string]> {
    const whole = site.copy()
    const first = whole.device.crashPoints.count
    run(whole)
    for (let operation = first + 1; operation <= whole.device.crashPoints.count; operation += 1) {
      for (const kind of ['power', 'kill'] as const) {
        const copy = site.copy()
        const { device } = copy
        device.crashPoints.set({ operation: operation - first, when: 'after' }, () =>
          device.crash(kind),
        )
        expect(() => run(copy)).toThrow(DiskCrash)
        yield [copy, `${kind} after operation ${operation - first}`]
      }
    }
  }

  const dataReads = ({ reads }: Site) => reads.filter((path) => path.includes('/data/'))

  test('after a crash at any disk operation of a pass, a takeover is right and copies no backup again', () => {
    const { cluster, journal, site, planAt } = scene()
    const plan = planAt()
    const expected = plainContents(cluster, journal, plan)
    let count = 0
    for (const [copy, name] of crashes(site, (each) => each.pass(journal))) {
      count += 1
      if (count % 4 < 2) copy.pass(journal)
      expect(contentsOf(copy.format(journal, plan)), name).toEqual(expected)
      expect(dataReads(copy), name).toEqual([])
    }
    expect(count).toBeGreaterThan(50)
  })

  test('after a crash at any disk operation of the first pass, a takeover is right', () => {
    const { cluster, journal, planAt } = scene()
    const plan = planAt()
    const expected = plainContents(cluster, journal, plan)
    const run = (each: Site) => each.pass(journal, { stepBytes: 1 })
    for (const [copy, name] of crashes(new Site(cluster), run))
      expect(contentsOf(copy.format(journal, plan)), name).toEqual(expected)
  })

  test.each(['behind', 'ahead'])(
    'after a crash at any disk operation of a format that finds it %s, the directory is complete, or another plan works',
    (position) => {
      const { cluster, journal, site, earlyMs, planAt } = scene()
      const [plan, other] = [planAt(position === 'ahead' ? earlyMs : undefined), planAt()]
      const expected = [plan, other].map((each) => plainContents(cluster, journal, each))
      const outcomes = new Set<boolean>()
      for (const [copy, name] of crashes(site, (each) => each.format(journal, plan))) {
        const isComplete = copy.disk.existsSync('/data')
        outcomes.add(isComplete)
        if (isComplete) copy.disk.syncFolderSync('/')
        else copy.format(journal, other)
        expect(contentsOf(copy), name).toEqual(expected[isComplete ? 0 : 1])
        if (position === 'behind') expect(dataReads(copy), name).toEqual([])
      }
      expect(outcomes.size).toBe(2)
    },
  )

  test('a prepared file that is missing, short, exchanged or damaged at its start is fetched again', () => {
    const { cluster, journal, site, planAt } = scene()
    const plan = planAt()
    const expected = plainContents(cluster, journal, plan)
    const paths = site.files('/data.standby')
    expect(paths.length).toBeGreaterThan(10)
    for (const [at, path] of paths.entries()) {
      for (const damage of [
        { kind: 'delete', path },
        { kind: 'truncate', path, to: 100 },
        { kind: 'flip', path, at: 2 },
        { kind: 'flip', path, at: 70 },
        { kind: 'swap', path, with: paths[(at + 1) % paths.length]! },
      ] as const) {
        for (const passes of [false, true]) {
          const copy = site.copy()
          copy.device.damage.apply(damage)
          if (passes) copy.pass(journal)
          expect(contentsOf(copy.format(journal, plan)), JSON.stringify(damage)).toEqual(expected)
        }
      }
    }
  })
})
