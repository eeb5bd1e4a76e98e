// The checks of a combined plan after its faults are healed. The settings of each group must
// converge, every record must leave every group, and `group describe` must report what the ledger
// has counted. Then all parked records are replayed, and a fresh backlog in one partition must
// reach the rate limit. Each check waits for a bounded time. combined-traffic.ts runs them.

import { groupSettingsLevel } from '@quorate/node/limits/level'
import { sameSettings, settingsOf } from '@quorate/node/metadata/group-settings'
import {
  apiSubject,
  type GroupDescribeReply,
  type GroupDescription,
  letterTopicName,
} from '@quorate/protocol'
import type { EndAccount, PlannedGroup } from '../../simulator/checkers/end-account.ts'
import type { SimulatedCluster } from '../../simulator/cluster/cluster.ts'
import { CombinedWitness } from '../../simulator/cluster/combined-witness.ts'
import {
  accepts,
  regions,
  settingsOfVersion,
  type Version,
} from '../../simulator/plan/plan-features.ts'
import { exceededRate, missedRate, rampUpMs } from '../checkers/rate-bound.ts'
import type { CombinedOperator } from './combined-operator.ts'
import type { CombinedSender } from './combined-sender.ts'

const pollMs = 500
/**
 * How long the same problems may persist before the cluster counts as stuck. It exceeds the sum of a session
 * timeout, a new leader's wait and a lost member's grace period.
 */
const stuckMs = 110_000
/**
 * How long the reported counts may differ from the checker's before that is a violation. Retention may change
 * them while they are being compared.
 */
const differsMs = 10_000
const measuredMs = 3_000
const measurementsMax = 5

export class CombinedEnding {
  readonly #cluster: SimulatedCluster
  readonly #operator: CombinedOperator
  readonly #sender: CombinedSender
  readonly #areSendsSettled: () => boolean
  readonly #groups: readonly PlannedGroup[]

  constructor(
    cluster: SimulatedCluster,
    operator: CombinedOperator,
    sender: CombinedSender,
    areSendsSettled: () => boolean,
  ) {
    this.#cluster = cluster
    this.#operator = operator
    this.#sender = sender
    this.#areSendsSettled = areSendsSettled
    this.#groups = cluster.witness(CombinedWitness).groups
  }

  /** Runs the checks in order, and returns the problems of the first one that fails. */
  check(): readonly string[] {
    const ofAll = (check: (group: PlannedGroup) => string[]) => () => this.#groups.flatMap(check)
    const drain = () => this.#await(() => this.#unfinished(), stuckMs)
    const compare = () => this.#await(ofAll(this.#miscounted), differsMs)
    const checks: readonly (() => readonly string[])[] = [
      () => this.#await(() => this.#undoCommands(), stuckMs),
      () => this.#await(ofAll(this.#unconverged), stuckMs),
      drain,
      compare,
      ofAll(this.#replayParked),
      drain,
      ofAll(this.#measureRate),
      drain,
      compare,
      ofAll(this.#exceededRates),
    ]
    for (const check of checks) {
      const problems = check()
      if (problems.length > 0 || this.#cluster.violated) return problems
    }
    this.#noteReached()
    return []
  }

  #noteReached(): void {
    const { plan } = this.#cluster
    const combined = this.#cluster.witness(CombinedWitness)
    if (plan.combined!.upgradeAtMs > 0 && combined.allHave(groupSettingsLevel))
      combined.ledger.note('upgrades')
    for (const { members } of this.#groups) {
      if (members.isPredictable && members.haveDisagreed)
        combined.ledger.note('disagreements resolved')
    }
  }

  /**
   * Waits until `problemsNow` returns no problems. If they stay the same for `limitMs`, it gives up and
   * returns them.
   */
  #await(problemsNow: () => string[], limitMs: number): readonly string[] {
    const { simulation } = this.#cluster
    let last = { text: '', sinceMs: 0 }
    while (!this.#cluster.violated) {
      const problems = problemsNow()
      if (problems.join() !== last.text) last = { text: problems.join(), sinceMs: simulation.nowMs }
      if (problems.length === 0 || simulation.nowMs - last.sinceMs > limitMs) return problems
      this.#cluster.waitUntil(() => false, pollMs)
    }
    return []
  }

  /** Resumes paused groups and turns `degrade` off, once all earlier commands have finished. */
  #undoCommands(): string[] {
    const operator = this.#operator
    if (!operator.idle) return ['the commands of the operator do not finish']
    operator.insist(apiSubject('degrade'), { below: 'off' })
    for (const { name, asked } of this.#groups) {
      const subject = apiSubject('group-resume', undefined, name)
      if (asked.has('group-pause')) operator.insist(subject, undefined, 'QUORATE_UNKNOWN_GROUP')
    }
    return this.#cluster.waitUntil(() => operator.idle, stuckMs) ? [] : ['groups cannot be resumed']
  }

  readonly #unconverged = (group: PlannedGroup): string[] => {
    const combined = this.#cluster.witness(CombinedWitness)
    const { name, members } = group
    if (members.live.some(({ startedMs }) => startedMs === Infinity) || members.live.length === 0)
      return [`${name} has a member that cannot join`]
    // If the group's settings differed between its topics before the upgrade, they stay different until the
    // next member joins.
    const records = combined.metadata.state.groups.ofName(name)
    const areAlike = records.every((record) => sameSettings(record, records[0]!))
    if (areAlike && combined.allHave(groupSettingsLevel) && !combined.hasPattern(group))
      return [`${name} does not share its settings among the topics of its pattern`]
    if (!members.isPredictable) return []
    return this.#operator.topicsOf(group).flatMap((topic) => {
      if (this.#versionAt(group, topic) !== undefined) return []
      const record = combined.metadata.groupOf(name, combined.metadata.topicByName(topic)!.id)
      const [has, wanted] = [record && settingsOf(record), members.finalVersions()]
      const texts = `${JSON.stringify(has)} instead of ${JSON.stringify(wanted)}`
      return [`${name} at ${topic} does not get the settings of its newest live member: ${texts}`]
    })
  }

  /**
   * Returns the group's stored settings for the topic as a `Version`, or undefined if they match none of the
   * settings that the group is allowed to end up with.
   */
  #versionAt({ name, members }: PlannedGroup, topic: string): Version | undefined {
    const { metadata } = this.#cluster.witness(CombinedWitness)
    const record = metadata.groupOf(name, metadata.topicByName(topic)!.id)
    return members.finalVersions().find((version) => {
      return record && sameSettings(record, settingsOfVersion(version, record.orderBy))
    })
  }

  #unfinished(): string[] {
    const { sent, ledger, metadata } = this.#cluster.witness(CombinedWitness)
    const problems = this.#areSendsSettled() ? [] : ['sends do not settle']
    for (const [value, { outcome, isStored }] of sent) {
      if (outcome === 'acked' && !isStored)
        problems.push(`${value} is acknowledged, but not stored`)
      if (outcome === 'not-applied' && isStored) problems.push(`${value} is refused, but stored`)
    }
    problems.push(...ledger.wrongCopies((groupId) => metadata.groupById(groupId) !== undefined))
    for (const group of this.#groups) {
      for (const [place, account] of this.#accountsOf(group)) {
        const open = account?.offsetsIn('open', 'dead')
        if (open === undefined) problems.push(`${group.name} never starts in ${place}`)
        else if (open.length > 0)
          problems.push(
            `${account!.nameOf(open[0]!)} and ${open.length - 1} more never reach a final state`,
          )
      }
    }
    return problems
  }

  readonly #miscounted = (group: PlannedGroup): string[] => {
    const described = this.#describe(group)
    if (described === undefined) return [`${group.name} cannot be described`]
    const combined = this.#cluster.witness(CombinedWitness)
    const letters = combined.logOf(letterTopicName(group.name), 0)?.deadLetters ?? []
    return described.flatMap(({ topic, partitions }) =>
      partitions.flatMap(({ partition, lag, parked, deadLetters, unhandled }) => {
        const groupId = this.#idOf(group, topic)
        const account = combined.logOf(topic, partition)!.accounts.get(groupId!)!
        const counted = {
          lag: account.offsetsIn('open').length,
          parked: account.offsetsIn('parked', 'displaced').length,
          deadLetters: letters.filter((each) => {
            return each.isWaiting && each.groupId === groupId && each.partition === partition
          }).length,
          ...account.counts,
        }
        const tolerance: Record<string, number> = account.tolerance
        const reported: Record<string, unknown> = { lag, parked, deadLetters, ...unhandled }
        if (account.counts === undefined && combined.allHave(groupSettingsLevel))
          return [`${group.name} reports no counts for ${account.place}`]
        return Object.entries(counted)
          .filter(
            ([name, count]) =>
              !(Math.abs(Number(reported[name]) - count) <= (tolerance[name] ?? 0)),
          )
          .map(([name, count]) => {
            return `${group.name} reports ${name} ${reported[name]} instead of ${count} in ${account.place}`
          })
      }),
    )
  }

  /** Replays the group's parked records, and checks that the replies report exactly the number that were replayed. */
  readonly #replayParked = (group: PlannedGroup): string[] => {
    const accounts = [...this.#accountsOf(group).values()]
    const opened = () => accounts.reduce((sum, account) => sum + account!.replayed, 0)
    const reported = () => this.#operator.reportedReplays.get(group.name) ?? 0
    const [openedBefore, reportedBefore] = [opened(), reported()]
    this.#operator.select('park-replay', group, {})
    this.#cluster.waitUntil(() => this.#operator.idle, stuckMs)
    const [is, said] = [opened() - openedBefore, reported() - reportedBefore]
    return is === said ? [] : [`a replay of ${group.name} reports ${said} records and opens ${is}`]
  }

  /**
   * Checks that the group reaches its rate limit without exceeding it, by sending a backlog to one partition
   * of its newest topic.
   */
  readonly #measureRate = (group: PlannedGroup): string[] => {
    const { plan } = this.#cluster
    const combined = this.#cluster.witness(CombinedWitness)
    const topic = this.#operator.topicsOf(group).at(-1)!
    const version = this.#versionAt(group, topic)
    // With `orderBy: 'partition'`, each record waits for the previous one's commit, so the rate may be out of reach.
    const { orderBy } = group.plan
    if (!version?.rate || orderBy === 'partition' || !combined.allHave(groupSettingsLevel))
      return []
    // The rate is promised for a healthy cluster, and some plans heal only a majority of the nodes.
    if (this.#cluster.away.size > 0) return []
    // Retention would delete the backlog while it is measured.
    if (plan.combined!.retentionMs > 0 && plan.unsettled === 'expire') return []
    for (let tries = 0; tries < measurementsMax; tries += 1) {
      const { elections } = this.#cluster.roles
      const wrong = this.#sendBacklog(group, topic, version)
      // Measure again if a leader changed meanwhile. Leaders move back after the faults, and each change
      // briefly lowers the rate.
      if (this.#cluster.roles.elections > elections) continue
      combined.ledger.note('rates measured')
      return wrong === undefined ? [] : [`${group.name} ${wrong}`]
    }
    return ['leaders keep changing after healing']
  }

  /** Sends a backlog, and returns a violation if it is delivered too slowly or too fast for the rate limit. */
  #sendBacklog(group: PlannedGroup, topic: string, version: Version): string | undefined {
    const { simulation } = this.#cluster
    // A change of the rate can pause deliveries for up to `rampUpMs`.
    this.#cluster.waitUntil(() => false, rampUpMs)
    const { rate } = version
    const headers = { region: regions.find((region) => accepts(version, region))! }
    for (let left = (rate * (rampUpMs + measuredMs + pollMs)) / 1000; left > 0; left -= 1)
      this.#sender.send(topic, 'burst', { key: `b${left}`, partition: 0, headers })
    this.#cluster.waitUntil(this.#areSendsSettled, stuckMs)
    const fromMs = simulation.nowMs + rampUpMs
    const period = { fromMs, toMs: fromMs + measuredMs, rate }
    this.#cluster.waitUntil(() => false, rampUpMs + measuredMs)
    return missedRate(group.deliveriesMs, period) ?? exceededRate(group.deliveriesMs, period)
  }

  readonly #exceededRates = ({ name, members, deliveriesMs }: PlannedGroup): string[] =>
    members.limitedPeriods().flatMap((period) => {
      const wrong = exceededRate(deliveriesMs, period)
      return wrong === undefined ? [] : [`${name} ${wrong}`]
    })

  #describe({ name }: PlannedGroup): readonly GroupDescription[] | undefined {
    let topics: readonly GroupDescription[] | undefined
    const subject = apiSubject('group-describe', undefined, name)
    this.#operator.ask<GroupDescribeReply>(subject, undefined, (reply) => {
      topics = reply?.topics
    })
    this.#cluster.waitUntil(() => this.#operator.idle, stuckMs)
    return topics
  }

  /**
   * Returns the checker's account for each partition that the group must consume, or undefined where there is
   * none yet. The accounts of replayed dead letters are included.
   */
  #accountsOf(group: PlannedGroup): Map<string, EndAccount | undefined> {
    const { plan } = this.#cluster
    const combined = this.#cluster.witness(CombinedWitness)
    const accounts = new Map<string, EndAccount | undefined>()
    for (const topic of this.#operator.topicsOf(group)) {
      const groupId = this.#idOf(group, topic) ?? 0
      for (let partition = 0; partition < plan.combined!.partitions; partition += 1)
        accounts.set(
          `${topic}/${partition}`,
          combined.logOf(topic, partition)?.accounts.get(groupId),
        )
      const replays = combined.logOf(letterTopicName(group.name), 0)?.accounts.get(groupId)
      if (replays !== undefined) accounts.set(`the replays of ${topic}`, replays)
    }
    return accounts
  }

  #idOf({ name }: PlannedGroup, topic: string): number | undefined {
    const { metadata } = this.#cluster.witness(CombinedWitness)
    return metadata.groupOf(name, metadata.topicByName(topic)!.id)?.id
  }
}
