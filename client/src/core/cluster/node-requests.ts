// Sends single requests to a chosen node, and returns the bytes of the reply. Unlike calls.ts it never retries, so it
// suits a caller that has its own rules for failover, such as `quorate backup create`.
import { apiSubject, type Chunks, QuorateError } from '@quorate/protocol'
import type { OperationAttempt } from '@quorate/protocol/private'
import { payloadChunks } from '../../transport/link.ts'
import type { Connections } from './connections.ts'
import { errorOfReply, jsonBytes } from './reply.ts'

type Opened = (error: Error | undefined) => void

export class NodeRequests {
  readonly #connections: Connections
  /** The requests that wait for a link, by address. Every attempt to open a link ends in `opened` or `lost`. */
  readonly #waiting = new Map<string, Opened[]>()

  constructor(connections: Connections) {
    this.#connections = connections
  }

  /** Sends a request, and opens a link for it if necessary. `done` is called once, and never synchronously. */
  send(
    { address: chosen, verb, body, timeoutMs }: OperationAttempt,
    done: (error: QuorateError | undefined, reply: Chunks | undefined) => void,
  ): void {
    const connections = this.#connections
    const address = chosen ?? connections.any()
    const unreachable = (why: string): void => {
      const error = new QuorateError('QUORATE_CONNECTION_FAILED', why)
      done(connections.refusedLogin ?? error, undefined)
    }
    const request = (): void => {
      const [subject, payload] = [apiSubject(verb), jsonBytes(body)]
      connections.request(address ?? '', subject, payload, timeoutMs, (failure, reply) => {
        if (address === undefined) unreachable('no node is reachable')
        else if (failure === 'closed') unreachable(`${address} closed the connection`)
        else if (reply === undefined) unreachable(`${address} did not answer ${subject}`)
        else {
          const error = errorOfReply(reply)
          done(error, error === undefined ? payloadChunks(reply) : undefined)
        }
      })
    }
    if (address === undefined || connections.isOpen(address)) {
      request()
      return
    }
    const opened: Opened = (error) => {
      if (error === undefined) request()
      else if (error instanceof QuorateError && !error.retriable) done(error, undefined)
      else unreachable(`${address} cannot be reached from here: ${error.message}`)
    }
    this.#waiting.set(address, [...(this.#waiting.get(address) ?? []), opened])
    connections.keep(address)
  }

  /** Called when a link has opened or, with `error`, when it has closed or could not be opened. */
  linkChanged(address: string, error?: Error): void {
    const waiting = this.#waiting.get(address) ?? []
    this.#waiting.delete(address)
    for (const opened of waiting) opened(error)
  }

  close(): void {
    const closed = new QuorateError('QUORATE_CLOSED', 'client')
    for (const address of [...this.#waiting.keys()]) this.linkChanged(address, closed)
  }
}
