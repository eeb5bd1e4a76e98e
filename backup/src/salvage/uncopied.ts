// Remembers the replicas that a salvage has found but could not copy to their end. Each run passes them to the next in
// its report. Without that, a survivor that is intact but behind would make an earlier survivor's loss look repaired.
import { shardKey } from '@quorate/node/storage/log/log-entry'
import { isAhead } from '../files/manifest.ts'
import type { UncopiedReplica } from '../replay/report.ts'
import type { FoundLog } from './best-log.ts'
import type { SurvivingReplica } from './survivor.ts'

export class UncopiedReplicas {
  #replicas: readonly UncopiedReplica[]

  constructor(ofEarlierRuns: readonly UncopiedReplica[]) {
    this.#replicas = ofEarlierRuns
  }

  get all(): readonly UncopiedReplica[] {
    return this.#replicas
  }

  /** Adds a replica. It replaces what is known about the same node's log, unless that log reached further. */
  add(node: string, { owner, last: { index, term } }: SurvivingReplica, reason: string): void {
    const added = { ...owner.shard, node, last: { index, term }, reason }
    const known = this.#replicas.find(
      (each) => each.node === added.node && shardKey(each) === shardKey(added),
    )
    if (known !== undefined && isAhead(known.last, added.last)) return
    this.#replicas = [...this.#replicas.filter((each) => each !== known), added]
  }

  /** Forgets the replicas whose end the log has reached. If others remain, it returns the log marked as incomplete. */
  compare(log: FoundLog): FoundLog {
    const { shard, origin } = log
    const isOfLog = (each: UncopiedReplica): boolean => shardKey(each) === shardKey(shard.shard)
    this.#replicas = this.#replicas.filter(
      (each) => !isOfLog(each) || isAhead(each.last, shard.end),
    )
    const reasons = this.#replicas.filter(isOfLog).map(({ reason }) => reason)
    if (reasons.length === 0) return log
    const state = origin.state === 'missing' ? 'missing' : 'partial'
    return { shard, origin: { ...origin, state, reason: reasons.sort().join('; ') } }
  }
}
