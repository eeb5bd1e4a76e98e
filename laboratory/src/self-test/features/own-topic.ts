// Creates the topic of a feature, and finds the id by which its witness recognizes that topic.
import { topicIndexOf } from '@quorate/node/handlers/common/topic-ids'
import type { TopicSummary } from '@quorate/protocol'
import type { SimulatedClient } from '../clients/simulated-client.ts'

const callOptions = { deadlineMs: 5_000, repeatable: true }

/** Repeats the creation every `retryMs` until the topic exists, and then calls `created` with its id inside the nodes. */
export function createOwnTopic(
  client: SimulatedClient,
  { topic, body, retryMs = 500 }: { topic: string; body: object; retryMs?: number },
  created: (topicId: number) => void,
): void {
  const create = (): void =>
    client.call('create', topic, body, callOptions, () => {
      client.call<TopicSummary>('describe', topic, undefined, callOptions, (found) => {
        if (found === undefined) client.host.setTimer(create, retryMs)
        else created(topicIndexOf(found.topicId))
      })
    })
  create()
}
