// The part `tail` of the `peers` benchmark, which sends at a fixed rate for a long time. Periodic work of the servers, such
// as starting a new file, delays too few sends to show in the p99 of a short run.
import type { ReportTable } from '../report.ts'
import { type Figures, figureText, type SystemResult, type TailRun } from './figures.ts'
import type { BenchmarkTopic } from './system.ts'
import { checkStored, sendAtRate } from './workload.ts'

const perSecond = 1000
/** The number of seconds that the report lists for each run. */
const listedSeconds = 5

/** Sends for `seconds`, after `leadInSeconds` of unmeasured sends that open connections and files. */
export async function measureTail(
  topic: BenchmarkTopic,
  seconds: number,
  leadInSeconds: number,
): Promise<{ figures: Figures; run: TailRun }> {
  const unmeasured = (await sendAtRate(topic, perSecond, leadInSeconds)).count
  const slowestMs = new Array<number>(Math.ceil(seconds)).fill(0)
  const clientLateMs = [...slowestMs]
  const startedAt = new Date().toISOString()
  const result = await sendAtRate(topic, perSecond, seconds, (index, latencyMs, lateMs) => {
    const second = Math.floor(index / perSecond)
    slowestMs[second] = Math.max(slowestMs[second] ?? 0, latencyMs)
    clientLateMs[second] = Math.max(clientLateMs[second] ?? 0, lateMs)
  })
  await checkStored(topic, unmeasured + result.count)
  const { p50Ms, p99Ms, p999Ms, maxMs } = result
  return {
    figures: { tailP50: p50Ms, tailP99: p99Ms, tailP999: p999Ms, tailMax: maxMs },
    run: { startedAt, slowestMs, clientLateMs },
  }
}

/** Lists the seconds with the slowest sends of each run, in the order of time. */
export function slowSecondsTable(systems: readonly SystemResult[]): ReportTable {
  const rows = systems.flatMap(({ label, tailRuns = [] }) =>
    tailRuns.map(({ slowestMs, clientLateMs }, round) => {
      const seconds = [...slowestMs.entries()]
        .toSorted(([, left], [, right]) => right - left)
        .slice(0, listedSeconds)
        .toSorted(([left], [right]) => left - right)
        .map(
          ([second, ms]) =>
            `${second} s: ${figureText(ms)} (${Math.round(clientLateMs[second] ?? 0)})`,
        )
      return [label, String(round + 1), seconds.join('; ')]
    }),
  )
  return {
    title: 'When the slowest sends came',
    columns: ['system', 'round', "second: slowest send in ms (the client's own delay in ms)"],
    rows,
    note: [
      "The client's own delay is the most by which it was behind its schedule in that second. If that delay is about as long",
      'as the send, the client or the whole machine has stalled. The JSON report has both figures for every second.',
    ].join('\n'),
  }
}
