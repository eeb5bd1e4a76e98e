// Turns the facts about a group (facts.ts) into a diagnosis. It runs every rule and sorts the findings, most
// important first. Causes that stop the whole group come first. Causes that block only some records come before a
// lack of handlers if they account for more of the backlog. A group that has lag and acknowledges nothing is never
// healthy, and neither is a topic that refuses sends.
//
// This file also has the rules for a group without a backlog: records expire, members disagree on settings, records
// wait for a delay or a retry, or all is well. The verdict `healthy` still mentions records that were never
// handled. All functions here are pure.

import type { Diagnosis, Finding, Scale } from '@quorate/protocol'
import { kafkaTopicName } from '@quorate/protocol/private'
import type { Obstacle } from '../../partition/service/leader-service.ts'
import { counted, roughDurationText } from '../../text/units.ts'
import { disagreementOf } from '../consumers/disagreement.ts'
import {
  diskSlow,
  loopBlocked,
  manyAreStuck,
  noMember,
  paused,
  replicationSlow,
  retentionHeld,
  slowMember,
  storeStalled,
  stuckHandler,
  windowFull,
} from './blocks.ts'
import { bottleneckOf, capacityFindings, noProgress, scaleOf } from './bottleneck.ts'
import { command, inline, replayParked } from './commands.ts'
import {
  busyShareOf,
  catchUpMsOf,
  evidenceOf,
  type Facts,
  flowing,
  type GroupFacts,
  hasBacklog,
  isCatchingUp,
  isExpiring,
  isStalled,
  quietMsOf,
} from './facts.ts'
import {
  crashLoop,
  failuresHaveStopped,
  outage,
  poisonMessage,
  retryClause,
  timeoutAdvice,
} from './failures.ts'
import { changingProtocol, kafkaFindings, partlyCommitted } from './kafka-groups.ts'
import { diskCapReached, produceRateReached } from './quotas.ts'
import { disksFull, intakeRefuses, limitFindings, walBehind } from './refusals.ts'
import { twoReplicas } from './replicas.ts'
import { neverMs } from './summary.ts'
import { thresholds } from './thresholds.ts'
import { errorClause, finding } from './verdicts.ts'

interface Judgement {
  readonly findings: readonly Finding[]
  /**
   * A slow disk or slow replication that does not explain the backlog. It is listed under `also`, never as the verdict.
   */
  readonly remarks?: readonly Finding[]
  readonly scale?: Scale | undefined
}

export function diagnosisOf(facts: Facts): Diagnosis {
  const { topic, group } = facts
  const {
    findings,
    remarks = [],
    scale,
  }: Judgement = group
    ? judge({ ...facts, group })
    : { findings: given(diskSlow(facts), replicationSlow(facts)) }
  // Two replicas are the most that two nodes allow, so there they are only a remark.
  const two = given(twoReplicas(facts))
  // A backlog or a slow disk is often the reason for the other refusals, so only full disks come before them.
  const all = given(
    disksFull(facts),
    ...findings,
    intakeRefuses(facts),
    diskCapReached(facts),
    walBehind(facts),
    ...limitFindings(facts),
    scheduleAhead(facts),
    restoredHalfMessages(facts),
    compactionStopped(facts),
    ...(facts.hasThreeNodes ? two : []),
  )
  const refusal = facts.refusal ?? all.find(({ verdict }) => verdict === 'sends-refused')?.cause
  const [first = delayedOnly(facts) ?? healthy(facts), ...also] = all
  return {
    topic: topic.name,
    ...(group && { group: group.name }),
    ...(group?.protocol && { protocol: group.protocol }),
    ...first,
    also: [
      ...also,
      ...remarks,
      ...given(produceRateReached(facts)),
      ...(facts.hasThreeNodes ? [] : two),
    ],
    evidence: evidenceOf({ ...facts, refusal }),
    ...(scale && { scale }),
  }
}

function judgeKafka(facts: GroupFacts): Judgement {
  const broker = given(replicationSlow(facts), diskSlow(facts))
  if (facts.leaderless.length > 0) return { findings: broker }
  return { findings: kafkaFindings(facts), remarks: broker }
}

function judge(facts: GroupFacts): Judgement {
  if (facts.group.protocol === 'kafka') return judgeKafka(facts)
  const { sums, handlers, leaderless } = facts
  const [blocked, crash] = [loopBlocked(facts), crashLoop(facts)]
  const halts = given(paused(facts), blocked, crash, blocked ? undefined : noMember(facts))
  const noLeader = leaderless.length > 0 ? replicationSlow(facts) : undefined
  const failing = crash ? undefined : outage(facts)
  const general = [...halts, ...given(noLeader, storeStalled(facts), windowFull(facts), failing)]
  const poison = crash || failing ? undefined : poisonMessage(facts)
  // A blocked event loop also stalls the member's handlers, so they are not reported separately.
  const [stuck, slow] = blocked ? [] : [stuckHandler(facts), slowMember(facts)]
  const blocks = sums.behindStuck > sums.behindFailing ? given(stuck, poison) : given(poison, stuck)
  const takeHandlers = stuck !== undefined && (manyAreStuck(facts) || sums.stuckCount >= handlers)
  const isExplained = general.length > 0 || takeHandlers
  const runs = !facts.group.paused && handlers > 0 && leaderless.length === 0
  // Do not advise adding handlers if one member is slow, because that member distorts the mean handler time.
  const capacity = runs ? capacityFindings(facts, isExplained || slow !== undefined) : []
  const heldUp = sums.failing + sums.behindFailing + sums.stuckCount + sums.behindStuck
  const blocksFirst = takeHandlers || heldUp >= flowing(facts)
  const limits = given(...capacity, slow)
  const causes = [...general, ...(blocksFirst ? [...blocks, ...limits] : [...limits, ...blocks])]
  const stall = causes.length === 0 ? stallOf(facts) : undefined
  const broker = given(diskSlow(facts), noLeader ? undefined : replicationSlow(facts))
  const found = [...causes, ...given(stall)]
  const scale = scaleOf(facts, isExplained || slow !== undefined)
  const isBroker =
    broker.length > 0 && hasNoKnownLimit(facts, found[0], scale) && mayWaitForBroker(facts)
  const explained = isBroker
    ? [...broker, ...found.filter(({ verdict }) => verdict !== 'unknown')]
    : found
  const all = [...explained, ...given(recordsExpire(facts), retentionHeld(facts))]
  const calm = all.length > 0 ? all : [awaitingRetry(facts) ?? filterNeverMatches(facts)]
  return {
    findings: given(...calm, settingsConflict(facts)),
    remarks: isBroker ? [] : broker,
    scale,
  }
}

/**
 * Returns true if the group has a problem whose cause is unknown. A `producer-burst` finding says only where the
 * backlog came from, so in that case `scale.limitedBy` decides, unless the group is catching up.
 */
function hasNoKnownLimit(
  facts: GroupFacts,
  first: Finding | undefined,
  scale: Scale | undefined,
): boolean {
  if (first?.verdict !== 'producer-burst') return first?.verdict === 'unknown'
  return scale?.limitedBy === 'unknown' && !isCatchingUp(facts)
}

/**
 * Returns true if slow commits can explain the backlog: the handlers are not saturated, and no stall has lasted longer
 * than a few commits take.
 */
function mayWaitForBroker(facts: GroupFacts): boolean {
  const commitMs = Math.max(facts.slowest?.commitMs ?? 0, facts.disk?.diskMs ?? 0)
  const isLongPause = isStalled(facts) && quietMsOf(facts) > thresholds.stuckFactor * commitMs
  return !isLongPause && busyShareOf(facts) < thresholds.busyShare
}

/** Reports a group that makes no progress, but has too few records to count as a backlog. */
function stallOf(facts: GroupFacts): Finding | undefined {
  const { leased, waiting } = facts.sums
  const ready = flowing(facts)
  if (waiting > 0 && ready + leased === 0) return undefined
  if (isStalled(facts)) return bottleneckOf(facts).finding
  // However slow the handler normally is, report records that have waited `stuckMs` without any acknowledgement.
  const waitLong = facts.sums.lag > leased && quietMsOf(facts) >= thresholds.stuckMs
  return waitLong ? noProgress(facts) : undefined
}

function given(...findings: readonly (Finding | undefined)[]): Finding[] {
  return findings.filter((each) => each !== undefined)
}

function recordsExpire(facts: GroupFacts): Finding | undefined {
  if (!isExpiring(facts)) return undefined
  const { expired, acknowledged } = facts.progress.counts
  return finding('records-expire', {
    cause: `${expired} of the last ${counted(expired + acknowledged, 'record')} expired without being handled`,
    advice: 'if they are still useful after waiting this long, send them with a longer ttl',
    look: command('group describe', facts.group.name),
  })
}

function settingsConflict(facts: GroupFacts): Finding | undefined {
  const { group, sums } = facts
  const disagreement = disagreementOf(group)
  if (disagreement === undefined) return undefined
  const parking = group.protectedFilters
    ? ' Records that match only an earlier filter are parked.'
    : ''
  const replay =
    sums.parked > 0
      ? `; then deliver the parked records with ${inline(replayParked(facts))}, which ignores filters`
      : ''
  return finding('settings-conflict', {
    cause: `${disagreement}${parking} The group has ${counted(sums.parked, 'parked record')}.`,
    advice: `unless a deployment is in progress, give all members the same settings, or use one group for each kind of member${replay}`,
    look: command('group describe', group.name),
  })
}

function awaitingRetry(facts: GroupFacts): Finding | undefined {
  const { group, sums, worst, ageMs = 0 } = facts
  const isLasting = ageMs >= thresholds.ageMs || quietMsOf(facts) >= thresholds.quietMs
  if (sums.waiting === 0 || !isLasting) return undefined
  const behind =
    sums.behindFailing > 0 ? ` and ${counted(sums.behindFailing, 'later record')} blocked` : ''
  const { sinceFailureMs } = facts.progress
  const isOver = failuresHaveStopped(facts) && sinceFailureMs !== neverMs
  const advice = isOver
    ? `no attempt has failed for ${roughDurationText(sinceFailureMs)} and other records succeed, so wait for the retries`
    : (timeoutAdvice(facts, worst?.error) ?? 'if the error is not temporary, fix its cause')
  return finding('scheduled-only', {
    cause: `the group has ${counted(sums.waiting, 'record')} waiting for a retry${behind}${errorClause(worst?.error)}`,
    advice: `${advice}${retryClause(facts)}`,
    look: command('group describe', group.name, { '--inflight': true }),
  })
}

function filterAdvice(facts: GroupFacts): string {
  const { group, sums } = facts
  const parked =
    sums.parked > 0
      ? `, but records that match a protected earlier filter are parked instead. The group has ${counted(sums.parked, 'parked record')}; deliver parked records with ${inline(replayParked(facts))}, which ignores filters`
      : ''
  return `if some of these records are meant for this group, compare the filter ${JSON.stringify(group.filter)} with their headers, and note that case matters. Filtered records are not delivered later${parked}`
}

/** Reports a filter that has never matched, as far as is known. A filter that matches rarely may be intentional. */
function filterNeverMatches(facts: GroupFacts): Finding | undefined {
  const { group, progress, handlerMs, sums } = facts
  const { everFiltered, everAcknowledged } = progress.counts
  const hasMatched = everAcknowledged + sums.leased + sums.failing > 0 || handlerMs !== undefined
  if (group.filter === undefined || hasMatched || everFiltered < thresholds.filteredRecords)
    return undefined
  return finding('unknown', {
    cause: `the filter matched none of the last ${everFiltered} records, so no handler has run; this may or may not be intended`,
    advice: filterAdvice(facts),
    look: command('group describe', group.name),
  })
}

function scheduleAhead({ topic, ahead }: Facts): Finding | undefined {
  if (ahead === undefined) return undefined
  const others =
    ahead.schedules > 1
      ? `; in all, ${counted(ahead.schedules, 'schedule')} are ahead of the clock`
      : ''
  return finding('schedule-ahead', {
    cause: `the schedule ${ahead.id} is ${roughDurationText(ahead.aheadMs)} ahead of the cluster's clock, and writes no tick until the clock catches up${others}`,
    advice:
      'the clock was too far ahead when the schedule last ticked or was set; make sure that the clock is correct, and then cancel each such schedule and set it again',
    look: command('delayed ls', topic.name, { '--id': ahead.id }),
  })
}

function restoredHalfMessages({ restoredHalves = 0 }: Facts): Finding | undefined {
  if (restoredHalves === 0) return undefined
  return finding('restored-half-messages', {
    cause: `${counted(restoredHalves, 'half message')} from a restored backup ${restoredHalves === 1 ? 'is' : 'are'} undecided`,
    advice:
      'a check can commit a restored half message, but only an operator can roll it back; compare each with your database, and then use txn commit or txn rollback',
    look: command('txn ls'),
  })
}

function compactionStopped({ topic, obstacle }: Facts): Finding | undefined {
  if (obstacle === undefined) return undefined
  const { partition, offset, reason } = obstacle
  // Compaction cannot see the keys of a batch that it cannot decode, so no newer record replaces them.
  const isReplaceable = reason !== ('its batch cannot be decoded' satisfies Obstacle['reason'])
  const replace = isReplaceable ? 'send a newer record with its key, or ' : ''
  return finding('compaction-stopped', {
    cause: `compaction of partition ${partition} has stopped at offset ${offset}, because ${reason}`,
    advice: `the partition grows until that record is gone; ${replace}set the cleanup policy compact,delete, so that retention deletes it together with all older records`,
    look: command('topic describe', topic.name),
  })
}

function delayedOnly({ topic, delayed }: Facts): Finding | undefined {
  if (delayed === 0) return undefined
  return finding('scheduled-only', {
    cause: `${counted(delayed, 'delayed record')} or ${delayed === 1 ? 'schedule is' : 'schedules are'} waiting`,
    advice: `nothing to do, unless a schedule is paused by mistake; ${inline(command('schedule ls', topic.name))} shows which schedules are paused`,
  })
}

function healthy(facts: Facts): Finding {
  const { group, sums, deadLetters = 0, progress, memberCount } = facts
  if (facts.topic.name === kafkaTopicName)
    return finding('healthy', {
      cause: `the coordinator of Kafka groups is ${facts.leaders.join(' or ')}`,
      advice: 'nothing to do',
    })
  if (group === undefined)
    return finding('healthy', { cause: 'no group consumes this topic', advice: 'nothing to do' })
  const { filtered, acknowledged, everExpired, everLost } = progress.counts
  const matchesNone = filtered > 0 && acknowledged === 0
  const notes = [
    stateOf({ ...facts, group }),
    memberCount === 0 && 'no member is connected',
    matchesNone && `the filter matched none of the last ${counted(filtered, 'record')}`,
    everExpired > 0 && `${counted(everExpired, 'record')} expired earlier`,
    everLost > 0 && `the group lost ${counted(everLost, 'record')} earlier`,
    deadLetters > 0 && `the group has ${counted(deadLetters, 'dead letter')}`,
    sums.parked > 0 && `the group has ${counted(sums.parked, 'parked record')}`,
  ]
  const replays = [
    ...(deadLetters > 0 ? [command('dlq replay', group.name)] : []),
    ...(sums.parked > 0 ? [replayParked({ ...facts, group })] : []),
  ].map(inline)
  const cause = notes.filter(Boolean).join('; ')
  if (facts.kafkaWaiting) return changingProtocol({ ...facts, group }, 'healthy', cause)
  if (facts.recordsWithoutCommit) return partlyCommitted({ ...facts, group }, cause)
  if (replays.length === 0) {
    const advice = matchesNone ? filterAdvice({ ...facts, group }) : 'nothing to do'
    return finding('healthy', { cause, advice })
  }
  const filterNote =
    sums.parked > 0 && group.protectedFilters
      ? '; a replay ignores filters, so select the parked records of one filter with --header'
      : ''
  return finding('healthy', {
    cause,
    advice: `these records stay unhandled until you run ${replays.join(' and ')}${filterNote}`,
    look: command(deadLetters > 0 ? 'dlq ls' : 'park ls', group.name),
  })
}

function stateOf(facts: GroupFacts): string {
  const { sums, now } = facts
  if (sums.lag === 0) return 'the group has no lag'
  if (hasBacklog(facts) && isCatchingUp(facts))
    return `the group is catching up, and its lag of ${sums.lag} will be gone in ${roughDurationText(catchUpMsOf(facts) ?? 0)}`
  if (now !== null && now.settle > 0) return 'the group is keeping up'
  return `the group has ${counted(sums.lag, 'record')} in progress, and none is overdue yet`
}
