// Runs Lua scripts on the user's Redis client, and hides the differences between the client libraries.
import { QuorateError } from '@quorate/protocol'
import { invalid, shown } from '../../common/arguments.ts'
import type { StoreCaller } from '../caller.ts'
import { storeLimits } from '../store-limits.ts'

type Send = (key: string, words: string[]) => unknown
type Evaluate = (script: string, key: string, values: string[]) => unknown

const states = ['done', 'first', 'kept', 'leased', 'free', 'busy', 'lost'] as const
export type ScriptReply = readonly [state: (typeof states)[number], ...values: string[]]

const askedForEviction = new WeakSet<object>()

export class RedisConnection {
  readonly #client: object
  readonly #send: Send
  readonly #evaluate: Evaluate
  /**
   * The number of unanswered scripts. It includes those that have timed out, because the Redis client keeps
   * them queued while Redis is down.
   */
  #unanswered = 0

  constructor(client: object) {
    this.#client = client
    this.#send = senderOf(client)
    this.#evaluate = evaluatorOf(client, this.#send)
  }

  /**
   * Runs a script with EVAL, sending its full text. With EVALSHA, a script missing from the cache of Redis
   * would have to be resent, and could then run out of order.
   */
  async run(
    script: string,
    key: string,
    values: readonly (string | number)[],
  ): Promise<ScriptReply> {
    if (this.#unanswered >= storeLimits.waiting) {
      throw new QuorateError(
        'QUORATE_OVERLOADED',
        `${this.#unanswered} commands are waiting for Redis to answer`,
      )
    }
    this.#unanswered += 1
    try {
      const answer = await this.#evaluate(script, key, values.map(String))
      const [first, ...rest] = Array.isArray(answer) ? answer.map(String) : []
      const state = states.find((each) => each === first)
      if (state !== undefined) return [state, ...rest]
      throw invalid(`the Redis client returned an unexpected reply to a script: ${shown(answer)}`)
    } finally {
      this.#unanswered -= 1
    }
  }

  /**
   * Warns once per client if Redis may evict keys. The store's keys have an expiry time, so the `volatile-*`
   * policies can evict them too.
   */
  async warnOfEviction(key: string, { warn }: StoreCaller): Promise<void> {
    if (askedForEviction.has(this.#client)) return
    askedForEviction.add(this.#client)
    try {
      const memory = String(await this.#send(key, ['info', 'memory']))
      const policy = /^maxmemory_policy:([\w-]+)/m.exec(memory)?.[1] ?? 'noeviction'
      if (policy === 'noeviction' || /^maxmemory:0\b/m.test(memory)) return
      const danger = 'when memory is short it evicts keys, and their work can run again'
      const text = `redisStore: Redis has maxmemory-policy ${policy}: ${danger}; set noeviction`
      warn?.('QUORATE_INVALID_ARGUMENT', text)
    } catch {
      // Managed Redis services often forbid the INFO command.
    }
  }
}

/**
 * Returns a function that runs a script on the client. The `redis` package does not apply its `keyPrefix` to
 * raw commands, so its `EVAL` method is used. ioredis does apply the prefix, so it gets a raw command.
 */
function evaluatorOf(client: object, send: Send): Evaluate {
  const { EVAL } = client as { EVAL?: (script: string, options: object) => unknown }
  if (typeof EVAL !== 'function') {
    return (script, key, values) => send(key, ['eval', script, '1', key, ...values])
  }
  return (script, key, values) => EVAL.call(client, script, { keys: [key], arguments: values })
}

function senderOf(given: unknown): Send {
  const client = given as Record<'call' | 'sendCommand', (...words: unknown[]) => unknown>
  const has = (method: string): boolean =>
    typeof given === 'object' && given !== null && typeof Reflect.get(given, method) === 'function'
  // Test for `call` first, because ioredis also has a `sendCommand`, with different arguments.
  if (has('call')) return (_key, words) => client.call(...words)
  if (!has('sendCommand')) {
    // Do not show a string, because it may be a URL with a password.
    const kind = typeof given === 'string' ? 'a string' : shown(given)
    throw invalid(`redisStore: client is ${kind}, not a client of redis or ioredis`)
  }
  if (has('getSlotMaster')) return (key, words) => client.sendCommand(key, false, words)
  if (has('getMasterNode')) return (_key, words) => client.sendCommand(false, words)
  return (_key, words) => client.sendCommand(words)
}
