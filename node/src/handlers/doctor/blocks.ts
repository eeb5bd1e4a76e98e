// The rules of `quorate doctor` for causes that block records. Some stop a whole group or topic: a pause, no
// members, a blocked event loop, a slow disk or slow replication. Others block only some records: a full window, a
// handler that never returns, or a member that is far slower than the others. A handler may also wait for its
// store, because the database is down, a lock is held or the pool is too small. Such a wait uses no attempt, so it
// never shows as a failure. This file also reports a log that is kept past its retention. The rules are pure
// functions, and findings.ts orders their results.

import type { Finding, MemberDescription } from '@quorate/protocol'
import { refusedSendsStep, unlimited } from '@quorate/protocol/private'
import { retentionOf } from '../../metadata/topic-config.ts'
import { unmovedWords } from '../../partition/delivery/group-report.ts'
import { ifDisksLost, noQuorum } from '../../text/no-quorum.ts'
import { counted, roughDurationText, roughSizeText } from '../../text/units.ts'
import { some } from '../common/page.ts'
import {
  command,
  describeReplicas,
  forwardTo,
  inline,
  park,
  replayParked,
  resume,
} from './commands.ts'
import { type Facts, type GroupFacts, rounded } from './facts.ts'
import { afterParking, failuresHaveStopped, noneSucceeds } from './failures.ts'
import { partitionsOnFullDisks } from './refusals.ts'
import { most } from './summary.ts'
import { thresholds } from './thresholds.ts'
import { behind, errorClause, finding, idOf, placeOf, type Words } from './verdicts.ts'

export function paused({ group, memberCount, handlers }: GroupFacts): Finding | undefined {
  if (group.paused) {
    const words = { cause: 'the group is paused', advice: 'resume the group' }
    return finding('paused', { ...words, run: [resume(group.name)] })
  }
  if (memberCount === 0 || handlers > 0) return undefined
  return finding('paused', {
    cause: 'all members of the group have paused themselves, or are closing',
    advice: 'find out why the program does not call consumer.resume()',
    look: command('group describe', group.name, { '--members': true }),
  })
}

export function noMember({ group, memberCount, sums, progress }: GroupFacts): Finding | undefined {
  if (memberCount > 0 || sums.lag === 0) return undefined
  const advice =
    progress.crashed.length > 0
      ? 'a member stopped while it was handling a record; find out why, and restart it'
      : `start a consumer; if the group is no longer needed, remove it with ${inline(command('group rm', group.name))}`
  return finding('no-member', {
    cause: `the group has ${counted(sums.lag, 'record')} to handle, but no member is connected`,
    advice,
    look: command('group describe', group.name),
  })
}

export function loopBlocked({ group, members, silent, nowMs }: GroupFacts): Finding | undefined {
  const isSilent = ({ silentMs = 0 }: MemberDescription): boolean => silentMs >= thresholds.silentMs
  const isLate = ({ loop }: MemberDescription): boolean =>
    (loop?.delayMs ?? 0) >= thresholds.loopDelayMs
  const mute = members.find(isSilent) ?? silent
  const late = members.find(isLate)
  const look = command('group stacks', group.name)
  if (mute !== undefined) {
    return finding('event-loop-blocked', {
      cause: `${mute.process} is connected but has been silent for ${roughDurationText(mute.silentMs!)}: its event loop is blocked, or the process is frozen or cut off from the network`,
      advice:
        'restart the process; with diagnostics: true, it prints the blocking line to standard error',
      look,
    })
  }
  if (late === undefined) return undefined
  const { delayMs, blocked } = late.loop!
  const where = blocked && nowMs - blocked.timestampMs < 60_000 ? placeOf(blocked.stack) : ''
  return finding('event-loop-blocked', {
    cause: `the event loop of ${late.process} was blocked for ${roughDurationText(delayMs)} or more${where}`,
    advice: `move long computations to a worker thread${where ? '' : '; set diagnostics: true to find the blocking line'}`,
    look,
  })
}

export function diskSlow({ disk }: Facts): Finding | undefined {
  if (disk === undefined || disk.diskMs < thresholds.diskMs) return undefined
  return finding('disk-slow', {
    cause: `a write with fsync on ${disk.node} takes ${roughDurationText(disk.diskMs)}`,
    advice: `check the disk of ${disk.node}, and what else is using it`,
    look: command('cluster status'),
  })
}

export function replicationSlow(facts: Facts): Finding | undefined {
  const { topic, leaderless, slowest } = facts
  // `disksFull` reports these partitions, and neither the network nor an election is to blame for them.
  const onFullDisks = partitionsOnFullDisks(facts)
  const unexplained = leaderless.filter((partition) => !onFullDisks.includes(partition))
  if (unexplained.length > 0)
    return finding('replication-slow', leaderlessWords({ ...facts, leaderless: unexplained }))
  if (slowest === undefined || slowest.commitMs < thresholds.commitMs) return undefined
  if (onFullDisks.includes(slowest.partition)) return undefined
  return finding('replication-slow', {
    cause: `a commit in partition ${slowest.partition} takes ${roughDurationText(slowest.commitMs)}`,
    advice:
      'check the network between the nodes and the load on them, because every send and acknowledgement waits for a commit',
    look: describeReplicas(topic.name),
  })
}

function leaderlessWords(facts: Facts): Words {
  const { topic, leaderless, unanswered, askedNode, away, hasQuorum } = facts
  const cause = `no leader answers for ${leaderless.length === 1 ? 'partition' : 'partitions'} ${some(leaderless)}`
  const look = command('cluster status')
  if (!hasQuorum) {
    const missing = noQuorum(askedNode, away)
    return { cause: `${cause}; ${missing.cause}`, advice: missing.advice }
  }
  if (unanswered > 0) {
    const advice = `check the ${counted(unanswered, 'node')} that did not answer; a node that is up but silent is frozen, cut off, or running an older version`
    return { cause, advice, look }
  }
  const replicas = leaderless.flatMap((partition) => topic.partitions[partition]!.replicas)
  const needed = away.filter((node) => replicas.some(({ nodeId }) => nodeId === node))
  const advice =
    needed.length > 0
      ? `a partition needs more than half of its replicas, and ${askedNode} cannot reach ${some(needed)}: start the nodes that are down, or repair the network; ${ifDisksLost}`
      : 'the replicas are reachable, so an election may be in progress; if this persists, check the state of each replica'
  return { cause, advice, look: needed.length > 0 ? look : describeReplicas(topic.name) }
}

export function retentionHeld(facts: GroupFacts): Finding | undefined {
  const { group, topic, sums, ageMs = 0 } = facts
  if (sums.heldBytes === 0) return undefined
  const { retentionMs } = retentionOf(topic.config)
  const isByAge = retentionMs >= 0 && ageMs > retentionMs
  const { parkedHolding, parkedHeldBytes } = facts.progress.counts
  // Blame parked records if they keep at least half of the log that is past its retention. Older nodes do not report
  // `parkedHeldBytes`, so also blame them if the group has parked records and no lag.
  const isByParked = 2 * parkedHeldBytes >= sums.heldBytes || (sums.lag === 0 && sums.parked > 0)
  const held = `${roughSizeText((isByParked && parkedHeldBytes) || sums.heldBytes)} of log past its retention`
  if (isByParked) {
    const holding = parkedHolding || sums.parked
    const cause = `${counted(holding, 'parked record')} ${holding === 1 ? 'keeps' : 'keep'} ${held}`
    const advice = `replay them, or discard them with ${inline(command('park drop', group.name, { '--topic': topic.name, '--all': true }))}`
    if (holding === sums.parked)
      return finding('retention-held', { cause, advice, run: [replayParked(facts)] })
    return finding('retention-held', {
      cause,
      advice:
        'replay or drop the oldest records that you parked; records that were parked because of a replaced filter do not delay retention',
      look: command('park ls', group.name),
    })
  }
  // A group that joins during a pass of compaction keeps the segments that the pass has covered. Forwarding would take
  // keys out of the table that the group is loading.
  if (topic.config.cleanupPolicy === 'compact') {
    return finding('retention-held', {
      cause: `unsettled records keep ${roughSizeText(sums.heldBytes)} of log that compaction would delete`,
      advice: 'let the group catch up, or remove it if you no longer need it',
      look: command('group describe', group.name),
    })
  }
  const ageSeconds = isByAge ? Math.floor(retentionMs / 1000) : undefined
  return finding('retention-held', {
    cause: `unsettled records keep ${held}`,
    advice:
      'forward them to a separate topic with unlimited retention, so that the old log can be deleted',
    run: forwardTo(facts, 'held', { retentionMs: unlimited }, ageSeconds),
  })
}

const memberAdvice =
  'check that process, its machine and its connections; if you stop it, the other members take over its records'

export function windowFull(facts: GroupFacts): Finding | undefined {
  const { group, stopped, sums, progress, worst, ageMs = 0 } = facts
  if (stopped === undefined) return undefined
  const why = stopped.why.replace(/^window-full: /, '')
  const cause = `partition ${stopped.partition} delivers no new records to the group: ${why}`
  const look = command('group describe', group.name, { '--inflight': true, '--sort': 'age' })
  if (why.includes(unmovedWords)) {
    const advice = `if the dead-letter queue is full (the limit deadLetterBytesMax), make room with ${inline(command('dlq replay', group.name))} or ${inline(command('dlq rm', group.name, { '--all': true }))}, and lower its retention; otherwise check that it has a leader and disk space`
    return finding('window-full', { cause, advice, look: command('cluster status') })
  }
  const isOver = failuresHaveStopped(facts) && progress.nextAttemptMs < thresholds.longBackoffMs
  // Failing keys give up their room in a full window, so it is the running handlers that such a group waits for.
  if (sums.failing === 0 || isOver || why.includes('windowRecordsMax'))
    return finding('window-full', {
      cause,
      advice: 'delivery continues when these records are settled',
      look,
    })
  const failed = `${cause}${errorClause(worst?.error)}`
  if (noneSucceeds(facts)) {
    const advice = 'no record succeeds, so fix the handler or what it depends on first'
    return finding('window-full', { cause: failed, advice, look })
  }
  if (why.includes('partlySettledPagesMax')) {
    const untilMs = Math.floor(facts.nowMs) - 1000 * Math.floor(ageMs / 2000)
    const advice = `park the older unsettled records to make room; ${afterParking(facts)}`
    return finding('window-full', { cause: failed, advice, run: [park(facts, { untilMs })] })
  }
  if (sums.behindFailing >= sums.failing) {
    const advice = `parking would not help for long, because ${counted(sums.behindFailing, 'record')} of the same keys would be tried next; fix the handler, or restart the consumers with fewer retry attempts, so that failing records become dead letters`
    return finding('window-full', { cause: failed, advice, look })
  }
  return finding('window-full', {
    cause: failed,
    advice: `park the failed records to make room, and repeat that if more fail; ${afterParking(facts)}`,
    run: [park(facts, { attempts: 1 })],
  })
}

export function slowMember({ group, members, sums }: GroupFacts): Finding | undefined {
  const msOf = ({ handler }: MemberDescription): number =>
    handler ? handler.p50Ms / handler.recordsPerCall : 0
  const [slowest, next] = most(
    members.filter(({ handler }) => handler),
    msOf,
  )
  if (!slowest?.running?.length || next === undefined || sums.lag === 0) return undefined
  const { slowMemberFactor, slowMemberMs } = thresholds
  if (msOf(slowest) < Math.max(slowMemberFactor * msOf(next), msOf(next) + slowMemberMs))
    return undefined
  return finding('slow-handler', {
    cause: `the member in ${slowest.process} takes ${roughDurationText(msOf(slowest))} per record, while the others take ${rounded(msOf(next))} ms or less`,
    advice: `unless its records need more work, ${memberAdvice}`,
    look: command('group describe', group.name, { '--members': true }),
  })
}

/**
 * Returns true if the member itself, rather than its records, is the likely reason why handlers hang. That is the case
 * if another member has finished calls, only this member's handlers hang, and either several of them hang or none has
 * ever finished.
 */
function isMemberStuck({ stuck, sums, members }: GroupFacts, member: MemberDescription): boolean {
  const othersWork = members.some((each) => each !== member && each.handler !== undefined)
  const isOnlyOne = stuck.every((each) => each.member === member.member)
  return othersWork && isOnlyOne && (sums.stuckCount > 1 || member.handler === undefined)
}

/** Returns true if hanging is widespread, so parking the affected records would only make handlers hang on others. */
export function manyAreStuck({ sums, handlers, stuck }: GroupFacts): boolean {
  return sums.stuckCount > stuck.length || (sums.stuckCount > 1 && 2 * sums.stuckCount >= handlers)
}

export function stuckHandler(facts: GroupFacts): Finding | undefined {
  const { group, stuck, sums, members } = facts
  const [oldest] = stuck
  if (oldest === undefined) return undefined
  const ids = stuck.map((each) => idOf(facts, each))
  const member = members.find((each) => each.member === oldest.member)
  const running = member?.running?.find(({ id }) => id === ids[0])
  if (running?.step === storeStep) return undefined
  if (running?.step?.startsWith(refusedSendsStep)) {
    return finding('stuck-handler', {
      cause: `the handler of ${ids[0]} is ${running.step}${behind(sums.behindStuck)}`,
      advice: `remove the cause that the error names, for example with \`quorate user grant\`, and the member continues by itself. Only if the message names a wrong topic, run ${inline(park(facts, { ids }))}`,
      look: command('group stacks', group.name),
    })
  }
  if (member?.load?.iterator === 'asking') return neverAcknowledged(facts, ids[0]!, oldest.forMs)
  const aborted = member?.running?.find((each) => each.aborted)
  if (running === undefined && aborted !== undefined) {
    return finding('stuck-handler', {
      cause: `${ids[0]} is waiting for the handler of ${aborted.id}, which is still running although its signal was aborted`,
      advice:
        'pass message.signal to the calls that the handler awaits; an aborted handler is abandoned after 30 s',
      look: command('group stacks', group.name),
    })
  }
  const where =
    running?.step === undefined
      ? member?.startStack && `, in the consumer that was started${placeOf(member.startStack)}`
      : `, in step ${JSON.stringify(running.step)}${placeOf(running.stepStack)}`
  const who = `the handler of ${ids[0]}${member ? ` in ${member.process}` : ''}`
  const others =
    sums.stuckCount > 1 ? `; at least ${sums.stuckCount} handlers are stuck in total` : ''
  const cause = `${who} has been running for ${roughDurationText(oldest.forMs)}${where ?? ''}${behind(sums.behindStuck)}${others}`
  if (facts.handlerMs === undefined) {
    const advice =
      'no call has finished yet, so the handler may just be slow; if it hangs, check what it is waiting for'
    return finding('stuck-handler', { cause, advice, look: command('group stacks', group.name) })
  }
  if (member !== undefined && isMemberStuck(facts, member)) {
    return finding('stuck-handler', {
      cause: `${cause}; the other members are not affected`,
      advice: memberAdvice,
      look: command('group stacks', group.name),
    })
  }
  if (manyAreStuck(facts)) {
    const advice =
      'the handlers are probably waiting for the same resource, such as a database or a connection pool. Check that it responds, and that every path through the handler releases what it acquires'
    return finding('stuck-handler', { cause, advice, look: command('group stacks', group.name) })
  }
  return finding('stuck-handler', {
    cause,
    advice:
      'if the handler hangs, park the record; this aborts message.signal and unblocks the key within 30 s',
    run: [park(facts, { ids })],
  })
}

function neverAcknowledged({ group, sums }: GroupFacts, id: string, forMs: number): Finding {
  const others =
    sums.stuckCount > 1 ? `; at least ${sums.stuckCount} records are stuck in total` : ''
  return finding('stuck-handler', {
    cause: `a loop took ${id} ${roughDurationText(forMs)} ago and is asking for the next message without having acknowledged or failed it${behind(sums.behindStuck)}${others}`,
    advice: 'call message.ack() or message.fail() on every path through the loop',
    look: command('group stacks', group.name),
  })
}

/**
 * The activity description that a client reports while a handler waits for its store (the user's database). Older
 * clients report nothing else about such a wait.
 */
const storeStep = 'waiting for a connection or a lock of its store'

const poolAdvice =
  'give the pool a connection for each handler, and look for long transactions that hold connections or locks. Higher concurrency will not help, and SQLite runs only one transaction at a time'

function longestWaitMs({ load, running = [] }: MemberDescription): number {
  return load?.store?.longestMs ?? running.find(({ step }) => step === storeStep)?.runningMs ?? 0
}

/** Reports a store (the user's database) that is failing, or that has kept a handler waiting for a long time. */
export function storeStalled({ group, members, sums }: GroupFacts): Finding | undefined {
  if (sums.leased === 0) return undefined
  const look = command('group stacks', group.name)
  const refused = members.find(({ load }) => load?.store?.error !== undefined)
  const [member] = refused ? [refused] : most(members, longestWaitMs)
  const leastMs = refused ? thresholds.quietMs / 2 : thresholds.storeWaitMs
  if (member === undefined || longestWaitMs(member) < leastMs) return undefined
  const waited = `a handler in ${member.process} has waited ${roughDurationText(longestWaitMs(member))}`
  if (refused) {
    return finding('waiting-for-store', {
      cause: `${waited} for its store, which is failing${errorClause(refused.load?.store?.error)}`,
      advice:
        'fix the cause of this error, such as a database that is down or a pool without free connections. The handlers then continue by themselves, and waiting does not use up attempts',
      look,
    })
  }
  return finding('waiting-for-store', {
    cause: `${waited} for a connection or a lock of its store`,
    advice: `check that the database responds; ${poolAdvice}`,
    look,
  })
}

/** Reports that the store is the bottleneck: it works, but handlers spend much of their time waiting for it. */
export function storeLimit({ group, members }: GroupFacts): Finding | undefined {
  const waitingOf = ({ load }: MemberDescription): number => load?.store?.waiting ?? 0
  const [member] = most(members, waitingOf)
  if (!member?.load?.store?.longestMs || member.concurrency === 1) return undefined
  const waiting = waitingOf(member)
  // A pool that is too small keeps at least one handler waiting nearly all the time.
  if (waiting < Math.max(thresholds.busyShare, thresholds.storeShare * member.load.busy))
    return undefined
  return finding('waiting-for-store', {
    cause: `on average ${rounded(waiting)} of ${counted(member.concurrency, 'handler')} in ${member.process} are waiting for a connection or a lock of the store`,
    advice: `${poolAdvice}. If the pool is large enough, the database itself is slow`,
    look: command('group stacks', group.name),
  })
}
