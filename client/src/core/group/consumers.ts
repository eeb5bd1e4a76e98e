// Holds all consumers of one client and what they share: one session per node, one scheduled callback that
// sends their credit and settlements together, and one periodic timer (the beat), which also detects a
// blocked event loop. The timer stops when no consumer or session is left.
import type { JoinedTopic, QuorateError } from '@quorate/protocol'
import { Alarm } from '../base/alarm.ts'
import type { TopicRoute } from '../cluster/routing.ts'
import type { TransactionParts } from '../transact/transaction.ts'
import { ConsumedTopic } from './consumed-topic.ts'
import { ConsumerCore } from './consumer-core.ts'
import type { ConsumerListener, ConsumerSettings } from './consumer-settings.ts'
import { ByteBudget } from './credit-plan.ts'
import { groupLimits } from './group-limits.ts'
import { idsOf } from './lease.ts'
import type { ConsumerParts } from './membership.ts'
import { Stragglers } from './prefetch-buffer.ts'
import { NodeSession } from './session.ts'
import { type Flushed, LoopWatch, type Planned } from './shared-parts.ts'

export class Consumers {
  readonly #parts: ConsumerParts
  readonly #consumers = new Set<ConsumerCore>()
  /** The current session with each node, plus empty sessions that are still ending. */
  readonly #sessions = new Set<NodeSession>()
  readonly #topics = new Map<number, ConsumedTopic>()
  readonly #toPlan: Planned[] = []
  readonly #toFlush = new Set<Flushed>()
  readonly #alarm: Alarm
  #hasTurn = false
  /** When the clock was last read. A long gap shows that the event loop was blocked. */
  #seenMs = 0

  constructor(parts: TransactionParts) {
    this.#alarm = new Alarm(parts.environment.host, (dueMs) => this.#beat(dueMs))
    this.#parts = {
      ...parts,
      budget: new ByteBudget(),
      stragglers: new Stragglers(),
      loop: new LoopWatch(parts.environment),
      subscriptions: new Set(),
      nowMs: () => this.#nowMs(),
      planSoon: (consumer) => {
        this.#toPlan.push(consumer)
        this.#askForTurn()
      },
      flushSoon: (session) => {
        this.#toFlush.add(session)
        this.#askForTurn()
      },
      keyFreed: () => {
        for (const consumer of this.#consumers) consumer.keyFreed()
      },
      topicOf: (joined) => this.#topicOf(joined),
      sessionAt: (address) => this.#sessionAt(address),
    }
  }

  add(settings: ConsumerSettings, listener: ConsumerListener): ConsumerCore {
    this.#alarm.at(this.#nowMs() + groupLimits.beatMs)
    const stopSampling = settings.diagnostics ? this.#parts.loop.sample() : undefined
    const consumer: ConsumerCore = new ConsumerCore(this.#parts, settings, listener, () => {
      this.#consumers.delete(consumer)
      stopSampling?.()
    })
    this.#consumers.add(consumer)
    return consumer
  }

  connectionLost(address: string, error: Error | undefined): void {
    const nowMs = this.#parts.environment.host.monotonicMs()
    for (const session of this.#sessions) {
      if (session.address === address)
        session.connectionLost(error?.message ?? 'no connection', nowMs)
    }
  }

  wakeAll(): void {
    for (const session of this.#sessions) session.wake()
    for (const topic of this.#topics.values()) topic.seek()
  }

  leaderChanged(topicId: number, partition: number): void {
    this.#topics.get(topicId)?.leaderChanged(partition)
  }

  routeRead(route: TopicRoute): void {
    for (const topic of this.#named(route.topic)) topic.routeRead()
  }

  wakeTopic(name: string): void {
    for (const topic of this.#named(name)) topic.seek()
  }

  topicFailed(name: string, error: QuorateError): void {
    for (const topic of this.#named(name)) topic.fail(error)
  }

  failed(error: QuorateError): void {
    for (const consumer of [...this.#consumers]) consumer.destroy(error)
  }

  /** Ends all consumers, and sends the final request of each session before the connections close. */
  close(): void {
    for (const consumer of [...this.#consumers]) consumer.destroy()
    for (const session of this.#sessions) {
      session.flush(this.#nowMs())
      session.close()
    }
    this.#sessions.clear()
    this.#topics.clear()
    this.#alarm.clear()
  }

  #named(name: string): ConsumedTopic[] {
    return [...this.#topics.values()].filter((topic) => topic.name === name)
  }

  #topicOf(joined: JoinedTopic): ConsumedTopic {
    const topic = this.#topics.get(joined.topicId) ?? new ConsumedTopic(this.#parts, joined)
    this.#topics.set(topic.id, topic)
    return topic
  }

  #sessionAt(address: string): NodeSession {
    const known = [...this.#sessions].find((each) => each.address === address && !each.isEmpty)
    const session = known ?? new NodeSession(this.#parts, address)
    this.#sessions.add(session)
    return session
  }

  #askForTurn(): void {
    if (!this.#hasTurn) this.#parts.environment.host.nextTurn(() => this.#turn())
    this.#hasTurn = true
  }

  #turn(): void {
    const nowMs = this.#nowMs()
    for (const consumer of this.#toPlan.splice(0)) consumer.turn(nowMs)
    for (const session of this.#sessions) {
      if (!this.#toFlush.has(session)) continue
      session.flush(nowMs)
      if (!session.isOver) continue
      session.close()
      this.#sessions.delete(session)
    }
    this.#toFlush.clear()
    this.#hasTurn = false
    if (this.#toPlan.length > 0) this.#askForTurn()
  }

  #beat(dueMs: number): void {
    const nowMs = this.#nowMs()
    this.#parts.loop.beat(nowMs - dueMs, nowMs)
    if (this.#consumers.size + this.#sessions.size > 0) this.#alarm.at(nowMs + groupLimits.beatMs)
    this.#parts.stragglers.expire(nowMs)
    const away = new Set<string>()
    for (const session of this.#sessions) {
      session.beat()
      if (session.trouble !== undefined) away.add(session.address)
      this.#warnOfTrouble(session, nowMs)
    }
    for (const topic of this.#topics.values()) {
      if (topic.subscriptions.size === 0) this.#topics.delete(topic.id)
      else topic.beat(nowMs, (address) => away.has(address))
    }
    for (const consumer of this.#consumers) consumer.beat(nowMs)
  }

  /** Warns about a node that has been unavailable for `warningMs`, unless other nodes lead all consumed partitions. */
  #warnOfTrouble({ trouble, address }: NodeSession, nowMs: number): void {
    if (trouble === undefined || trouble.isTold) return
    if (nowMs - trouble.sinceMs < groupLimits.warningMs) return
    const topic = [...this.#topics.values()].find((each) => each.needs(address))
    if (topic === undefined) return
    trouble.isTold = true
    const text = `consumers of ${topic.name} are waiting for the node at ${address}: ${trouble.why}`
    this.#parts.environment.warn?.('QUORATE_CONNECTION_FAILED', text)
  }

  #nowMs(): number {
    const nowMs = this.#parts.environment.host.monotonicMs()
    const stillMs = nowMs - this.#seenMs
    this.#seenMs = nowMs
    if (stillMs >= groupLimits.blockedMs && this.#consumers.size > 0)
      this.#stoodStill(stillMs, nowMs)
    return nowMs
  }

  #stoodStill(stillMs: number, nowMs: number): void {
    const ids = idsOf([...this.#consumers].flatMap(({ running }) => [...running]))
    const during = ids === '' ? 'no handler' : `the handlers of ${ids}`
    const risk = `after ${groupLimits.silenceMs} ms, this client's messages are redelivered to other consumers`
    const text = `the event loop was blocked for ${stillMs} ms while ${during} ran; ${risk}`
    this.#parts.environment.warn?.('QUORATE_EVENT_LOOP_BLOCKED', text)
    for (const session of this.#sessions) session.doubt(nowMs)
    for (const consumer of this.#consumers) consumer.giveBackWaiting()
  }
}
