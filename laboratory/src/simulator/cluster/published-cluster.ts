// The class that `quorate/laboratory` exports as `SimulatedCluster`. Released programs reach its witnesses as fields, and
// rely on it to attach those that the fault plan needs. The harness lets each feature attach its own witness instead, so
// a new feature adds nothing here.

import { keyBytesMax } from '@quorate/node/partition/intake/key-capacity'
import type { Plan } from '../plan/plan.ts'
import { BackupWitness } from './backup-witness.ts'
import { type ClusterOrigin, SimulatedCluster, type Trace } from './cluster.ts'
import { CombinedWitness } from './combined-witness.ts'
import { CompactionWitness } from './compaction-witness.ts'
import { GroupWitness } from './group-witness.ts'
import { GrowthWitness } from './growth-witness.ts'
import { HeldWitness } from './held-witness.ts'
import { KafkaWitness } from './kafka-witness.ts'
import { TimerWitness } from './timer-witness.ts'
import { ZoneWitness } from './zone-witness.ts'

export class PublishedCluster extends SimulatedCluster {
  readonly groups: GroupWitness = this.witness(GroupWitness)
  readonly held: HeldWitness = this.witness(HeldWitness)
  readonly combined: CombinedWitness = this.witness(CombinedWitness)
  readonly timers: TimerWitness = this.witness(TimerWitness)
  readonly backups: BackupWitness = this.witness(BackupWitness)
  readonly growth: GrowthWitness = this.witness(GrowthWitness)
  readonly compaction: CompactionWitness = this.witness(CompactionWitness)
  readonly kafka: KafkaWitness = this.witness(KafkaWitness)
  readonly zones: ZoneWitness = this.witness(ZoneWitness)

  constructor(plan: Plan, trace?: Trace, origin?: ClusterOrigin) {
    super(plan, trace, origin)
    const witnesses = [
      plan.held ? this.held : plan.groups ? this.groups : plan.combined && this.combined,
      plan.growth && this.growth,
      plan.compaction && this.compaction,
      plan.timers && this.timers,
      plan.backup && this.backups,
      plan.zones && this.zones,
      plan.kafka && this.kafka,
    ]
    for (const witness of witnesses) if (witness) this.attach({ witness })
    const keysMax = plan.held?.nodeKeysMax
    this.attach({
      nodeOptions: (number) => ({
        ...(keysMax && { memory: { idempotencyKeyBytes: (number + 1) * keysMax * keyBytesMax } }),
        ...this.combined.levelOptions,
      }),
    })
  }
}
