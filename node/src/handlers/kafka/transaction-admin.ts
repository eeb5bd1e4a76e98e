// Serves ListTransactions, DescribeTransactions and DescribeProducers. `kafka-transactions.sh` shows their answers, and
// Flink uses them to find the transactions that an earlier run of a job has left open.

import { type PartitionName, QuorateError } from '@quorate/protocol'
import { groupBy, type Need, onTopic } from '@quorate/protocol/private'
import { KafkaArgumentError, kafkaErrors } from '../../api/kafka-errors.ts'
import type { KafkaRequest, KafkaResponse } from '../../doors/kafka/wire/messages.ts'
import { sizeLevel } from '../../limits/level.ts'
import { limits } from '../../limits/limits.ts'
import {
  type ReplicaProducers,
  stateNameOf,
  stateNames,
} from '../../partition/kafka/transaction-reports.ts'
import type { Steps } from '../../scheduling/steps.ts'
import { type Task, waitFor } from '../../scheduling/task.ts'
import { type Authorizing, isAllowed, refusalOf } from '../common/authorize.ts'
import type { Needs } from '../common/context.ts'
import { synchronize } from '../common/metadata.ts'
import {
  askCoordinator,
  hasKafkaTopic,
  localCoordinator,
  reachableCoordinator,
} from './coordinator.ts'
import { attempt, type KafkaCall, oneOperation, serveEach } from './operations.ts'
import {
  inOrder,
  type KafkaPartition,
  type LocalPartition,
  locate,
  type PartitionsContext,
} from './partitions.ts'
import type { KafkaAdapters } from './session.ts'
import { kafkaNameOf } from './topic-names.ts'
import { compileTopicPattern } from './topic-pattern.io.ts'
import { askProgress } from './transaction-progress.ts'
import { transactionErrorOf } from './transactions.ts'

type Context = PartitionsContext & Needs<'host' | 'kafka' | 'metadataLog' | 'peers'>
type Listed = KafkaResponse<'ListTransactions'>['transactionStates'][number]
type Described = KafkaResponse<'DescribeTransactions'>['transactionStates'][number]
type PartitionProducers = Omit<
  KafkaResponse<'DescribeProducers'>['topics'][number]['partitions'][number],
  'partitionIndex'
>

const { NONE } = kafkaErrors

/** Returns what the caller still needs to see a transactional id. The role `monitor` and a DESCRIBE ACL show it too. */
function needsToSee(context: Authorizing, { caller }: KafkaCall, transactionalId: string): Need[] {
  const sees = context.guard.has(caller, {
    right: 'describe-transactional-id',
    on: transactionalId,
  })
  return sees ? [] : [{ on: 'transactional-id', transactionalId }]
}

/** Clients ask every broker, so only the coordinator lists anything. */
function* handleList(
  context: Context,
  request: KafkaCall<KafkaRequest<'ListTransactions'>>,
): Task<KafkaResponse<'ListTransactions'>> {
  const { stateFilters, producerIdFilters, durationFilter, transactionalIdPattern } = request.body
  const matches = transactionalIdPattern ? compileTopicPattern(transactionalIdPattern) : () => true
  const unknownStateFilters = stateFilters.filter((name) => !stateNames.has(name))
  const listing = { errorCode: NONE, unknownStateFilters, transactionStates: [] }
  if (!hasKafkaTopic(context)) yield* synchronize(context)
  if (!hasKafkaTopic(context)) return listing
  const node = reachableCoordinator(context)
  // During an election, the empty lists of all brokers would look like a complete answer.
  if (node === undefined) throw new QuorateError('QUORATE_NO_LEADER')
  if (node !== context.cluster.self) return listing
  const { releases } = localCoordinator(context)
  const { rows, startTimes } = yield* askCoordinator(context, (_groups, all) => all.list())
  const [states, producerIds] = [new Set(stateFilters), new Set(producerIdFilters)]
  const nowMs = context.host.wallMs()
  function* filtered(): Steps<Listed[]> {
    const listed: Listed[] = []
    for (const row of rows) {
      yield
      const { name: transactionalId, state } = row
      const transactionState = stateNameOf(row, (id) => releases.isReleasing(id))
      const openMs = nowMs - (startTimes.get(transactionalId) ?? Number.POSITIVE_INFINITY)
      if (states.size > 0 && !states.has(transactionState)) continue
      if (producerIds.size > 0 && !producerIds.has(state.producerId)) continue
      if (durationFilter >= 0 && openMs <= durationFilter) continue
      const needs = needsToSee(context, request, transactionalId)
      if (!needs.every((need) => isAllowed(context, request.caller, need))) continue
      if (matches(transactionalId))
        listed.push({ transactionalId, producerId: state.producerId, transactionState })
    }
    return listed
  }
  return { ...listing, transactionStates: yield* context.shares.paced(request.caller, filtered()) }
}

function* handleDescribe(context: Context, request: KafkaCall<string>): Task<Described> {
  const transactionalId = request.body
  const refusal = refusalOf(context, request, needsToSee(context, request, transactionalId))
  if (refusal !== undefined) throw refusal
  const { releases } = localCoordinator(context)
  const found = yield* askCoordinator(context, (_groups, all) => all.describe(transactionalId))
  if (found === undefined)
    return undescribed(transactionalId, kafkaErrors.TRANSACTIONAL_ID_NOT_FOUND)
  const { row, startedMs = -1 } = found
  return {
    errorCode: NONE,
    transactionalId,
    transactionState: stateNameOf(row, (id) => releases.isReleasing(id)),
    transactionTimeoutMs: row.state.timeoutMs,
    transactionStartTimeMs: startedMs,
    producerId: row.state.producerId,
    producerEpoch: row.state.producerEpoch,
    topics: visiblePartitions(context, request, row.open?.partitions ?? []),
  }
}

function undescribed(transactionalId: string, errorCode: number): Described {
  return { errorCode, transactionalId, transactionState: '', topics: [] }
}

function visiblePartitions(
  context: Context,
  { caller }: KafkaCall,
  shards: readonly PartitionName[],
): Described['topics'] {
  return [...groupBy(shards, ({ topicId }) => topicId)].flatMap(([topicId, own]) => {
    const topic = context.metadata().topicById(topicId)
    if (!topic || !isAllowed(context, caller, onTopic('describe', topic.name))) return []
    return { topic: kafkaNameOf(topic), partitions: own.map(({ partition }) => partition) }
  })
}

/** Any replica answers from its own state, because `find-hanging --broker-id` asks followers too. */
function* handleProducers(
  context: Context,
  request: KafkaCall<readonly KafkaPartition[]>,
): Task<PartitionProducers[]> {
  const partitions = yield* context.shares.paced(
    request.caller,
    locate(context, request, 'consume', request.body),
  )
  let room = 2 * limits.producersMax
  return yield* serveEach(request.exchange, partitions, function* (local) {
    const described = yield* producersOf(context, local)
    if (described.activeProducers.length > room) {
      const errorMessage = `a response can list ${2 * limits.producersMax} producers; ask for fewer partitions`
      return { errorCode: kafkaErrors.POLICY_VIOLATION, errorMessage, activeProducers: [] }
    }
    room -= described.activeProducers.length
    return described
  })
}

function* producersOf(context: Context, local: LocalPartition | number): Task<PartitionProducers> {
  if (typeof local === 'number') return { errorCode: local, activeProducers: [] }
  const found = yield* waitFor<ReplicaProducers | undefined>((respond) => {
    if (!local.replica.send({ type: 'producers', respond })) respond(undefined)
  })
  const progress =
    found &&
    (yield* askProgress(
      context,
      found.held.map(({ id }) => id),
    ))
  if (found === undefined || progress === undefined) {
    if (found === undefined || context.cluster.level.has(sizeLevel))
      return { errorCode: kafkaErrors.NOT_LEADER_OR_FOLLOWER, activeProducers: [] }
    const errorMessage = `describing the producers of open transactions needs feature level ${sizeLevel}; upgrade all nodes`
    return { errorCode: kafkaErrors.UNSUPPORTED_VERSION, errorMessage, activeProducers: [] }
  }
  const active = new Map<number, PartitionProducers['activeProducers'][number]>(
    found.producers.map((each) => [each.producerId, each]),
  )
  for (const { id, startedMs } of found.held) {
    const producer = progress.get(id)?.producer
    if (producer === undefined) continue
    // The partition may have evicted the producer of an open transaction.
    const known = active.get(producer.producerId) ?? { ...producer, lastTimestamp: startedMs }
    active.set(producer.producerId, { ...known, currentTxnStartOffset: found.nextOffset })
  }
  return { errorCode: NONE, activeProducers: [...active.values()] }
}

export const transactionAdminAdapters = {
  ListTransactions: oneOperation({
    verb: 'kafka-list-transactions',
    serve: handleList,
    // COORDINATOR_LOAD_IN_PROGRESS is the only error after which Java's client asks again.
    failed: (error) => ({
      errorCode:
        error instanceof KafkaArgumentError
          ? error.kafkaCode
          : kafkaErrors.COORDINATOR_LOAD_IN_PROGRESS,
      unknownStateFilters: [],
      transactionStates: [],
    }),
  }),

  *DescribeTransactions(exchange, { transactionalIds }) {
    const transactionStates = yield* serveEach(
      exchange,
      new Set(transactionalIds),
      function* (body) {
        const outcome = yield* attempt(
          exchange,
          'kafka-describe-transaction',
          { body },
          handleDescribe,
        )
        return 'value' in outcome
          ? outcome.value
          : undescribed(body, transactionErrorOf(outcome.error))
      },
    )
    return { transactionStates }
  },

  *DescribeProducers(exchange, request) {
    const body = request.topics.flatMap((topic) =>
      topic.partitionIndexes.map((partition) => ({ topic, partition })),
    )
    const outcome = yield* attempt(exchange, 'kafka-describe-producers', { body }, handleProducers)
    if (exchange.caller.closed) return { topics: [] }
    const next = inOrder(outcome, { activeProducers: [] })
    const topics = request.topics.map(({ name, partitionIndexes }) => ({
      name,
      partitions: partitionIndexes.map((partitionIndex) => ({ partitionIndex, ...next() })),
    }))
    return { topics }
  },
} satisfies Partial<KafkaAdapters>
