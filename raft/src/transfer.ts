// Implements leadership transfer (thesis 3.10): the leader brings one voter up to date, and then
// tells it to campaign at once. The host must not propose entries meanwhile (see
// `inspectRaft().transferring`). The transfer is abandoned if this replica still leads after one
// election timeout.
import { beatSoon } from './beat.ts'
import { send } from './persist.ts'
import type { Progress } from './progress.ts'
import type { Leadership, Raft } from './raft.ts'
import type { RaftEntry, ReplicaId } from './types.ts'

/**
 * Returns the best successor: the responsive voter that has replicated the most entries. Voters
 * that are leaving the configuration, may have lost entries or are replaying are not considered.
 */
export function mostAdvanced<Entry extends RaftEntry>(
  raft: Raft<Entry>,
  leadership: Leadership,
): Progress | undefined {
  let best: Progress | undefined
  for (const progress of leadership.quorums.incoming.peers) {
    const isHeard =
      progress.isVouched || raft.nowMs - progress.heardMs < raft.options.electionTimeoutMinMs
    if (progress.isReplaying) continue
    if (
      isHeard &&
      progress.fence === undefined &&
      (best === undefined || progress.match > best.match)
    )
      best = progress
  }
  return best
}

/**
 * Starts a leadership transfer to the voter `to`, or to the most up-to-date voter if `to` is 0. It
 * replaces any transfer to a different voter. It does nothing if the voter is replaying its log.
 */
export function onTransfer<Entry extends RaftEntry>(raft: Raft<Entry>, to: ReplicaId): void {
  const { leadership } = raft
  if (leadership === undefined) return
  const target =
    to === 0
      ? mostAdvanced(raft, leadership)
      : leadership.quorums.incoming.peers.find((progress) => progress.id === to)
  if (target === undefined || target.id === leadership.transfer?.to) return
  if (target.isReplaying) return
  const deadlineMs = raft.nowMs + raft.options.electionTimeoutMaxMs
  leadership.transfer = { to: target.id, deadlineMs }
  beatSoon(raft, leadership)
  continueTransfer(raft, leadership, target)
}

/** Sends `timeout-now` if the target has caught up. Each heartbeat repeats it in case of loss. */
export function continueTransfer<Entry extends RaftEntry>(
  raft: Raft<Entry>,
  leadership: Leadership,
  progress: Progress,
): void {
  if (leadership.transfer?.to !== progress.id || progress.match !== raft.log.lastIndex) return
  send(raft, progress.id, { type: 'timeout-now', term: raft.term })
}

export function expireTransfer<Entry extends RaftEntry>(
  raft: Raft<Entry>,
  leadership: Leadership,
): void {
  if (leadership.transfer === undefined || raft.nowMs < leadership.transfer.deadlineMs) return
  raft.probe.reached('raft.transfer-expired')
  leadership.transfer = undefined
}
