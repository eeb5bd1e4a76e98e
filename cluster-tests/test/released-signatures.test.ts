// Calls and implementations that were written against the first release still compile. The compiler
// judges these, in `npm run check`.
import type {
  Client,
  ConnectOptions,
  connect,
  DelayedSendResult,
  Producer,
  SendOptions,
  SendResult,
  Topic,
} from '@quorate/client'
import type { Link } from '@quorate/client/testing'
import type { NodeEnvironment, SimulatedDisk } from 'quorate/laboratory'
import { expectTypeOf, test } from 'vitest'

test('a link of a user is given payloads in one piece', () => {
  expectTypeOf<Link['request']>().parameter(1).toEqualTypeOf<Uint8Array>()
})

test('a node can be failed with a reason alone', () => {
  expectTypeOf<NodeEnvironment['failed']>().toExtend<(reason: string) => void>()
})

test('a simulated disk is asked for room with content and size', () => {
  expectTypeOf<SimulatedDisk['hasRoomFor']>().toExtend<(content: never, size: number) => boolean>()
})

test('`connect` is what it was to types, stand-ins and wrappers', () => {
  expectTypeOf<Parameters<typeof connect>>().toEqualTypeOf<
    [servers: string | readonly string[], options?: ConnectOptions | undefined]
  >()
  const standIn: typeof connect = async (_servers: string | readonly string[]) => ({}) as Client
  const wrapper: typeof connect = (servers, options) => standIn(servers, options)
  expectTypeOf(wrapper(['a', 'b'], { token: 't' })).resolves.toEqualTypeOf<Client>()
})

test('`send` is what it was to types and stand-ins, and gives an id only with a delay', () => {
  expectTypeOf<ReturnType<Producer['send']>>().toEqualTypeOf<Promise<SendResult>>()
  expectTypeOf<Parameters<Producer['send']>[2]>().toEqualTypeOf<SendOptions | undefined>()
  const standIn: Pick<Producer, 'send'> = {
    send: async () => ({ partition: 0, offset: 0, duplicate: false }),
  }
  const wrapper: Pick<Producer, 'send'> = {
    send: (topic, value, options) => standIn.send(topic, value, options),
  }
  const words = {} as Topic<string>
  expectTypeOf(wrapper.send(words, 'a', JSON.parse('{}'))).resolves.toEqualTypeOf<SendResult>()
  expectTypeOf(wrapper.send<string>(words, 'a', { key: 'k' })).resolves.toEqualTypeOf<SendResult>()
  expectTypeOf(
    wrapper.send(words, 'a', { delay: '1h' }),
  ).resolves.toEqualTypeOf<DelayedSendResult>()
})

test('`cancel` is what it was to types and stand-ins, and takes a name only with a topic', () => {
  expectTypeOf<Parameters<Producer['cancel']>[0]>().toEqualTypeOf<string>()
  expectTypeOf<ReturnType<Producer['cancel']>>().toEqualTypeOf<Promise<boolean>>()
  const ids: string[] = []
  const standIn: Pick<Producer, 'cancel'> = {
    cancel: async (id, options) => ids.push(id, id.trim()) > 0 && !options?.signal?.aborted,
  }
  const typed: Pick<Producer, 'cancel'> = {
    cancel: (id: string, options?: { signal?: AbortSignal }) => standIn.cancel(id, options),
  }
  const wrapper: Pick<Producer, 'cancel'> = { cancel: (id, options) => typed.cancel(id, options) }
  const never = (words: Topic<string>): unknown[] => [
    wrapper.cancel(words, { timer: 'a' }, { timeout: '1s' }),
    wrapper.cancel('words', { timer: 'a' }),
    // @ts-expect-error A number is not a topic.
    wrapper.cancel(17, { timer: 'a' }),
    // @ts-expect-error A topic needs the name of a timer.
    wrapper.cancel(words),
  ]
  expectTypeOf(never).toBeFunction()
})
