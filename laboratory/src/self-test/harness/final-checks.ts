// The checks that a cluster must pass once its faults are healed. It must accept writes, become
// healthy, have identical replicas, and return every record or report what it has lost. A check
// that waits returns false if it times out. run-plan.ts chooses the checks and their order.
import type { ClusterStatus, TopicDescription } from '@quorate/protocol'
import { checkHistory } from '../../simulator/checkers/check-history.ts'
import type { SimulatedCluster } from '../../simulator/cluster/cluster.ts'
import type { Damages } from '../../simulator/cluster/damage.ts'
import { dataFolder } from '../../simulator/cluster/simulated-node.ts'
import { isFatal } from '../../simulator/history/anomaly.ts'
import { topicName } from '../../simulator/plan/plan.ts'
import { checkSurvivingCopies } from '../checkers/surviving-copies.ts'
import { healthProblems } from '../faults/healing.ts'
import type { MembershipFaults } from '../faults/membership.ts'
import { noteStarts, type TopicUnderTest } from '../workloads/topic-under-test.ts'
import type { Workload } from '../workloads/workload.ts'
import { checkLostEntries, isNamed, isRetained } from './lost-entries.ts'

/** The time limits of the checks. A cluster that exceeds one has a liveness bug. */
export const settleMs = 30_000
const serveMs = 60_000
/**
 * The shortest interval between the sends of `serve`. A send that times out is still stored and consumed, so more
 * frequent ones can keep a slow log too busy to acknowledge any of them in time.
 */
const probeEveryMs = 1_500
const readMs = 120_000
const equalMs = 60_000
const healthyMs = 120_000
/** How long a reader tries to read lost records. It must not receive any of them in that time. */
const lostMs = 10_000
const askAgainMs = 500
const askOptions = { deadlineMs: 5_000, repeatable: true }
/**
 * The time to wait for retention to finish. It covers two passes, 5 s apart, because the second pass deletes
 * the segments that the first has closed.
 */
const retentionMs = 11_000

export class FinalChecks {
  /**
   * The partitions that accept no writes after healing. This is allowed only after more damage than a cluster
   * must survive.
   */
  readonly stopped = new Set<number>()
  /** The partitions with an entry that is no longer intact on any disk. */
  readonly #lost = new Set<number>()
  readonly #cluster: SimulatedCluster
  readonly #damages: Damages
  readonly #workload: Workload
  readonly #topic: TopicUnderTest
  /** The violations of the whole run, to which the checks add. */
  readonly #violations: string[]

  constructor(
    cluster: SimulatedCluster,
    damages: Damages,
    workload: Workload,
    topic: TopicUnderTest,
    violations: string[],
  ) {
    this.#cluster = cluster
    this.#damages = damages
    this.#workload = workload
    this.#topic = topic
    this.#violations = violations
  }

  /** Checks that every partition accepts one more record. It retries, as a send may time out. */
  serve(): boolean {
    const untilMs = this.#cluster.simulation.nowMs + serveMs
    while (this.#cluster.simulation.nowMs < untilMs && !this.#cluster.violated) {
      const from = this.#workload.sends.length
      this.#workload.sendLast()
      const { deliveryTimeoutMs } = this.#cluster.plan.settings
      this.#cluster.waitUntil(() => this.#workload.unsettled === 0, deliveryTimeoutMs + settleMs)
      const last = this.#workload.sends.slice(from)
      this.stopped.clear()
      for (const [partition, { outcome }] of last.entries()) {
        if (outcome !== 'acked') this.stopped.add(partition)
      }
      if (this.stopped.size === 0) return true
      if (deliveryTimeoutMs < probeEveryMs)
        this.#cluster.waitUntil(() => false, probeEveryMs - deliveryTimeoutMs)
    }
    return false
  }

  /** Checks that each lost entry is reported, and that no reader receives that entry or a later one. */
  checkLost(): boolean {
    const { starts } = this.#workload
    const { done } = this.#damages
    const lost = this.#damages.lost.filter((entry) => isRetained(entry, starts))
    const attempts = lost.map((entry) => ({
      entry,
      readings: [entry.baseOffset, starts.get(entry.partition) ?? 0].map((offset) =>
        this.#workload.readFrom(entry.partition, offset),
      ),
    }))
    // Other faults can also destroy all copies of an entry. If a node reports such a loss, the final read
    // skips the partition.
    const bare = this.#damages.bare()
    for (const each of new Set(bare.map(({ partition }) => partition))) {
      this.#workload.readFrom(each, starts.get(each) ?? 0)
    }
    if (lost.length + bare.length > 0) this.#cluster.waitUntil(() => false, lostMs)
    const only = done.every(({ kind }) => kind === 'spoil-all' || kind === 'spoil-majority')
    const { damageEvents: events } = this.#cluster
    const hurt = new Set([...this.#damages.lost, ...bare].map(({ partition }) => partition))
    const stopped = this.stopped
    const areNamed = lost.every((entry) => isNamed(entry, events))
    const leaderless = new Set(areNamed ? [] : this.#findLeaderless())
    this.#violations.push(
      ...checkLostEntries({ attempts, stopped, leaderless, hurt, only, events }),
    )
    for (const { partition } of lost) this.#lost.add(partition)
    for (const each of bare) if (isNamed(each, events)) this.#lost.add(each.partition)
    return true
  }

  /** Checks that, if any partition has stopped, some node has reported a damaged file. */
  checkReports(): boolean {
    const { reports } = this.#cluster
    return this.stopped.size === 0 || reports.some(({ text }) => text.includes(`${dataFolder}`))
  }

  /**
   * Waits until all membership changes are done, every node is up, and no replica is missing or lagging.
   * Nodes that stay down or have been removed are ignored. If a replica is still moving at the time limit, it
   * calls `unblock`, and waits again for as long as that returns true.
   */
  becomeHealthy(membership: MembershipFaults, unblock?: () => boolean): boolean {
    const { reader } = this.#workload
    const nodes = this.#cluster.nodes.map(({ name }) => name)
    let problems: readonly string[] = ['no status']
    let isMoving = false
    const ask = (): void => {
      reader.call<ClusterStatus>('status', undefined, undefined, askOptions, (status) => {
        // `away` may change meanwhile, because the operator replaces nodes.
        const health = { nodes, away: this.#cluster.away, membership }
        if (status !== undefined) {
          problems = healthProblems(status, health)
          isMoving = status.moves.length > 0
        }
        if (problems.length > 0) reader.host.setTimer(ask, askAgainMs)
      })
    }
    ask()
    const wait = () => this.#cluster.waitUntil(() => problems.length === 0, healthyMs)
    let isHealthy = wait()
    while (!isHealthy && isMoving && unblock?.() === true) isHealthy = wait()
    if (!isHealthy) {
      this.#reportOverdue(problems)
      return false
    }
    const { leaving } = membership
    for (const name of leaving) this.#cluster.node(name).leave()
    this.#cluster.away = new Set([...this.#cluster.away, ...leaving])
    return true
  }

  /**
   * Waits until all replicas of each partition hold the same log. A follower that gets one entry per round trip from a
   * slow disk can need minutes, so the wait goes on for as long as each `equalMs` at least halves the lag.
   */
  becomeEqual(): boolean {
    const { starts, reader } = this.#workload
    let equal = false
    let differences: readonly string[] = []
    let lag: number | undefined
    let lagBefore: number | undefined
    const compare = (): void => {
      this.#topic.ask((description) => {
        const { away } = this.#cluster
        differences = description === undefined ? [''] : checkEqualReplicas(description, away)
        equal = differences.length === 0
        if (description !== undefined) lag = lagOf(description)
        lagBefore ??= lag
        if (description === undefined || !equal) reader.host.setTimer(compare, askAgainMs)
        else noteStarts(description, starts)
      })
    }
    compare()
    while (!this.#cluster.waitUntil(() => equal, equalMs)) {
      if (!lagBefore || lag === undefined || lag > lagBefore / 2) {
        this.#reportOverdue(differences)
        return false
      }
      lagBefore = lag
    }
    return true
  }

  letRetentionEnd(): boolean {
    const { retention } = this.#workload.history.header
    if (retention) this.#cluster.waitUntil(() => false, retentionMs)
    return true
  }

  /**
   * Fetches the partitions' start offsets. It is used instead of `becomeEqual` when damage keeps the replicas
   * from becoming identical.
   */
  findStarts(): boolean {
    const { history, starts } = this.#workload
    let found = !history.header.retention
    if (!found) {
      this.#topic.ask((description) => {
        found = description !== undefined
        if (description !== undefined) noteStarts(description, starts)
      })
    }
    return this.#cluster.waitUntil(() => found, settleMs)
  }

  readBack(): boolean {
    this.#workload.stopReading()
    const all = Array.from(
      { length: this.#cluster.plan.workload.partitions },
      (_, number) => number,
    )
    const served = all.filter((each) => !this.stopped.has(each) && !this.#lost.has(each))
    if (served.length === 0) return true
    let ended = false
    let failure: string | undefined
    let isOvertaken = false
    const read = (): void =>
      this.#workload.readBack(served, (why, code) => {
        failure = why
        const { retention } = this.#workload.history.header
        isOvertaken = retention && code === 'QUORATE_OFFSET_OUT_OF_RANGE'
        // This read may be what reveals damage on a majority of replicas. Retry while they repair it.
        if (why === undefined || isOvertaken || this.#damages.beyond.length === 0) ended = true
        else this.#workload.reader.host.setTimer(read, askAgainMs)
      })
    read()
    const done = this.#cluster.waitUntil(() => ended, readMs)
    // Retention deleted records before they were read, so read again from the new start. Nothing is written
    // any more, so this cannot repeat forever.
    if (isOvertaken && this.findStarts()) return this.readBack()
    if (failure !== undefined) this.#violations.push(`reading back failed: ${failure}`)
    return done
  }

  checkHistory(): void {
    const { history } = this.#workload
    const unread = new Set([...this.stopped, ...this.#lost])
    if (unread.size > 0) {
      const partitions = [...unread].map((partition) => ({ topic: topicName, partition }))
      const why = 'damage beyond what a cluster survives'
      history.invoke('excuse', 'plan', this.#cluster.simulation.nowMs, { partitions, why })
    }
    const fatal = checkHistory(history).filter(isFatal)
    this.#violations.push(...fatal.map(({ name, text }) => `${name}: ${text}`))
  }

  checkDisks(): void {
    const { nodes, topic, plan, away } = this.#cluster
    const { sends, starts } = this.#workload
    const survived = checkSurvivingCopies({
      acked: sends.filter(({ outcome }) => outcome === 'acked'),
      starts,
      disks: nodes.filter(({ name }) => !away.has(name)).map(({ disk }) => disk),
      damaged: new Set(this.#damages.done.map(({ node }) => node)),
      folder: dataFolder,
      topicId: topic!.id,
      replicas: plan.workload.replicas,
    })
    this.#violations.push(...survived)
  }

  /** Returns the partitions in which every replica answers that it is not the leader. */
  #findLeaderless(): number[] {
    let states: TopicDescription['partitionStates'] | undefined
    this.#topic.ask((description) => {
      states = description?.partitionStates ?? []
    })
    this.#cluster.waitUntil(() => states !== undefined, settleMs)
    return (states ?? [])
      .filter(({ replicas }) =>
        replicas.every((each) => 'commitIndex' in each && each.role !== 'leader'),
      )
      .map(({ partition }) => partition)
  }

  /** Reports what is unfinished after a wait, unless another violation ended the wait before its time limit. */
  #reportOverdue(unfinished: readonly string[]): void {
    if (!this.#cluster.violated) this.#violations.push(...unfinished)
  }
}

/**
 * Checks that all replicas of a partition hold the same log. They must agree on the last index, the
 * commit index and the chain hash at that index, which covers every earlier entry. Replicas on the
 * nodes in `away` are ignored. Guarantee 18.
 */
function checkEqualReplicas(
  { partitionStates }: TopicDescription,
  away: ReadonlySet<string>,
): string[] {
  return partitionStates.flatMap(({ partition, replicas }) => {
    const expected = replicas.filter(({ node }) => !away.has(node))
    const states = expected.map((replica) =>
      'commitIndex' in replica
        ? `${replica.lastIndex}/${replica.commitIndex}/${replica.chainAtCommit}`
        : replica.role,
    )
    if (new Set(states).size === 1 && !states[0]!.startsWith('un')) return []
    return [`replicas of partition ${partition} differ: ${states.join(', ')}`]
  })
}

/** Returns the total replication lag in log entries. Each replica is compared with the longest log of its partition. */
function lagOf({ partitionStates }: TopicDescription): number {
  let lag = 0
  for (const { replicas } of partitionStates) {
    const ends = replicas.flatMap((replica) => ('lastIndex' in replica ? replica.lastIndex : []))
    for (const end of ends) lag += Math.max(...ends) - end
  }
  return lag
}
