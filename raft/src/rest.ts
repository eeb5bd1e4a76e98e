// Lets an idle shard rest: its leader sends no heartbeats, and no replica needs a timer. The host then watches whole
// nodes, and vouches for the replicas on them with the input `liveness`. README.md lists the invariants.
import { beatSoon } from './beat.ts'
import type { Progress } from './progress.ts'
import { quorumOver } from './quorum.ts'
import type { Leadership, Raft } from './raft.ts'
import type { RaftEntry, RaftInput } from './types.ts'

type Liveness = Extract<RaftInput<RaftEntry>, { type: 'liveness' }>

export function onLiveness<Entry extends RaftEntry>(raft: Raft<Entry>, input: Liveness): void {
  if (input.term !== raft.term) return
  const { leadership } = raft
  if (leadership !== undefined) onPeerLiveness(raft, leadership, input)
  else if (raft.leader === input.peer) onLeaderLiveness(raft, input)
}

function onLeaderLiveness<Entry extends RaftEntry>(raft: Raft<Entry>, input: Liveness): void {
  if (raft.isLeaderVouched && input.heardMs > raft.contactMs) {
    raft.contactMs = input.heardMs
    raft.electionDeadlineMs = input.heardMs + raft.electionTimeoutMs
  }
  raft.isLeaderVouched = input.status === 'vouched'
}

function onPeerLiveness<Entry extends RaftEntry>(
  raft: Raft<Entry>,
  leadership: Leadership,
  { peer, status, session, heardMs }: Liveness,
): void {
  const progress = leadership.progress.find(({ id }) => id === peer)
  if (progress === undefined) return
  if (progress.isVouched) progress.heardMs = Math.max(progress.heardMs, heardMs)
  progress.vouchedSession = status === 'vouched' ? session : 0
  progress.isUnreachable = status === 'unreachable'
  if (leadership.quorumDeadlineMs !== Infinity) watchQuorum(raft, leadership)
}

/** Returns when the leader last heard from a quorum. Peers that the host vouches for count as heard now. */
export function heardByQuorumMs(leadership: Leadership, nowMs: number): number {
  return Math.min(nowMs, quorumOver(leadership.quorums, nowMs, heardOf, leadership.scratch))
}

function heardOf(progress: Progress): number {
  return progress.isVouched ? Infinity : progress.heardMs
}

/**
 * Asks the peers that have the whole log to confirm the next heartbeat, which tells them that all of it is committed.
 * Call it before each periodic round of heartbeats.
 */
export function announceCommit<Entry extends RaftEntry>(
  { log }: Raft<Entry>,
  { progress, reads }: Leadership,
): void {
  if (log.commit < log.lastIndex) return
  const position = reads.position + 1
  for (const peer of progress) {
    if (!peer.isVouched || peer.match < log.commit || peer.announcedCommit === log.commit) continue
    peer.announcedCommit = log.commit
    peer.announcedPosition = position
    reads.position = position
  }
}

/** Returns true if heartbeats would tell no peer anything new, and the host vouches for a quorum. */
export function mayRest<Entry extends RaftEntry>(
  { log }: Raft<Entry>,
  leadership: Leadership,
): boolean {
  const { progress, quorums, reads, scratch } = leadership
  if (!leadership.serving || log.commit < log.lastIndex || reads.waiting.length > 0) return false
  if (leadership.transfer !== undefined || leadership.handoverMs !== Infinity) return false
  for (const peer of progress) {
    if (!peer.isUnreachable && !knowsCommit(peer, log.commit)) return false
    // Only a reply can tell that the replay has ended.
    if (!peer.isUnreachable && peer.isReplaying) return false
  }
  return quorumOver(quorums, Infinity, heardOf, scratch) === Infinity
}

function knowsCommit(peer: Progress, commit: number): boolean {
  return peer.isVouched && peer.announcedCommit === commit && peer.read >= peer.announcedPosition
}

/** Stops the leader's timers if it may rest. Returns true if it rests. */
export function restIfIdle<Entry extends RaftEntry>(
  raft: Raft<Entry>,
  leadership: Leadership,
): boolean {
  if (!mayRest(raft, leadership)) return false
  raft.probe.reached('raft.rested')
  leadership.heartbeatDeadlineMs = Infinity
  leadership.quorumDeadlineMs = Infinity
  return true
}

/** Restarts the timers of a resting leader that may no longer rest. `step` calls it after every input. */
export function wakeIfNeeded<Entry extends RaftEntry>(raft: Raft<Entry>): void {
  const { leadership } = raft
  if (leadership?.quorumDeadlineMs !== Infinity) return
  if (leadership.heartbeatDeadlineMs === Infinity && mayRest(raft, leadership)) return
  raft.probe.reached('raft.woken')
  beatSoon(raft, leadership)
  watchQuorum(raft, leadership)
}

function watchQuorum<Entry extends RaftEntry>(raft: Raft<Entry>, leadership: Leadership): void {
  leadership.quorumDeadlineMs =
    heardByQuorumMs(leadership, raft.nowMs) + raft.options.electionTimeoutMinMs
}
