// The rules of `quorate doctor` for Kafka groups. A node sees only their members and their commits, and cannot change
// what they receive, so the advice is about the consumers. All functions here are pure.

import type { Finding } from '@quorate/protocol'
import { printable } from '../../observe/printable.ts'
import { counted, roughDurationText, roughSizeText } from '../../text/units.ts'
import { some } from '../common/page.ts'
import { type Command, command, inline } from './commands.ts'
import { type GroupFacts, isCatchingUp } from './facts.ts'
import { consumeRateReached } from './quotas.ts'
import { most } from './summary.ts'
import { thresholds } from './thresholds.ts'
import { finding } from './verdicts.ts'

/** Returns the findings about a Kafka group whose partitions all have leaders, most important first. */
export function kafkaFindings(facts: GroupFacts): Finding[] {
  const cause = noCoordinator(facts) ?? noConsumer(facts) ?? notCommitting(facts) ?? behind(facts)
  return [cause, holdsRetention(facts)].filter((each) => each !== undefined)
}

/**
 * Describes an otherwise healthy group that has not committed in some partitions with records. It stays healthy, because
 * its consumers began to fetch after those records, or do not read those partitions.
 */
export function partlyCommitted(facts: GroupFacts, state: string): Finding {
  const records = counted(facts.recordsWithoutCommit ?? 0, 'record')
  return finding('healthy', {
    cause: `${state}; the lag leaves out ${records} in partitions without a commit`,
    advice:
      'this is normal if the consumers started at the end of those partitions, or do not read them; otherwise check that they commit there',
    look: describe(facts),
  })
}

/** Describes a group that has members of both group protocols, so that some of them get no partitions. */
export function changingProtocol(
  facts: GroupFacts,
  verdict: 'healthy' | 'too-few-members',
  state: string,
): Finding {
  const { count = 0, protocol } = facts.kafkaWaiting ?? {}
  const other = protocol === 'classic' ? 'consumer' : 'classic'
  return finding(verdict, {
    cause: `${state}; ${counted(count, 'member')} with group.protocol=${protocol} ${count === 1 ? 'waits' : 'wait'} without partitions`,
    advice: `finish the deploy; the waiting members get the partitions when the last member with group.protocol=${other} has left`,
    look: describe(facts),
  })
}

/** Returns `group describe`, or `group ls` if the name has control characters, which are not safe to print or paste. */
function describe({ group: { name } }: GroupFacts): Command {
  return printable(name) === name ? command('group describe', name) : command('group ls')
}

function noCoordinator({ kafkaState }: GroupFacts): Finding | undefined {
  if (kafkaState !== undefined) return undefined
  return finding('replication-slow', {
    cause: 'no leader answers for $kafka, so Kafka consumers can neither join nor commit',
    advice: 'if this outlasts an election, start the nodes that are down, or repair the network',
    look: command('cluster status'),
  })
}

/**
 * Reports a group that has lag but no consumer. If the group has never had a member, a recent commit counts as a
 * consumer, because one that calls `assign()` commits without joining.
 */
function noConsumer(facts: GroupFacts): Finding | undefined {
  const { memberCount, sums, progress, kafkaState } = facts
  const commits =
    kafkaState === 'Standalone' &&
    progress.counts.everAcknowledged > 0 &&
    progress.sinceAckMs < thresholds.kafkaCommitMs
  if (memberCount > 0 || sums.lag === 0 || commits) return undefined
  const { name } = facts.group
  const remove = command(
    'group rm',
    printable(name) === name && !name.includes('`') ? name : 'GROUP',
  )
  return finding('no-member', {
    cause: `the Kafka group has ${counted(sums.lag, 'record')} to consume, but no member is connected`,
    advice: `start a consumer with this group.id; if the group is no longer needed, remove it with ${inline(remove)}`,
    look: describe(facts),
  })
}

function notCommitting(facts: GroupFacts): Finding | undefined {
  const { stalledPartitions = [], kafkaState } = facts
  if (stalledPartitions.length === 0) return undefined
  const where = `${stalledPartitions.length === 1 ? 'partition' : 'partitions'} ${some(stalledPartitions)}`
  const advice = kafkaState?.endsWith('Rebalance')
    ? 'the group is rebalancing; look for consumers that keep restarting, or that exceed max.poll.interval.ms'
    : 'check that a consumer is assigned there, that it commits its offsets, and that it does not hang or fail at one record'
  return finding('stuck-handler', {
    cause: `records are waiting in ${where}, but the committed offset has not advanced for over ${thresholds.kafkaCommitMs / 1000} s`,
    advice,
    look: describe(facts),
  })
}

function behind(facts: GroupFacts): Finding | undefined {
  const { ageMs = 0, lags, sums, memberCount } = facts
  if (ageMs < thresholds.kafkaCommitMs || isCatchingUp(facts)) return undefined
  const cause = `the Kafka group is ${counted(sums.lag, 'record')} and ${roughDurationText(ageMs)} behind`
  if (facts.kafkaWaiting) return changingProtocol(facts, 'too-few-members', cause)
  const slowed = consumeRateReached(facts)
  if (slowed !== undefined) return slowed
  const look = describe(facts)
  const [[partition, lag] = [0, 0]] = most(lags, ([, records]) => records)
  if (lags.length > 1 && lag >= thresholds.hotPartitionShare * sums.lag) {
    return finding('hot-partition', {
      cause: `${cause}, mostly in partition ${partition}`,
      advice:
        'only one consumer reads a partition, so make that one faster, or spread the keys more evenly',
      look,
    })
  }
  const advice =
    memberCount < lags.length
      ? `add consumers, up to one for each of the topic's ${counted(lags.length, 'partition')}, or make them faster`
      : 'further consumers would get no partition, so make the consumers faster, or add partitions to the topic'
  return finding('too-few-members', { cause, advice, look })
}

function holdsRetention(facts: GroupFacts): Finding | undefined {
  if (facts.sums.heldBytes === 0) return undefined
  return finding('retention-held', {
    cause: `records after the committed offsets keep ${roughSizeText(facts.sums.heldBytes)} of log past its retention`,
    advice:
      'let the consumers catch up; to let retention delete these records as Kafka would, set --unsettled expire with topic alter, which affects all groups of the topic',
    look: describe(facts),
  })
}
