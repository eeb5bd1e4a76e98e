// Injects faults between the core of one simulated client and its connection. It loses requests or
// replies, repeats writes, and repeats or delays settlements and transactions. A write is repeated
// only after it was acknowledged, because a write that was refused as not applied must never be
// stored. The caller decides when each fault begins and ends.

import type { Random } from '@quorate/actors'
import type { SimulatedHost } from '@quorate/actors/testing'
import type { Link, LinkMessage, LinkOpener } from '@quorate/client/testing'
import {
  apiSubject,
  chunksOf,
  decodeTransactReply,
  decodeTransactRequest,
  decodeWriteReply,
  headerNames,
} from '@quorate/protocol'

export const clientLinkFaults = [
  'lose-requests',
  'lose-replies',
  'repeat-produces',
  'repeat-settlements',
  'delay-settlements',
  'repeat-transactions',
  'delay-transactions',
] as const
export type ClientLinkFault = (typeof clientLinkFaults)[number]

const againMenuMs: readonly number[] = [5, 100, 1_000, 8_000]
const againTimeoutMs = 5_000
const lateMenuMs: readonly number[] = [5, 30, 200, 1_000]
const repeatedMenuMs: readonly number[] = [30, 100, 1_000, 2_000, 3_000]
/**
 * The possible delays before a `transact` request is repeated. The longest exceeds the time for which a
 * coordinator remembers a transaction.
 */
const transactAgainMenuMs: readonly number[] = [1, 30, 500, 2_000, 35_000]
const transactSubject = apiSubject('transact')
const writeSubject = apiSubject('write')
const settleSubject = apiSubject('settle')
const ofSessions: readonly string[] = [settleSubject, apiSubject('session')]

/** The link faults of one client. They persist across restarts of its process. */
export class ClientLinkFaults {
  readonly #random: Random
  readonly #met: Record<ClientLinkFault, number> = {
    'lose-requests': 0,
    'lose-replies': 0,
    'repeat-produces': 0,
    'repeat-settlements': 0,
    'delay-settlements': 0,
    'repeat-transactions': 0,
    'delay-transactions': 0,
  }
  readonly #active = new Map<ClientLinkFault, number>()

  constructor(random: Random) {
    this.#random = random
  }

  /** How many times each fault has affected a request. */
  get met(): Readonly<Record<ClientLinkFault, number>> {
    return this.#met
  }

  begin(fault: ClientLinkFault): void {
    this.#active.set(fault, (this.#active.get(fault) ?? 0) + 1)
  }

  end(fault: ClientLinkFault): void {
    this.#active.set(fault, Math.max(0, (this.#active.get(fault) ?? 0) - 1))
  }

  get active(): boolean {
    return [...this.#active.values()].some((count) => count > 0)
  }

  /** Ends all faults. Writes that were waiting to be repeated are dropped. */
  clear(): void {
    this.#active.clear()
  }

  /** Wraps the link opener of one client process, so that its links suffer the faults. */
  around(opener: LinkOpener, host: SimulatedHost): LinkOpener {
    return {
      open: (address, events) =>
        opener.open(address, {
          ...events,
          opened: (link) => events.opened(this.#link(link, host)),
        }),
    }
  }

  #link(link: Link, host: SimulatedHost): Link {
    return {
      address: link.address,
      publish: (subject, payload, headers) => link.publish(subject, payload, headers),
      subscribe: (subject, receive) => link.subscribe(subject, receive),
      close: () => link.close(),
      restartTimeouts: (subjects) => link.restartTimeouts?.(subjects),
      request: (subject, payload, timeoutMs, done, headers) => {
        if (this.#hits('lose-requests')) {
          host.setTimer(() => done('timeout', undefined), timeoutMs)
          return
        }
        const deadlineMs = host.monotonicMs() + timeoutMs
        const replied: typeof done = (failure, reply) => {
          if (reply !== undefined && this.#hits('lose-replies')) {
            host.setTimer(() => done('timeout', undefined), deadlineMs - host.monotonicMs())
            return
          }
          done(failure, reply)
          if (
            subject === transactSubject &&
            reply !== undefined &&
            this.#hits('repeat-transactions') &&
            isJudged(payload, reply)
          ) {
            sendLate(transactAgainMenuMs, () => {})
          }
          if (reply === undefined || subject !== writeSubject) return
          if (!isStored(reply) || !this.#hits('repeat-produces')) return
          const again = (): void => {
            if (this.#active.size > 0) {
              link.request(subject, payload, againTimeoutMs, () => {}, headers)
            }
          }
          host.setTimer(again, againMenuMs[this.#draw(againMenuMs.length)]!)
        }
        const send = (to: typeof done): void =>
          link.request(subject, payload, timeoutMs, to, headers)
        const sendLate = (menuMs: readonly number[], to: typeof done): void => {
          host.setTimer(() => send(to), menuMs[this.#draw(menuMs.length)]!)
        }
        if (ofSessions.includes(subject) && this.#hits('repeat-settlements')) {
          sendLate(repeatedMenuMs, () => {})
        }
        const isLate =
          (subject === settleSubject && this.#hits('delay-settlements')) ||
          (subject === transactSubject && this.#hits('delay-transactions'))
        if (isLate) sendLate(lateMenuMs, replied)
        else send(replied)
      },
    }
  }

  #hits(fault: ClientLinkFault): boolean {
    if ((this.#active.get(fault) ?? 0) === 0 || this.#draw(2) === 0) return false
    this.#met[fault] += 1
    return true
  }

  #draw(bound: number): number {
    return this.#random.integer('link-faults', bound)
  }
}

/**
 * Whether the reply has a definite result for every operation, so that the request may be duplicated. A copy
 * of a postponed or refused operation could take effect after the client has counted it as not applied.
 */
function isJudged(request: Uint8Array, { headers, payload }: LinkMessage): boolean {
  if (headers[headerNames.error] !== undefined) return false
  const { operations } = decodeTransactRequest(chunksOf(request))
  return decodeTransactReply(payload).results.every(
    (result, at) =>
      typeof result === 'string' && (result !== 'open' || operations[at]!.kind !== 'commit'),
  )
}

/** Whether the whole write is stored, by this request or by an earlier one. */
function isStored({ headers, payload }: LinkMessage): boolean {
  if (headers[headerNames.error] !== undefined) return false
  return decodeWriteReply(payload).every(({ error }) => error === undefined)
}
