// Admits a client's request that exceeds `max_payload` because it carries a large record. The request's whole size counts
// towards the node's memory for requests before its payload is read. Without room for it, the payload is discarded as it
// arrives, and the client gets a retriable error. Each connection reads at most one such request at a time.

import { apiSubject } from '@quorate/protocol'
import { maxLargeFrameBytes } from '@quorate/protocol/private'
import type { Caller } from '../../api/caller.ts'
import { sizeLevel } from '../../limits/level.ts'
import type { DoorContext } from './door-context.ts'

type Context = Pick<DoorContext, 'limits' | 'requestsInWork' | 'monotonicMs'>

const largeSubjects: ReadonlySet<string> = new Set([apiSubject('write'), apiSubject('transact')])

export class LargeRequest {
  readonly #context: Context
  /** The request whose payload is arriving. It has no reserved bytes if it is being discarded. */
  #arriving: { readonly reservedBytes: number; readonly untilMs: number } | undefined

  constructor(context: Context) {
    this.#context = context
  }

  /** Returns what the parser must do with a request of this size, or undefined if the caller may not send it. */
  begin(caller: Caller, subject: string, byteLength: number): 'read' | 'skip' | undefined {
    const isAllowed = (caller.clientLevel ?? 0) >= sizeLevel && largeSubjects.has(subject)
    if (!isAllowed || byteLength > maxLargeFrameBytes) return undefined
    const { limits, requestsInWork, monotonicMs } = this.#context
    // A quarter of the memory is left to small requests. On a small node, one large request may take more than the rest.
    const neededBytes = Math.min(byteLength, (5 / 8) * limits.requestBytesMax)
    const hasRoom = requestsInWork.bytes + neededBytes <= (3 / 4) * limits.requestBytesMax
    const reservedBytes = hasRoom ? byteLength : 0
    requestsInWork.bytes += reservedBytes
    this.#arriving = { reservedBytes, untilMs: monotonicMs() + limits.largeRequestMs }
    return hasRoom ? 'read' : 'skip'
  }

  /** Returns true if a request has held its memory for too long without arriving completely. */
  isOverdue(nowMs: number): boolean {
    const arriving = this.#arriving
    return arriving !== undefined && arriving.reservedBytes > 0 && nowMs >= arriving.untilMs
  }

  /** Frees the reservation, if there is one. Returns true if the request that has just ended was discarded. */
  end(): boolean {
    const arriving = this.#arriving
    this.#arriving = undefined
    this.#context.requestsInWork.bytes -= arriving?.reservedBytes ?? 0
    return arriving?.reservedBytes === 0
  }
}
