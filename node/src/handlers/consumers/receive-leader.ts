// The part of `receive` that runs at each node that may lead partitions of the topic. It leases records, and returns
// them as the JSON that the client gets, so that a forwarded message is the same as a local one.

import { type Chunks, chunksOf, joinChunks, originalOf } from '@quorate/protocol'
import {
  leaseName,
  Mismatch,
  type PlainLease,
  parseLease,
  type RecordContent,
  readValue,
  receivedMessage,
  recordContent,
  s,
  type ValueOf,
} from '@quorate/protocol/private'
import type { PeerMethod } from '../../api/peers.ts'
import {
  byteLengthOf,
  type EncodedMessage,
  encodedJson,
  parsedJson,
  parsedMessage,
} from '../../api/received-messages.ts'
import { sizeLevel } from '../../limits/level.ts'
import { limits } from '../../limits/limits.ts'
import { invariant, required } from '../../observe/invariants.ts'
import { shownHeadersMax } from '../../partition/decoding/batch-decoder.ts'
import type { PlainDelivery } from '../../partition/delivery/local-groups.ts'
import { type Task, waitFor } from '../../scheduling/task.ts'
import type { Needs } from '../common/context.ts'
import { waitSliceMs } from '../common/long-polls.ts'
import { callPeer } from '../common/peer-calls.ts'
import { positionOf, recordsBytesMax } from '../common/record-replies.ts'

type Context = Needs<'cluster' | 'metadata' | 'groups' | 'longPolls'>

const wantedSchema = s.inline({
  /** Identifies this long poll, so that the asking node can cancel it with the peer method `end-wait`. */
  id: s.text,
  /** The node that serves the client. */
  node: s.text,
  groupId: s.integer,
  topic: s.text,
  member: s.optionalOrUndefined(s.text),
  max: s.refined(s.integer, { minimum: 1 }),
  bytesMax: s.integer,
  waitMs: s.between(0, waitSliceMs),
  /** True if the values are to stay out of the JSON. It needs feature level 8. */
  rawValues: s.optional(s.flag),
})
type Wanted = ValueOf<typeof wantedSchema>

const stateFields = {
  /** True if the only message is suspected of crashing its consumer, so that it must not share a batch. */
  isIsolated: s.flag,
  /** True if this node leads any of the group's partitions. */
  leads: s.flag,
}

export interface LeasedMessage extends EncodedMessage {
  readonly lease: PlainLease
}

/** A node's answer to the request for messages. */
export interface Leased {
  readonly messages: readonly LeasedMessage[]
  readonly isIsolated: boolean
  readonly leads: boolean
}

/** Asks a node, which may be this one, for messages. Returns undefined if it gives no answer. */
export function* leaseAt(
  context: Context & Needs<'peers'>,
  node: string,
  wanted: Wanted,
): Task<Leased | undefined> {
  if (node === context.cluster.self)
    return yield* waitFor<Leased>((resume) => leaseHere(context, wanted, resume))
  if (context.cluster.level.has(sizeLevel)) {
    const outcome = yield* callPeer(context, node, leaseMethod, wanted)
    return 'value' in outcome ? decodeLeased(node, outcome.value) : undefined
  }
  const outcome = yield* callPeer(context, node, olderLeaseMethod, wanted)
  if ('error' in outcome) return undefined
  const messages = outcome.value.messages.map(({ message }) => ({
    lease: required(parseLease(message.lease), 'a node issues valid leases'),
    json: encodedJson(message),
    rawValue: noBytes,
  }))
  return { ...outcome.value, messages }
}

/** Its reply is a line of JSON with `headSchema`, followed by the JSON and the raw value of each message. */
export const leaseMethod: PeerMethod<Wanted, Chunks, Context> = {
  name: 'receive-encoded',
  request: wantedSchema,
  reply: 'bytes',
  timeoutMs: limits.plainRequestTimeoutMs,
  serve: (context, wanted, done) =>
    leaseHere(context, wanted, (leased) => done({ value: encodeLeased(leased) })),
}

/** `sizes` has two numbers for each message: the bytes of its JSON and of its raw value. */
const headSchema = s.inline({ ...stateFields, ids: s.list(s.text), sizes: s.list(s.count) })

const lineFeed = Uint8Array.of(0x0a)

function encodeLeased({ messages, ...state }: Leased): Chunks {
  const pieces: Uint8Array[] = []
  for (const { json, rawValue } of messages) pieces.push(json, rawValue)
  const ids = messages.map(({ lease }) => lease.id)
  const head = encodedJson({ ...state, ids, sizes: pieces.map(({ length }) => length) })
  // The pieces are joined, because there can be thousands of small ones.
  return chunksOf(joinChunks(chunksOf(head, lineFeed, ...pieces)))
}

function decodeLeased(node: string, reply: Chunks): Leased {
  const bytes = joinChunks(reply)
  let end = bytes.indexOf(0x0a) + 1
  const head = readValue(headSchema, parsedJson(bytes.subarray(0, end)))
  invariant(!(head instanceof Mismatch), 'a node describes the messages that it has leased')
  const piece = (at: number): Uint8Array => {
    const start = end
    end += required(head.sizes[at], 'each message has its sizes')
    return bytes.subarray(start, end)
  }
  const messages = head.ids.map((id, at) => ({
    lease: { node, id },
    json: piece(2 * at),
    rawValue: piece(2 * at + 1),
  }))
  invariant(end === bytes.length, 'the sizes of the messages add up')
  return { messages, isIsolated: head.isIsolated, leads: head.leads }
}

const olderReplySchema = s.inline({
  messages: s.list(s.inline({ bytes: s.integer, message: s.verbatim(receivedMessage) })),
  ...stateFields,
})

/** Serves the nodes of a cluster below feature level 8. */
export const olderLeaseMethod: PeerMethod<Wanted, ValueOf<typeof olderReplySchema>, Context> = {
  name: 'receive',
  request: wantedSchema,
  reply: olderReplySchema,
  timeoutMs: limits.plainRequestTimeoutMs,
  serve: (context, wanted, done) =>
    leaseHere(context, wanted, (leased) => {
      const messages = leased.messages.map(({ json }) => ({
        bytes: json.length,
        message: parsedMessage(json),
      }))
      done({ value: { ...leased, messages } })
    }),
}

function leaseHere(
  context: Context,
  { id, node, groupId, topic, rawValues = false, ...wanted }: Wanted,
  done: (leased: Leased) => void,
): void {
  const { cluster, groups, longPolls } = context
  const group = context.metadata().groupById(groupId)
  if (group === undefined) {
    done({ messages: [], isIsolated: false, leads: false })
    return
  }
  const isConnected = (): boolean => cluster.isUp(node)
  const end = groups.plain.take(group, { ...wanted, isConnected }, (taken) => {
    forget()
    const messages = withinReply(context, topic, taken, rawValues)
    const leads = groups.ledOf(groupId).length > 0
    done({ messages, isIsolated: taken[0]?.isIsolated === true, leads })
  })
  const forget = longPolls.add(id, end)
}

/** The bytes that the first line of a reply between nodes has for each message, besides the id of its lease. */
const listedBytes = 20

/** Returns the messages that fit into one reply. The others, whose JSON is larger than expected, are given back. */
function withinReply(
  { cluster, groups }: Context,
  topic: string,
  taken: readonly PlainDelivery[],
  rawValues: boolean,
): LeasedMessage[] {
  const messages: LeasedMessage[] = []
  let roomBytes = recordsBytesMax
  for (const each of taken) {
    const lease = { node: cluster.self, id: each.lease }
    const message = messageOf(lease, topic, each, rawValues)
    roomBytes -= byteLengthOf(message)
    if (roomBytes < 0) break
    messages.push(message)
    roomBytes -= lease.id.length + listedBytes
  }
  const others = taken.slice(messages.length).map(({ lease }) => lease)
  groups.plain.settleAll(others, { kind: 'give-back' }, () => {})
  return messages
}

/** Encodes the message with as much of the record as fits into a reply: all of it, all but the value, or nothing. */
function messageOf(
  lease: PlainLease,
  topic: string,
  taken: PlainDelivery,
  isRaw: boolean,
): LeasedMessage {
  const { partition, record } = originalOf(topic, taken.partition, taken.record)
  const { key, headers, value } = record
  const withContent = (
    content: RecordContent,
    more?: Omission,
    rawValue = noBytes,
  ): LeasedMessage => {
    const delivery = { attempt: taken.attempt, lease: leaseName(lease) }
    const fields = Object.assign(positionOf(topic, partition, record), delivery, content, more)
    return { lease, json: encodedJson(fields), rawValue }
  }
  if (headers.length > shownHeadersMax || !mayFit(key)) return withContent({ headers: {} }, large)
  const withoutValue = { key, headers, value: null }
  if (mayFit(value)) {
    const whole =
      isRaw && value !== null
        ? withContent(recordContent(withoutValue), { valueBytes: value.length }, value)
        : withContent(recordContent(record))
    if (byteLengthOf(whole) <= recordsBytesMax) return whole
  }
  const described = withContent(recordContent(withoutValue), large)
  return byteLengthOf(described) <= recordsBytesMax
    ? described
    : withContent({ headers: {} }, large)
}

/** The field that says why a message's JSON has no value. */
type Omission = { readonly large: true } | { readonly valueBytes: number }

const large = { large: true } as const
const noBytes: Uint8Array = new Uint8Array()

/** A field that cannot fit is not converted, because the JSON of 16 MiB can have 100 MB and would block the event loop. */
function mayFit(field: Uint8Array | null): boolean {
  return (field?.length ?? 0) <= recordsBytesMax
}
