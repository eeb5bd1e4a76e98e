// Serves a route as server-sent events. A stream repeats its operation, and sends each reply that has news as one
// event, whose id is the position after that reply. It asks for the next reply only when the client has taken the
// previous one, so it never buffers more than one event.

import { QuorateError, type Verb } from '@quorate/protocol'
import type { ReplyOf } from '@quorate/protocol/private'
import type { RoutedRequest } from './endpoints.ts'
import type { Exchange } from './exchange.io.ts'
import { invalid, type RequestFields, shown } from './parameters.ts'
import { type ApiAnswer, apiHeaders, bodyOfError } from './statuses.ts'

/** Says how the replies of one operation follow each other. */
interface Feed<Each extends Verb> {
  /** Returns the first request of a stream that does not resume. */
  start?(request: RequestFields): RequestFields
  /** Returns the fields of a request that continues after the event with this id. */
  resume(id: string): RequestFields
  idOf(reply: ReplyOf<Each>): string | undefined
  hasNews(reply: ReplyOf<Each>): boolean
  /** The fields that make each request after the first a long poll. */
  readonly wait?: RequestFields
  /** The pause between two requests, which lets news accumulate. */
  pauseMs(reply: ReplyOf<Each>): number
}

const wait = { waitMs: 20_000 }
const feeds: { readonly [Each in Verb]?: Feed<Each> } = {
  read: {
    start: (request) =>
      ['from', 'offset', 'timeMs'].some((name) => name in request)
        ? request
        : { ...request, from: 'latest' },
    resume: (after) => ({ after }),
    idOf: ({ next }) => next,
    hasNews: ({ records, skipped }) => records.length > 0 || skipped !== undefined,
    wait,
    pauseMs: tailPauseMs,
  },
  changes: {
    resume: (after) => ({ after }),
    idOf: ({ next }) => next,
    hasNews: ({ changes, missed }) => changes.length > 0 || missed === true,
    wait,
    pauseMs: () => 50,
  },
  rates: {
    resume: (id) => {
      if (/^\d{1,15}$/.test(id)) return { sinceMs: Number(id) }
      throw invalid(`Last-Event-ID must be the id of an event of this stream, not ${shown(id)}`)
    },
    idOf: ({ timesMs }) => timesMs.at(-1)?.toFixed(0),
    hasNews: ({ timesMs }) => timesMs.length > 0,
    pauseMs: () => 2500,
  },
}

/**
 * Returns the pause of a tail that has caught up, which grows with the cost of a page. A page visits every partition,
 * and the cursor has one to four characters for each. A tail that is behind does not pause.
 */
function tailPauseMs({ ended, next = '', records }: ReplyOf<'read'>): number {
  return ended ? Math.min(2000, 100 + 4 * next.length + 20 * records.length) : 0
}

/** How long a stream waits after a retriable error, and how long a browser should wait before it reconnects. */
const retryMs = 1000

export interface EventStreamOptions {
  readonly heartbeatMs: number
  /** Runs one operation. It rejects as soon as the stream's login ends. */
  call(invocation: RoutedRequest): Promise<unknown>
  /** Counts the bytes that were sent for the reply to the latest call. */
  count(bytes: number): void
  /** Turns anything that was thrown into the error to report. */
  errorOf(thrown: unknown): QuorateError
}

/**
 * Resolves once the response has begun, and goes on sending events until the exchange closes. If the first request
 * fails, it rejects without having written anything.
 */
export async function openStream(
  exchange: Exchange,
  invocation: RoutedRequest,
  options: EventStreamOptions,
): Promise<void> {
  const { incoming, outgoing } = exchange
  const feed = feeds[invocation.verb] as Feed<Verb>
  const given = invocation.body as RequestFields
  const lastId = incoming.headers['last-event-id']?.toString()
  const body = { ...(feed.start?.(given) ?? given), ...(lastId && feed.resume(lastId)) }
  const first = (await options.call({ ...invocation, body })) as ReplyOf<Verb>
  outgoing.writeHead(200, {
    ...apiHeaders,
    'content-type': 'text/event-stream',
    // These tell proxies, and nginx in particular, to pass each event on at once.
    'cache-control': 'no-store, no-transform',
    'x-accel-buffering': 'no',
  })
  if (incoming.method === 'HEAD') outgoing.end()
  else void new EventStream(exchange, feed, { ...invocation, body }, options).run(first)
}

/**
 * Returns the answer to a temporary error, or undefined unless the client has asked for an event stream. An
 * `EventSource` gives up for good after any status but 200, and reconnects when a stream ends. The stream has no empty
 * line, because that could make the client forget the id of its last event.
 */
export function retryAnswer({ incoming }: Exchange, error: QuorateError): ApiAnswer | undefined {
  if (!/^text\/event-stream\b/i.test(incoming.headers.accept ?? '')) return undefined
  const body = Buffer.from(`retry: ${retryMs}\n: ${JSON.stringify(bodyOfError(error))}\n`)
  return { status: 200, headers: { 'content-type': 'text/event-stream' }, body }
}

class EventStream {
  readonly #exchange: Exchange
  readonly #feed: Feed<Verb>
  readonly #options: EventStreamOptions
  /** The request for the next reply. */
  #next: RoutedRequest

  constructor(
    exchange: Exchange,
    feed: Feed<Verb>,
    first: RoutedRequest,
    options: EventStreamOptions,
  ) {
    this.#exchange = exchange
    this.#feed = feed
    this.#next = first
    this.#options = options
  }

  async run(first: ReplyOf<Verb>): Promise<void> {
    const { outgoing, caller } = this.#exchange
    const heartbeat = setInterval(() => outgoing.write(':\n\n'), this.#options.heartbeatMs)
    caller.whenClosed(() => clearInterval(heartbeat))
    let last = ''
    try {
      outgoing.write(`retry: ${retryMs}\n\n`)
      for (let reply = first; !caller.closed; reply = await this.#nextReply()) {
        await this.#send(reply, reply === first)
        await this.#pause(this.#feed.pauseMs(reply))
      }
    } catch (thrown) {
      const error = this.#options.errorOf(thrown)
      // When the node stops, the stream simply ends, so that the client reconnects.
      if (!error.retriable) last = `event: failure\ndata: ${JSON.stringify(bodyOfError(error))}\n\n`
    }
    clearInterval(heartbeat)
    if (caller.closed) return
    this.#exchange.expectReader()
    outgoing.end(last)
  }

  async #send(reply: ReplyOf<Verb>, isFirst: boolean): Promise<void> {
    const feed = this.#feed
    const id = feed.idOf(reply)
    const body = { ...(this.#next.body as RequestFields), ...feed.wait, ...(id && feed.resume(id)) }
    this.#next = { ...this.#next, body }
    const idLine = id === undefined ? '' : `id: ${id}\n`
    const data = feed.hasNews(reply) ? JSON.stringify(reply) : ''
    this.#options.count(Buffer.byteLength(data))
    if (data !== '') await this.#write(`${idLine}data: ${data}\n\n`)
    // An id without data is no event, but a client that reconnects before the first event resumes from it.
    else if (isFirst && id !== undefined) await this.#write(`${idLine}\n`)
  }

  async #nextReply(): Promise<ReplyOf<Verb>> {
    for (;;) {
      try {
        return (await this.#options.call(this.#next)) as ReplyOf<Verb>
      } catch (error) {
        const mayRetry = error instanceof QuorateError && error.retriable
        if (!mayRetry || error.code === 'QUORATE_SHUTTING_DOWN') throw error
        await this.#pause(retryMs)
      }
    }
  }

  /** Resolves when the operating system has taken the text, or the exchange has closed. */
  async #write(text: string): Promise<void> {
    const hasRead = this.#exchange.expectReader()
    await this.#until((done) => this.#exchange.outgoing.write(text, done))
    hasRead()
  }

  async #pause(delayMs: number): Promise<void> {
    let timer: NodeJS.Timeout | undefined
    await this.#until((done) => {
      timer = setTimeout(done, delayMs)
    })
    clearTimeout(timer)
  }

  /** Resolves when `start` calls its argument, or the exchange has closed. */
  async #until(start: (done: () => void) => void): Promise<void> {
    const { promise, resolve } = Promise.withResolvers<void>()
    const unwatch = this.#exchange.whenClosed(resolve)
    start(() => resolve())
    await promise
    unwatch()
  }
}
