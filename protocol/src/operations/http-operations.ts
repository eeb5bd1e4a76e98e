// The rows of the table of operations (operations.ts) that only the HTTP door serves. They have no NATS subject.

import { newProducer } from '../bodies/send-bodies.ts'
import { nothing } from './changes.ts'
import { empty, operation } from './operation.ts'
import { onTopic } from './rights.ts'

export const httpOperations = {
  'http-producer': operation({
    meaning:
      'Returns a new producer, with which a send can be repeated without an idempotency key.',
    names: ['topic'],
    request: empty,
    reply: newProducer,
    needs: ({ topic }) => [onTopic('produce', topic)],
    changes: nothing,
    retry: 'safe',
    servedBy: 'any',
  }),
}
