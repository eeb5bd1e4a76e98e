// Gives handlers access to the coordinator of Kafka groups, which is the leader of `$kafka`. Any node can find the
// coordinator, but only handlers on the coordinator's node can call it.

import { QuorateError } from '@quorate/protocol'
import type { Caller } from '../../api/caller.ts'
import { kafkaTopicOf } from '../../metadata/kafka-groups.ts'
import type {
  CoordinatorService,
  CoordinatorWork,
} from '../../partition/kafka/coordinator-service.ts'
import type { GroupDirectory } from '../../partition/kafka/group-directory.ts'
import type { TransactionDirectory } from '../../partition/kafka/transaction-directory.ts'
import { type Deadline, resultOf, type Task } from '../../scheduling/task.ts'
import type { ShardId } from '../../storage/log/log-entry.ts'
import type { Needs } from '../common/context.ts'
import { inBackground } from '../common/peer-calls.ts'

const electionPollMs = 20

export function hasKafkaTopic(context: Needs<'metadata'>): boolean {
  return kafkaTopicOf(context.metadata().state) !== undefined
}

/** Returns the only partition of `$kafka`, or undefined if this node does not know that topic. */
export function coordinatorShard({ metadata }: Needs<'metadata'>): ShardId | undefined {
  const topic = kafkaTopicOf(metadata().state)
  return topic && { topicId: topic.id, partition: 0 }
}

/** Returns the node that is the coordinator, or undefined if none is known or it is down. */
export function reachableCoordinator(context: Needs<'cluster' | 'metadata'>): string | undefined {
  const shard = coordinatorShard(context)
  const node = shard && context.cluster.leaders.get(shard)?.node
  return node !== undefined && context.cluster.isUp(node) ? node : undefined
}

/** Waits until a reachable node is the coordinator, and returns that node. Throws QUORATE_NO_LEADER at the deadline. */
export function* coordinatorNode(
  context: Needs<'cluster' | 'metadata'>,
  deadline: Deadline,
): Task<string> {
  do {
    const node = reachableCoordinator(context)
    if (node !== undefined) return node
  } while (yield* deadline.backOff(electionPollMs))
  throw noCoordinator()
}

export function noCoordinator(): QuorateError {
  return new QuorateError('QUORATE_NO_LEADER', 'no node coordinates Kafka groups at the moment')
}

/** Returns the coordinator, and throws QUORATE_NOT_LEADER if it is not on this node. */
export function localCoordinator({ kafka }: Needs<'kafka'>): CoordinatorService {
  if (kafka.coordinator === undefined) throw new QuorateError('QUORATE_NOT_LEADER')
  return kafka.coordinator
}

/**
 * Reads or changes groups and transactions linearizably, and returns the result once it is durable. `work` runs in the
 * partition's actor and must not throw. The task throws QUORATE_NOT_LEADER or QUORATE_OVERLOADED.
 */
export function askCoordinator<Reply>(
  context: Needs<'kafka'>,
  work: (groups: GroupDirectory, transactions: TransactionDirectory) => Reply,
): Task<Reply> {
  return resultOf((resume) =>
    localCoordinator(context).ask(
      (groups, answer, transactions) => answer(work(groups, transactions)),
      resume,
    ),
  )
}

/**
 * Works like `askCoordinator`, for JoinGroup and SyncGroup, which may wait for other members. That can take minutes, so
 * the task fails early if the caller disconnects. A disconnect does not remove the member from its group.
 */
export function* awaitCoordinator<Reply>(
  context: Needs<'kafka'>,
  caller: Caller,
  work: CoordinatorWork<Reply>,
): Task<Reply> {
  const coordinator = localCoordinator(context)
  let stopWatching: (() => void) | undefined
  try {
    return yield* resultOf<Reply>((resume) => {
      const request = coordinator.ask(work, resume)
      stopWatching = caller.whenClosed(() => coordinator.abandon(request))
    })
  } finally {
    stopWatching?.()
  }
}

/**
 * Runs a task that waits for other nodes, such as a read of the metadata. When this node stops coordinating, it cancels
 * the task and throws QUORATE_NOT_LEADER. A node that is cut off would otherwise keep its client waiting for a timeout.
 */
export function whileCoordinating<Result>(
  context: Needs<'kafka'>,
  task: Task<Result>,
): Task<Result> {
  const deposed = (): Error =>
    new QuorateError('QUORATE_NOT_LEADER', undefined, { outcome: 'unknown' })
  return localCoordinator(context).scope.guard(task, deposed)
}

/** Starts background work that ends with the coordinator's term. A defect in it is logged, and causes no failover. */
export function startInTerm(context: Needs<'host' | 'kafka'>, task: Task): void {
  localCoordinator(context).scope.child(inBackground(context).failed).start(task)
}
