// The part of `receive` that runs at each node that may lead partitions of the topic. It leases records, and returns
// them as the JSON that the client gets, so that a forwarded message is the same as a local one.

import { originalOf } from '@quorate/protocol'
import {
  leaseName,
  type ReceivedMessage,
  receivedMessage,
  recordContent,
  s,
  type ValueOf,
} from '@quorate/protocol/private'
import type { PeerMethod } from '../../api/peers.ts'
import { limits } from '../../limits/limits.ts'
import { jsonBytes } from '../../metadata/group-settings.ts'
import { shownHeadersMax } from '../../partition/decoding/batch-decoder.ts'
import type { PlainDelivery } from '../../partition/delivery/local-groups.ts'
import type { Needs } from '../common/context.ts'
import { waitSliceMs } from '../common/long-polls.ts'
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
})
const leasedSchema = s.inline({
  messages: s.list(s.inline({ bytes: s.integer, message: s.verbatim(receivedMessage) })),
  /** True if the only message is suspected of crashing its consumer, so that it must not share a batch. */
  isIsolated: s.flag,
  /** True if this node leads any of the group's partitions. */
  leads: s.flag,
})
export type Leased = ValueOf<typeof leasedSchema>

export const leaseMethod: PeerMethod<ValueOf<typeof wantedSchema>, Leased, Context> = {
  name: 'receive',
  request: wantedSchema,
  reply: leasedSchema,
  timeoutMs: limits.plainRequestTimeoutMs,
  serve: (context, { id, node, groupId, topic, ...wanted }, done) => {
    const { cluster, groups, longPolls } = context
    const group = context.metadata().groupById(groupId)
    const leads = (): boolean => groups.ledOf(groupId).length > 0
    if (group === undefined) {
      done({ value: { messages: [], isIsolated: false, leads: false } })
      return
    }
    const isConnected = (): boolean => cluster.isUp(node)
    const end = groups.plain.take(group, { ...wanted, isConnected }, (taken) => {
      forget()
      const messages = withinReply(context, topic, taken)
      done({ value: { messages, isIsolated: taken[0]?.isIsolated === true, leads: leads() } })
    })
    const forget = longPolls.add(id, end)
  },
}

/** Returns the messages that fit into one reply. The others, whose JSON is larger than expected, are given back. */
function withinReply(
  { cluster, groups }: Context,
  topic: string,
  taken: readonly PlainDelivery[],
): Leased['messages'] {
  let roomBytes = recordsBytesMax
  return taken.flatMap((each) => {
    const sized = roomBytes > 0 ? messageOf(cluster.self, topic, each) : undefined
    roomBytes -= sized?.bytes ?? 0
    if (sized !== undefined && roomBytes >= 0) return [sized]
    groups.plain.settle(each.lease, { kind: 'give-back' }, () => {})
    return []
  })
}

/** Returns the message with as much of the record as fits into a reply: all of it, all but the value, or nothing. */
function messageOf(
  node: string,
  topic: string,
  taken: PlainDelivery,
): { readonly bytes: number; readonly message: ReceivedMessage } {
  const { partition, record } = originalOf(topic, taken.partition, taken.record)
  const fields = {
    ...positionOf(topic, partition, record),
    attempt: taken.attempt,
    lease: leaseName({ node, id: taken.lease }),
  }
  const sized = (message: ReceivedMessage) => ({ bytes: jsonBytes(message), message })
  const bare = { ...fields, headers: {}, large: true } as const
  // A field that cannot fit is not converted, because the JSON of 16 MiB can have 100 MB and would block the event loop.
  const mayFit = (field: Uint8Array | null): boolean => (field?.length ?? 0) <= recordsBytesMax
  if (record.headers.length > shownHeadersMax || !mayFit(record.key)) return sized(bare)
  if (mayFit(record.value)) {
    const whole = sized({ ...fields, ...recordContent(record) })
    if (whole.bytes <= recordsBytesMax) return whole
  }
  const described = sized({ ...fields, ...recordContent({ ...record, value: null }), large: true })
  if (described.bytes <= recordsBytesMax) return described
  return sized(bare)
}
