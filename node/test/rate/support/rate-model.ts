// Nodes that share one rate limit, with the real gates and pools but without logs or consumers. Partitions
// have a counter for their backlog, and a test decides who leads them and what the network does.
import { eventClass, type SimulatedHost, Simulation } from '@quorate/actors/testing'
import type { GroupRecord } from '../../../src/metadata/group-record.ts'
import { cursorAt } from '../../../src/partition/cursors/cursor.ts'
import { type Past, type RatedDelivery, RateGate } from '../../../src/partition/rate/rate-gate.ts'
import { type RateLimit, type RatePeers, RatePool } from '../../../src/partition/rate/rate-pool.ts'

export interface ModelOptions {
  readonly seed?: number
  readonly stepMs: number
  /** For each node, how far its wall clock is ahead. */
  readonly skewsMs: readonly number[]
  /** For each slot-owning partition, the node that leads it at first. */
  readonly leaders: readonly number[]
}

/** A leader that is cut off goes on for this long, as with the default election timeout. */
export const contactMs = 600
const owningTopic = 1

export class Leader implements RatedDelivery {
  readonly group: GroupRecord
  readonly partition: number
  readonly partitions: number
  readonly clock: SimulatedHost
  readonly gate: RateGate
  readonly cursor = cursorAt(1, 0, 0)
  readonly leased = 0
  readonly isPolled = false
  /** The backlog. */
  endOffset = 0
  delivered = 0
  /** The handlers take one record in this time. */
  handlerMs = 0
  leadsUntilMs = Number.POSITIVE_INFINITY
  readonly #model: RateModel
  #busyUntilMs = 0

  constructor(model: RateModel, node: number, topicId: number, partition: number, past: Past) {
    this.#model = model
    this.group = { id: topicId, topicId } as GroupRecord
    this.partition = partition
    this.partitions = model.limit.partitions
    this.clock = model.hosts[node]!
    this.gate = new RateGate(this, past)
    this.gate.enter(model.pools[node]!)
  }

  add(count: number): this {
    this.endOffset += count
    this.wake()
    return this
  }

  leads(): boolean {
    return this.#model.nowMs < this.leadsUntilMs
  }

  wake(): void {
    this.clock.nextTurn(() => this.#deliver())
  }

  wakeAt(monotonicMs: number): void {
    this.clock.setTimer(() => this.#deliver(), monotonicMs - this.clock.monotonicMs())
  }

  #deliver(): void {
    const { nowMs, deliveries } = this.#model
    while (this.endOffset > 0 && this.leads() && nowMs >= this.#busyUntilMs && this.gate.admits()) {
      this.gate.use()
      this.endOffset -= 1
      this.delivered += 1
      deliveries.push(nowMs)
      if (this.handlerMs === 0) continue
      this.#busyUntilMs = nowMs + this.handlerMs
      this.wakeAt(this.clock.monotonicMs() + this.handlerMs)
    }
  }
}

export class RateModel {
  readonly simulation: Simulation
  readonly limit: RateLimit
  readonly hosts: readonly SimulatedHost[]
  readonly pools: readonly RatePool[]
  /** By partition. */
  readonly owners: Leader[]
  /** The true time of each delivery. */
  readonly deliveries: number[] = []
  requests = 0
  delayMsMax = 1
  lossPercent = 0
  readonly #deposed: Leader[] = []

  constructor({ seed = 1, stepMs, skewsMs, leaders }: ModelOptions) {
    this.simulation = new Simulation(seed)
    this.limit = {
      key: 'limit',
      stepMs,
      groupId: owningTopic,
      topicId: owningTopic,
      partitions: leaders.length,
    }
    this.hosts = skewsMs.map((skewMs, node) => {
      const host = this.simulation.host(`${node}`)
      host.jumpWall(skewMs)
      return host
    })
    this.pools = this.hosts.map(
      (host, node) => new RatePool(this.limit, { host, peers: this.#peers(node), contactMs }),
    )
    this.owners = leaders.map((node, each) => new Leader(this, node, owningTopic, each, 'nothing'))
  }

  get nowMs(): number {
    return this.simulation.nowMs
  }

  /** Adds a partition of a later topic, which owns no slots. */
  guest(node: number): Leader {
    return new Leader(this, node, owningTopic + 1, 0, 'nothing')
  }

  /** The old leader notices only after `overlapMs`. */
  elect(partition: number, node: number, overlapMs: number): void {
    const old = this.owners[partition]!
    const isSameNode = old.clock === this.hosts[node]
    old.leadsUntilMs = this.nowMs + (isSameNode ? 0 : overlapMs)
    // A node leads a partition only once at a time.
    for (const each of this.#deposed.filter((each) => each.partition === partition)) {
      if (each.clock === this.hosts[node]) each.gate.leave()
    }
    if (isSameNode) old.gate.leave()
    else this.#deposed.push(old)
    this.owners[partition] = new Leader(this, node, owningTopic, partition, 'other-leader')
    this.owners[partition].add(old.endOffset)
  }

  /** Returns the number of deliveries in that time. */
  pass(forMs: number): number {
    const before = this.deliveries.length
    this.simulation.runUntil(this.nowMs + forMs)
    return this.deliveries.length - before
  }

  #peers(self: number): RatePeers {
    return {
      node: `${self}`,
      lenders: () => this.hosts.map(({ name }) => name),
      ask: (node, request, done) => {
        const lend = () => {
          const loans = this.pools[Number(node)]!.lend(request)
          return { loans, nowMs: this.hosts[Number(node)]!.wallMs() }
        }
        if (node === `${self}`) return done(lend())
        this.requests += 1
        const lost = () => this.#after(2000, () => done(undefined))
        this.#carry(lost, () => {
          const answer = lend()
          this.#carry(lost, () => done(answer))
        })
      },
    }
  }

  #carry(lost: () => void, arrived: () => void): void {
    const { random } = this.simulation
    if (random.integer('loss', 100) < this.lossPercent) lost()
    else this.#after(random.integer('delay', this.delayMsMax + 1), arrived)
  }

  #after(delayMs: number, run: () => void): void {
    this.simulation.at(this.nowMs + delayMs, eventClass.network, run)
  }
}
