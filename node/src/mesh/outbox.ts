// The send buffer of one link, which packs items into frames and writes them as NATS messages. It
// drops or refuses an item if the link is down or full, or if the item is too large, and counts
// what it drops. Invariant: only whole frames are written to the connection. On the write path, it
// comes after peer-link.ts and before network.ts.

import { type Chunks, natsWriter, QuorateError } from '@quorate/protocol'
import { maxFrameBytes } from '@quorate/protocol/private'
import type { RaftMessage, ReplicaId } from '@quorate/raft'
import type { NodeProbe } from '../observe/probes.ts'
import type { LogEntry, ShardId } from '../storage/log/log-entry.ts'
import { type PreparedItem, preparedBodyBytes, writePrepared } from './call-codec.ts'
import { FrameWriter, frameCrcBytes, itemBytes } from './frame-writer.ts'
import { ItemKind } from './item-kind.ts'
import type { LinkCounters } from './metrics.ts'
import type { NetworkLink } from './network.ts'
import { type NodeHeartbeat, nodeHeartbeatBytes, writeNodeHeartbeat } from './node-heartbeat.ts'
import { raftBodyBytes, writeRaft } from './raft-codec.ts'

/** The queue size in bytes above which a simulation is allowed to pretend that the queue is full. */
const busyBytes = 1024
/**
 * The size from which a frame takes no further subscription changes. The peer can pause only between frames, and a full
 * frame could make it apply tens of thousands of changes at once.
 */
const interestFrameBytes = 32 * 1024

/** Says whether an item was queued or, if not, why. */
export type QueueOutcome = 'queued' | 'down' | 'full' | 'too-large'

export interface OutboxOptions {
  /** The subject on which frames are published: `$Q.mesh.<peer>`. */
  readonly subject: string
  readonly queueBytesMax: number
  readonly frameBytesMax: number
  readonly counters: LinkCounters
  readonly probe: NodeProbe
}

export class Outbox {
  readonly #options: OutboxOptions
  readonly #counters: LinkCounters
  #writer = new FrameWriter()
  #link: NetworkLink | undefined
  #frameBytesMax = 0
  /** The ids of the requests in the current frame and in the held ones, which have not been sent yet. */
  #unsentRequests: number[] = []
  /** The finished frames that wait while the link moves to another connection. */
  #held: { readonly frames: (Chunks | Uint8Array)[]; sizeBytes: number; items: number } | undefined

  constructor(options: OutboxOptions) {
    this.#options = options
    this.#counters = options.counters
  }

  get queuedBytes(): number {
    return this.#writer.byteLength + (this.#held?.sizeBytes ?? 0) + (this.#link?.backlogBytes ?? 0)
  }

  /** Starts accepting items. `peerPayloadBytesMax` is the maximum message size that the peer accepts. */
  open(link: NetworkLink, peerPayloadBytesMax: number): void {
    this.#link = link
    this.#frameBytesMax = Math.min(this.#options.frameBytesMax, peerPayloadBytesMax)
  }

  /** Keeps all further frames back until `release` is called. They count towards the limit of the queue. */
  hold(): void {
    this.#held ??= { frames: [], sizeBytes: 0, items: 0 }
  }

  /** Writes the held frames and the current one to the connection that was opened last. */
  release(): void {
    if (this.#held === undefined) return
    for (const frame of this.#held.frames) this.#link?.write(frame)
    this.#held = undefined
    this.flush()
    this.#unsentRequests = []
  }

  /** Discards the unsent frames, and returns the ids of the requests that were in them. */
  close(): readonly number[] {
    this.#link = undefined
    this.#counters.droppedDown += this.#writer.items + (this.#held?.items ?? 0)
    this.#held = undefined
    if (this.#writer.byteLength > 0) this.#writer = new FrameWriter()
    const unsent = this.#unsentRequests
    this.#unsentRequests = []
    return unsent
  }

  addRaft(
    shard: ShardId,
    from: ReplicaId,
    to: ReplicaId,
    message: RaftMessage<LogEntry>,
  ): QueueOutcome {
    const placement = this.#place(raftBodyBytes(message))
    if (placement === 'queued') writeRaft(this.#writer, shard, from, to, message)
    return placement
  }

  addNodeHeartbeat(message: NodeHeartbeat): QueueOutcome {
    const placement = this.#place(nodeHeartbeatBytes(message))
    if (placement === 'queued') writeNodeHeartbeat(this.#writer, message)
    return placement
  }

  /** Adds one part of a message. `MessageQueue` has already checked that the queue has room. */
  addMessage(item: PreparedItem): QueueOutcome {
    const bodyBytes = preparedBodyBytes(item)
    const placement = this.#refusal(bodyBytes)
    if (placement !== undefined) return placement
    if (item.kind === ItemKind.interest && this.#writer.byteLength >= interestFrameBytes)
      this.flush()
    this.#makeRoom(bodyBytes)
    writePrepared(this.#writer, item)
    return 'queued'
  }

  /** Adds an item. `requestId` is given if the item is a request from this node. */
  add(item: PreparedItem, requestId?: number): QueueOutcome {
    const placement = this.#place(preparedBodyBytes(item))
    if (placement !== 'queued') return placement
    writePrepared(this.#writer, item)
    if (requestId !== undefined) this.#unsentRequests.push(requestId)
    return placement
  }

  /** Writes the current frame, if there is one. */
  flush(): void {
    const { items } = this.#writer
    if (this.#link === undefined || items === 0) return
    const frame = this.#writer.finish()
    this.#counters.frames += 1
    this.#counters.items += items
    this.#counters.bytes += frame.byteLength
    const message = natsWriter.pub(this.#options.subject, undefined, undefined, frame)
    if (this.#held === undefined) {
      if (this.#unsentRequests.length > 0) this.#unsentRequests = []
      this.#link.write(message, true)
      return
    }
    this.#held.frames.push(message)
    this.#held.sizeBytes += message.byteLength
    this.#held.items += items
  }

  #place(bodyBytes: number): QueueOutcome {
    const refusal = this.#refusal(bodyBytes)
    if (refusal !== undefined) return refusal
    const { queueBytesMax, probe } = this.#options
    if (isTooFull(this.queuedBytes, bodyBytes, queueBytesMax, probe)) {
      this.#counters.droppedFull += 1
      return 'full'
    }
    this.#makeRoom(bodyBytes)
    return 'queued'
  }

  /** Returns the reason, if any, why the item cannot be sent even with an empty queue. */
  #refusal(bodyBytes: number): 'down' | 'too-large' | undefined {
    const counters = this.#counters
    if (this.#link === undefined) {
      counters.droppedDown += 1
      return 'down'
    }
    if (itemBytes(bodyBytes) + frameCrcBytes > this.#frameBytesMax) {
      counters.droppedLarge += 1
      return 'too-large'
    }
    return undefined
  }

  /**
   * Sends the current frame if the item does not fit into it. Only a frame with a single item exceeds `maxFrameBytes`,
   * because the peer can use none of a frame's items until all have arrived.
   */
  #makeRoom(bodyBytes: number): void {
    const sharedBytesMax = Math.min(this.#frameBytesMax, maxFrameBytes)
    const isFrameFull = this.#writer.sizeWith(bodyBytes) > sharedBytesMax
    if (isFrameFull || this.#options.probe.provoke('mesh.frame-small')) this.flush()
  }
}

/** Returns true if the item would exceed the queue's limit. An empty queue accepts any item. */
export function isTooFull(
  queuedBytes: number,
  bodyBytes: number,
  queueBytesMax: number,
  probe: NodeProbe,
): boolean {
  const full =
    (queuedBytes > 0 && queuedBytes + bodyBytes > queueBytesMax) ||
    (queuedBytes > busyBytes && probe.provoke('mesh.outbox-full'))
  if (full) probe.reached('mesh.item-refused-full')
  return full
}

/** Returns the error for a request that was never sent, and so was certainly not applied. */
export function requestError(
  placement: Exclude<QueueOutcome, 'queued'>,
  node: string,
): QuorateError {
  switch (placement) {
    case 'down':
      return new QuorateError('QUORATE_CONNECTION_FAILED', `node ${node} cannot be reached`)
    case 'full':
      return new QuorateError('QUORATE_OVERLOADED', `the send queue for node ${node} is full`)
    case 'too-large':
      return new QuorateError(
        'QUORATE_PAYLOAD_TOO_LARGE',
        'the request does not fit into a frame between nodes',
      )
  }
}

/** The fraction of the queue reserved for subscription interest messages, because losing one forces a reconnect. */
const reservedShare = 1 / 16

export interface MessageQueueOptions {
  readonly queueBytesMax: number
  readonly counters: LinkCounters
  readonly probe: NodeProbe
  /** Returns the number of bytes that the link's actor has already queued for sending. */
  queuedBytes(): number
}

/**
 * Queues outgoing messages until the link's actor takes them. A burst of small messages thus needs only one mailbox
 * slot. The size limit covers the messages waiting here and the bytes that the actor has yet to send. A message with
 * several parts is accepted either completely or not at all.
 */
export class MessageQueue {
  readonly #options: MessageQueueOptions
  #waiting: PreparedItem[] = []
  #waitingBytes = 0

  constructor(options: MessageQueueOptions) {
    this.#options = options
  }

  /** True if no message is waiting for the actor. */
  get empty(): boolean {
    return this.#waiting.length === 0
  }

  /** The queued bytes as a fraction of the limit. At 1 or more, the next message is refused. */
  get fill(): number {
    return this.#queuedBytes() / this.#options.queueBytesMax
  }

  /** Queues all parts of a message. Returns false, and queues none, if there is no room. */
  add(parts: readonly PreparedItem[]): boolean {
    const { queueBytesMax, counters, probe } = this.#options
    let bodyBytes = 0
    for (const part of parts) bodyBytes += preparedBodyBytes(part)
    const reservedBytes = parts[0]?.kind === ItemKind.core ? queueBytesMax * reservedShare : 0
    if (isTooFull(this.#queuedBytes(), bodyBytes, queueBytesMax - reservedBytes, probe)) {
      counters.droppedFull += parts.length
      return false
    }
    for (const part of parts) this.#waiting.push(part)
    this.#waitingBytes += bodyBytes
    return true
  }

  take(): readonly PreparedItem[] {
    const taken = this.#waiting
    this.#waiting = []
    this.#waitingBytes = 0
    return taken
  }

  #queuedBytes(): number {
    return this.#waitingBytes + this.#options.queuedBytes()
  }
}
