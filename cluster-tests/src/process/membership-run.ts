// A cluster whose nodes change under load: nodes are added, removed and replaced by the commands an
// operator has, and killed in between. The next change begins only when every shard has all its
// voters caught up. It measures how long the partitions of a killed leader stood still.

import { keyedRandom } from '@quorate/actors'
import type { Client } from '@quorate/client'
import type { LocalNode } from 'quorate/laboratory'
import { complete, PlannedCluster, RecordedLoad } from 'quorate/laboratory'
import { type PowerCutMode, powerCutModes } from '../power-cut/restore.ts'
import { cutPower, cuttable } from './power-cuts.ts'
import type { RoundsReport } from './process-report.ts'

export interface Kill {
  readonly node: string
  /** By partition that the node led: the longest time without an acknowledgement. */
  readonly gapsMs: readonly number[]
}

/** A change of the nodes, or a fault; `partition`: whose leader is killed. */
export type MembershipRunStep =
  | { readonly change: 'add' | 'remove' | 'replace'; readonly node: string }
  | { readonly change: 'kill-leader' | 'rebalance'; readonly partition: number }
  | { readonly change: 'cut-power'; readonly mode: PowerCutMode }

export const partitions = 6
const topicName = 'orders'
const flowing = 20
const gapMedianMsMax = 500
const gapMsMax = 2000

export class MembershipRun {
  readonly kills: Kill[] = []
  readonly load: RecordedLoad
  readonly cluster: PlannedCluster
  readonly #client: Client

  private constructor(cluster: PlannedCluster, client: Client) {
    this.cluster = cluster
    this.#client = client
    this.load = new RecordedLoad(client, { topic: topicName, partitions })
  }

  /** Starts the cluster and its load. Set `cuts` if the run will include power cuts. */
  static async start(cuts: boolean): Promise<MembershipRun> {
    const cluster = await PlannedCluster.start(cuts ? { environment: cuttable } : {})
    try {
      const client = await cluster.connect()
      await client.admin.createTopic(topicName, { partitions, replicas: 3 })
      const run = new MembershipRun(cluster, client)
      run.load.start()
      await run.#flows(0)
      return run
    } catch (error) {
      await cluster.stop()
      throw error
    }
  }

  async carryOut(step: MembershipRunStep): Promise<void> {
    const { cluster } = this
    if (step.change === 'add') await cluster.addNode(step.node)
    if (step.change === 'remove') await cluster.removeNode(step.node)
    if (step.change === 'replace') {
      // The node loses its process and its data directory, and comes back empty.
      await this.#kill(cluster.node(step.node))
      await cluster.replaceNode(step.node)
    }
    if (step.change === 'kill-leader') await this.#killLeader(step.partition)
    if (step.change === 'rebalance') {
      // Start a rebalance, and kill a leader while it runs.
      await cluster.command('rebalance', '--no-wait')
      await this.#killLeader(step.partition)
      await cluster.command('rebalance', '--timeout', '2m')
    }
    if (step.change === 'cut-power') {
      await cutPower(cluster, step.mode, 'members')
      for (const node of cluster.nodes) node.start()
      for (const node of cluster.nodes) await cluster.ready(node)
    }
    await this.settled()
  }

  /** Every shard has all its voters, up and caught up, and records flow in every partition. */
  async settled(): Promise<void> {
    await complete(this.cluster, this.#client, [topicName])
    await this.#flows(performance.now())
  }

  /** Returns the median and worst write gap over all partitions whose leader was killed. */
  gaps(): { readonly medianMs: number; readonly worstMs: number } {
    const sorted = this.kills.flatMap(({ gapsMs }) => gapsMs).sort((a, b) => a - b)
    return { medianMs: sorted[sorted.length >> 1] ?? 0, worstMs: sorted.at(-1) ?? 0 }
  }

  /** Stops the load, reads the records back, and returns the problems found. */
  async finish(): Promise<string[]> {
    await this.load.stop()
    return this.load.problems()
  }

  /** After `finish`: everything once more, with each node stopped in turn. */
  async readWithEachStopped(): Promise<string[]> {
    const problems: string[] = []
    for (const node of [...this.cluster.nodes]) {
      await node.kill('SIGTERM')
      const found = await this.load.problems()
      problems.push(...found.map((problem) => `without ${node.id}: ${problem}`))
      await this.cluster.restart(node.id)
      await complete(this.cluster, this.#client, [topicName])
    }
    return problems
  }

  stop(): Promise<void> {
    return this.cluster.stop()
  }

  /** As `stop`, but the data stay; gives their folder. */
  async keep(): Promise<string> {
    await this.cluster.stopNodes()
    return this.cluster.folder
  }

  async #killLeader(partition: number): Promise<void> {
    const node = await this.cluster.leaderOf(this.#client, topicName, partition)
    await this.#kill(node)
    await this.cluster.restart(node.id)
  }

  /** SIGKILL; resolves when the others have taken over. */
  async #kill(node: LocalNode): Promise<void> {
    const { partitionStates } = await this.cluster.describe(this.#client, topicName)
    const led = partitionStates.filter(({ leader }) => leader === node.id)
    const killedMs = performance.now()
    await node.kill('SIGKILL')
    await this.#flows(killedMs)
    const gaps = this.load.gapsMs(killedMs)
    this.kills.push({
      node: node.id,
      gapsMs: led.map(({ partition }) => Math.round(gaps[partition]!)),
    })
  }

  async #flows(sinceMs: number): Promise<void> {
    await this.cluster.waitUntil('records flow', () => this.load.ackedSince(sinceMs) >= flowing, {
      timeoutMs: 30_000,
    })
  }
}

/**
 * Runs rounds in which a cluster grows from 3 to 5 nodes, shrinks to 3, and has each remaining node replaced, with kills
 * and a power cut in between. At the first failure, it keeps the data and returns false.
 */
export async function runMembershipRounds(report: RoundsReport, rounds: number): Promise<boolean> {
  const first = report.nextRound
  for (let number = first; number < first + rounds; number += 1) {
    if (await roundFails(report, stepsOf(report.seed, number), number)) return false
  }
  return true
}

/** In even rounds the nodes that were added leave again, in odd ones two of the first three. */
function stepsOf(seed: number, number: number): MembershipRunStep[] {
  const random = keyedRandom(`${seed}/${number}`)
  const aLeader = () => ({ partition: random.integer('partition', partitions) })
  const kill = (): MembershipRunStep => ({ change: 'kill-leader', ...aLeader() })
  const [leaving, staying] =
    number % 2 === 0
      ? [
          ['n4', 'n5'],
          ['n1', 'n2', 'n3'],
        ]
      : [
          ['n1', 'n2'],
          ['n3', 'n4', 'n5'],
        ]
  const changes: MembershipRunStep[] = [
    { change: 'add', node: 'n4' },
    { change: 'add', node: 'n5' },
    { change: 'rebalance', ...aLeader() },
    ...leaving.map((node) => ({ change: 'remove', node }) as const),
    ...staying.map((node) => ({ change: 'replace', node }) as const),
  ]
  const mode = powerCutModes[random.integer('mode', powerCutModes.length)]!
  const steps = changes.flatMap((step) => [step, kill()])
  return steps.toSpliced(random.integer('cut', steps.length) + 1, 0, { change: 'cut-power', mode })
}

async function roundFails(
  report: RoundsReport,
  steps: readonly MembershipRunStep[],
  number: number,
): Promise<boolean> {
  const run = await MembershipRun.start(true)
  const beganMs = performance.now()
  const problems: string[] = []
  try {
    for (const step of steps) await run.carryOut(step)
    problems.push(...(await run.finish()), ...(await run.readWithEachStopped()))
  } catch (error) {
    problems.push(String(error))
  }
  const { medianMs, worstMs } = run.gaps()
  if (medianMs > gapMedianMsMax) problems.push(`the median gap was ${medianMs} ms`)
  if (worstMs > gapMsMax) problems.push(`the worst gap was ${worstMs} ms`)
  const { acked, sent } = run.load
  const tookMs = Math.round(performance.now() - beganMs)
  const result = { steps, sent, acked, medianMs, worstMs, tookMs, kills: run.kills, problems }
  report.add(number, result)
  process.stdout.write(`${JSON.stringify({ number, ...result, steps: steps.length })}\n`)
  if (problems.length === 0) {
    await run.stop()
    return false
  }
  process.stdout.write(`round ${number} failed, its data are in ${await run.keep()}\n`)
  return true
}
