// Runs the timers, schedules and delayed transactional sends of a fault plan whose `timers` field is set. It starts a
// sender in every client process. Once the cluster has healed, it waits until every timer is accounted for, cancels the
// schedules, and has the history judged (checkers/timer-rules.ts).
import { simulatedEpochMs } from '@quorate/actors/testing'
import { topicIndexOf } from '@quorate/node/handlers/common/topic-ids'
import { limits } from '@quorate/node/limits/limits'
import type { TopicDescription } from '@quorate/protocol'
import { type DelayedRecord, timerControlLevel, timersLevel } from '@quorate/protocol/private'
import type { TimerTerms } from '../../simulator/checkers/timer-history.ts'
import type { SimulatedCluster } from '../../simulator/cluster/cluster.ts'
import { TimerWitness } from '../../simulator/cluster/timer-witness.ts'
import { valueMark } from '../../simulator/history/values.ts'
import type { Plan, Step } from '../../simulator/plan/plan.ts'
import { checkTimers, missingTimers } from '../checkers/timer-rules.ts'
import type { SimulatedClient } from '../clients/simulated-client.ts'
import type { Workload } from '../workloads/workload.ts'
import type { Feature, FeatureContext, FeatureCounters, FeatureHooks, Phase } from './feature.ts'
import {
  farDelayMs,
  type SenderCommons,
  scheduleNames,
  TimerSender,
  timerTopicName,
} from './timer-senders.ts'

/** The number of partitions with which the timers' topic is created. */
export const timerPartitions = 2

const callOptions = { deadlineMs: 5_000, repeatable: true }
const pollMs = 500
const createMs = 60_000
/**
 * The time within which a healed cluster must account for every timer. It allows for the longest pause between two
 * checks of a half message.
 */
const settleMs = 150_000
/** The time after the last cancel in which a cancelled schedule would tick again. */
const silenceMs = 1_500
const defaultJumpMs = 7_000
/** The timeout of the transaction that must commit once a wrong clock has been corrected. */
const commitMs = 30_000
/** After cluster time has jumped, partitions may refuse every deadline that a client can set for this long. */
const refusedMs = 35_000

export const timerFeature: Feature = (context) => context.plan.timers && new TimerTraffic(context)

class TimerTraffic implements FeatureHooks {
  readonly witness: TimerWitness
  /** The cluster starts 7 s before an even minute, so that cron schedules tick. */
  readonly startMs = 120_000 - (simulatedEpochMs % 120_000) - 7_000
  readonly finish: Phase = ['timers do not settle after healing', () => this.#finish()]
  readonly #cluster: SimulatedCluster
  readonly #workload: Workload
  readonly #finishUpgrade: (level: number) => boolean
  readonly #commons: SenderCommons = {
    rows: new Map(),
    definitions: new Map(),
    events: new Map(),
    marks: 0,
  }
  /** The sender in each client's latest process. */
  readonly #senders = new Map<SimulatedClient, TimerSender>()
  /** The positions of the transactions' events, as `partition@offset`. */
  readonly #eventPlaces = new Set<string>()
  #isCalm = false

  constructor({ cluster, workload, finishUpgrade }: FeatureContext) {
    this.witness = cluster.witness(TimerWitness)
    this.#cluster = cluster
    this.#workload = workload
    this.#finishUpgrade = finishUpgrade
    workload.restartListeners.push((client) => this.#startIn(client))
    this.witness.seen = ({ mark, ticks, delayMs = 0 }, place) => {
      if (delayMs >= farDelayMs) this.witness.history.count('far timers fired')
      const timer = this.#commons.events.get(mark)
      const kind = ticks ? (ticks.periodMs % 60_000 === 0 ? 'cron ticks' : 'ticks') : 'fired'
      this.witness.history.count(timer === undefined ? kind : 'events')
      if (timer === undefined) return
      this.#eventPlaces.add(place)
      this.#sawEvent(timer)
    }
  }

  /** Creates the topic, and returns whether that has succeeded in time. */
  prepare(): boolean {
    const { plan, simulation } = this.#cluster
    const { segmentBytes, retentionBytes, retentionMs, segmentMs } = plan.settings
    const body = {
      ...{
        partitions: timerPartitions,
        replicas: plan.workload.replicas,
        segmentBytes,
        retentionMs,
        segmentMs,
      },
      ...(retentionBytes > 0 && { retentionBytes }),
    }
    const untilMs = simulation.nowMs + createMs
    this.#cluster.waitUntil(() => this.witness.haveLevel, createMs)
    while (simulation.nowMs < untilMs && !this.#cluster.violated) {
      this.#ask('create', body)
      const topic = this.#ask<TopicDescription>('describe', undefined)
      this.witness.topicId = topic && topicIndexOf(topic.topicId)
      if (topic !== undefined) return true
      this.#pause(pollMs)
    }
    return false
  }

  start(): void {
    for (const client of this.#workload.clients) this.#startIn(client)
  }

  stop(): void {
    this.#isCalm = true
  }

  /** Returns the violations in what has happened so far. */
  check(): string[] {
    return checkTimers(this.witness.history, termsOf(this.#cluster.plan))
  }

  counters(): FeatureCounters {
    return { timers: this.witness.history.tally }
  }

  /** Lets a healed cluster finish its timers, and returns all violations. */
  #finish(): string[] {
    this.#finishUpgrade(timersLevel)
    const { simulation, plan } = this.#cluster
    const untilMs = simulation.nowMs + settleMs
    const healthyMs = this.witness.trueMs
    let wrong = this.check()
    let open = ['the timers were not checked']
    while (wrong.length === 0 && open.length > 0 && !this.#cluster.violated) {
      if (simulation.nowMs >= untilMs) return open
      this.#pause(pollMs)
      open = this.#unfinished(healthyMs)
      wrong = this.check()
    }
    if (wrong.length === 0 && hasOneWrongClock(plan)) wrong = this.#commitAfterCorrection()
    if (wrong.length > 0) return wrong
    const [sender] = this.#senders.values()
    for (const name of scheduleNames) sender!.cancel(name)
    this.#cluster.waitUntil(() => sender!.open === 0, settleMs)
    this.#pause(silenceMs)
    return this.check()
  }

  /** Returns a violation if a wrong clock has left the partitions unable to commit a transaction. */
  #commitAfterCorrection(): string[] {
    const [sender] = this.#senders.values()
    if (!isOutvoted(this.#cluster.plan)) this.#pause(refusedMs)
    let violations: string[] | undefined
    const done = (error: Error | undefined): void => {
      violations = error
        ? [`a transaction fails after a clock was corrected: ${error.message}`]
        : []
    }
    // An absent node can keep the cluster below the feature level of cancellations.
    sender!.transact(commitMs, done, this.witness.hasReached(timerControlLevel))
    this.#cluster.waitUntil(() => violations !== undefined, 2 * commitMs)
    this.witness.history.count('corrected clocks')
    return violations ?? ['a transaction does not end after a clock was corrected']
  }

  /**
   * Lists the pending records, fires the far ones, and describes what the cluster and the clients still have to do.
   * `healthyMs` is a wall-clock time at which the cluster was already healthy.
   */
  #unfinished(healthyMs: number): string[] {
    const { plan } = this.#cluster
    const longestMs = plan.timers!.delayMs * (plan.settings.calendarSpeed ?? 1)
    const senders = [...this.#senders.values()]
    const calls = senders.some(({ open }) => open > 0) ? ['a call about a timer does not end'] : []
    // The consumer retries a handler's transaction while a partition is full. The far timers take up part of that room
    // for ever, so they must be fired first.
    if (calls.length > 0 && !senders.some(({ waitsForRoom }) => waitsForRoom)) return calls
    const [askedMs, answered] = [this.witness.trueMs, this.witness.history.list()]
    const listed = this.#ask<{ records: DelayedRecord[] }>('delayed', { limit: 1_000 })
    if (listed === undefined) return ['the pending timers cannot be listed']
    const pending = listed.records.map(({ id, value = '', deliverAtMs: dueMs, schedule }) => ({
      id,
      mark: valueMark(value),
      dueMs,
      schedule,
    }))
    answered(pending)
    const [sender] = senders
    // A leader notices an accelerated wall clock only in its periodic work, so a frequent schedule is nearly always due.
    const tickedUntilMs = plan.settings.calendarSpeed === undefined ? askedMs : healthyMs
    const late = pending.flatMap(({ id, mark, dueMs, schedule }) => {
      const { name, delayMs = 0 } = this.witness.history.settingOf(mark)!
      // A far timer is fired, which shows that its record has survived retention.
      if (delayMs >= farDelayMs && dueMs > askedMs + farDelayMs / 2) {
        if (!this.witness.hasReached(timerControlLevel)) return []
        sender!.operate('fire', name, id)
        return [`${mark} cannot be fired`]
      }
      // Only a wrong clock can have put a due time further ahead than the longest delay.
      const isFarAhead = !termsOf(plan).hasRightClocks && dueMs > askedMs + longestMs
      return (schedule ? dueMs > tickedUntilMs : isFarAhead) ? [] : [`${mark} does not fire`]
    })
    return [...calls, ...late, ...missingTimers(this.witness.history)]
  }

  #startIn(client: SimulatedClient): void {
    const sender = new TimerSender(this.#cluster, client, this.#commons)
    const plan = this.#cluster.plan.timers!
    const every = (everyMs: number, run: () => void): void => {
      if (everyMs === 0 || this.#isCalm) return
      run()
      sender.host.setTimer(() => every(everyMs, run), everyMs)
    }
    // The fault plan gives the intervals for two clients. They are scaled, so that the total load does not depend on
    // the number of clients.
    const share = this.#workload.clients.length / 2
    this.#senders.set(client, sender)
    every(plan.timerEveryMs * share, () => sender.changeTimer())
    every(plan.scheduleEveryMs * share, () => sender.changeSchedule())
    every(plan.transactionEveryMs * share, () => sender.sendTransaction())
    every(plan.halfEveryMs * share, () => sender.sendHalf())
    every((plan.operateEveryMs ?? 0) * share, () => sender.operateAny())
    if (plan.relay > 0)
      sender.relay((partition, offset) => this.#eventPlaces.has(`${partition}@${offset}`))
  }

  /** Cancels the timer of every other transaction at the first moment at which a reader could see its event. */
  #sawEvent(timer: string): void {
    const senders = [...this.#senders.values()]
    const drawn = this.#cluster.simulation.random.integer('timers/reader', 2 * senders.length)
    const sender = senders[drawn]
    sender?.host.nextTurn(() => {
      this.witness.history.count('cancels after an event')
      sender.cancel(timer)
    })
  }

  /** Makes one call about the topic, and returns its reply, or undefined if it fails. */
  #ask<Reply>(verb: 'create' | 'describe' | 'delayed', body: unknown): Reply | undefined {
    const replies: (Reply | undefined)[] = []
    const done = (reply: Reply | undefined) => replies.push(reply)
    this.#workload.reader.call<Reply>(verb, timerTopicName, body, callOptions, done)
    this.#cluster.waitUntil(() => replies.length > 0, 2 * callOptions.deadlineMs)
    return replies[0]
  }

  #pause(ms: number): void {
    this.#cluster.waitUntil(() => false, ms)
  }
}

function clockFaultsOf({ steps }: Plan): Step[] {
  return steps.filter(({ fault }) => /^\w+-clock$/.test(fault))
}

/** Returns true if only one node's clock is ever wrong, and by so much that the nodes notice it. */
function hasOneWrongClock(plan: Plan): boolean {
  const [step, ...others] = clockFaultsOf(plan)
  if (step === undefined || others.length > 0 || plan.settings.calendarSpeed !== undefined)
    return false
  const isFar = Math.abs(Number(step.detail)) > 2 * limits.retentionClockSkewMsMax
  return step.fault === 'jump-clock' && step.target.startsWith('node:') && isFar
}

/**
 * Returns true if a wrong clock must not affect cluster time. A leader uses its own clock until it has heard another
 * one, so this excludes partitions with one replica, and plans in which gossip may fail.
 */
function isOutvoted(plan: Plan): boolean {
  const { provoke = 'none', steps, workload } = plan
  const losesGossip = provoke !== 'none' || steps.some(({ fault }) => fault.endsWith('-messages'))
  return hasOneWrongClock(plan) && workload.replicas > 1 && !losesGossip
}

function termsOf(plan: Plan): TimerTerms {
  const { settings, workload } = plan
  const ofNodes = isOutvoted(plan) ? [] : clockFaultsOf(plan)
  const gainsMs = ofNodes.map(({ fault, detail = defaultJumpMs }) => {
    if (fault === 'jump-clock') return Math.max(0, Number(detail))
    // A clock drifts by at most 10%, and so does a node's estimate of the other clocks.
    return fault === 'drift-clock' ? workload.durationMs / 5 : 0
  })
  return {
    hasRightClocks: ofNodes.length === 0,
    aheadMs: gainsMs.reduce((sum, gainMs) => sum + gainMs, 0),
    remembersCancels: ofNodes.length === 0 && settings.calendarSpeed === undefined,
  }
}
