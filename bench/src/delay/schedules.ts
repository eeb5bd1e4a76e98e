// `npm run bench -- schedules`: measures the CPU time that schedules cost otherwise idle nodes. Two clusters run side
// by side, one with the schedules and one without, so that both are measured under the same conditions.
import { setTimeout as pause } from 'node:timers/promises'
import { type Client, type ScheduleOptions, topic } from '@quorate/client'
import { PlannedCluster } from '@quorate/cluster-tests'
import { cpuSeconds, pidsOf } from '../process-usage.ts'
import type { BenchmarkResult } from '../report.ts'
import { rounded, thousands } from '../statistics.ts'
import { whileNodesRun } from '../while-nodes-run.ts'
import { sendAll, value } from './sends.ts'

const bench = topic('bench', { codec: 'bytes' })
const timeZones = ['Europe/Berlin', 'America/New_York', 'UTC']
const minutesPerDay = 1440
/** The pause before the measurement, in which the nodes finish compiling and collect the garbage of the setup. */
const settleMs = 12_000

/** Even numbers are daily cron schedules, at all minutes of the day. Odd ones have intervals of an hour or more. */
function scheduleOf(number: number): ScheduleOptions {
  const timer = `schedule-${number}`
  const index = Math.floor(number / 2)
  if (number % 2 === 1) return { timer, every: 1000 * (3600 + index) }
  const minute = index % minutesPerDay
  const cron = `${minute % 60} ${Math.floor(minute / 60)} * * *`
  return { timer, cron, timeZone: timeZones[Math.floor(index / minutesPerDay) % timeZones.length]! }
}

export async function schedules(count: number, seconds: number): Promise<BenchmarkResult> {
  await using empty = await PlannedCluster.start()
  await using loaded = await PlannedCluster.start()
  const clients = [await empty.connect(), await loaded.connect()] as const
  const measure = async () => {
    for (const { admin } of clients) await admin.createTopic(bench, { partitions: 1, replicas: 3 })
    const producer = clients[1].producer()
    await sendAll(count, (number) => producer.schedule(bench, value, scheduleOf(number)))
    await pause(settleMs)
    return Promise.all([idle(empty, clients[0], seconds), idle(loaded, clients[1], seconds)])
  }
  const [without, scheduled] = await whileNodesRun(empty, () => whileNodesRun(loaded, measure))
  const held = await (await loaded.leaderOf(clients[1], bench.name, 0)).metric('quorate_timers')
  if (held !== count) throw new Error(`The partition holds ${held} schedules instead of ${count}.`)
  const row = (name: string, of: (figures: Idle) => number, digits: number): string[] => [
    name,
    ...[of(without), of(scheduled), of(scheduled) - of(without)].map((each) =>
      rounded(each, digits),
    ),
  ]
  const table = {
    title: `${thousands(count)} schedules in one partition of an idle cluster`,
    columns: ['', 'without schedules', 'with schedules', 'difference'],
    rows: [
      row("CPU of the partition's leader, in % of a core", ({ leaderPercent }) => leaderPercent, 2),
      row('CPU of a follower, in % of a core', ({ followerPercent }) => followerPercent, 2),
      row(`Ticks in ${seconds} s`, ({ ticks }) => ticks, 0),
    ],
    note: 'Half of the schedules are daily cron schedules. The others have different intervals of an hour or more.',
  }
  const place = 'Two clusters of three nodes and the client share the machine.'
  return { tables: [table], raw: { count, seconds, without, scheduled }, place }
}

interface Idle {
  readonly leaderPercent: number
  /** The mean of the two followers. */
  readonly followerPercent: number
  readonly ticks: number
}

async function idle(cluster: PlannedCluster, client: Client, seconds: number): Promise<Idle> {
  const records = async () => (await client.admin.offsets(bench, { at: 'latest' }))[0]!.offset
  const leader = await cluster.leaderOf(client, bench.name, 0)
  const followers = cluster.others(leader.id)
  const recordsBefore = await records()
  const [leaderUsed, followersUsed] = [cpuSeconds(pidsOf([leader])), cpuSeconds(pidsOf(followers))]
  const startMs = performance.now()
  await pause(1000 * seconds)
  const percentPerSecond = 100_000 / (performance.now() - startMs)
  const leaderPercent = percentPerSecond * leaderUsed()
  const followerPercent = (percentPerSecond * followersUsed()) / followers.length
  if ((await cluster.leaderOf(client, bench.name, 0)) !== leader) {
    throw new Error('The leader changed during the measurement, so there is no result.')
  }
  return { leaderPercent, followerPercent, ticks: (await records()) - recordsBefore }
}
