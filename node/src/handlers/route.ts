// `route` and `leader`: where a client finds the partitions of a topic. Leaders are hints with their
// terms; the client follows the highest it has seen.
import type { NodeAddress, Route } from '@quorate/protocol'
import { type ApiRequest, errorReply, jsonReply } from '../api.ts'
import type { Topic } from '../metadata/machine.ts'
import { answering } from './answering.ts'
import { wholeNumber } from './json-body.ts'
import { leaderHint } from './leader-hint.ts'
import type { OwnNode, TopicResolution } from './own-node.ts'
import { requestBody } from './request-fields.ts'
import { resolveTopic } from './resolve-topic.ts'

/** Body `{ "create": true }`: the client is about to produce. */
export function handleRoute(ownNode: OwnNode, request: ApiRequest): void {
  const forProduce = requestBody(request)['create'] === true
  const done = answering(ownNode, request, (resolution: TopicResolution) => {
    if ('error' in resolution) request.respond(errorReply(resolution.error))
    else request.respond(jsonReply(routeOf(ownNode, resolution.topic)))
  })
  resolveTopic(ownNode, request.topic!, { forProduce, deadlineMs: request.deadlineMs }, done)
}

function routeOf(ownNode: OwnNode, topic: Topic): Route {
  return {
    topic: topic.name,
    topicId: ownNode.topicIds.toClient(topic.id),
    partitions: topic.partitions.map(({ partition, replicas }) => {
      const hint = ownNode.leaders.get({ topicId: topic.id, partition })
      return {
        partition,
        term: hint?.term ?? 0,
        replicas: replicas.map(({ nodeId }) => nodeId),
        ...(hint?.node === undefined ? {} : { leader: hint.node }),
      }
    }),
    nodes: nodeAddresses(ownNode),
  }
}

export function nodeAddresses(ownNode: OwnNode): NodeAddress[] {
  return ownNode.nodeIds().flatMap((id) => {
    const address = ownNode.addressOf(id)
    return address === undefined ? [] : [{ id, address }]
  })
}

export function handleLeader(ownNode: OwnNode, request: ApiRequest): void {
  const body = requestBody(request)
  const topicId = ownNode.topicIds.fromClient(wholeNumber(body, 'topicId'))
  const partition = wholeNumber(body, 'partition')
  if (topicId === undefined) {
    request.respond(jsonReply({ term: 0 }))
    return
  }
  const shard = { topicId, partition }
  const hint = leaderHint(ownNode, shard)
  const term = ownNode.leaders.get(shard)?.term ?? 0
  request.respond(
    jsonReply(
      hint === undefined ? { term } : { leader: { node: hint.node, address: hint.address }, term },
    ),
  )
}
