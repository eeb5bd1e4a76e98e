// Runs the consumers of a fault plan, with one member of each group in each client, and carries out
// the steps that affect members, groups and their topic. At the end it waits until every record is
// settled or is in the dead-letter queue. checkers/group-ledger.ts checks what happens meanwhile. A
// plan without groups has no consumers.
import { heldLevel } from '@quorate/node/limits/level'
import { apiSubject, type DeadLettersTaken, type Verb } from '@quorate/protocol'
import type { SimulatedCluster } from '../../simulator/cluster/cluster.ts'
import { GroupWitness } from '../../simulator/cluster/group-witness.ts'
import type { Struck } from '../../simulator/cluster/struck.ts'
import type { Step } from '../../simulator/plan/plan.ts'
import { topicName } from '../../simulator/plan/plan.ts'
import type { Workload } from '../workloads/workload.ts'
import type {
  Feature,
  FeatureContext,
  FeatureCounters,
  FeatureHooks,
  Phase,
  RunStep,
} from './feature.ts'
import { GroupWork, PlainMember, SimulatedMember } from './group-members.ts'

/**
 * How long the groups may make no progress before they count as stuck. It exceeds the sum of a session
 * timeout and a fault plan's longest handler time and backoff.
 */
const stuckMs = 110_000
const pollMs = 500
const callOptions = { deadlineMs: 5_000, repeatable: false }
const smallSegments = { segmentBytes: 16 * 1024, segmentMs: 1_000 }
const dayMs = 86_400_000

/** A fault plan without groups can still alter its topic. In a combined plan, combined-traffic.ts runs the groups. */
export const groupFeature: Feature = (context) =>
  context.plan.combined ? undefined : new GroupTraffic(context)

class GroupTraffic implements FeatureHooks {
  readonly witness: GroupWitness | undefined
  readonly finish: Phase = ['groups do not settle after healing', () => this.#finish()]
  readonly #cluster: SimulatedCluster
  readonly #workload: Workload
  readonly #finishUpgrade: (level: number) => boolean
  readonly #works: readonly GroupWork[]
  readonly #members: readonly SimulatedMember[]
  #wasPaused = false

  constructor({ cluster, workload, finishUpgrade }: FeatureContext) {
    const { groups = [], unsettled } = cluster.plan
    this.#cluster = cluster
    this.#workload = workload
    this.#finishUpgrade = finishUpgrade
    this.witness = cluster.plan.groups && cluster.witness(GroupWitness)
    this.#works = groups.map((group, number) => new GroupWork(cluster, group, number))
    this.#members = this.#works.flatMap((work) =>
      workload.clients.map((client) => new SimulatedMember(cluster, workload, client, work)),
    )
    cluster.witness(GroupWitness).ledger.mayExpire = unsettled === 'expire'
    workload.restartListeners.push(({ name }) => {
      for (const member of this.#membersAt(name)) member.startAgain()
    })
  }

  isReadyFor(step: RunStep): boolean {
    return step !== 'traffic' || this.witness?.haveLevel !== false
  }

  start(): void {
    for (const member of this.#members) member.join()
    for (const work of this.#works) {
      for (let number = 0; number < work.group.plainMembers; number += 1) {
        new PlainMember(this.#cluster, work, number).start()
      }
    }
  }

  /** Applies the step to the named client, or to all. Returns undefined if nothing changed. */
  strike({ fault, detail }: Step, client: string | undefined): Struck | undefined {
    if (fault === 'alter-topic') return this.#alter()
    if (this.#works.length === 0) return undefined
    if (fault === 'reset-group') return this.#reset(detail)
    if (fault === 'replay-letters') return this.#replay()
    if (fault === 'pause-group') {
      this.#wasPaused = true
      return { met: this.#askOfAll('group-pause'), undo: () => this.#askOfAll('group-resume') }
    }
    if (!['close-member', 'abort-member', 'pause-member'].includes(fault)) return undefined
    const members = this.#membersAt(client)
    for (const member of members) {
      if (fault === 'pause-member') member.pause()
      else member.close(fault === 'abort-member')
    }
    const undo = (): void => {
      for (const member of members) member.join()
    }
    return { undo }
  }

  healAll(): void {
    for (const work of this.#works) work.isCalm = true
    for (const member of this.#members) member.join()
  }

  counters(): FeatureCounters {
    return this.witness ? { groups: this.witness.ledger.counts } : {}
  }

  #finish(): readonly string[] {
    const { witness } = this
    if (witness === undefined) return []
    const open = this.#settleAll(witness)
    if (open.length === 0 || this.#cluster.violated) return open
    // The groups may have processed all records, while the feature level is too low for a dead-letter queue.
    const needsUpgrade = !witness.canMoveDeadLetters && witness.ledger.unsettled().length === 0
    return needsUpgrade && this.#finishUpgrade(heldLevel) ? this.#settleAll(witness) : open
  }

  /** Waits for as long as the groups make progress, and returns what remains unsettled. */
  #settleAll({ ledger }: GroupWitness): readonly string[] {
    const { simulation } = this.#cluster
    let last = { text: '', sinceMs: 0 }
    while (!this.#cluster.violated) {
      const unknown = this.#works.filter(({ groupId }) => groupId === undefined)
      const open = ledger.unsettled()
      if (open.length === 0) open.push(...ledger.unfinishedLetters())
      open.push(...unknown.map(({ name }) => `${name} is never registered`))
      if (open.join() !== last.text) last = { text: open.join(), sinceMs: simulation.nowMs }
      if (open.length === 0 || simulation.nowMs - last.sinceMs > stuckMs) return open
      // Keep resuming the groups, because a pause request with an unknown outcome may still take effect.
      if (this.#wasPaused) this.#askOfAll('group-resume')
      this.#cluster.waitUntil(() => false, pollMs)
    }
    return []
  }

  #membersAt(client: string | undefined): readonly SimulatedMember[] {
    return this.#members.filter((each) => client === undefined || each.client.name === client)
  }

  #reset(backMs: string | undefined): Struck {
    const timeMs = Math.floor(this.#workload.reader.host.wallMs()) - Number(backMs)
    const targets = backMs === undefined ? ['earliest', 'latest'] : [{ timeMs }]
    const to = targets[this.#cluster.simulation.random.integer('reset-group', targets.length)]
    return { met: this.#askOfAll('group-reset', topicName, { to }), undo: () => {} }
  }

  /** Replays all dead letters. Each page after the first is requested twice concurrently, as if by two operators. */
  #replay(): Struck {
    const { core, name: client } = this.#workload.reader
    let isDone = false
    const ask = (subject: string, after?: string): void => {
      if (after !== undefined) this.#ask(subject, { after })
      core.call(subject, { after }, { ...callOptions, repeatable: true }, (error, reply) => {
        const next = (reply as DeadLettersTaken | undefined)?.next
        this.#cluster.trace('call.operator', { client, subject, reply, error: error?.message })
        if (next !== undefined) ask(subject, next)
        else isDone ||= error === undefined
      })
    }
    for (const { name } of this.#works) ask(apiSubject('dlq-replay', undefined, name))
    return { met: () => isDone, undo: () => {} }
  }

  #alter(): Struck {
    const { unsettled = 'keep', settings } = this.#cluster.plan
    const { segmentBytes, segmentMs = dayMs } = settings
    const subject = apiSubject('alter', topicName)
    const other = unsettled === 'keep' ? 'expire' : 'keep'
    this.#cluster.witness(GroupWitness).ledger.mayExpire = true
    return {
      met: this.#ask(subject, { ...smallSegments, unsettled: other }),
      undo: () => this.#ask(subject, { segmentBytes, segmentMs, unsettled }),
    }
  }

  #askOfAll(verb: Verb, topic?: string, body?: object): () => boolean {
    const all = this.#works.map(({ name }) => this.#ask(apiSubject(verb, topic, name), body))
    return () => all.some((isDone) => isDone())
  }

  /** Sends a request. The returned function reports whether it has succeeded yet. */
  #ask(subject: string, body: object | undefined): () => boolean {
    const { core, name: client } = this.#workload.reader
    let isDone = false
    core.call(subject, body, callOptions, (error) => {
      isDone = error === undefined
      this.#cluster.trace('call.operator', { client, subject, body, error: error?.message })
    })
    return () => isDone
  }
}
