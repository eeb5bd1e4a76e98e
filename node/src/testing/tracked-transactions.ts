// What transactions send, for the history of a test cluster. They name no offsets, so each of their records
// counts as one that may be stored once, or, when its transaction has failed for certain, never. Previous
// stops: tracked-client.ts, tracked-consumer.ts.

import type { Message, Producer, Topic, TransactionalSend } from '@quorate/client'
import { isCallback } from './invalid.ts'
import type { ObservedHistory } from './observed-history.ts'
import { nameOfTopic, withCodec } from './shown-topic.ts'
import { contentOf } from './stored-records.ts'

type Noted = ReturnType<ObservedHistory['send']>

export function observedTransaction(
  producer: Producer,
  [collect, options]: readonly unknown[],
  history: ObservedHistory,
): Promise<unknown> {
  const sends: Noted[] = []
  const shown = isCallback(collect)
    ? (send: TransactionalSend, ...more: unknown[]) =>
        collect(noting(send, history, sends), ...more)
    : collect
  const result: Promise<unknown> = Reflect.apply(producer.transaction, producer, [shown, options])
  result.catch((error: unknown) => {
    for (const send of sends) history.refused(send, error)
  })
  return result
}

export function observeSends(message: Message<unknown>, history: ObservedHistory): void {
  Object.defineProperty(message, 'send', { value: noting(message.send, history, []) })
}

function noting(
  send: TransactionalSend,
  history: ObservedHistory,
  sends: Noted[],
): TransactionalSend {
  return (topic, value, options) => {
    const shown = withCodec(topic as Topic<unknown>, (bytes) => {
      const noted = history.send('transaction', nameOfTopic(topic))
      noted.content = contentOf(bytes)
      sends.push(noted)
    })
    send(shown, value, options)
  }
}
