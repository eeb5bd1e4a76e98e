// Audits the commits of clients that are not members of the group. Kafka's tools reset a group with such a commit. A
// consumer that chooses its own partitions sends the same request, possibly for every record, so repetitions are merged.

import type { AnyRequest } from '../../api/request.ts'
import type { CommittedOffset } from '../../partition/parts/kafka-change.ts'
import type { Needs } from '../common/context.ts'

export interface OffsetMove {
  /** The offset that was committed before, if there was one. */
  readonly from: number | undefined
  readonly to: CommittedOffset
}

export function auditMoves(
  { guard, metadata }: Needs<'guard' | 'metadata'>,
  { caller, verb, group }: AnyRequest,
  moves: readonly OffsetMove[],
  outcome: string,
): void {
  const changes = moves.map(({ from, to: { topicId, partition, offset } }) => ({
    name: `${metadata().topicById(topicId)?.name ?? topicId}/${partition}`,
    from: `${from ?? 'none'}`,
    to: `${offset}`,
  }))
  guard.audit.frequentChange(caller, verb, `group ${group}`, changes, outcome)
}
