// The rules that explain a backlog in which no record is blocked, and the estimate of how many handlers the group
// needs. A comparison with the usual rates and times shows whether the producers or the handlers have changed. The
// rules advise more handlers only if every known limit is ruled out and the handlers are busy, make progress, and do
// not slow each other down. If no cause is evident, the verdict is `unknown`. Only one handler at a time works on a key
// (or on a partition, with partition order), so more handlers are not advised if a few of those hold the backlog. The
// rules are pure, and findings.ts orders them.

import { type Finding, rateStepMs, type Scale } from '@quorate/protocol'
import { limits } from '../../limits/limits.ts'
import { retentionOf } from '../../metadata/topic-config.ts'
import {
  handlersFor,
  handlersToCatchUp,
  targetUtilization,
} from '../../partition/delivery/scale.ts'
import { counted, roughDurationText } from '../../text/units.ts'
import { storeLimit } from './blocks.ts'
import { command, forwardTo, inline, park, type Remedy } from './commands.ts'
import {
  busyShareOf,
  catchUpMsOf,
  drainMsOf,
  flowing,
  type GroupFacts,
  hasBacklog,
  isCatchingUp,
  isComputing,
  isSequential,
  isStalled,
  lastErrorOf,
  quietMsOf,
  rounded,
  usableHandlers,
} from './facts.ts'
import { failuresHaveStopped, timeoutAdvice } from './failures.ts'
import { consumeRateReached } from './quotas.ts'
import { most, neverMs, sum } from './summary.ts'
import { thresholds } from './thresholds.ts'
import { errorClause, finding, idOf, placeOf, reorder } from './verdicts.ts'

function pilesUp(facts: GroupFacts): boolean {
  return hasBacklog(facts) || (hotKey(facts) ?? hotPartition(facts)) !== undefined
}

/**
 * Returns the findings that explain why the group cannot keep up, most important first. `isExplained` means that
 * another rule has already found the cause, in which case only a hot key or partition is reported.
 */
export function capacityFindings(facts: GroupFacts, isExplained: boolean): Finding[] {
  if (!pilesUp(facts)) return []
  const { handlerMs = 0, usualHandlerMs = 0, sums, usual } = facts
  if (isExplained) return [hotKey(facts) ?? hotPartition(facts) ?? []].flat()
  const { limitedBy, finding: limit } = settledBottleneck(facts)
  if (limitedBy === 'rate' || limitedBy === 'store' || isStalled(facts))
    return [withDrain(facts, limit)]
  const isCpuBound = facts.members.some(isComputing)
  const slow = slowHandler(facts, isCpuBound ? limit.advice : sharedAdvice)
  // Report a hot key or partition instead of a producer burst, because more handlers could not absorb such a burst.
  if (limit.verdict === 'hot-key' || limit.verdict === 'hot-partition')
    return slow ? [slow, limit] : [limit]
  if (limit.verdict === 'handlers-fail') return [limit]
  const burst = producerBurst(facts, slow?.advice ?? limit.advice, limit)
  if (slow === undefined && limit.verdict === 'slow-handler')
    return burst ? [limit, burst] : [limit]
  const isSlowFirst = handlerMs * (usual?.arrival ?? 0) >= sums.peak * usualHandlerMs
  const found = (isSlowFirst ? [slow, burst] : [burst, slow]).flatMap((each) => each ?? [])
  if (found.length > 0) return found
  return isCatchingUp(facts) ? [] : [withDrain(facts, limit)]
}

/**
 * Returns the group's bottleneck, but holds back the advice to add handlers if the backlog is new and some calls
 * are unusually slow. The handler itself may have become slower, which the median time shows only after a while.
 */
function settledBottleneck(facts: GroupFacts): Bottleneck {
  const { group, members, usualHandlerMs, behindMs } = facts
  const found = bottleneckOf(facts)
  const isEarly = usualHandlerMs !== undefined && behindMs < thresholds.mediansMs
  if (!isEarly || found.finding.verdict !== 'too-few-members' || members.some(isComputing))
    return found
  const slowMs = thresholds.slowFactor * usualHandlerMs + thresholds.noiseMs
  const maySlowDown = members.some(({ handler, running = [] }) =>
    [handler?.p99Ms ?? 0, ...running.map(({ runningMs }) => runningMs)].some((ms) => ms > slowMs),
  )
  if (!maySlowDown) return found
  const words = {
    cause: 'the cause is not known yet: records pile up, and some calls are slower than usual',
    advice: `run doctor again in ${thresholds.mediansMs / 1000} s to see whether all calls have become slower`,
    look: command('group stacks', group.name),
  }
  return { limitedBy: 'unknown', finding: finding('unknown', words) }
}

function slowHandler(facts: GroupFacts, advice: string): Finding | undefined {
  const { group, handlerMs = 0, usualHandlerMs } = facts
  // Members report times in whole milliseconds, so a small difference may be due to rounding.
  if (usualHandlerMs === undefined || handlerMs < usualHandlerMs + 3) return undefined
  if (handlerMs < thresholds.slowFactor * usualHandlerMs) return undefined
  return finding('slow-handler', {
    cause: `the handler takes ${rounded(handlerMs)} ms per record, but usually takes ${rounded(usualHandlerMs)} ms`,
    advice,
    look: command('group stacks', group.name),
  })
}

/**
 * Reports a backlog that is caused by a burst of new records. `limit` is the bottleneck that keeps the group from
 * absorbing the burst.
 */
function producerBurst(facts: GroupFacts, advice: string, limit: Finding): Finding | undefined {
  const { group, topic, sums, now, usual } = facts
  if (now === null) return undefined
  const isAboveUsual = 2 * sums.excess >= flowing(facts)
  const cameAtOnce = usual === null && now.arrival < now.settle / 10
  if (!isAboveUsual && (!cameAtOnce || limit.verdict === 'unknown')) return undefined
  const usually = usual ? `, compared with the usual ${rounded(usual.arrival)}/s` : ''
  const came = isAboveUsual
    ? `records arrived at up to ${rounded(sums.peak)}/s${usually}`
    : 'the records arrived all at once'
  const cause = limit.verdict === 'too-few-members' ? `${came}; ${limit.cause}` : came
  const look = command('group describe', group.name, { '--watch': true })
  if (isCatchingUp(facts)) {
    const soon = `nothing to do: the group will catch up by itself in ${roughDurationText(catchUpMsOf(facts) ?? 0)}`
    return finding('producer-burst', { cause, advice: soon, look })
  }
  if (drainMsOf(facts) !== 'never' || now.arrival === 0)
    return withDrain(facts, finding('producer-burst', { cause, advice, look }))
  // The `topic alter` command appears only in the advice, and not among the remedies to run (`run`). A backlog
  // limit below the current lag would block all producers until their sends time out.
  const records = topic.partitions.length * Math.max(1, ...facts.lags.map(([, lag]) => lag))
  const alter = command('topic alter', topic.name, {
    '--max-backlog': records,
    '--when-full': 'slow',
  })
  return finding('producer-burst', {
    cause,
    advice: `${advice}. To stop the backlog from growing, make producers wait for the slowest group: ${inline(alter)}`,
    look,
  })
}

/** If the group will catch up by itself, rewrites the finding's advice to say so, with a time estimate. */
function withDrain(facts: GroupFacts, found: Finding): Finding {
  const drainMs = catchUpMsOf(facts)
  if (drainMs === undefined) return found
  const more =
    found.verdict === 'unknown'
      ? `; it is not known what limits its speed`
      : `. If that is too slow: ${found.advice}`
  const advice = `the group will catch up by itself in ${roughDurationText(drainMs)}${more}`
  return { ...found, advice }
}

export function scaleOf(facts: GroupFacts, isExplained: boolean): Scale | undefined {
  const { handlerMs, handlers, memberCount: members, now, sums, leaderless } = facts
  if (handlerMs === undefined || now === null || handlers === 0 || leaderless.length > 0)
    return undefined
  const neededHandlers = Math.ceil(handlersFor(sums.work, handlerMs))
  const limitedBy = isExplained ? 'unknown' : limitOf(facts, neededHandlers)
  const desired = desiredMembersOf(facts)
  const desiredMembers = limitedBy === 'keys' ? Math.min(desired, members) : desired
  return { handlers, neededHandlers, members, desiredMembers, limitedBy }
}

function limitOf(facts: GroupFacts, neededHandlers: number): Scale['limitedBy'] {
  const isEnough = neededHandlers <= usableHandlers(facts) || flowing(facts) === 0
  if (isEnough && !pilesUp(facts) && !isStalled(facts)) return 'nothing'
  return settledBottleneck(facts).limitedBy
}

interface Bottleneck {
  readonly limitedBy: Scale['limitedBy']
  readonly finding: Finding
}

const sharedAdvice =
  'find out what the handlers wait for, such as a lock, a connection pool or a slow service; more handlers help only if that resource can serve more calls at once'

export function bottleneckOf(facts: GroupFacts): Bottleneck {
  const { handlerMs, progress } = facts
  const isBusy = busyShareOf(facts) >= thresholds.busyShare
  const likelyRate = isBusy ? undefined : rateOfIdleHandlers(facts)
  if (isStalled(facts)) {
    return likelyRate && facts.sums.leased === 0
      ? likelyRate
      : { limitedBy: 'unknown', finding: noProgress(facts) }
  }
  if (rateShareOf(facts) >= thresholds.rateShare) return rateLimit(facts)
  const store = storeLimit(facts)
  if (store) return { limitedBy: 'store', finding: store }
  // The average number of handlers that are busy with this topic, by Little's law. A hot key would keep one handler
  // busy, so a value well below 1 points to the rate limit instead.
  const occupied = (progress.counts.attemptRate * (handlerMs ?? 0)) / 1000
  if (likelyRate && occupied < 0.5) return likelyRate
  const [key, partition] = [hotKey(facts), hotPartition(facts)]
  if (key) return { limitedBy: 'keys', finding: key }
  if (partition) return { limitedBy: 'partitions', finding: partition }
  if (handlerMs === undefined || facts.now === null) return untimed(facts)
  const ordered = orderLimit(facts, occupied)
  if (ordered === undefined && !isBusy) return likelyRate ?? idle(facts)
  return (
    failures(facts) ??
    computing(facts) ??
    queueing(facts) ??
    ordered ??
    sequential(facts) ??
    possibleQueue(facts) ??
    tooFewHandlers(facts)
  )
}

/** Returns the rate that may explain idle handlers: that of the group, or the consume rate of a user. */
function rateOfIdleHandlers(facts: GroupFacts): Bottleneck | undefined {
  if (couldWaitForRate(facts)) return rateLimit(facts)
  const found = consumeRateReached(facts)
  return found && { limitedBy: 'rate', finding: found }
}

function rateShareOf({ group, pooledRate }: GroupFacts): number {
  return group.rate === undefined ? 0 : (pooledRate * rateStepMs(group.rate)!) / 1000
}

/**
 * Returns true if the rate limit may explain idle handlers. Below feature level 6, each partition gets only a fixed
 * share of the rate, so it can be throttled while the group as a whole is below the limit.
 */
function couldWaitForRate(facts: GroupFacts): boolean {
  const { group, topic } = facts
  if (group.rate === undefined || flowing(facts) === 0) return false
  const shares = topic.partitions.length + 1
  const turnMs = shares * rateStepMs(group.rate)!
  const isSlowRate = turnMs >= thresholds.quietMs && quietMsOf(facts) <= 2 * turnMs
  return isSlowRate || shares * rateShareOf(facts) >= targetUtilization
}

function rateLimit(facts: GroupFacts): Bottleneck {
  const { rate, pattern, name } = facts.group
  const shared = pattern === undefined ? '' : `, which all topics of ${pattern} share`
  return {
    limitedBy: 'rate',
    finding: finding('producer-burst', {
      cause: `${counted(flowing(facts), 'record')} arrived too fast for the group's rate limit of ${rate}${shared}`,
      advice:
        'raise the rate option, if the services that the handler calls can take more; adding handlers will not help',
      look: command('group describe', name, { '--watch': true }),
    }),
  }
}

function throughputOf({ now }: GroupFacts): string {
  if (now === null) return 'records are waiting'
  return `the group settles ${rounded(now.settle)} records/s while ${rounded(now.arrival)}/s arrive`
}

function unknown(facts: GroupFacts, observed: string, advice: string): Bottleneck {
  const cause = `the cause is not known: ${throughputOf(facts)}; ${observed}`
  const look = command('group stacks', facts.group.name)
  return { limitedBy: 'unknown', finding: finding('unknown', { cause, advice, look }) }
}

function untimed(facts: GroupFacts): Bottleneck {
  const again = 'run doctor again in a few seconds'
  if (facts.now === null)
    return unknown(
      facts,
      'a partition has only just begun to measure rates, for example after a leader change',
      again,
    )
  const areSilent = facts.members.every(({ loop }) => loop === undefined)
  const advice = areSilent ? `${again}; plain NATS clients never report handler times` : again
  return unknown(facts, 'too few calls have finished to measure handler times', advice)
}

function idle(facts: GroupFacts): Bottleneck {
  const observed = `the handlers are busy only ${Math.round(100 * busyShareOf(facts))}% of the time`
  const advice =
    'there is no sign that more handlers would help; run doctor again in a few seconds, and check the network between the members and the nodes'
  return unknown(facts, observed, advice)
}

/** Reports frequent failures. More handlers could make them worse, because they may signal overload (HTTP 429). */
function failures(facts: GroupFacts): Bottleneck | undefined {
  const share = (facts.now?.failure ?? 0) / (facts.progress.counts.attemptRate || 1)
  if (share < thresholds.failureShare || failuresHaveStopped(facts)) return undefined
  const { error } = lastErrorOf(facts)
  return {
    limitedBy: 'unknown',
    finding: finding('handlers-fail', {
      cause: `${Math.round(100 * share)}% of the attempts fail${errorClause(error)}`,
      advice:
        timeoutAdvice(facts, error) ??
        'fix this error first; if it signals overload, set the rate option instead of adding handlers',
      look: command('group describe', facts.group.name, { '--members': true }),
    }),
  }
}

function orderLimit(facts: GroupFacts, occupied: number): Bottleneck | undefined {
  const keys = fewKeys(facts)
  if (keys && 2 * occupied >= facts.progress.counts.keys)
    return { limitedBy: 'keys', finding: keys }
  const partitions = facts.lags.filter(([, lag]) => lag > 0).length
  const isLimit = facts.handlers >= partitions && 2 * occupied >= partitions
  if (facts.group.orderBy !== 'partition' || !isLimit) return undefined
  const cause = `${throughputOf(facts)}; the backlog is in ${counted(partitions, 'partition')}, and only one handler at a time can work on a partition`
  return {
    limitedBy: 'partitions',
    finding: finding('too-few-members', { cause, ...morePartitions(facts) }),
  }
}

function moreMembers(facts: GroupFacts, observed: string, advice: string): Bottleneck {
  const cause = `${throughputOf(facts)}; ${observed}`
  const look = command('group describe', facts.group.name, { '--members': true })
  return { limitedBy: 'members', finding: finding('too-few-members', { cause, advice, look }) }
}

function computing(facts: GroupFacts): Bottleneck | undefined {
  const member = facts.members.find(isComputing)
  if (member === undefined) return undefined
  return moreMembers(
    facts,
    `the event loop of ${member.process} is busy ${Math.round(100 * member.loop!.utilization!)}% of the time`,
    'make the handler use less CPU, or run more processes on machines with free cores; higher concurrency will not help a CPU-bound process',
  )
}

function sequential(facts: GroupFacts): Bottleneck | undefined {
  const member = facts.members.find(isSequential)
  if (member === undefined) return undefined
  return moreMembers(
    facts,
    `the loop in ${member.process} takes one message at a time, regardless of its concurrency`,
    `use consume(), which runs handlers concurrently, or run more members${verify}`,
  )
}

function fastestMsOf({ members }: GroupFacts, name: 'fastestMs' | 'recentFastestMs'): number {
  return Math.min(...members.flatMap(({ load }) => load?.[name] ?? []))
}

/** Returns true if the duration `ms` exceeds the fastest call by enough to suggest waiting for another handler. */
function mayHaveQueued(facts: GroupFacts, ms: number, factor: number): boolean {
  const fastestMs = fastestMsOf(facts, 'fastestMs')
  const leastMs = Math.max(factor * fastestMs, fastestMs + thresholds.noiseMs)
  return usableHandlers(facts) > 1 && Number.isFinite(ms) && ms >= leastMs
}

/**
 * Detects that handlers queue for a shared resource: even the fastest recent call is much slower than the fastest
 * call overall, which presumably did not have to wait.
 */
function queueing(facts: GroupFacts): Bottleneck | undefined {
  const recentMs = fastestMsOf(facts, 'recentFastestMs')
  if (!mayHaveQueued(facts, recentMs, thresholds.queueFactor)) return undefined
  return {
    limitedBy: 'unknown',
    finding: finding('slow-handler', {
      cause: `every recent record took ${rounded(recentMs)} ms or more, although a record can take as little as ${rounded(fastestMsOf(facts, 'fastestMs'))} ms: the handlers are queuing for a shared resource, or that resource has become slower`,
      advice: sharedAdvice,
      look: command('group stacks', facts.group.name),
    }),
  }
}

/**
 * Looks for two weaker signs that handlers queue for a shared resource: typical calls are slower than the fastest one,
 * or a member's first calls finished far apart. Both signs are ignored if calls take less than `unevenFactor` times
 * their usual duration.
 */
function possibleQueue(facts: GroupFacts): Bottleneck | undefined {
  const { members, handlerMs = 0, usualHandlerMs = 0 } = facts
  const { unevenFactor, spreadShare, noiseMs } = thresholds
  if (handlerMs < Math.max(noiseMs, unevenFactor * usualHandlerMs)) return undefined
  if (members.every(({ load }) => load && load.firstSpreadMs === undefined)) return untimed(facts)
  const isSpread = members.some(
    ({ load, handler }) =>
      handler && (load?.firstSpreadMs ?? 0) >= Math.max(noiseMs, spreadShare * handler.p50Ms),
  )
  if (!isSpread && !mayHaveQueued(facts, handlerMs, unevenFactor)) return undefined
  const sign = isSpread
    ? 'calls that started together finished one after another'
    : `the fastest record took only ${rounded(fastestMsOf(facts, 'fastestMs'))} ms`
  return unknown(
    facts,
    `the handlers are busy and take ${rounded(handlerMs)} ms per record, but ${sign}, so they may be waiting for each other`,
    sharedAdvice,
  )
}

/**
 * The caveat that is appended to advice to add handlers. `doctor` cannot see a downstream limit that the handlers
 * have not reached yet.
 */
const verify = '; if that does not raise throughput, the limit is in what the handler calls'

function desiredMembersOf(facts: GroupFacts): number {
  const { group, topic, sums, handlerMs = 0, handlers, memberCount } = facts
  const wanted = handlersToCatchUp(group, sums.work, sums.lag, handlerMs)
  const usable = group.orderBy === 'partition' ? Math.min(wanted, topic.partitions.length) : wanted
  return Math.max(1, Math.ceil((usable * memberCount) / handlers))
}

function tooFewHandlers(facts: GroupFacts): Bottleneck {
  const { group, members, memberCount, handlers, handlerMs = 0 } = facts
  const desired = Math.max(desiredMembersOf(facts), memberCount + 1)
  const concurrency = Math.ceil((desired * handlers) / memberCount / memberCount)
  // More handlers help a process only while its event loop has time to spare.
  const haveTime = members.every(({ loop }) => (loop?.utilization ?? 1) < targetUtilization)
  const pool = members.some(({ load }) => load?.store)
    ? " and enlarge the store's pool to match (SQLite runs only one transaction at a time)"
    : ''
  const raise = haveTime ? `raise concurrency to ${concurrency}${pool}, or ` : ''
  const cap = group.rate === undefined ? '' : `, up to the rate limit of ${group.rate}`
  const { finding: found } = moreMembers(
    facts,
    `${counted(handlers, 'handler')} ${handlers === 1 ? 'is' : 'are'} busy, at ${rounded(handlerMs)} ms per record`,
    `${raise}run ${desired} members instead of ${memberCount}${cap}${verify}`,
  )
  return { limitedBy: haveTime ? 'concurrency' : 'members', finding: found }
}

function finerKeys(facts: GroupFacts): string {
  return `more handlers will not help; use more distinct keys. Or, if order does not matter, ${reorder(facts, 'none')}`
}

/**
 * Returns true if `records` records would count as a backlog for a single handler. If the backlog is old, each record
 * is assumed to take at least 1 ms, because members report shorter times as 0.
 */
function isBacklogOfOne(
  { ageMs = 0, handlerMs = 0, usualHandlerMs = 0 }: GroupFacts,
  records: number,
): boolean {
  const isOld = ageMs >= thresholds.ageMs + 2 * usualHandlerMs
  const leastMs = isOld ? thresholds.workMs : thresholds.youngWorkMs + 2 * usualHandlerMs
  return records > 10 && records * Math.max(handlerMs, isOld ? 1 : 0) >= leastMs
}

function hotKey(facts: GroupFacts): Finding | undefined {
  const hot = facts.hot.filter(({ records }) => isBacklogOfOne(facts, records))
  const records = sum(hot.map((each) => each.records))
  const [first] = hot
  const isFew = hot.length === 1 || 2 * hot.length <= facts.handlers
  if (first === undefined || !isFew || records < thresholds.hotKeyShare * flowing(facts))
    return undefined
  const names = hot.map(({ key, ...place }) =>
    key === undefined ? `of ${idOf(facts, place)}` : JSON.stringify(key),
  )
  const has = hot.length === 1 ? `key ${names[0]} has` : `keys ${names.join(', ')} have`
  const cause = `${has} ${records} of the ${facts.sums.lag} unsettled records, and only one handler at a time can work on a key`
  const advice = finerKeys(facts)
  const keys = hot.flatMap(({ key }) =>
    key === undefined || /[\p{C}\p{Zl}\p{Zp}]/u.test(key) ? [] : key,
  )
  if (keys.length < hot.length)
    return finding('hot-key', {
      cause,
      advice,
      look: command('group describe', facts.group.name, { '--inflight': true }),
    })
  return finding('hot-key', {
    cause,
    advice: `${advice}. To clear the backlog for now, park these records`,
    run: [park(facts, { keys })],
  })
}

/** Reports a backlog whose number of distinct keys is no greater than the group's number of handlers. */
function fewKeys(facts: GroupFacts): Finding | undefined {
  const { group, handlers, sums } = facts
  const { keys, keyedRecords } = facts.progress.counts
  if (keys === 0 || keys > handlers || keyedRecords < 0.9 * flowing(facts)) return undefined
  return finding('hot-key', {
    cause: `the ${sums.lag} unsettled records have only ${counted(keys, 'key')}, and only one handler at a time can work on a key`,
    advice: finerKeys(facts),
    look: command('group describe', group.name, { '--inflight': true }),
  })
}

function hotPartition(facts: GroupFacts): Finding | undefined {
  const { group, lags, sums } = facts
  const [partition, lag] = most(lags, ([, each]) => each)[0] ?? [0, 0]
  if (group.orderBy !== 'partition' || lags.length < 2) return undefined
  const records = Math.min(lag, flowing(facts))
  if (lag < thresholds.hotPartitionShare * sums.lag || !isBacklogOfOne(facts, records))
    return undefined
  return finding('hot-partition', {
    cause: `partition ${partition} has ${lag} of the ${sums.lag} unsettled records, and only one handler at a time can work on a partition`,
    ...morePartitions(facts),
  })
}

function morePartitions(facts: GroupFacts): { advice: string; run: Remedy[] } {
  const { topic, sums, handlerMs = 0 } = facts
  const { retentionMs } = retentionOf(topic.config)
  const wanted = Math.max(
    4 * topic.partitions.length,
    2 * Math.ceil(handlersFor(sums.work, handlerMs)),
  )
  const count = Math.min(wanted, limits.partitionsPerTopicMax)
  return {
    advice: `running more handlers than there are partitions will not help. If the records have many keys, ${reorder(facts, 'key')}. Or stop the producers, spread the backlog by key over a new topic with ${count} partitions, and switch producers and consumers to that topic`,
    run: forwardTo(facts, `x${count}`, { partitions: count, retentionMs }),
  }
}

export function noProgress(facts: GroupFacts): Finding {
  const quietMs = quietMsOf(facts)
  const since = quietMs === neverMs ? 'recently' : `for ${roughDurationText(quietMs)}`
  const [observed, advice] = activityOf(facts)
  return finding('unknown', {
    cause: `the cause is not known: the lag is ${facts.sums.lag}, and nothing has been acknowledged ${since}; ${observed}`,
    advice,
    look: command('group stacks', facts.group.name),
  })
}

function activityOf({ members, sums }: GroupFacts): [observed: string, advice: string] {
  const loop = members.find(({ load }) => load?.iterator !== undefined)?.load?.iterator
  const taken = counted(sums.leased, 'record')
  if (sums.leased > 0 && loop === 'asking') {
    return [
      `a loop has taken ${taken} and is asking for more`,
      'check that every path through the loop calls message.ack() or message.fail()',
    ]
  }
  const [oldest] = most(
    members.flatMap(({ running = [] }) => running),
    ({ runningMs }) => runningMs,
  )
  if (oldest === undefined && sums.leased === 0) {
    return [
      'no member has taken a record',
      'check that the members are asking for messages, and that they can reach every node',
    ]
  }
  if (oldest === undefined) {
    return [
      `the members hold ${taken} and have not reported what they are doing`,
      'check what the members are waiting for, and that they acknowledge every message',
    ]
  }
  if (oldest.aborted) {
    return [
      `the handler of ${oldest.id} is still running although its signal was aborted, for example by the timeout option`,
      'a timeout cannot stop a call that ignores message.signal: check what the handlers are waiting for, such as a pool whose connections are never released',
    ]
  }
  const step = oldest.step ? `, in step ${JSON.stringify(oldest.step)}` : ''
  return [
    `the handler of ${oldest.id} is still running${step}${placeOf(oldest.stepStack)}`,
    'unless calls normally take this long, check what the handlers are waiting for, such as a database that is down',
  ]
}
