// A fast path for idle shards: sending a heartbeat, answering it, and receiving the answer. A node
// with many shards does little else, so this path creates no effects and touches little memory. It
// also takes the acknowledgement of entries that are committed already, which follows every lone write.
// Any other input is left untouched for step.ts. The resulting state is the same on both paths.
import { isQuiet, nextBeatMs } from './beat.ts'
import type { Progress } from './progress.ts'
import type { Leadership, Raft } from './raft.ts'
import { originOf } from './reply.ts'
import { announceCommit, heardByQuorumMs, restIfIdle } from './rest.ts'
import type {
  AppendReply,
  Heartbeat,
  HeartbeatReply,
  RaftEntry,
  RaftMessage,
  ReplicaId,
} from './types.ts'

/**
 * A fast path that handles a heartbeat or heartbeat reply on an idle shard, or a late
 * acknowledgement, without creating effects. Returns the reply to send for a heartbeat, and `'heard'`
 * for a reply. Returns undefined if the message needs more work, in which case the caller must pass it
 * to `step`.
 */
export function hearRoutine<Entry extends RaftEntry>(
  raft: Raft<Entry>,
  from: ReplicaId,
  message: RaftMessage<Entry>,
  nowMs: number,
): HeartbeatReply | 'heard' | undefined {
  if (raft.halted || message.term !== raft.term) return undefined
  if (message.type === 'heartbeat') return hearLeader(raft, from, message, nowMs)
  if (message.type === 'append-reply') return hearLateAck(raft, from, message, nowMs)
  return message.type === 'heartbeat-reply' ? hearFollower(raft, from, message, nowMs) : undefined
}

function hearLeader<Entry extends RaftEntry>(
  raft: Raft<Entry>,
  from: ReplicaId,
  { commit, read }: Heartbeat,
  nowMs: number,
): HeartbeatReply | undefined {
  const isOwnLeader = raft.role === 'follower' && raft.leader === from
  if (!isOwnLeader || commit > raft.log.commit || raft.persists.hardStateId !== 0) return undefined
  if (nowMs > raft.nowMs) raft.nowMs = nowMs
  raft.contactMs = raft.nowMs
  raft.electionDeadlineMs = raft.nowMs + raft.electionTimeoutMs
  return { type: 'heartbeat-reply', term: raft.term, read, ...originOf(raft) }
}

function hearFollower<Entry extends RaftEntry>(
  raft: Raft<Entry>,
  from: ReplicaId,
  { session: bootId, recovering, replaying, read }: HeartbeatReply,
  nowMs: number,
): 'heard' | undefined {
  const { leadership } = raft
  if (leadership === undefined || recovering || !isQuiet(raft, leadership)) return undefined
  const peer = leadership.progress.find(({ id }) => id === from)
  if (peer?.session !== bootId || peer.fence !== undefined) return undefined
  if (peer.state !== 'replicate') return undefined
  // A sole voter answers reads without sending heartbeats, so `reads.sent` can lag behind. Leave
  // the reply to `step`, which sends the missing heartbeats.
  if (leadership.reads.position > leadership.reads.sent) return undefined
  if (nowMs > raft.nowMs) raft.nowMs = nowMs
  peer.heardMs = raft.nowMs
  peer.isReplaying = replaying === true
  if (read > peer.read) peer.read = read
  return 'heard'
}

/** Handles an acknowledgement that can commit nothing, from a peer to which nothing is left to send. */
function hearLateAck<Entry extends RaftEntry>(
  raft: Raft<Entry>,
  from: ReplicaId,
  { success, recovering, replaying, match, reached, session: bootId }: AppendReply,
  nowMs: number,
): 'heard' | undefined {
  const { leadership, log } = raft
  if (leadership === undefined || leadership.transfer !== undefined) return undefined
  if (!success || recovering || match !== reached || reached > log.commit) return undefined
  if (log.commit < log.lastIndex) return undefined
  let peer: Progress | undefined
  for (const progress of leadership.progress) {
    // The acknowledgement may be what a fenced peer is waiting for.
    if (progress.fence !== undefined) return undefined
    if (progress.id === from) peer = progress
  }
  if (peer?.session !== bootId || peer.state !== 'replicate') return undefined
  if (peer.next <= log.lastIndex) return undefined
  if (nowMs > raft.nowMs) raft.nowMs = nowMs
  peer.heardMs = raft.nowMs
  peer.isReplaying = replaying === true
  peer.acked(match, reached, raft.nowMs)
  return 'heard'
}

/**
 * Handles the tick of a leader that only has to send heartbeats, and passes each one to `send`.
 * Returns false if the caller must pass the tick to `step`.
 */
export function beatRoutine<Entry extends RaftEntry>(
  raft: Raft<Entry>,
  nowMs: number,
  send: (to: ReplicaId, message: Heartbeat) => void,
): boolean {
  const { leadership, halted, options } = raft
  if (leadership === undefined || halted || nowMs < leadership.heartbeatDeadlineMs) return false
  if (leadership.transfer !== undefined || leadership.handoverMs !== Infinity) return false
  const quorumDeadlineMs = heardByQuorumMs(leadership, nowMs) + options.electionTimeoutMinMs
  if (nowMs >= quorumDeadlineMs) return false
  if (nowMs > raft.nowMs) raft.nowMs = nowMs
  if (restIfIdle(raft, leadership)) return true
  leadership.quorumDeadlineMs = quorumDeadlineMs
  leadership.heartbeatDeadlineMs = nextBeatMs(raft, leadership)
  announceCommit(raft, leadership)
  beatAll(raft, leadership, send)
  return true
}

function beatAll<Entry extends RaftEntry>(
  { log, term }: Raft<Entry>,
  { reads, progress }: Leadership,
  send: (to: ReplicaId, message: Heartbeat) => void,
): void {
  const read = reads.position
  reads.sent = read
  let message: Heartbeat | undefined
  for (const { id, reached } of progress) {
    const commit = Math.min(log.commit, reached)
    // Peers usually have the same commit index, so they can share one message object.
    if (message?.commit !== commit) message = { type: 'heartbeat', term, commit, read }
    send(id, message)
  }
}
