// Implements the fence, which lets a replica with an unknown tail count as a voter again. Its term
// and vote are intact, but it may have lost entries that it acknowledged and that a leader still
// counts. All of those are at or below F, the leader's last index when it first hears from the
// replica. The fence is passed when the replica has synced F, and a majority of voters has F
// without counting any replica whose tail is unknown. Until then the replica receives entries but
// counts toward no quorum. A new leader raises a new fence. A peer may also restart with a shorter
// log than it acknowledged, without noticing. The leader then sends `quarantine`, and the same
// fence applies.
import { send } from './persist.ts'
import type { Progress } from './progress.ts'
import { isQuorum } from './quorum.ts'
import type { Leadership, Raft } from './raft.ts'
import { cleanIndex } from './recovery.ts'
import type {
  AppendReply,
  FencePassed,
  HeartbeatReply,
  Quarantine,
  RaftEntry,
  ReplicaId,
} from './types.ts'

/**
 * The leader's record of a peer that may have lost entries that it acknowledged. The peer counts
 * toward no quorum until both it and a majority of the other voters have synced the log up to
 * `index`.
 */
export interface Fence {
  /** The leader's last log index when it created the fence. The peer cannot have lost any later entry. */
  readonly index: number
  readonly session: number
  /**
   * 0 if the peer itself reported its unknown tail. Otherwise the peer did not notice the loss, and
   * this is the highest index that it had acknowledged.
   */
  readonly quarantine: number
  passed: boolean
}

/**
 * Creates a fence if the reply says that the peer may have lost entries (`recovering`). Replies can
 * arrive late, so a reply without that flag removes the fence only after the peer has passed it.
 * Returns true if the fence was removed.
 */
export function noteTail<Entry extends RaftEntry>(
  raft: Raft<Entry>,
  leadership: Leadership,
  progress: Progress,
  reply: AppendReply | HeartbeatReply,
): boolean {
  const { fence } = progress
  if (fence === undefined) {
    if (!reply.recovering) return false
    putUp(raft, progress, 0)
    // The peer may have caught up since it sent this reply. Check the fence now, because no further
    // acknowledgement may arrive to trigger the check.
    passFences(raft, leadership)
  } else if (!reply.recovering && fence.passed) {
    progress.fence = undefined
    progress.heardMs = raft.nowMs
    return true
  } else if (reply.type === 'heartbeat-reply') {
    // Resend `fence-passed` or `quarantine`, which may have been lost.
    if (fence.passed) sendPassed(raft, progress, fence)
    else if (!reply.recovering && fence.quarantine > 0) sendQuarantine(raft, progress, fence)
  }
  return false
}

/**
 * Quarantines a restarted peer whose log is shorter than what it acknowledged, unless the peer
 * itself reports that it may have lost entries.
 */
export function noteRestart<Entry extends RaftEntry>(
  raft: Raft<Entry>,
  progress: Progress,
  reply: AppendReply | HeartbeatReply,
): void {
  progress.fence = undefined
  const isShorter = reply.extent.index < progress.highest
  if (isShorter && !reply.recovering) putUp(raft, progress, progress.highest)
}

function putUp<Entry extends RaftEntry>(
  raft: Raft<Entry>,
  progress: Progress,
  quarantine: number,
): void {
  raft.probe.reached(quarantine > 0 ? 'raft.quarantined' : 'raft.fence-raised')
  const { session: bootId } = progress
  progress.fence = { index: raft.log.lastIndex, session: bootId, quarantine, passed: false }
}

function sendPassed<Entry extends RaftEntry>(
  raft: Raft<Entry>,
  progress: Progress,
  { session: bootId }: Fence,
): void {
  send(raft, progress.id, { type: 'fence-passed', term: raft.term, session: bootId })
}

function sendQuarantine<Entry extends RaftEntry>(
  raft: Raft<Entry>,
  progress: Progress,
  { session: bootId, quarantine }: Fence,
): void {
  send(raft, progress.id, {
    type: 'quarantine',
    term: raft.term,
    session: bootId,
    index: quarantine,
  })
}

/**
 * Finds the fenced peers that have caught up and may count toward a quorum again, and sends them
 * `fence-passed`. Call this whenever a replica may have synced more entries.
 */
export function passFences<Entry extends RaftEntry>(
  raft: Raft<Entry>,
  leadership: Leadership,
): void {
  for (const progress of leadership.progress) {
    const { fence } = progress
    if (fence === undefined || fence.passed || progress.reached < fence.index) continue
    const vouches = (voter: ReplicaId) =>
      voter !== progress.id && vouchedIndex(raft, leadership, voter) >= fence.index
    if (!isQuorum(raft.membership.placed.configuration, vouches)) continue
    raft.probe.reached('raft.fence-passed')
    fence.passed = true
    sendPassed(raft, progress, fence)
  }
}

/**
 * Returns the last index that this voter is known to have synced, or -1 if the voter is untracked
 * or may itself have lost entries.
 */
function vouchedIndex<Entry extends RaftEntry>(
  raft: Raft<Entry>,
  leadership: Leadership,
  voter: ReplicaId,
): number {
  if (voter === raft.options.id) return cleanIndex(raft)
  const progress = leadership.progress.find(({ id }) => id === voter)
  return progress === undefined || progress.fence !== undefined ? -1 : progress.match
}

/** Returns true if the message is from the current leader and names this process's boot id. */
function isFromOwnLeader<Entry extends RaftEntry>(
  raft: Raft<Entry>,
  from: ReplicaId,
  message: FencePassed | Quarantine,
): boolean {
  return raft.leader === from && message.session === raft.options.session
}

export function onFencePassed<Entry extends RaftEntry>(
  raft: Raft<Entry>,
  from: ReplicaId,
  message: FencePassed,
): void {
  const { recovery } = raft
  if (recovery.tailKnown || !isFromOwnLeader(raft, from, message)) return
  raft.probe.reached('raft.tail-recovered')
  recovery.tailKnown = true
  recovery.fencedTerm = raft.term
  raft.effects.push({ type: 'recovered' })
}

export function onQuarantine<Entry extends RaftEntry>(
  raft: Raft<Entry>,
  from: ReplicaId,
  message: Quarantine,
): void {
  const { recovery, log } = raft
  if (!recovery.tailKnown || !isFromOwnLeader(raft, from, message)) return
  // Ignore a duplicate: this replica has already passed a fence in this term.
  if (recovery.fencedTerm === raft.term) return
  raft.probe.reached('raft.tail-unknown')
  recovery.tailKnown = false
  const reason = `leader ${from} has an ack of index ${message.index}, the log ends at ${log.lastIndex}`
  raft.effects.push({ type: 'tail-unknown', reason })
}
