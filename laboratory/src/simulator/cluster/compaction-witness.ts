// Observes each node of a fault plan with a compacted topic, and changes nothing. It passes the committed entries of that
// topic to checkers/table-ledger.ts, and hides the topic from the other checkers of groups and transactions, which expect
// only their own traffic.
import type { Witness } from '@quorate/node/config/node-environment'
import type { WireRequest } from '@quorate/node/doors/nats/wire'
import { topicIndexOf } from '@quorate/node/handlers/common/topic-ids'
import { shardKey } from '@quorate/node/storage/log/log-entry'
import { decodeTransactRequest } from '@quorate/protocol'
import { type TableLedger, tableStepOf } from '../checkers/table-ledger.ts'
import type { ClusterWitness } from './cluster.ts'

export class CompactionWitness implements ClusterWitness {
  /** The id of the compacted topic, once it exists. */
  topicId: number | undefined
  /** The ledger gets each entry when the first node applies it. Entries are not checked while it is undefined. */
  ledger: TableLedger | undefined
  /** If set, it is called with the name of each log event that concerns the topic. */
  onEvent: ((event: string) => void) | undefined

  /** Returns the observer of one node process. It passes what concerns other topics on to `other`. */
  of(_node: string, other: Witness | undefined): Witness {
    return {
      serving: (context, handler) => {
        const observed = other?.serving(context, handler) ?? handler
        return (request) => (this.#isOwnTransaction(request) ? handler : observed)(request)
      },
      applied: (shard, entry) => {
        const { ledger } = this
        if (shard.topicId !== this.topicId) other?.applied(shard, entry)
        else if (ledger !== undefined && entry.index > ledger.index)
          ledger.apply(tableStepOf(entry))
      },
    }
  }

  logged(event: string, { group }: { readonly group?: string }): void {
    const { topicId } = this
    if (topicId !== undefined && group === shardKey({ topicId, partition: 0 }))
      this.onEvent?.(event)
  }

  #isOwnTransaction({ verb, payload }: WireRequest): boolean {
    return (
      verb === 'transact' && topicIndexOf(decodeTransactRequest(payload).topicId) === this.topicId
    )
  }
}
