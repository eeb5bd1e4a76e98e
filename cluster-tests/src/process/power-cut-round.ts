// Runs one round of power cuts on a real cluster under load. All nodes are killed at once, their
// files are put into a state that the cut could have left, and they restart, sometimes into another
// cut. No acknowledged record may be missing afterwards. The seed and round number determine the
// round.
import { setTimeout as pause } from 'node:timers/promises'
import { keyedRandom } from '@quorate/actors'
import type { Client } from '@quorate/client'
import { equalReplicas } from '@quorate/laboratory/self-test/processes/cluster-checks'
import type { LocalCluster } from 'quorate/laboratory'
import { PlannedCluster, RecordedLoad } from 'quorate/laboratory'
import { type Lost, type PowerCutMode, powerCutModes } from '../power-cut/restore.ts'
import { cutPower, cuttable, sumOf } from './power-cuts.ts'
import type { RoundsReport } from './process-report.ts'

export interface PowerCutRound {
  /** The seed that decides what each cut loses. */
  readonly seed: string
  /** The cuts in order. `afterMs` counts from the nodes' start, or from when the load flowed. */
  readonly cuts: readonly { readonly afterMs: number; readonly mode: PowerCutMode }[]
  /** A node that is killed and started again before the first cut, without a cut of its own. */
  readonly killed: string | undefined
}

export interface RoundReport {
  /** Records acknowledged so far. */
  readonly acked: number
  /** From the last start of the nodes until every partition acknowledged again. */
  readonly recoveredAfterMs: number
  readonly lost: Lost
  readonly problems: readonly string[]
}

const cutAfterMsMax = 700
const cutInRecoveryAfterMsMax = 1500
const flowing = 20
/** The second load fills WAL files, so that cuts also hit segments, manifests and removals. */
const bulk = { partitions: 2, producers: 1, everyMs: 4, valueBytes: 100_000, inFlightMax: 150 }
const bulkRetention = { retentionBytes: 16 * 1024 * 1024, segmentBytes: 4 * 1024 * 1024 }
const healthyTimeoutMs = 45_000
/** A new cluster is started after this many rounds, so that reading everything back stays quick. */
const roundsOfCluster = 10

export function roundOf(seed: number, number: number): PowerCutRound {
  const roundSeed = `${seed}/${number}`
  const random = keyedRandom(roundSeed)
  const mode = (shift: number) => powerCutModes[(number + shift) % powerCutModes.length]!
  const inRecovery = number % 2 === 1 ? 1 + random.integer('cuts', 2) : 0
  return {
    seed: roundSeed,
    cuts: [
      { afterMs: random.integer('after', cutAfterMsMax), mode: mode(0) },
      ...Array.from({ length: inRecovery }, (_unused, index) => ({
        afterMs: random.integer('again', cutInRecoveryAfterMsMax),
        mode: mode(index + 1),
      })),
    ],
    killed: number % 3 === 2 ? `n${1 + random.integer('killed', 3)}` : undefined,
  }
}

/** A cluster with its load, which goes through round after round. */
export class PowerCutRun {
  readonly #cluster: LocalCluster
  readonly #client: Client
  /** The first load keeps all its records. Retention deletes old records of the second. */
  readonly #loads: readonly [RecordedLoad, RecordedLoad]

  private constructor(cluster: LocalCluster, client: Client) {
    this.#cluster = cluster
    this.#client = client
    this.#loads = [
      new RecordedLoad(client, { topic: 'orders', partitions: 3 }),
      new RecordedLoad(client, { topic: 'bulk', retention: true, ...bulk }),
    ]
  }

  static async start(): Promise<PowerCutRun> {
    const cluster = await PlannedCluster.start({ environment: cuttable })
    try {
      const client = await cluster.connect()
      await client.admin.createTopic('orders', { partitions: 3, replicas: 3 })
      const { partitions } = bulk
      await client.admin.createTopic('bulk', { partitions, replicas: 3, ...bulkRetention })
      return new PowerCutRun(cluster, client)
    } catch (error) {
      await cluster.stop()
      throw error
    }
  }

  async round(round: PowerCutRound): Promise<RoundReport> {
    const cluster = this.#cluster
    const begunMs = performance.now()
    for (const load of this.#loads) load.start()
    await this.#flowing(begunMs)
    if (round.killed !== undefined) {
      const node = cluster.node(round.killed)
      await node.kill('SIGKILL')
      node.start()
    }
    const losses: Lost[] = []
    for (const { afterMs, mode } of round.cuts) {
      await pause(afterMs)
      losses.push(...(await cutPower(cluster, mode, `${round.seed}/${losses.length}`)))
      for (const node of cluster.nodes) node.start()
    }
    const startedMs = performance.now()
    for (const node of cluster.nodes) await cluster.ready(node)
    await this.#flowing(startedMs)
    const recoveredAfterMs = Math.round(performance.now() - startedMs)
    for (const load of this.#loads) await load.stop()
    const problems = [...(await this.#loads[0].problems()), ...(await this.#loads[1].problems())]
    for (const topic of ['orders', 'bulk'])
      await equalReplicas(this.#cluster, this.#client, topic, this.#cluster.nodes.length)
    const acked = this.#loads[0].acked + this.#loads[1].acked
    return { acked, recoveredAfterMs, lost: sumOf(losses), problems }
  }

  stop(): Promise<void> {
    return this.#cluster.stop()
  }

  /** As `stop`, but the data stay; gives their folder. */
  async keep(): Promise<string> {
    await this.#cluster.stopNodes()
    return this.#cluster.folder
  }

  async #flowing(sinceMs: number): Promise<void> {
    const flows = () => this.#loads.every((load) => load.ackedSince(sinceMs) >= flowing)
    await this.#cluster.waitUntil('records flow', flows, { timeoutMs: healthyTimeoutMs })
  }
}

/** Runs rounds of power cuts. At the first failure, it keeps the data and returns false. */
export async function runPowerCutRounds(report: RoundsReport, rounds: number): Promise<boolean> {
  const { seed, nextRound: first } = report
  const end = first + rounds
  for (let next = first; next < end; next += roundsOfCluster) {
    if (await runCluster(report, next, Math.min(end, next + roundsOfCluster))) return false
  }
  process.stdout.write(`rounds ${first} to ${end - 1} of seed ${seed}: nothing acknowledged lost\n`)
  return true
}

/** Runs rounds on one cluster. If one fails, it keeps the data and returns true. */
async function runCluster(report: RoundsReport, from: number, end: number): Promise<boolean> {
  const run = await PowerCutRun.start()
  for (let number = from; number < end; number += 1) {
    const plan = roundOf(report.seed, number)
    const result = await run.round(plan).catch((error: unknown) => ({ problems: [String(error)] }))
    report.add(number, { ...plan, ...result })
    process.stdout.write(`${JSON.stringify({ number, ...result })}\n`)
    if (result.problems.length === 0) continue
    process.stdout.write(`round ${number} failed, its data are in ${await run.keep()}\n`)
    return true
  }
  await run.stop()
  return false
}
