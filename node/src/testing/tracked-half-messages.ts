// Wraps the half messages of a test or a simulated process. Their promises pass through the waits of their
// owner, and each record counts in the history as one that may be stored once. Called by tracked-client.ts.
import type { Client, HalfMessageOptions, HalfMessages, Topic } from '@quorate/client'
import { nameOfTopic, withCodec } from './shown-topic.ts'
import { contentOf } from './stored-records.ts'
import type { ClientWatch } from './tracked-client.ts'

export function trackedHalfMessages(
  client: Client,
  given: readonly unknown[],
  call: string,
  { track, history }: ClientWatch,
): Promise<HalfMessages<unknown>> {
  const [topic, options] = given as [Topic<unknown>, HalfMessageOptions<unknown>]
  const shown = withCodec(topic, (bytes) => {
    history.send('half message', nameOfTopic(topic)).content = contentOf(bytes)
  })
  const tracked = (halves: HalfMessages<unknown>): HalfMessages<unknown> => ({
    send: (value, work, settings) => track(`${call}.send`, halves.send(value, work, settings)),
    close: (settings) => track(`${call}.close`, halves.close(settings)),
    [Symbol.asyncDispose]: () => track(`${call}.close`, halves.close()),
  })
  return track(call, client.halfMessages(shown, options).then(tracked))
}
