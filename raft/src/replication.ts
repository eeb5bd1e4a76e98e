// Replicates a leader's entries to its peers, and commits them once a quorum has them on disk.
// Entries that are no longer in memory are read back through the host. New entries come from
// `propose` in leader.ts, and follower.ts handles them on each peer.
import { beatSoon } from './beat.ts'
import { noteRestart, noteTail, passFences } from './fence.ts'
import { pointOf } from './log.ts'
import { send } from './persist.ts'
import type { Progress } from './progress.ts'
import { quorumOver } from './quorum.ts'
import type { Leadership, Raft } from './raft.ts'
import { startServing } from './read-index.ts'
import { settleConfiguration } from './reconfigure.ts'
import { cleanIndex } from './recovery.ts'
import { commitUpTo } from './role.ts'
import {
  continueWithChunk,
  onChunkReply,
  resumeSnapshot,
  startSnapshot,
} from './snapshot-sender.ts'
import { continueTransfer } from './transfer.ts'
import type {
  AppendReply,
  HeartbeatReply,
  LogPoint,
  RaftEntry,
  RaftInput,
  ReplicaId,
  SnapshotReply,
} from './types.ts'

type InputOf<Entry extends RaftEntry, Type> = Extract<RaftInput<Entry>, { type: Type }>

function progressOf(leadership: Leadership, peer: ReplicaId): Progress | undefined {
  for (const progress of leadership.progress) if (progress.id === peer) return progress
  return undefined
}

/**
 * Sends as many appends as the peer's in-flight limits allow. In state `probe`, it sends one
 * append, even if there are no entries to put in it.
 */
export function sendAppends<Entry extends RaftEntry>(raft: Raft<Entry>, progress: Progress): void {
  const { log, options } = raft
  while (progress.maySend(options)) {
    if (progress.state === 'replicate' && progress.next > log.lastIndex) return
    if (progress.next <= log.base.index) {
      readEntries(raft, progress)
      return
    }
    const previous = log.pointAt(progress.next - 1) as LogPoint
    const isSmall = raft.probe.provoke('raft.append-one-entry')
    const bytesMax = isSmall ? 1 : progress.roomBytes(options)
    sendAppend(raft, progress, previous, log.from(progress.next, bytesMax))
  }
}

function sendAppend<Entry extends RaftEntry>(
  raft: Raft<Entry>,
  progress: Progress,
  previous: LogPoint,
  entries: readonly Entry[],
): void {
  const { term, log } = raft
  let sizeBytes = 0
  for (const entry of entries) sizeBytes += entry.sizeBytes
  send(raft, progress.id, { type: 'append', term, previous, entries, commit: log.commit })
  progress.sent(previous.index + entries.length, sizeBytes, raft.nowMs)
}

/**
 * Asks the host to read entries that the peer needs and that are no longer in memory. The request
 * is not repeated until it is answered or has timed out.
 */
function readEntries<Entry extends RaftEntry>(raft: Raft<Entry>, progress: Progress): void {
  if (raft.nowMs < progress.readAgainMs) return
  if (progress.inflightBytes >= Math.max(progress.readBackWindowBytes, raft.options.appendBytesMax))
    return
  raft.probe.reached('raft.entries-read-back')
  progress.readingFrom = progress.next
  progress.readAgainMs = raft.nowMs + raft.options.electionTimeoutMaxMs
  raft.effects.push({
    type: 'read-entries',
    to: progress.id,
    fromIndex: progress.next,
    bytesMax: progress.roomBytes(raft.options),
  })
}

/** Handles entries that the host read back. They are sent only if the peer still needs them. */
export function onEntriesRead<Entry extends RaftEntry>(
  raft: Raft<Entry>,
  input: InputOf<Entry, 'entries-read'>,
): void {
  const { leadership } = raft
  const progress = leadership === undefined ? undefined : progressOf(leadership, input.to)
  const fromIndex = input.previous.index + 1
  if (progress === undefined || progress.readingFrom !== fromIndex) return
  progress.readingFrom = 0
  // Drop entries above the base: the in-memory log may have changed since they were read.
  const { base } = raft.log
  const entries = input.entries.filter((entry) => entry.index <= base.index)
  const isWanted = progress.next === fromIndex && progress.next <= base.index
  if (isWanted && entries[0]?.index !== fromIndex) {
    progress.readAgainMs = raft.nowMs + raft.options.heartbeatMs
    return
  }
  progress.readAgainMs = 0
  if (isWanted && progress.maySend(raft.options)) {
    sendAppend(raft, progress, input.previous, entries)
    progress.lastRead = pointOf(entries.at(-1) as Entry)
  }
  sendAppends(raft, progress)
}

/** Starts a snapshot transfer if the peer still needs the entries that the host has deleted. */
export function onEntriesGone<Entry extends RaftEntry>(raft: Raft<Entry>, peer: ReplicaId): void {
  const { leadership, log } = raft
  const progress = leadership === undefined ? undefined : progressOf(leadership, peer)
  if (progress === undefined || progress.readingFrom === 0) return
  const isWanted = progress.next === progress.readingFrom && progress.next <= log.base.index
  progress.readingFrom = 0
  progress.readAgainMs = 0
  if (isWanted) startSnapshot(raft, progress)
  else sendAppends(raft, progress)
}

export function onSnapshotRead<Entry extends RaftEntry>(
  raft: Raft<Entry>,
  input: InputOf<Entry, 'snapshot-read'>,
): void {
  const { leadership } = raft
  const progress = leadership === undefined ? undefined : progressOf(leadership, input.to)
  if (progress !== undefined) continueWithChunk(raft, progress, input)
}

export function onSnapshotReply<Entry extends RaftEntry>(
  raft: Raft<Entry>,
  from: ReplicaId,
  message: SnapshotReply,
): void {
  const progress = hear(raft, from, message)
  if (progress !== undefined) onChunkReply(raft, progress, message)
}

/**
 * Records that a peer replied. Returns undefined if the rest of the reply must be ignored. Boot ids
 * are unordered, so a different one may come from a restart or from a late reply of an old process.
 * It is accepted once it confirms a later heartbeat, which only a running process can do.
 */
export function hear<Entry extends RaftEntry>(
  raft: Raft<Entry>,
  from: ReplicaId,
  reply: AppendReply | HeartbeatReply | SnapshotReply,
): Progress | undefined {
  const { leadership } = raft
  const progress = leadership === undefined ? undefined : progressOf(leadership, from)
  if (leadership === undefined || progress === undefined) return undefined
  const isRecovering = reply.type !== 'snapshot-reply' && reply.recovering
  if (progress.fence === undefined && !isRecovering) progress.heardMs = raft.nowMs
  if (progress.session === 0) progress.session = reply.session
  if (progress.session === reply.session) return heard(raft, leadership, progress, reply)
  if (progress.unprovenSession !== reply.session) {
    raft.probe.reached('raft.session-unproven')
    progress.unprovenSession = reply.session
    progress.provingPosition = ++leadership.reads.position
    beatSoon(raft, leadership)
    return undefined
  }
  if (reply.type !== 'heartbeat-reply' || reply.read < progress.provingPosition) return undefined
  raft.probe.reached('raft.session-proven')
  progress.restarted(reply.session, reply.extent.index)
  noteRestart(raft, progress, reply)
  return heard(raft, leadership, progress, reply)
}

function heard<Entry extends RaftEntry>(
  raft: Raft<Entry>,
  leadership: Leadership,
  progress: Progress,
  reply: AppendReply | HeartbeatReply | SnapshotReply,
): Progress | undefined {
  const saysTail = reply.type !== 'snapshot-reply'
  if (saysTail) progress.isReplaying = reply.replaying === true
  if (saysTail && noteTail(raft, leadership, progress, reply)) advanceCommit(raft, leadership)
  return raft.leadership === leadership ? progress : undefined
}

export function onAppendReply<Entry extends RaftEntry>(
  raft: Raft<Entry>,
  from: ReplicaId,
  message: AppendReply,
): void {
  const { leadership, log } = raft
  const progress = hear(raft, from, message)
  if (leadership === undefined || progress === undefined) return
  if (!message.success) {
    const isNews = progress.refused(message.rejected, agreedIndex(raft, message))
    if (!isNews) raft.probe.reached('raft.late-refusal-ignored')
  } else if (
    message.reached <= log.lastIndex &&
    progress.acked(message.match, message.reached, raft.nowMs)
  ) {
    advanceCommit(raft, leadership)
    if (raft.leadership !== leadership) return
    continueTransfer(raft, leadership, progress)
    if (progress.state === 'replicate' && raft.probe.provoke('raft.window-given-up')) {
      progress.probeFrom(progress.reached + 1)
    }
  }
  sendAppends(raft, progress)
}

/**
 * Returns the highest index at which the peer's log may match this one, based on the hint (`match`
 * and `hintTerm`) in its rejection.
 */
function agreedIndex<Entry extends RaftEntry>(raft: Raft<Entry>, reply: AppendReply): number {
  const { log } = raft
  if (reply.match <= log.base.index) return reply.match
  return log.lastAtMost(reply.match, reply.hintTerm, log.base.index)
}

/**
 * Recovers from lost appends, on each heartbeat reply. In state `probe`, it resends the append. If
 * appends in flight are not being acknowledged, it sends an empty append to learn how far the
 * peer's log reaches. It does the same while the peer has unreadable entries, because the
 * acknowledgement of their repair may have been lost.
 */
export function resumeAppends<Entry extends RaftEntry>(
  raft: Raft<Entry>,
  progress: Progress,
): void {
  const isStill = raft.nowMs - progress.movedMs >= raft.options.heartbeatMs
  if (isStill && progress.state === 'probe') progress.paused = false
  const isUnreadable = progress.state === 'replicate' && progress.match < progress.reached
  if (isStill && (progress.inflightMessages > 0 || isUnreadable)) {
    progress.movedMs = raft.nowMs
    // Probing would repeat whole appends. On a link that is only slow, the copies would then delay the next append
    // even more, and catching up would never end.
    const { lastRead, next } = progress
    const previous = lastRead?.index === next - 1 ? lastRead : raft.log.pointAt(next - 1)
    if (previous === undefined) progress.probeFrom(progress.reached + 1)
    else {
      const { term, log } = raft
      send(raft, progress.id, { type: 'append', term, previous, entries: [], commit: log.commit })
    }
  }
  if (progress.state === 'snapshot') resumeSnapshot(raft, progress)
  else sendAppends(raft, progress)
}

function matchOf(progress: Progress): number {
  return progress.fence === undefined ? progress.match : 0
}

/**
 * Commits the entries that a majority has on disk. The leader counts its own log only as far as it
 * is synced and readable. An entry of an earlier term is committed only together with a later entry
 * of the current term (paper 5.4.2, figure 8).
 */
export function advanceCommit<Entry extends RaftEntry>(
  raft: Raft<Entry>,
  leadership: Leadership,
): void {
  const { log } = raft
  passFences(raft, leadership)
  const index = quorumOver(leadership.quorums, cleanIndex(raft), matchOf, leadership.scratch)
  const isOld = index > log.commit && log.termAt(index) !== raft.term
  if (isOld) raft.probe.reached('raft.old-term-not-counted')
  if (index <= log.commit || log.termAt(index) !== raft.term) return
  commitUpTo(raft, index)
  if (!leadership.serving) startServing(raft, leadership)
  settleConfiguration(raft, leadership)
}
