// Lists the moves of replicas that are in progress, and refuses manual reassignments with a message. Both APIs must be
// advertised although the cluster places replicas itself. Without them, Terraform's Kafka provider deletes a topic and
// creates it again whenever its replication factor differs from the definition, as it does after a request for two.

import { groupBy } from '@quorate/protocol/private'
import { kafkaErrorOf, kafkaErrors } from '../../api/kafka-errors.ts'
import type { KafkaRequest, KafkaResponse } from '../../doors/kafka/wire/messages.ts'
import type { TopicPartition } from '../../metadata/state.ts'
import type { ReplicaPlace } from '../../replication/places.ts'
import { mapInSteps } from '../../scheduling/steps.ts'
import type { Task } from '../../scheduling/task.ts'
import type { Authorizing } from '../common/authorize.ts'
import type { Needs } from '../common/context.ts'
import { catchUp } from '../common/metadata.ts'
import { membersOf } from '../topics/describe.ts'
import { type KafkaCall, oneOperation, ready } from './operations.ts'
import type { KafkaAdapters } from './session.ts'
import { kafkaNameOf, visibleKafkaTopic } from './topic-names.ts'

type Context = Authorizing & Needs<'host' | 'metadataLog' | 'shares'>
type Listing = KafkaResponse<'ListPartitionReassignments'>

const refusal =
  'quorate places replicas itself, and gives a topic three replicas if two are requested; set the replication factor ' +
  'in your definition to the number that the topic has, or change that number with: quorate topic alter TOPIC --replicas N'

/** Like Kafka, it leaves out unknown topics and partitions. It also leaves out what the caller may not describe. */
function* handleList(
  context: Context,
  request: KafkaCall<KafkaRequest<'ListPartitionReassignments'>>,
): Task<Listing> {
  yield* catchUp(context)
  const { topics: asked } = request.body
  const wanted = asked && groupBy(asked, ({ name }) => name)
  const steps = mapInSteps(context.metadata().topics(), ({ id }) => {
    const topic = visibleKafkaTopic(context, request, id)
    if (topic === undefined) return []
    const name = kafkaNameOf(topic)
    const named = wanted && new Set(wanted.get(name)?.flatMap((each) => each.partitionIndexes))
    const partitions = topic.partitions
      .filter(({ removing, growing }) => removing.length > 0 || growing)
      .filter(({ partition }) => named?.has(partition) ?? true)
      .map((places) => moveOf(context, places))
    return partitions.length === 0 ? [] : [{ name, partitions }]
  })
  const topics = (yield* context.shares.unhurried(request.caller, steps)).flat()
  return { errorCode: kafkaErrors.NONE, topics }
}

/** The metadata does not say which of the desired replicas are new, so none is listed as being added. */
function moveOf(context: Context, places: TopicPartition) {
  const { nodes } = context.metadata().state
  const idsOf = (replicas: readonly ReplicaPlace[]): number[] =>
    replicas.flatMap(({ nodeId }) => nodes.get(nodeId)?.kafka?.brokerId ?? [])
  const [replicas, desired] = [idsOf(membersOf(places)), idsOf(places.replicas)]
  const removingReplicas = replicas.filter((id) => !desired.includes(id))
  return { partitionIndex: places.partition, replicas, addingReplicas: [], removingReplicas }
}

export const reassignmentAdapters = {
  AlterPartitionReassignments: () =>
    ready({
      errorCode: kafkaErrors.INVALID_REPLICA_ASSIGNMENT,
      errorMessage: refusal,
      responses: [],
    }),

  ListPartitionReassignments: oneOperation({
    verb: 'kafka-metadata',
    serve: handleList,
    failed: (error) => ({
      errorCode: kafkaErrorOf(error),
      errorMessage: error.message,
      topics: [],
    }),
  }),
} satisfies Partial<KafkaAdapters>
