// Tracks one replica's storage requests and the replies that wait for them. A step makes at most
// one request. A reply that promises durability is held until its request and all earlier ones are
// on disk. step.ts calls this file, and the host's storage carries out the requests.
import type { Raft } from './raft.ts'
import { holesCut } from './recovery.ts'
import { shortList, takeFirst } from './short-list.ts'
import type {
  AppendReply,
  HardState,
  HeartbeatReply,
  HoleReply,
  RaftEntry,
  RaftMessage,
  ReplicaId,
  SnapshotPoint,
  SnapshotReply,
  VoteReply,
} from './types.ts'

export type RaftReply = VoteReply | AppendReply | HeartbeatReply | SnapshotReply | HoleReply

/**
 * The `persist` effect of the current step. It is added to the effects when it is created, and the
 * rest of the step fills in its fields.
 */
interface OpenRequest<Entry extends RaftEntry> {
  readonly type: 'persist'
  readonly id: number
  hardState?: HardState
  truncateAfter?: number
  snapshot?: SnapshotPoint
  entries: readonly Entry[]
}

interface Outstanding {
  readonly id: number
  /**
   * The index up to which the current log is on disk once this request completes. A truncation
   * lowers it, so that completing this request cannot mark entries as stable that were appended
   * again after the truncation (an ABA race).
   */
  lastIndex: number
}

interface Held {
  readonly id: number
  readonly to: ReplicaId
  readonly reply: RaftReply
}

export class Persists<Entry extends RaftEntry> {
  nextId = 1
  /** The id of the newest unfinished request that writes the term and vote, or 0 if both are on disk. */
  hardStateId = 0
  open: OpenRequest<Entry> | undefined = undefined
  /**
   * The unfinished storage requests, oldest first. Invariant: their ids increase, and so does
   * `lastIndex` among those that carry entries.
   */
  readonly outstanding: Outstanding[] = []
  /** The replies that wait for a storage request to complete. They all belong to the current term. */
  held: Held[] = []
}

function request<Entry extends RaftEntry>(raft: Raft<Entry>): OpenRequest<Entry> {
  const { persists } = raft
  if (persists.open === undefined) {
    persists.open = { type: 'persist', id: persists.nextId++, entries: [] }
    persists.outstanding.push({ id: persists.open.id, lastIndex: 0 })
    raft.effects.push(persists.open)
  }
  return persists.open
}

/** Enters a newer term, and discards the old term's replies that are still waiting for the disk. */
export function enterTerm<Entry extends RaftEntry>(
  raft: Raft<Entry>,
  term: number,
  votedFor: ReplicaId,
): void {
  raft.term = term
  raft.votedFor = votedFor
  raft.persists.held.length = 0
  raft.assembly = undefined
  persistHardState(raft)
}

/** Asks storage to write the current term and vote. Replies are delayed until both are on disk. */
export function persistHardState<Entry extends RaftEntry>(raft: Raft<Entry>): void {
  const open = request(raft)
  open.hardState = { term: raft.term, votedFor: raft.votedFor }
  raft.persists.hardStateId = open.id
}

/** Truncates the log after `index`, if it is longer, and forgets any damage in the removed part. */
export function persistTruncation<Entry extends RaftEntry>(raft: Raft<Entry>, index: number): void {
  const { log, persists, recovery } = raft
  if (index >= log.lastIndex) return
  raft.probe.reached('raft.entries-truncated')
  request(raft).truncateAfter = index
  log.truncateAfter(index)
  holesCut(recovery, index)
  for (const earlier of persists.outstanding) {
    earlier.lastIndex = Math.min(earlier.lastIndex, index)
  }
}

/**
 * Appends entries to the in-memory log and asks storage to write them. Existing entries at the same
 * or higher indexes are truncated first.
 */
export function persistEntries<Entry extends RaftEntry>(
  raft: Raft<Entry>,
  entries: readonly Entry[],
): void {
  const { log, persists } = raft
  persistTruncation(raft, (entries[0] as Entry).index - 1)
  request(raft).entries = entries
  log.append(entries)
  const newest = persists.outstanding[persists.outstanding.length - 1] as Outstanding
  newest.lastIndex = log.lastIndex
}

/** Resets the in-memory log to a snapshot and asks storage to replace the old log with it. */
export function persistSnapshot<Entry extends RaftEntry>(
  raft: Raft<Entry>,
  snapshot: SnapshotPoint,
): void {
  const { log, persists } = raft
  request(raft).snapshot = snapshot
  for (const earlier of persists.outstanding) {
    earlier.lastIndex = Math.min(earlier.lastIndex, log.commit)
  }
  log.reset(snapshot)
  raft.recovery.cleanThrough = Infinity
  raft.recovery.undecided = []
  const newest = persists.outstanding[persists.outstanding.length - 1] as Outstanding
  newest.lastIndex = log.lastIndex
}

function sendOrHold<Entry extends RaftEntry>(
  raft: Raft<Entry>,
  to: ReplicaId,
  reply: RaftReply,
  id: number,
): void {
  if (id === 0) {
    raft.effects.push({ type: 'send', to, message: reply })
    return
  }
  // A disk may stall for a long time, so keep one reply per request, recipient and kind.
  const { held } = raft.persists
  const place = held.findIndex(
    (earlier) => earlier.id === id && earlier.to === to && isSameKind(earlier.reply, reply),
  )
  if (place < 0) held.push({ id, to, reply })
  else if (contentOf(reply) >= contentOf((held[place] as Held).reply)) {
    held[place] = { id, to, reply }
  }
}

function isSameKind(one: RaftReply, other: RaftReply): boolean {
  if (one.type === 'vote-reply') return other.type === 'vote-reply' && one.pre === other.pre
  if (one.type === 'hole-reply') return other.type === 'hole-reply' && one.pre === other.pre
  if (one.type === 'append-reply') {
    return other.type === 'append-reply' && one.success === other.success
  }
  return one.type === other.type
}

/**
 * Returns a rank that decides which of two waiting replies of the same kind is kept. The higher
 * rank wins, or the newer reply on a tie.
 */
function contentOf(reply: RaftReply): number {
  if (reply.type === 'heartbeat-reply') return reply.read
  if (reply.type === 'vote-reply') return reply.granted ? 1 : 0
  return reply.type === 'append-reply' && reply.success ? reply.reached : 0
}

/** Sends a reply once the term and vote are on disk. */
export function sendReply<Entry extends RaftEntry>(
  raft: Raft<Entry>,
  to: ReplicaId,
  reply: RaftReply,
): void {
  sendOrHold(raft, to, reply, raft.persists.hardStateId)
}

/** Sends a reply about the current log once all outstanding requests are on disk. */
export function sendReplyWhenAllStored<Entry extends RaftEntry>(
  raft: Raft<Entry>,
  to: ReplicaId,
  reply: RaftReply,
): void {
  sendOrHold(raft, to, reply, raft.persists.outstanding.at(-1)?.id ?? 0)
}

/**
 * Lowers `match` in the acknowledgements that are waiting to be sent, so that none of them covers
 * an unreadable entry.
 */
export function capHeldAcks<Entry extends RaftEntry>(
  raft: Raft<Entry>,
  cleanThrough: number,
): void {
  const { persists } = raft
  persists.held = persists.held.map((held) => {
    const { reply } = held
    if (reply.type !== 'append-reply' || !reply.success) return held
    return { ...held, reply: { ...reply, match: Math.min(reply.match, cleanThrough) } }
  })
}

/** Sends a reply once the term, the vote and the log up to `match` are on disk. */
export function sendReplyWhenStored<Entry extends RaftEntry>(
  raft: Raft<Entry>,
  to: ReplicaId,
  reply: RaftReply,
  match: number,
): void {
  const { persists, log } = raft
  let id = persists.hardStateId
  if (match > log.stable) {
    const covering = persists.outstanding.find((earlier) => earlier.lastIndex >= match)
    if (covering === undefined) throw new Error(`no request stores index ${match}`)
    id = Math.max(id, covering.id)
  }
  sendOrHold(raft, to, reply, id)
}

/** Sends a message at once. The caller must already have waited for any storage it needs. */
export function send<Entry extends RaftEntry>(
  raft: Raft<Entry>,
  to: ReplicaId,
  message: RaftMessage<Entry>,
): void {
  raft.effects.push({ type: 'send', to, message })
}

/**
 * Records that storage request `id` and all earlier ones are on disk, and sends the replies that
 * waited for them.
 */
export function onStored<Entry extends RaftEntry>(raft: Raft<Entry>, id: number): void {
  const { persists, log } = raft
  const { outstanding } = persists
  while (outstanding.length > 0 && (outstanding[0] as Outstanding).id <= id) {
    const done = takeFirst(outstanding) as Outstanding
    if (done.lastIndex > log.stable) log.stable = done.lastIndex
  }
  if (persists.hardStateId <= id) persists.hardStateId = 0
  if (persists.held.length > 0) release(raft, id)
}

/** Sends the replies that waited for request `id`. Of several acks, only the highest is sent. */
function release<Entry extends RaftEntry>(raft: Raft<Entry>, id: number): void {
  const waiting = shortList<Held>()
  let ack: Held | undefined
  for (const held of raft.persists.held) {
    if (held.id > id) waiting.push(held)
    else if (held.reply.type !== 'append-reply' || !held.reply.success) {
      send(raft, held.to, held.reply)
    } else if (ack === undefined || held.reply.match >= contentOf(ack.reply)) ack = held
  }
  raft.persists.held = waiting
  if (ack !== undefined) send(raft, ack.to, ack.reply)
}
