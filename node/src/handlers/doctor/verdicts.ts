// The verdicts of `quorate doctor`, and the phrases that its rules share. A verdict's code never changes.
// The table in docs/guides/backlogs.md is generated from this file. findings.ts runs the rules.

import { type BacklogVerdict, type Finding, messageIdOf } from '@quorate/protocol'
import { shellLine } from '@quorate/protocol/private'
import { warningShare } from '../../limits/watched-limits.ts'
import { counted } from '../../text/units.ts'
import { cutText } from '../common/page.ts'
import { type Command, inline, type Remedy } from './commands.ts'
import { type Facts, type GroupFacts, withoutStack } from './facts.ts'
import { burstFactor } from './summary.ts'
import { thresholds as from } from './thresholds.ts'

interface VerdictRow {
  readonly code: string
  readonly when: string
  readonly remedy: string
}

const row = (code: string, when: string, remedy: string): VerdictRow => ({ code, when, remedy })

/** The code, condition and remedy of each verdict. `judge` in findings.ts decides which verdict comes first. */
export const verdictTable: Readonly<Record<BacklogVerdict, VerdictRow>> = {
  paused: row(
    'D01',
    'The group is paused, or all its members are.',
    'Run `group resume`, or call `consumer.resume()`.',
  ),
  'no-member': row('D02', 'The group has lag, but no member is connected.', 'Start a consumer.'),
  'event-loop-blocked': row(
    'D03',
    `A member's event loop is delayed by ${from.loopDelayMs / 1000} s or more, or a connected member has been silent for ${from.silentMs / 1000} s.`,
    'Fix the blocking code that `group stacks` shows.',
  ),
  'disk-slow': row(
    'D04',
    `A write with fsync takes ${from.diskMs} ms or more on a node, and handlers are idle despite a backlog.`,
    'Repair or replace the disk.',
  ),
  'replication-slow': row(
    'D05',
    `A partition has no leader, or commits take ${from.commitMs} ms or more and handlers are idle despite a backlog.`,
    'Ask another node, repair the network, or start the missing nodes.',
  ),
  'waiting-for-store': row(
    'D16',
    `The store fails, a handler has waited ${from.storeWaitMs / 1000} s for it, or handlers spend ${100 * from.storeShare}% of their time waiting for it.`,
    'Bring the database back, or enlarge its connection pool.',
  ),
  'window-full': row(
    'D06',
    'A partition has stopped delivering new records, because too many are failing or unsettled.',
    'Follow the advice, which depends on the limit that was reached.',
  ),
  'handlers-fail': row(
    'D20',
    'Many records fail, time out or become dead letters, or members keep crashing.',
    'Fix the handler or what it depends on, or raise `timeout`.',
  ),
  'poison-message': row(
    'D07',
    `A record has failed ${from.poisonAttempts} times, or members keep crashing while they handle it.`,
    'If other records succeed, park it with `group park`.',
  ),
  'stuck-handler': row(
    'D08',
    `A handler has run for at least ${from.stuckMs / 1000} s and ${from.stuckFactor} times the p99 handler time, or for ${(2 * from.stuckMs) / 1000} s if no call has finished yet.`,
    'Park the record with `group park --id`. If many handlers hang, fix what `group stacks` shows.',
  ),
  'hot-key': row(
    'D09',
    'Up to three keys hold at least half of the backlog, or the backlog has no more keys than the group has handlers.',
    'Use more distinct keys, or park the records with `group park --key`.',
  ),
  'hot-partition': row(
    'D10',
    `The group uses partition order, and one partition holds at least ${100 * from.hotPartitionShare}% of the backlog.`,
    'Create a topic with more partitions, and move the backlog there with `group forward`.',
  ),
  'slow-handler': row(
    'D11',
    `The handler takes at least ${from.slowFactor} times as long as usual, one member is far slower than the others, or handlers seem to queue for a shared resource.`,
    'Find out what the handlers are waiting for.',
  ),
  'producer-burst': row(
    'D12',
    `Records arrived at ${burstFactor} times the usual rate or more, or the group has reached its \`rate\` limit or the consume rate of its user.`,
    'Wait, raise the limit that the advice names, or limit the backlog.',
  ),
  'too-few-members': row(
    'D13',
    'The handlers are busy, make progress, and do not slow each other down.',
    'Raise `concurrency`, add members, or move the backlog to more partitions with `group forward`.',
  ),
  'records-expire': row(
    'D17',
    `At least ${100 * from.expiredShare}% of the recent records expired before they were handled.`,
    'Clear the backlog, or send with a longer `ttl`.',
  ),
  unknown: row(
    'D18',
    'Records pile up or nothing is acknowledged, and no cause is evident. Or the filter has never matched.',
    'Read the observations in the report, and run `group stacks`.',
  ),
  'retention-held': row(
    'D14',
    'Unsettled or parked records keep retention from deleting old parts of the log.',
    'Run `group forward` for unsettled records, or `park replay` for parked ones. On a compacted topic, let the group catch up instead of forwarding.',
  ),
  'settings-conflict': row(
    'D19',
    'Members ask for different `filter`, `rate` or `retry` settings.',
    'Give them the same settings or separate groups, and then run `park replay`.',
  ),
  'schedule-ahead': row(
    'D21',
    `A schedule last ticked, or was set, more than ${from.scheduleAheadMs / 1000} s in the future, because the cluster's clock was ahead.`,
    'Cancel the schedule and set it again.',
  ),
  'restored-half-messages': row(
    'D22',
    'Half messages from a restored backup are undecided. A check can commit them, but cannot roll them back.',
    'Compare them with your database, and run `txn commit` or `txn rollback`.',
  ),
  'compaction-stopped': row(
    'D23',
    'Compaction has reached a batch that cannot be decoded, or a record that is too large without compression.',
    'Replace a record that is too large. Otherwise, let retention delete it and all older records.',
  ),
  'sends-refused': row(
    'D24',
    'Sends are refused or slowed, because disks are full or do not keep up, the cluster sheds load, or a limit is reached.',
    'Follow the advice. For full disks, it names the topics that take the space.',
  ),
  'limit-filling': row(
    'D25',
    `A limit of the topic or the group is at least ${100 * warningShare}% full.`,
    'Follow the advice before the limit is reached.',
  ),
  'two-replicas': row(
    'D26',
    'The topic has two replicas, so a partition stops as soon as either of its nodes is down.',
    'Run `topic alter --replicas 3`.',
  ),
  'scheduled-only': row(
    'D15',
    'Records are waiting only for their delay, their schedule or a retry.',
    'Delays need no action, but a paused schedule waits until you resume it. For retries, check the error.',
  ),
  healthy: row(
    'D00',
    'The group has no lag, is keeping up, or is catching up.',
    'No action is needed.',
  ),
}

export interface Words extends Pick<Finding, 'cause' | 'advice'> {
  /** The commands that clear the backlog, in the order in which to run them. */
  readonly run?: readonly Remedy[]
  /** A command that shows more detail. It is used only if `run` is absent. */
  readonly look?: Command
}

export function finding(verdict: BacklogVerdict, { cause, advice, run, look }: Words): Finding {
  const commands = (run ?? (look ? [look] : [])).map(({ line }) => line)
  return {
    verdict,
    code: verdictTable[verdict].code,
    cause,
    advice,
    commands,
    remediable: run !== undefined,
    ...(run && { steps: run.map(({ step }) => step) }),
  }
}

export function idOf(
  { topic }: Facts,
  record: { readonly partition: number; readonly offset: number },
): string {
  return messageIdOf({ topic: topic.name, partition: record.partition, record })
}

export function behind(records: number): string {
  return records > 0
    ? `; ${counted(records, 'later record')} ${records === 1 ? 'is' : 'are'} blocked`
    : ''
}

/** Returns the first frame of a stack trace, to be appended to a sentence. Returns '' if there is no stack trace. */
export function placeOf(stack: string | undefined): string {
  return stack ? ` ${stack.split('\n', 1)[0]!.trim()}` : ''
}

/** Formats an error and its causes as one line, to be appended to a sentence. It is empty if there is no error. */
export function errorClause(error: string | undefined): string {
  return error ? `; ${cutText(withoutStack(error).replace(/\s*\n\s*/g, ', '), 400)}` : ''
}

/**
 * Returns advice on how to change a group's `orderBy`. That needs a reset, because the group refuses a member with
 * a different `orderBy`.
 */
export function reorder({ group, topic }: GroupFacts, order: 'key' | 'none'): string {
  const names = [group.name, topic.name]
  const ending = names.some((name) => name.startsWith('-')) ? ['--'] : []
  const reset = ['quorate', 'group', 'reset', '--order-by', order, '--yes', ...ending, ...names]
  return `stop the members, run ${inline({ line: shellLine(reset) })}, and consume with orderBy: '${order}'`
}
