// Lets handlers find the coordinator of Kafka groups, which is the leader of `$kafka`, and use it on its own node.

import { QuorateError } from '@quorate/protocol'
import type { Caller } from '../../api/caller.ts'
import type { CallResult } from '../../api/request.ts'
import { race, resultOf, type Task, unwrap, waitFor } from '../../api/task.ts'
import type {
  CoordinatorService,
  CoordinatorWork,
} from '../../partition/kafka/coordinator-service.ts'
import type { GroupDirectory } from '../../partition/kafka/group-directory.ts'
import type { Needs } from '../common/context.ts'
import { kafkaShardOf } from './registration.ts'

/** Returns the coordinator's node, or undefined if this node knows none that it can reach. */
export function coordinatorNode(context: Needs<'cluster' | 'metadata'>): string | undefined {
  const shard = kafkaShardOf(context)
  const node = shard && context.cluster.leaders.get(shard)?.node
  return node !== undefined && context.cluster.isUp(node) ? node : undefined
}

/** Returns the coordinator, and throws QUORATE_NOT_LEADER if it is not on this node. */
export function localCoordinator({ kafka }: Needs<'kafka'>): CoordinatorService {
  if (kafka.coordinator === undefined) throw new QuorateError('QUORATE_NOT_LEADER')
  return kafka.coordinator
}

/**
 * Reads or changes groups linearizably, and returns the result once it is durable. `judge` runs in the partition's
 * actor and must not throw. The task throws QUORATE_NOT_LEADER or QUORATE_OVERLOADED.
 */
export function askCoordinator<Reply>(
  context: Needs<'kafka'>,
  judge: (groups: GroupDirectory) => Reply,
): Task<Reply> {
  return resultOf((resume) =>
    localCoordinator(context).ask((groups, answer) => answer(judge(groups)), resume),
  )
}

/**
 * Works like `askCoordinator`, for a request that may wait for other members. That can take minutes, so the task also
 * ends when the caller's connection closes. The member stays in its group.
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
 * Runs a task that waits for other nodes, such as a read of the metadata, and throws QUORATE_NOT_LEADER as soon as this
 * node stops coordinating. A node that is cut off would otherwise keep its client until the task times out.
 */
export function* whileCoordinating<Result>(
  context: Needs<'kafka'>,
  task: Task<Result>,
): Task<Result> {
  const coordinator = localCoordinator(context)
  let request = 0
  // A request that is never answered ends with the leadership.
  const deposed = waitFor<CallResult<Result>>((resume) => {
    request = coordinator.ask(() => {}, resume)
  })
  try {
    return unwrap(yield* race(deposed, asOutcome(task)))
  } finally {
    coordinator.abandon(request)
  }
}

function* asOutcome<Result>(task: Task<Result>): Task<CallResult<Result>> {
  return { value: yield* task }
}
