// Causes of a backlog that nothing holds up: more comes than the handlers get through. Which side has changed
// is told by what is usual. And how many handlers it would take. Pure rules; findings.ts orders them.
import { type Finding, rateStepMs, type Scale } from '@quorate/protocol'
import { limits } from '../../limits.ts'
import {
  handlersFor,
  handlersToCatchUp,
  targetUtilization,
} from '../../partition/inspection/scale.ts'
import { counted, durationText, roughDurationText } from '../../units.ts'
import { drainMsOf, rounded } from './facts.ts'
import { forwardTo, type GroupFacts, idOf, park } from './remedies.ts'
import { most, sum } from './summary.ts'
import { thresholds } from './thresholds.ts'
import { type Command, command, finding, option } from './verdicts.ts'

/** Records that wait for nothing but a handler. */
export function flowing({ sums }: GroupFacts): number {
  return Math.max(0, sums.lag - sums.leased - sums.waiting - sums.behindFailing - sums.behindStuck)
}

/** The weightier first. */
export function capacityFindings(facts: GroupFacts): Finding[] {
  const hot = hotKey(facts) ?? hotPartition(facts)
  if (hot === undefined && !hasBacklog(facts)) return []
  const { handlerMs = 0, usualHandlerMs = 0, sums, usual } = facts
  const slow = slowHandler(facts)
  // A key or a partition that gets more is a burst too, but one that no more handlers could take.
  if (hot !== undefined) return slow ? [slow, hot] : [hot]
  const burst = producerBurst(facts)
  const isSlowFirst = handlerMs * (usual?.arrival ?? 0) >= sums.peak * usualHandlerMs
  const found = (isSlowFirst ? [slow, burst] : [burst, slow]).flatMap((each) => each ?? [])
  return found.length > 0 || maySlowDown(facts) ? found : [tooFewMembers(facts)]
}

/** Single calls are slow, and it is too early for the median to tell whether all are. */
function maySlowDown({ members, usualHandlerMs, behindMs }: GroupFacts): boolean {
  if (usualHandlerMs === undefined || behindMs >= thresholds.mediansMs) return false
  return members.some(({ handler, running = [] }) =>
    [handler?.p99Ms ?? 0, ...running.map(({ runningMs }) => runningMs)].some(
      (ms) => ms > thresholds.slowFactor * usualHandlerMs,
    ),
  )
}

function hasBacklog(facts: GroupFacts): boolean {
  const { now, ageMs = 0, handlerMs = 0, usualHandlerMs = handlerMs, handlers } = facts
  const records = flowing(facts)
  if (records <= Math.min(handlers, 10)) return false
  if ((records * handlerMs) / usableHandlers(facts) >= thresholds.youngWorkMs + 2 * usualHandlerMs)
    return true
  const isOld = ageMs >= thresholds.ageMs + 2 * usualHandlerMs
  return isOld && 1000 * records >= thresholds.workMs * (now?.settle ?? 0)
}

/** For one handler. A time below a millisecond is reported as 0. */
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
  const cause = `${has} ${records} of ${facts.sums.lag} records, and one handler at a time works on a key`
  const advice =
    "more members cannot help: give its records finer keys, or consume with orderBy: 'none'"
  const keys = hot.flatMap(({ key }) =>
    key === undefined || /[\p{C}\p{Zl}\p{Zp}]/u.test(key) ? [] : key,
  )
  if (keys.length < hot.length)
    return finding('hot-key', {
      cause,
      advice,
      look: command('group describe', facts.group.name, '--inflight'),
    })
  const run = [
    park(
      facts,
      keys.flatMap((key) => option('--key', key)),
    ),
  ]
  return finding('hot-key', {
    cause,
    advice: `${advice}; meanwhile set them aside, for park replay`,
    run,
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
    cause: `partition ${partition} has ${lag} of ${sums.lag} records, and one handler at a time works on a partition`,
    ...morePartitions(facts),
  })
}

function morePartitions(facts: GroupFacts): { advice: string; run: Command[] } {
  const { topic, sums, handlerMs = 0 } = facts
  const { retentionMs } = topic.config
  const wanted = Math.max(
    4 * topic.partitions.length,
    2 * Math.ceil(handlersFor(sums.work, handlerMs)),
  )
  const count = Math.min(wanted, limits.partitionsPerTopicMax)
  const retention = retentionMs < 0 ? 'unlimited' : durationText(retentionMs)
  return {
    advice: `with orderBy: 'key' partitions are no limit; else stop the producers, spread the backlog by key over ${count} partitions, and point producers and members to the new topic`,
    run: forwardTo(facts, `x${count}`, [
      ...option('--partitions', count),
      '--retention',
      retention,
    ]),
  }
}

function slowHandler(facts: GroupFacts): Finding | undefined {
  const { group, handlerMs = 0, usualHandlerMs } = facts
  // Times are told in whole milliseconds.
  if (usualHandlerMs === undefined || handlerMs < usualHandlerMs + 3) return undefined
  if (handlerMs < thresholds.slowFactor * usualHandlerMs) return undefined
  return finding('slow-handler', {
    cause: `the handler takes ${rounded(handlerMs)} ms for a record, usually ${rounded(usualHandlerMs)} ms`,
    advice: `find what it waits for; until then ${toRaise(facts)}`,
    look: command('group stacks', group.name),
  })
}

function producerBurst(facts: GroupFacts): Finding | undefined {
  const { group, topic, sums, now, usual } = facts
  if (now === null) return undefined
  const isAboveUsual = 2 * sums.excess >= flowing(facts)
  const cameAtOnce = usual === null && now.arrival < now.settle / 10
  if (!isAboveUsual && !cameAtOnce && !isAtRate(facts)) return undefined
  const usually = usual ? `, usually ${rounded(usual.arrival)}/s` : ''
  const came = isAboveUsual
    ? `records came at up to ${rounded(sums.peak)}/s${usually}`
    : 'the records came at once'
  const cause =
    isAtRate(facts) && !isAboveUsual ? `records come faster than its rate of ${group.rate}` : came
  const drainMs = drainMsOf(facts)
  if (typeof drainMs === 'number') {
    const advice = `it is over, and the group is through in ${roughDurationText(drainMs)} by itself`
    return finding('producer-burst', {
      cause,
      advice,
      look: command('group describe', group.name, '--watch'),
    })
  }
  // No command to run: a limit below the lag would stop all producers until their sends time out.
  const records = topic.partitions.length * Math.max(1, ...facts.lags.map(([, lag]) => lag))
  return finding('producer-burst', {
    cause,
    advice: `${toRaise(facts)}; to end its growth, have producers wait for the slowest group: topic alter --max-backlog ${records} --when-full slow`,
    look: command('group describe', group.name, '--watch'),
  })
}

function tooFewMembers(facts: GroupFacts): Finding {
  const { group, now, handlerMs } = facts
  const settles = now
    ? `${rounded(now.settle)}/s are settled and ${rounded(now.arrival)}/s arrive`
    : 'records wait'
  const each = handlerMs === undefined ? '' : ` at ${rounded(handlerMs)} ms a record`
  const cause = `${settles}, with ${counted(usableHandlers(facts), 'handler')}${each}`
  if (scaleOf(facts)?.limitedBy === 'partitions')
    return finding('too-few-members', { cause, ...morePartitions(facts) })
  const look = command('group describe', group.name, '--members')
  return finding('too-few-members', { cause, advice: toRaise(facts), look })
}

function toRaise(facts: GroupFacts): string {
  const scale = scaleOf(facts)
  if (scale === undefined) return 'start more members'
  const { limitedBy, members, handlers } = scale
  const desired = Math.max(scale.desiredMembers, members + 1)
  const concurrency = Math.ceil((desired * handlers) / members / members)
  if (limitedBy === 'rate') return 'raise the option rate'
  if (limitedBy === 'partitions')
    return "consume with orderBy: 'key', which partitions do not limit"
  if (limitedBy === 'keys') return 'spread the records over more keys'
  const more = `run ${desired} members in place of ${members}`
  return limitedBy === 'concurrency' ? `raise concurrency to ${concurrency}, or ${more}` : more
}

function usableHandlers({ group, handlers, topic }: GroupFacts): number {
  return group.orderBy === 'partition' ? Math.min(handlers, topic.partitions.length) : handlers
}

function isAtRate({ group, now }: GroupFacts): boolean {
  return (
    group.rate !== undefined &&
    now !== null &&
    (now.settle + now.failure) * rateStepMs(group.rate)! >= 700
  )
}

export function scaleOf(facts: GroupFacts): Scale | undefined {
  const { handlerMs, handlers, memberCount: members, now, sums, leaderless } = facts
  if (handlerMs === undefined || now === null || handlers === 0 || leaderless.length > 0)
    return undefined
  const neededHandlers = Math.ceil(handlersFor(sums.work, handlerMs))
  const wanted = handlersToCatchUp(sums.work, sums.lag, handlerMs)
  const usable =
    facts.group.orderBy === 'partition' ? Math.min(wanted, facts.topic.partitions.length) : wanted
  const desiredMembers = Math.max(1, Math.ceil((usable * members) / handlers))
  return {
    handlers,
    neededHandlers,
    members,
    desiredMembers,
    limitedBy: limitOf(facts, neededHandlers),
  }
}

function limitOf(facts: GroupFacts, neededHandlers: number): Scale['limitedBy'] {
  const { group, topic, handlers, members } = facts
  if (hotKey(facts) !== undefined) return 'keys'
  if (hotPartition(facts) !== undefined) return 'partitions'
  if (neededHandlers <= usableHandlers(facts) && !hasBacklog(facts)) return 'nothing'
  if (isAtRate(facts)) return 'rate'
  if (group.orderBy === 'partition' && handlers >= topic.partitions.length) return 'partitions'
  // More handlers help a process only while its event loop has time to spare.
  const haveTime = members.every(({ loop }) => (loop?.utilization ?? 1) < targetUtilization)
  return haveTime ? 'concurrency' : 'members'
}
