// Tracks one request to the HTTP API from its first header to the end of its response. It reads the body, calls the
// dispatcher, and counts the request against the door's limits.

import type { IncomingMessage, ServerResponse } from 'node:http'
import { joinChunks, QuorateError, type Verb } from '@quorate/protocol'
import { ConnectedCaller, type Login } from '../../api/caller.ts'
import type { ApiCall } from '../../api/request.ts'
import { invariant } from '../../observe/invariants.ts'
import type { Allowance } from '../../scheduling/allowance.ts'
import type { Steps } from '../../scheduling/steps.ts'
import type { TimeShares } from '../../scheduling/time-shares.ts'
import type { RoutedRequest } from './endpoints.ts'
import type { ApiNode } from './identity.ts'
import { checkMediaType, tooLarge } from './json-body.ts'
import type { HttpLimits } from './limits.ts'
import type { HttpRequest } from './login.ts'
import type { PacedSocket } from './paced-socket.io.ts'
import { closedError } from './statuses.ts'

/** What all requests of one door use together. */
export interface HttpLoad {
  readonly limits: HttpLimits
  readonly requests: Allowance
  readonly waiting: Allowance
  readonly bodyBytes: Allowance
  /** Exempts a connection from the limit on idle connections, until the returned function is called. */
  markBusy(socket: PacedSocket): () => void
}

/** The length of a chunked body is unknown, so its large slices are renewed in steps of this size. */
const chunkedAllowanceBytes = 16 * 1024

export class Exchange {
  readonly incoming: IncomingMessage
  readonly outgoing: ServerResponse
  readonly request: HttpRequest
  /** The caller closes when the response has been sent or the connection has closed. */
  readonly caller: ConnectedCaller
  readonly #socket: PacedSocket
  readonly #load: HttpLoad
  /** Lets the connection read again. Further requests are not read until this one is answered. */
  #release: () => void
  #isIdentified = false
  /** True once the request has been admitted as a long poll or an event stream. */
  #isWaiting = false

  constructor(
    incoming: IncomingMessage,
    outgoing: ServerResponse,
    request: HttpRequest,
    socket: PacedSocket,
    load: HttpLoad,
  ) {
    this.incoming = incoming
    this.outgoing = outgoing
    this.request = request
    this.caller = new ConnectedCaller('http', socket.connection, request.peer)
    this.#socket = socket
    this.#load = load
    this.#release = socket.hold()
    socket.responses.add(outgoing)
    const close = (): void => {
      if (this.caller.closed) return
      socket.off('close', close)
      socket.responses.delete(outgoing)
      this.#release()
      this.caller.close()
    }
    // A pipelined response that still waits for its turn emits no event when the connection closes.
    socket.once('close', close)
    outgoing.once('close', close)
  }

  readonly whenClosed = (listener: () => void): (() => void) => this.caller.whenClosed(listener)

  /** Records who has sent the request. The limits count it for that user from now on. */
  logIn(login: Login | undefined): void {
    this.caller.login = login
    this.#isIdentified = true
    this.#socket.keep(this.outgoing, this.#load.limits.keepAliveMs, login?.user)
  }

  /** Counts the request as in progress until it ends. Throws QUORATE_OVERLOADED at the limit. */
  admit(kind: 'requests' | 'waiting'): void {
    invariant(this.#isIdentified, 'a request is admitted only after its sender is known')
    const load = this.#load
    const { login } = this.caller
    if (!load[kind].take(login, 1)) {
      const what = kind === 'waiting' ? 'long polls and event streams' : 'HTTP requests'
      throw new QuorateError(
        'QUORATE_OVERLOADED',
        `this node has reached its limit of ${load[kind].limit} open ${what}`,
      )
    }
    this.#isWaiting = kind === 'waiting'
    const markIdle = load.markBusy(this.#socket)
    this.whenClosed(() => {
      load[kind].release(login, 1)
      markIdle()
    })
  }

  /** Closes the connection of a long poll or an event stream. Other requests end soon by themselves. */
  readonly evict = (): void => {
    if (this.#isWaiting && !this.caller.closed) this.#socket.destroy()
  }

  /** Closes the connection unless the returned function is called, or the response ends, in time. */
  expectReader(): () => void {
    const timer = setTimeout(() => this.#socket.destroy(), this.#load.limits.slowReaderMs)
    const unwatch = this.whenClosed(() => clearTimeout(timer))
    return () => {
      clearTimeout(timer)
      unwatch()
    }
  }

  /**
   * Lets the client finish sending a body that is not needed. If the connection closed with unread input, it would be
   * reset, and the client might miss the response. A body of an unknown or excessive length is not waited for.
   */
  async discardBody(bytesMax: number): Promise<void> {
    const { incoming } = this
    const announced = Number(incoming.headers['content-length'])
    if (!(announced <= bytesMax) || incoming.complete || this.caller.closed) return
    this.#release()
    this.#socket.expectBody(announced - incoming.readableLength)
    await new Promise<void>((resolve) => {
      this.whenClosed(resolve)
      incoming.once('end', resolve).resume()
    })
    this.#socket.expectBody(0)
    if (!this.caller.closed) this.#release = this.#socket.hold()
  }

  /**
   * Throws unless the headers announce an acceptable body. Returns its size, or undefined if that is not announced.
   * `advice` is added to the error for a body of more than `bytesMax`.
   */
  checkBody(bytesMax: number, advice?: string): number | undefined {
    const { headers } = this.incoming
    checkMediaType(headers['content-type'], headers['content-encoding'])
    const announced = headers['content-length']
    if (Number(announced) > bytesMax) throw tooLarge(bytesMax, advice)
    return announced === undefined ? undefined : Number(announced)
  }

  async readBody(bytesMax: number, advice?: string): Promise<Uint8Array> {
    this.checkBody(bytesMax, advice)
    if (this.caller.closed) throw closedError()
    this.#release()
    try {
      return await this.#readBytes(bytesMax, advice)
    } finally {
      if (!this.caller.closed) this.#release = this.#socket.hold()
    }
  }

  #readBytes(bytesMax: number, advice: string | undefined): Promise<Uint8Array> {
    const { incoming } = this
    const load = this.#load
    const { login } = this.caller
    const announced = incoming.headers['content-length']
    const pieces: Uint8Array[] = []
    let byteLength = 0
    return new Promise((resolve, reject) => {
      const speedUp = (): void => {
        // Anybody may send a login, and a large slice could hold hundreds of requests that are pipelined after it.
        if (bytesMax <= load.limits.loginBytesMax) return
        const rest =
          announced === undefined ? chunkedAllowanceBytes : Number(announced) - byteLength
        this.#socket.expectBody(incoming.complete ? 0 : rest - incoming.readableLength)
      }
      const refuse = (error: QuorateError): void => {
        // The rest of the body is discarded, so that the client can finish sending and then read the response.
        incoming.off('data', take).off('end', finish)
        reject(error)
      }
      const take = (piece: Uint8Array): void => {
        const size = piece.byteLength
        if (byteLength + size > bytesMax) refuse(tooLarge(bytesMax, advice))
        else if (!load.bodyBytes.take(login, size)) {
          refuse(
            new QuorateError(
              'QUORATE_OVERLOADED',
              'this node has too many bytes of unanswered HTTP requests',
            ),
          )
        } else {
          pieces.push(piece)
          byteLength += size
          speedUp()
        }
      }
      const finish = (): void => {
        this.#socket.expectBody(0)
        unwatch()
        resolve(joinChunks({ pieces: pieces.splice(0), byteLength }))
      }
      this.whenClosed(() => load.bodyBytes.release(login, byteLength))
      const unwatch = this.whenClosed(() => refuse(closedError()))
      incoming.on('data', take).once('end', finish)
    })
  }

  /** Takes the steps in the caller's share of the node's time. It rejects if the exchange closes first. */
  compute<Result>(shares: TimeShares, steps: Steps<Result>): Promise<Result> {
    const { caller } = this
    const { promise, resolve, reject } = Promise.withResolvers<Result>()
    function* whileOpen(): Steps {
      for (;;) {
        if (caller.closed) throw closedError()
        const step = steps.next()
        if (step.done) return resolve(step.value)
        yield
      }
    }
    shares.run(caller, () => shares.begin(caller, whileOpen(), reject))
    return promise
  }

  /** Runs one operation as this request's caller, and resolves with its reply. */
  call({ dispatch, shares }: ApiNode, invocation: RoutedRequest): Promise<unknown> {
    if (this.caller.closed) return Promise.reject(closedError())
    const { promise, resolve, reject } = Promise.withResolvers<unknown>()
    const timeoutMs = waitMsOf(invocation) + this.#load.limits.answerMs
    const timer = setTimeout(() => reject(new QuorateError('QUORATE_TIMEOUT')), timeoutMs)
    const unwatch = this.whenClosed(() => reject(closedError()))
    // A request counts against the limits only until it has ended, so one that still waits then is not carried out.
    let waiting: ApiCall<Verb> | undefined = {
      ...invocation,
      caller: this.caller,
      isForwarded: false,
      deadlineMs: undefined,
      hasShortTimeout: false,
      respond: resolve,
      fail: reject,
    } as ApiCall<Verb>
    shares.run(this.caller, () => {
      try {
        if (waiting !== undefined) dispatch(waiting)
      } catch (error) {
        reject(error)
      }
    })
    return promise.finally(() => {
      waiting = undefined
      clearTimeout(timer)
      unwatch()
    })
  }
}

export function waitMsOf({ body }: RoutedRequest): number {
  return (body as { readonly waitMs?: number } | undefined)?.waitMs ?? 0
}
