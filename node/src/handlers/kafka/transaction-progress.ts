// Asks the coordinator how far Kafka transactions have got. A partition knows only their ids: it does not know their
// producers or offsets, and it learns of a commit some time after the coordinator has logged it.

import { s, type ValueOf } from '@quorate/protocol/private'
import type { PeerMethod } from '../../api/peers.ts'
import { sizeLevel } from '../../limits/level.ts'
import type { TransactionProgress } from '../../partition/kafka/transaction-reports.ts'
import type { Task } from '../../scheduling/task.ts'
import type { Needs } from '../common/context.ts'
import { callPeer, servedBy } from '../common/peer-calls.ts'
import { askCoordinator, reachableCoordinator } from './coordinator.ts'

/** The number of transactions in one call, whose reply must fit into a frame. */
const idsMax = 4000

const idsSchema = s.inline({ ids: s.list(s.text) })
const progressSchema = s.inline({
  transactions: s.list(
    s.inline({
      id: s.text,
      stage: s.oneOf('open', 'offsets', 'committed', 'ended'),
      producer: s.optionalOrUndefined(
        s.inline({ producerId: s.integer, producerEpoch: s.integer }),
      ),
    }),
  ),
})

export const transactionProgressMethod: PeerMethod<
  ValueOf<typeof idsSchema>,
  ValueOf<typeof progressSchema>,
  Needs<'host' | 'kafka'>
> = {
  name: 'kafka-transaction-progress',
  request: idsSchema,
  reply: progressSchema,
  serve: servedBy((context, { ids }) =>
    askCoordinator(context, (_groups, transactions) => ({
      transactions: ids.map((id) => transactions.progressOf(id)),
    })),
  ),
}

/**
 * Returns the progress of each transaction by its id. The answer is linearizable. It is undefined if the coordinator
 * does not answer, or if the cluster is below `sizeLevel`.
 */
export function* askProgress(
  context: Needs<'cluster' | 'metadata' | 'peers'>,
  ids: Iterable<string>,
): Task<ReadonlyMap<string, TransactionProgress> | undefined> {
  const found = new Map<string, TransactionProgress>()
  for (const left = [...new Set(ids)]; left.length > 0;) {
    const node = reachableCoordinator(context)
    if (node === undefined || !context.cluster.level.has(sizeLevel)) return undefined
    const body = { ids: left.splice(0, idsMax) }
    const outcome = yield* callPeer(context, node, transactionProgressMethod, body)
    if ('error' in outcome) return undefined
    for (const each of outcome.value.transactions) found.set(each.id, each)
  }
  return found
}
