// The entry point of the core: `step` takes an input and returns effects. This file applies the
// term rules that hold in every role (paper 5.1), and dispatches to follower.ts, candidate.ts,
// leader.ts or vote.ts.
import { announce, onVoteReply } from './candidate.ts'
import { onHoles, onRepaired } from './damage.ts'
import { onFencePassed, onQuarantine } from './fence.ts'
import {
  onAppend,
  onCampaign,
  onElectionTick,
  onHeartbeat,
  onLeaderConnectionLost,
  onTimeoutNow,
  refuseOldLeader,
} from './follower.ts'
import { leaderDeadlineMs, onHeartbeatReply, onLeaderTick, onRead, propose } from './leader.ts'
import { onStored } from './persist.ts'
import { isElectable, type Raft } from './raft.ts'
import {
  advanceCommit,
  onAppendReply,
  onEntriesGone,
  onEntriesRead,
  onSnapshotRead,
  onSnapshotReply,
} from './replication.ts'
import { onLiveness, wakeIfNeeded } from './rest.ts'
import { becomeFollower } from './role.ts'
import { onHoleReply, onHoleRequest, onLost, resumeRound } from './round.ts'
import { shortList } from './short-list.ts'
import { onInstall, onSnapshot } from './snapshot-receiver.ts'
import { onTransfer } from './transfer.ts'
import type {
  AppendRequest,
  Heartbeat,
  HoleRequest,
  RaftEffect,
  RaftEntry,
  RaftInput,
  RaftMessage,
  ReplicaId,
  SnapshotChunk,
  TimeoutNow,
  VoteRequest,
} from './types.ts'
import { onVoteRequest } from './vote.ts'

/**
 * Applies one input, such as a message, a tick or a proposal, to the replica. Returns the effects
 * that the host must carry out, in order. `nowMs` is the current time on a monotonic clock.
 *
 * Throws only if the host breaks the rules of `RaftInput`, for example by proposing on a follower.
 * After a `halt` effect, every call returns no effects.
 */
export function step<Entry extends RaftEntry>(
  raft: Raft<Entry>,
  input: RaftInput<Entry>,
  nowMs: number,
): RaftEffect<Entry>[] {
  const effects = shortList<RaftEffect<Entry>>()
  if (raft.halted) return effects
  raft.effects = effects
  raft.persists.open = undefined
  if (nowMs > raft.nowMs) raft.nowMs = nowMs
  dispatch(raft, input)
  wakeIfNeeded(raft)
  return effects
}

/** Returns the time at which the host must pass the next `tick`, or Infinity if none is due. */
export function deadlineMs<Entry extends RaftEntry>(raft: Raft<Entry>): number {
  if (raft.halted) return Infinity
  if (raft.leadership !== undefined) return leaderDeadlineMs(raft.leadership)
  if (raft.isLeaderVouched) return Infinity
  // A replica that cannot campaign needs no timer.
  return isElectable(raft) ? raft.electionDeadlineMs : Infinity
}

function dispatch<Entry extends RaftEntry>(raft: Raft<Entry>, input: RaftInput<Entry>): void {
  switch (input.type) {
    case 'tick':
      if (raft.leadership === undefined) onElectionTick(raft)
      else onLeaderTick(raft, raft.leadership, input.graceMs ?? 0)
      break
    case 'message':
      onMessage(raft, input.from, input.message)
      break
    case 'propose':
      propose(raft, input.entries)
      break
    case 'stored':
      onStored(raft, input.id)
      if (raft.candidacy !== undefined) announce(raft, raft.candidacy)
      else if (raft.leadership !== undefined) advanceCommit(raft, raft.leadership)
      else resumeRound(raft)
      break
    case 'read':
      onRead(raft, input.readId)
      break
    case 'transfer':
      onTransfer(raft, input.to)
      break
    case 'leader-connection-lost':
      onLeaderConnectionLost(raft, input.leader)
      break
    case 'liveness':
      onLiveness(raft, input)
      break
    case 'campaign':
      onCampaign(raft)
      break
    case 'entries-read':
      onEntriesRead(raft, input)
      break
    case 'entries-gone':
      onEntriesGone(raft, input.to)
      break
    case 'snapshot-read':
      onSnapshotRead(raft, input)
      break
    case 'install':
      onInstall(raft, input.snapshot)
      break
    case 'holes':
      onHoles(raft, input.cleanThrough, input.undecided)
      if (raft.leadership !== undefined) advanceCommit(raft, raft.leadership)
      break
    case 'repaired':
      onRepaired(raft, input.entries)
      break
    case 'lost':
      onLost(raft, input.replicas)
      break
    case 'release':
      raft.log.release(input.index)
      break
  }
}

function onMessage<Entry extends RaftEntry>(
  raft: Raft<Entry>,
  from: ReplicaId,
  message: RaftMessage<Entry>,
): void {
  if (from === raft.options.id) return
  if (isReply(message) && !raft.membership.peers.includes(from)) return
  // vote.ts decides whether to adopt a vote request's term, because it must not while a leader is
  // alive.
  if (message.type === 'vote-request') onVoteRequest(raft, from, message)
  else if (message.type === 'hole-request') onHoleRequest(raft, from, message)
  // A granted pre-vote names a future term, which this replica must not adopt yet.
  else if (message.type === 'vote-reply' && message.pre && message.granted) {
    onVoteReply(raft, from, message)
  } else if (message.type === 'hole-reply' && message.pre && message.holding !== 'refused') {
    onHoleReply(raft, from, message)
  } else if (message.term >= raft.term) {
    if (message.term > raft.term) becomeFollower(raft, message.term, isLeaders(message) ? from : 0)
    onMessageOfTerm(raft, from, message)
  } else if (isLeaders(message) && message.type !== 'timeout-now') {
    refuseOldLeader(raft, from, message)
  }
}

/**
 * Returns true if the message is a reply. Replies are accepted only from current members. Requests
 * are accepted from anyone, because a new learner knows no members and a voter's configuration may
 * be old. Leader stickiness and pre-vote keep removed replicas from disrupting the shard.
 */
function isReply<Entry extends RaftEntry>({ type }: RaftMessage<Entry>): boolean {
  return (
    type === 'append-reply' ||
    type === 'heartbeat-reply' ||
    type === 'vote-reply' ||
    type === 'hole-reply' ||
    type === 'snapshot-reply'
  )
}

/** Returns true if the message's type shows that its sender is the leader of the message's term. */
function isLeaders<Entry extends RaftEntry>(
  message: RaftMessage<Entry>,
): message is AppendRequest<Entry> | Heartbeat | SnapshotChunk | TimeoutNow {
  const { type } = message
  return type === 'append' || type === 'heartbeat' || type === 'snapshot' || type === 'timeout-now'
}

function onMessageOfTerm<Entry extends RaftEntry>(
  raft: Raft<Entry>,
  from: ReplicaId,
  message: Exclude<RaftMessage<Entry>, VoteRequest | HoleRequest>,
): void {
  switch (message.type) {
    case 'append':
      onAppend(raft, from, message)
      break
    case 'heartbeat':
      onHeartbeat(raft, from, message)
      break
    case 'timeout-now':
      onTimeoutNow(raft, from)
      break
    case 'snapshot':
      onSnapshot(raft, from, message)
      break
    case 'snapshot-reply':
      onSnapshotReply(raft, from, message)
      break
    case 'vote-reply':
      onVoteReply(raft, from, message)
      break
    case 'append-reply':
      onAppendReply(raft, from, message)
      break
    case 'heartbeat-reply':
      onHeartbeatReply(raft, from, message)
      break
    case 'hole-reply':
      onHoleReply(raft, from, message)
      break
    case 'fence-passed':
      onFencePassed(raft, from, message)
      break
    case 'quarantine':
      onQuarantine(raft, from, message)
      break
  }
}
