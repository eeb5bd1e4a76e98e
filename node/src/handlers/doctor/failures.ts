// The rules that determine why attempts fail: a problem that all records share, a bad record, or members that crash.
// Parking a record is offered as the remedy (`run`) only if other records succeed meanwhile. The rules are pure, and
// findings.ts orders them.

import type { ErrorCode, Finding } from '@quorate/protocol'
import { durationUnits, parseAmount } from '@quorate/protocol/private'
import { counted, roughDurationText } from '../../text/units.ts'
import { command, inline, park, replayParked } from './commands.ts'
import { type GroupFacts, hasBacklog, lastErrorOf, rounded } from './facts.ts'
import { neverMs } from './summary.ts'
import { thresholds } from './thresholds.ts'
import { behind, errorClause, finding, idOf } from './verdicts.ts'

const timeoutCode: ErrorCode = 'QUORATE_HANDLER_TIMEOUT'

export function afterParking(facts: GroupFacts): string {
  return `once the cause is fixed, run ${inline(replayParked(facts))}`
}

export function noneSucceeds({ progress, worst }: GroupFacts): boolean {
  const { sinceAckMs, counts } = progress
  const hasNoAck = counts.everAcknowledged === 0 && sinceAckMs > 0
  return hasNoAck || sinceAckMs >= (worst?.failingMs ?? thresholds.ageMs)
}

/**
 * Returns true if the group has got past all its failing records with other keys. Nothing may have succeeded for a while
 * then, merely because only the failing keys are left. A filter also settles records, so it makes this unknowable.
 */
function onlySomeKeysFail({ group, sums, progress }: GroupFacts): boolean {
  return group.filter === undefined && (progress.overtaken ?? 0) >= sums.failing
}

/** Returns true if no attempt has failed for a while, and records have been acknowledged since the last failure. */
export function failuresHaveStopped(facts: GroupFacts): boolean {
  const { sinceAckMs, sinceFailureMs } = facts.progress
  return !noneSucceeds(facts) && sinceFailureMs >= thresholds.quietMs && sinceAckMs < sinceFailureMs
}

/** Returns advice on handler timeouts if `error` says that the consumer's `timeout` option ended the attempt. */
export function timeoutAdvice(facts: GroupFacts, error: string | undefined): string | undefined {
  if (!error?.includes(timeoutCode)) return undefined
  const { handlerMs } = facts
  // Older clients write the timeout in milliseconds, with a space before the unit.
  const [, amount, unit] = /after (\d+) ?(ms|s|m|h|d)\b/.exec(error) ?? []
  const timeoutMs = parseAmount(durationUnits, `${amount}${unit}`)
  if (handlerMs !== undefined && thresholds.stuckFactor * handlerMs < timeoutMs)
    return `successful calls took only ${rounded(handlerMs)} ms, so check what the calls that time out are waiting for, such as a connection pool; raise the timeout option only if they really need that long`
  return 'raise the timeout option above the time that a call needs; if calls should be faster, check what they are waiting for'
}

/** Reports widespread failures, which point to the handler or what it depends on rather than to single records. */
export function outage(facts: GroupFacts): Finding | undefined {
  const { group, worst, sums, now, progress } = facts
  const { dead, acknowledged } = progress.counts
  const adviceFor = (error: string | undefined): string =>
    timeoutAdvice(facts, error) ?? 'fix the handler or what it depends on'
  if (dead >= thresholds.poisonAttempts && dead >= acknowledged) {
    const { error } = lastErrorOf(facts)
    return finding('handlers-fail', {
      cause: `${dead} of the last ${dead + acknowledged} records became dead letters${errorClause(error)}`,
      advice: `${adviceFor(error)}; then replay the dead letters with ${inline(command('dlq replay', group.name))}`,
      look: command('dlq ls', group.name),
    })
  }
  if (worst === undefined || sums.failing < 2 || failuresHaveStopped(facts)) return undefined
  const isTotal = noneSucceeds(facts) && !onlySomeKeysFail(facts)
  const isRepeated = worst.attempts >= thresholds.poisonAttempts
  // Compare the current rates instead of counting retries: with a long backoff, no record may have been retried
  // yet.
  const mostFail = now === null || now.failure >= now.settle
  const isGeneral =
    sums.failing >= thresholds.outageRecords ? mostFail || isTotal : isRepeated && isTotal
  if (!isGeneral) return undefined
  // Leaders know only how long they have seen no success. The failures may have begun earlier, with other records.
  const since =
    progress.sinceAckMs === neverMs ? 'recently' : `for ${roughDurationText(progress.sinceAckMs)}`
  const succeed = isTotal ? `none has succeeded ${since}` : 'most attempts fail'
  return finding('handlers-fail', {
    cause: `${sums.failing} records are failing, and ${succeed}${errorClause(worst.error)}`,
    advice: `${adviceFor(worst.error)}${retryClause(facts)}`,
    look: command('group describe', group.name, { '--members': true }),
  })
}

/**
 * Returns text to append to the advice: when the next retry is due and, if the backoff is long, how to retry
 * sooner. The text is empty if a retry is due soon or not at all.
 */
export function retryClause(facts: GroupFacts): string {
  const { nextAttemptMs } = facts.progress
  if (nextAttemptMs < thresholds.ageMs || nextAttemptMs === neverMs) return ''
  const next = `; the next attempt is in ${roughDurationText(nextAttemptMs)}`
  if (nextAttemptMs < thresholds.longBackoffMs) return next
  const both = [park(facts, { attempts: 1 }), replayParked(facts)].map(inline)
  return `${next}. To retry immediately after a fix, run ${both.join(' and then ')}, which breaks per-key order`
}

/**
 * Returns true if the most suspicious failing record (`worst`) failed while others succeeded, that is, if a record in
 * any partition was acknowledged between two failures of `worst`.
 */
function failsAlone({ worst, sums, progress }: GroupFacts): boolean {
  if (worst?.failsAlone) return true
  const agoMs = worst?.failedAgoMs ?? []
  // If several records fail, consider only acknowledgements after this record's second failure. One right after its
  // first failure may belong to a call that started before a general outage.
  const [fromMs = 0, toMs = 0] = [agoMs[sums.failing > 1 ? 1 : 0], agoMs.at(-1)]
  return progress.acksAgoMs.some((ms) => ms < fromMs && ms > toMs)
}

export function poisonMessage(facts: GroupFacts): Finding | undefined {
  const { group, worst, sums, progress } = facts
  if (worst === undefined || worst.attempts < thresholds.poisonAttempts) return undefined
  const isAlone = failsAlone(facts)
  // If many records failed together, they may share a temporary cause instead of being poison messages. Report
  // nothing once such failures have stopped.
  const mayBeOver = !isAlone || sums.failing >= thresholds.outageRecords
  if (mayBeOver && failuresHaveStopped(facts)) return undefined
  const id = idOf(facts, worst)
  const others = sums.failing > 1 ? `; ${sums.failing} records are failing in total` : ''
  const cause = `${id} has failed ${worst.attempts} times${behind(sums.behindFailing)}${others}${errorClause(worst.error)}`
  const timeout = timeoutAdvice(facts, worst.error)
  if (!isAlone) {
    if (progress.sinceAckMs < (worst.failedAgoMs?.at(-1) ?? 0)) return undefined
    const known = onlySomeKeysFail(facts)
      ? 'the group has finished later records with other keys, so check what the failing records have in common'
      : 'no other record is known to have succeeded meanwhile, so check the handler and what it depends on first'
    return finding('poison-message', {
      cause,
      advice:
        timeout ??
        `${known}. If the error turns out to be specific to this record, run ${inline(park(facts, { ids: [id] }))}`,
      look: command('group describe', group.name, { '--inflight': true }),
    })
  }
  const { repeated, failingAlone } = progress.counts
  const { poisonAttempts } = thresholds
  const takesAll = failingAlone >= repeated
  const selector = takesAll ? { attempts: poisonAttempts } : { ids: [id] }
  const which =
    takesAll && sums.failing > 1
      ? `the record, and every other that has failed ${poisonAttempts} times, to unblock their keys`
      : 'the record to unblock its key'
  return finding('poison-message', {
    cause,
    advice: `${timeout ? `${timeout}. Meanwhile` : 'if the error is specific to this record'}, park ${which}; ${afterParking(facts)}`,
    run: [park(facts, selector)],
  })
}

/** Reports a crash loop: members repeatedly crash or lose their connection while they handle records. */
export function crashLoop(facts: GroupFacts): Finding | undefined {
  const { group, progress, memberCount, sums } = facts
  const [first, second] = progress.crashed
  const why =
    "check the members' logs and exit codes for the reason, such as running out of memory or a failed liveness probe"
  const look = command('group describe', group.name, { '--inflight': true })
  if (first === undefined || first.crashes < thresholds.crashes) {
    const suffers = hasBacklog(facts) || (memberCount === 0 && sums.lag > 0)
    if (progress.sessionEnds < thresholds.sessionEnds || !suffers) return undefined
    const cause = `members keep crashing or losing their connection: ${progress.sessionEnds} sessions ended while handling a record in the last few minutes`
    return finding('handlers-fail', { cause, advice: why, look })
  }
  const id = idOf(facts, first)
  const cause = `members keep crashing or losing their connection: ${counted(first.crashes, 'session')} ended while handling ${id}`
  if (second !== undefined && second.crashes === first.crashes) {
    return finding('handlers-fail', {
      cause: `${cause}, and as many while handling other records`,
      advice: `${why}; these records are now handled one at a time, which will show whether one of them is the cause`,
      look,
    })
  }
  const othersSucceed =
    progress.counts.everAcknowledged > 0 && progress.sinceAckMs < (first.failedAgoMs?.[0] ?? 0)
  const parkIt = park(facts, { ids: [id] })
  if (first.crashes === thresholds.crashes || !othersSucceed) {
    const advice = `${why}. If this record turns out to be the cause, run ${inline(parkIt)}`
    return finding('poison-message', { cause, advice, look })
  }
  return finding('poison-message', {
    cause: `${cause}, even when it was handled alone, and other records succeeded meanwhile`,
    advice: `park the record so that the members stay up, and ${why}; ${afterParking(facts)}`,
    run: [parkIt],
  })
}
