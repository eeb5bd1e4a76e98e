// One instance of an application whose Kafka group changes between the classic and the consumer protocol. When a rolling
// deploy reaches the instance, its member leaves, and one with the other protocol joins.

import { sleep, type Task } from '@quorate/node/scheduling/task'
import type { PlanConsumerProtocol } from '../../../simulator/plan/plan-consumer-protocol.ts'
import { backoffMs, type SimulatedKafkaClient } from './client.ts'
import { SimulatedConsumerMember } from './consumer-member.ts'
import { noMembership, type SimulatedKafkaGroup } from './group.ts'
import { SimulatedKafkaMember } from './member.ts'
import { type FetchPosition, readPartitions } from './reader.ts'

/** How long an instance is down when it restarts. After the longer times, other members have taken its partitions. */
const downtimesMs = [0, 700, 1_400]

/** Says which protocol each instance should use. The deploys are spread evenly over the time of the faults. */
export class RollingDeploys {
  readonly plan: PlanConsumerProtocol
  /** The time at which the first instance has started. */
  #startMs: number | undefined

  constructor(plan: PlanConsumerProtocol) {
    this.plan = plan
  }

  get endsClassic(): boolean {
    return this.#isClassicAfter(this.plan.deploys)
  }

  /** Returns whether the instance at `place` should use the classic protocol now. */
  isClassic({ stage: { cluster, isCalm } }: SimulatedKafkaClient, place: number): boolean {
    if (isCalm) return this.endsClassic
    const { deploys, members } = this.plan
    this.#startMs ??= cluster.simulation.nowMs
    const periodMs = cluster.plan.workload.durationMs / (deploys + 1)
    // A deploy reaches all instances in the first half of its period.
    const sinceMs = cluster.simulation.nowMs - this.#startMs - (place * periodMs) / (2 * members)
    return this.#isClassicAfter(Math.min(deploys, Math.max(0, Math.floor(sinceMs / periodMs))))
  }

  #isClassicAfter(deploys: number): boolean {
    return (this.plan.startsClassic + deploys) % 2 === 1
  }
}

export class DeployedKafkaMember {
  readonly #group: SimulatedKafkaGroup
  readonly #deploys: RollingDeploys
  readonly #place: number
  readonly #positions = new Map<number, FetchPosition>()
  #member: SimulatedKafkaMember | SimulatedConsumerMember | undefined

  constructor(group: SimulatedKafkaGroup, deploys: RollingDeploys, place: number) {
    this.#group = group
    this.#deploys = deploys
    this.#place = place
  }

  /** Starts with a client, or continues with another one and keeps its membership and its positions. */
  resume(client: SimulatedKafkaClient): void {
    client.run(this.#participate(client))
    client.run(readPartitions(client, this.#positions))
  }

  *#participate(client: SimulatedKafkaClient): Task {
    const [group, { stage }] = [this.#group, client]
    while (!group.ledger.hasOffsets) {
      yield* group.commit(client, noMembership, [[0, 0]])
      yield* sleep(backoffMs)
    }
    for (;;) {
      const isClassic = this.#deploys.isClassic(client, this.#place)
      const isOutdated = isClassic !== this.#member instanceof SimulatedKafkaMember
      // A classic member restarts by itself.
      const restarts =
        !isClassic && !stage.isCalm && client.draw('restart', 1_000) < stage.plan.restartPerMille
      if (this.#member !== undefined && (isOutdated || restarts)) {
        if (isOutdated) stage.count(`deploys of the ${isClassic ? 'classic' : 'consumer'} protocol`)
        yield* this.#member.leave(client)
        this.#member = undefined
        yield* sleep(downtimesMs[client.draw('downtime', downtimesMs.length)]!)
        continue
      }
      this.#member ??= isClassic
        ? new SimulatedKafkaMember(client, group, this.#positions)
        : new SimulatedConsumerMember(
            client,
            group,
            this.#deploys.plan,
            this.#place,
            this.#positions,
          )
      yield* this.#member.turn(client)
    }
  }
}
