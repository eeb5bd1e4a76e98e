// Finds the topics that have fewer replicas than before a restore, because the restored cluster had too few nodes.
// `cluster status` names them, and a rebalance gives them their replicas back once nodes have been added.
import { letterTopicName } from '@quorate/protocol'
import { stayingNodes } from './execute-nodes.ts'
import { type MetadataState, type TopicMetadata, wantedReplicas } from './state.ts'

export interface ReducedTopic {
  readonly topic: TopicMetadata
  readonly replicasBeforeRestore: number
  /** The number of replicas that the present nodes allow, up to `replicasBeforeRestore`. */
  readonly possibleReplicas: number
}

/** Returns the reduced topics, with the oldest first. */
export function reducedTopics(state: MetadataState): ReducedTopic[] {
  const nodes = stayingNodes(state).length
  return [...state.topics.values()]
    .flatMap((topic): ReducedTopic[] => {
      const { replicasBeforeRestore } = topic
      if (replicasBeforeRestore === undefined) return []
      const possibleReplicas = Math.min(replicasBeforeRestore, nodes)
      return [{ topic, replicasBeforeRestore, possibleReplicas }]
    })
    .sort((one, other) => one.topic.id - other.topic.id)
}

/**
 * Returns the reduced topics that can get more replicas now. A topic for which too few nodes are up is left out, so
 * that the status goes on naming it for as long as it lacks the replicas.
 */
export function growableTopics(
  state: MetadataState,
  isUp: (nodeId: string) => boolean,
): ReducedTopic[] {
  const nodesUp = stayingNodes(state).filter(isUp).length
  return reducedTopics(state).filter(
    ({ topic, possibleReplicas }) =>
      possibleReplicas > wantedReplicas(topic) && possibleReplicas <= nodesUp,
  )
}

/**
 * Returns what a topic remembers after its number of replicas has been set. It stays reduced only if the nodes allowed
 * no more, because any lower number is the operator's own choice.
 */
export function reductionAfter(
  state: MetadataState,
  { replicasBeforeRestore = 0 }: TopicMetadata,
  replicas: number,
): Pick<TopicMetadata, 'replicasBeforeRestore'> {
  const isLimited = replicas < replicasBeforeRestore && replicas >= stayingNodes(state).length
  return isLimited ? { replicasBeforeRestore } : {}
}

/**
 * Returns what a new topic remembers. A dead-letter queue gets as many replicas as the topic of its group, so it is
 * reduced if that topic is.
 */
export function inheritedReduction(
  state: MetadataState,
  name: string,
  replicas: number,
): Pick<TopicMetadata, 'replicasBeforeRestore'> {
  const replicasBeforeRestore = [...state.groups.records.values()]
    .filter((record) => letterTopicName(record.name) === name)
    .map(({ topicId }) => state.topics.get(topicId)?.replicasBeforeRestore ?? 0)
    .reduce((most, count) => Math.max(most, count), 0)
  return replicasBeforeRestore > replicas ? { replicasBeforeRestore } : {}
}
