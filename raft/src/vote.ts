// Answers vote requests, in the same way in every role (paper 5.2 and 5.4.1, thesis 4.2.3 and 9.6).
// A pre-vote changes no state. A vote is written to disk before the reply is sent. Unlike in the
// paper, a replica also votes for candidates outside its own configuration, because that
// configuration may be out of date. candidate.ts is the candidate's side.
import { persistHardState, sendReply } from './persist.ts'
import type { Raft } from './raft.ts'
import { becomeFollower, isInContact } from './role.ts'
import type { RaftEntry, ReplicaId, VoteRequest } from './types.ts'

function reply<Entry extends RaftEntry>(
  raft: Raft<Entry>,
  to: ReplicaId,
  request: VoteRequest,
  granted: boolean,
): void {
  sendReply(raft, to, {
    type: 'vote-reply',
    pre: request.pre,
    term: request.pre && granted ? request.term : raft.term,
    granted,
    session: raft.options.session,
  })
}

export function onVoteRequest<Entry extends RaftEntry>(
  raft: Raft<Entry>,
  from: ReplicaId,
  request: VoteRequest,
): void {
  const isOld = request.pre ? request.term <= raft.term : request.term < raft.term
  if (isOld) {
    reply(raft, from, request, false)
  } else if (request.pre) {
    reply(raft, from, request, wouldVote(raft, from, request))
  } else if (request.term > raft.term && isInContact(raft) && !request.transfer) {
    // A leader is alive, so ignore the request and its term. A cut-off leader steps down itself.
    raft.probe.reached('raft.vote-refused-in-contact')
  } else {
    if (request.term > raft.term) becomeFollower(raft, request.term, 0)
    reply(raft, from, request, vote(raft, from, request))
  }
}

/** Decides a pre-vote. Returns true if this replica would vote for the candidate in a real election now. */
function wouldVote<Entry extends RaftEntry>(
  raft: Raft<Entry>,
  from: ReplicaId,
  request: VoteRequest,
): boolean {
  // A replica that may have lost acked entries cannot judge who is up to date (recovery.ts).
  if (!raft.recovery.tailKnown) return false
  if (isInContact(raft) || !raft.log.isUpToDate(request.lastIndex, request.lastTerm)) return false
  if (isRivalToWaitFor(raft, from, request)) {
    raft.probe.reached('raft.rival-waited-for')
    return false
  }
  return !raft.probe.provoke('raft.pre-vote-refused')
}

/**
 * Breaks ties between replicas that notice a dead leader together, which would otherwise grant each
 * other's pre-vote and then split the vote. A pre-candidate refuses a rival with an equal log and a
 * lower id, unless that rival has already refused it. It does so for only one heartbeat interval,
 * so that the rival still wins if it alone can reach a majority.
 */
function isRivalToWaitFor<Entry extends RaftEntry>(
  raft: Raft<Entry>,
  from: ReplicaId,
  request: VoteRequest,
): boolean {
  const { candidacy, log, options } = raft
  if (raft.role !== 'pre-candidate' || candidacy === undefined) return false
  const isEqual = request.lastIndex === log.lastIndex && request.lastTerm === log.lastTerm
  const isFresh = raft.nowMs - candidacy.startedMs < options.heartbeatMs
  const hasRefused = candidacy.votes.get(from) === false
  return isEqual && isFresh && !hasRefused && options.id > from
}

function vote<Entry extends RaftEntry>(
  raft: Raft<Entry>,
  from: ReplicaId,
  request: VoteRequest,
): boolean {
  if (!raft.recovery.tailKnown) return false
  if (!raft.log.isUpToDate(request.lastIndex, request.lastTerm)) return false
  // The logs are compared first, because a candidate that has lost its data may ask again in the same term.
  if (raft.votedFor === from) return true
  if (raft.votedFor !== 0 || raft.leader !== 0) return false
  raft.votedFor = from
  raft.recovery.round = undefined
  persistHardState(raft)
  raft.electionDeadlineMs = raft.nowMs + raft.electionTimeoutMs
  return true
}
