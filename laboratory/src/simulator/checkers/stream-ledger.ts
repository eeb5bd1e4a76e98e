// Checks the streams over a fabric, by comparing what happens at their two ends. The layers above a stream survive many
// of its possible bugs, and would hide them from the other checkers. The rules are:
//
// - An end delivers a prefix of what the other end has written.
// - An end never sends more than one window ahead of what the other end has delivered.
// - An end closes once, and delivers nothing afterwards.
// - An end does not stay open after the other end has gone.
import type { StreamObserver } from '../devices/simulated-fabric.ts'

/** One end of a stream. */
export interface StreamEnd {
  /** The name of the node or client. */
  readonly host: string
  readonly subject: string
  readonly peerSubject: string
  /** False once the process has crashed. */
  isAlive(): boolean
}

/** The bytes that one end has written, and that the other end has not delivered. */
interface Direction {
  readonly pieces: Uint8Array[]
  sizeBytes: number
}

export class StreamLedger {
  readonly violations: string[] = []
  /** How many ends were opened, and how many delivered bytes were compared. */
  readonly counts: { ends: number; bytes: number } = { ends: 0, bytes: 0 }
  readonly #windowBytes: number
  /** The ends that have not closed, and the direction in which each end writes, both by `keyOf`. */
  readonly #open = new Map<string, StreamEnd>()
  readonly #directions = new Map<string, Direction>()

  /** `windowBytes` is the largest window that any end grants. */
  constructor(windowBytes: number) {
    this.#windowBytes = windowBytes
  }

  /** Registers a new end, and returns the observer to which its link must report. */
  opened(end: StreamEnd): StreamObserver {
    const key = keyOf(end.subject, end.peerSubject)
    const peerKey = keyOf(end.peerSubject, end.subject)
    const [outgoing, incoming] = [this.#direction(key), this.#direction(peerKey)]
    const violated = (what: string): void =>
      void this.violations.push(`a stream at ${end.host} ${what}`)
    this.#open.set(key, end)
    this.counts.ends += 1
    return {
      wrote: (piece) => {
        outgoing.pieces.push(piece)
        outgoing.sizeBytes += piece.byteLength
      },
      drained: () => {
        if (outgoing.sizeBytes <= this.#windowBytes) return
        violated(
          `has sent ${outgoing.sizeBytes} bytes ahead, beyond its window of ${this.#windowBytes}`,
        )
      },
      delivered: (chunk) => {
        this.counts.bytes += chunk.byteLength
        if (!this.#open.has(key)) violated('delivers bytes after it has closed')
        else if (!consume(incoming, chunk)) violated('delivers other bytes than were written')
      },
      closed: () => {
        if (!this.#open.delete(key)) violated('closes twice')
        this.#directions.delete(peerKey)
      },
    }
  }

  /** Returns the open ends of running processes whose other end has closed, has crashed or does not exist. */
  get orphans(): StreamEnd[] {
    return [...this.#open.values()].filter(
      (end) =>
        end.isAlive() && this.#open.get(keyOf(end.peerSubject, end.subject))?.isAlive() !== true,
    )
  }

  #direction(key: string): Direction {
    const direction = this.#directions.get(key) ?? { pieces: [], sizeBytes: 0 }
    this.#directions.set(key, direction)
    return direction
  }
}

/** An end's own subject is not enough, because a repeated `open` gives the dialling end two counterparts. */
function keyOf(subject: string, peerSubject: string): string {
  return `${subject} ${peerSubject}`
}

/** Removes the chunk from the front of the direction. Returns false if the direction does not begin with it. */
function consume(direction: Direction, chunk: Uint8Array): boolean {
  const { pieces } = direction
  for (let position = 0; position < chunk.byteLength;) {
    const piece = pieces[0]
    if (piece === undefined) return false
    const sizeBytes = Math.min(piece.byteLength, chunk.byteLength - position)
    for (let at = 0; at < sizeBytes; at += 1) if (piece[at] !== chunk[position + at]) return false
    if (sizeBytes === piece.byteLength) pieces.shift()
    else pieces[0] = piece.subarray(sizeBytes)
    position += sizeBytes
  }
  direction.sizeBytes -= chunk.byteLength
  return true
}
