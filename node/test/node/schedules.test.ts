import { chunksOf } from '@quorate/protocol'
import { afterEach, expect, test } from 'vitest'
import type { TestClient } from './client.ts'
import { TestCluster } from './cluster.ts'

const dayMs = 86_400_000
let cluster: TestCluster

afterEach(() => expect(cluster.defects).toEqual([]))

function set(client: TestClient, value: string, headers: Record<string, string>) {
  const payload = chunksOf(Buffer.from(value))
  const pending = client.ask('$Q.1.send.jobs', payload, { 'q-timer': 'job', ...headers })
  return JSON.parse(client.wait(pending).text)
}

function replicaOf(client: TestClient) {
  return client.call('describe', 'jobs').partitionStates[0].replicas[0]
}

function read(client: TestClient, offset: number): { value: string; timestampMs: number }[] {
  return client.call('read', 'jobs', { partition: 0, offset }).records
}

test('a schedule outlives the retention of its topic, and a restart from a checkpoint', () => {
  cluster = TestCluster.ready('schedule-retention', 1)
  let client = cluster.client('n1')
  client.create('jobs', { retentionMs: 5000 })
  const definition = { 'q-cron': '0 0 1 1 *', 'q-time-zone': 'Europe/Berlin' }
  const first = set(client, 'a', definition)
  client.produce('jobs', 'other')
  cluster.pass(30_000)
  expect(replicaOf(client).startOffset).toBe(1)
  cluster.crash('n1', 'power')
  cluster.start('n1')
  cluster.untilReady()
  client = cluster.client('n1')
  expect(set(client, 'a', definition)).toEqual({ ...first, duplicate: true })
  const host = cluster.node('n1').host!
  host.jumpWall(first.deliverAtMs - host.wallMs())
  cluster.until('the tick is written', () => replicaOf(client).endOffset > 1)
  expect(read(client, 1)).toMatchObject([{ value: 'a', timestampMs: first.deliverAtMs }])
})

test('a clock that was a day ahead leaves skips in the log and the metric, and a finding until the schedule is restarted', () => {
  cluster = TestCluster.ready('schedule-ahead', 1)
  const client = cluster.client('n1')
  const { host, broker } = cluster.node('n1')
  const verdict = () => client.call('diagnose', undefined, { name: 'jobs' }).diagnoses[0]
  client.create('jobs')
  const definition = { 'q-every': '1h', 'q-ttl': '2h' }
  const first = set(client, 'old', definition)
  expect(verdict()).toMatchObject({
    verdict: 'scheduled-only',
    cause: '1 delayed record or schedule is waiting',
    advice: expect.stringMatching(/^nothing to do, unless .* paused .*`quorate schedule ls jobs`/),
  })
  host!.jumpWall(dayMs)
  // This change arrives before the leader has noticed the overdue ticks, so the node must repeat its write.
  const { id } = set(client, 'new', definition)
  const untilMs = first.deliverAtMs + 22 * 3_600_000
  expect(read(client, 0)).toMatchObject([
    { value: 'old', timestampMs: untilMs },
    { value: 'old', timestampMs: untilMs + 3_600_000 },
  ])
  expect(cluster.events('n1', 'schedule.ticks-skipped')).toMatchObject([
    { level: 'warn', fields: { timer: 'job', ticks: 22, fromMs: first.deliverAtMs, untilMs } },
  ])
  expect(broker!.metrics.render()).toContain('\nquorate_schedule_skipped_ticks_total 22\n')

  host!.jumpWall(-dayMs)
  cluster.pass(2000)
  expect(verdict()).toMatchObject({
    verdict: 'schedule-ahead',
    cause: expect.stringContaining(id),
    commands: [`quorate delayed ls jobs --id ${id}`],
  })
  expect(client.call('cancel', 'jobs', { timer: 'job' })).toEqual({ cancelled: true })
  expect(set(client, 'new', definition).deliverAtMs).toBe(first.deliverAtMs)
  expect(verdict().verdict).toBe('scheduled-only')
})

// Guarantee 90. Guarantee 92.
test('a far timer and a paused schedule keep no old segment, and survive a restart from a checkpoint', () => {
  cluster = TestCluster.ready('far-timer', 1)
  let client = cluster.client('n1')
  client.create('jobs', { retentionMs: 5000 })
  const far = set(client, 'far', { 'q-timer': 'far', 'q-delay': '3650d' })
  set(client, 'tick', { 'q-every': '1d' })
  expect(client.call('schedule-pause', 'jobs', { timer: 'job' })).toEqual({ found: true })
  const disk = cluster.node('n1').disk.process()
  const folder = disk.listSync('/data/groups').find((name) => !name.startsWith('0-'))
  const segments = () =>
    disk.listSync(`/data/groups/${folder}`).filter((name) => name.startsWith('seg-'))
  for (const round of [1, 2, 3]) {
    client.produce('jobs', 'other')
    cluster.until('a segment is on disk', () => segments().length > 0)
    const before = segments()
    cluster.pass(30_000)
    expect(replicaOf(client).startOffset).toBe(round)
    expect(segments().filter((name) => before.includes(name))).toEqual([])
  }
  cluster.crash('n1', 'power')
  cluster.start('n1')
  cluster.untilReady()
  client = cluster.client('n1')
  const host = cluster.node('n1').host!
  host.jumpWall(far.deliverAtMs - host.wallMs() - 11_000)
  cluster.pass(10_000)
  expect(replicaOf(client).endOffset).toBe(3)
  cluster.pass(2000)
  expect(read(client, 3)).toMatchObject([{ value: 'far' }])
  expect(client.call('schedule-list', undefined, {}).schedules).toMatchObject([{ paused: true }])
})
