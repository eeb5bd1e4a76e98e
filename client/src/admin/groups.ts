// Argument checks and paged requests for the admin calls on consumer groups. The nodes check the
// cluster's own limits.
import { isMap } from 'node:util/types'
import {
  type Diagnosis,
  type GroupDescription,
  type GroupReset,
  type GroupResetRequest,
  type GroupSummary,
  type MemberDescription,
  QuorateError,
} from '@quorate/protocol'
import { pause } from '../common/abort.ts'
import {
  anyGroupName,
  checkOneOf,
  flag,
  invalid,
  isGiven,
  shown,
  timePosition,
  wholeNumber,
} from '../common/arguments.ts'
import { type CallSettings, callSettings, checkOptions } from '../common/options.ts'
import type { ClientCore } from '../core/client-core.ts'
import { groupLimits } from '../core/group/group-limits.ts'
import { allPages, timeLeft } from './call.ts'

/** Options of `admin.resetGroup`. At least one of `to` and `orderBy` is required. */
export interface ResetGroupOptions extends CallSettings {
  /**
   * The group's new position. `{ time }` is the first record that was appended at or after that time. With
   * `byTimestamp: true`, it is the first record whose own timestamp is at or after that time. With `{ offsets }`,
   * partitions that are not listed stay where they are.
   */
  readonly to?:
    | 'earliest'
    | 'latest'
    | { readonly time: Date; readonly byTimestamp?: boolean }
    | { readonly offsets: ReadonlyMap<number, number> | Readonly<Record<number, number>> }
  /** Changes which messages are handled in order. The call fails if the group has members. */
  readonly orderBy?: 'key' | 'partition' | 'none'
  /**
   * Lets consumers with a `store` skip the repeated messages for which they still have marks. The records that those
   * handlers passed to `message.send` are sent again. Default: false, so the handler runs again for every repeated
   * message, and repeats its database work. An explicit `false` turns off the process warning about that.
   */
  readonly keepMarks?: boolean
  /** Returns what the reset would do, without changing anything. Default: false. */
  readonly dryRun?: boolean
}

/**
 * The longest expected time between two status reports from a group member. `describeMembers` does not wait
 * for a member that has been silent for longer.
 */
const reportMs = groupLimits.sessionEveryMs + groupLimits.beatMs / 2
const pollMs = 250

export function resetRequest(options: ResetGroupOptions): GroupResetRequest {
  checkOptions('resetGroup', options, {
    ...callSettings,
    to: true,
    orderBy: true,
    keepMarks: 'exact',
    dryRun: true,
  })
  const { to, orderBy, keepMarks, dryRun } = options
  if (!isGiven(to) && !isGiven(orderBy)) {
    throw invalid("resetGroup needs the option `to` or `orderBy`, e.g. { to: 'earliest' }")
  }
  if (isGiven(orderBy)) checkOneOf('orderBy', orderBy, ['key', 'partition', 'none'])
  return {
    ...(isGiven(to) ? { to: target(to) } : {}),
    ...(isGiven(orderBy) ? { orderBy } : {}),
    ...(flag('keepMarks', keepMarks) ? { keepMarks: true } : {}),
    dryRun: flag('dryRun', dryRun),
  }
}

/** Throws unless the reply to a dry run confirms `keepMarks`. A node of version 0.2.0 ignores that option. */
export function checkKeepsMarks({ keepsMarks }: GroupReset): void {
  if (keepsMarks === true) return
  const detail = 'a reset that keeps marks needs version 0.4.0 on every node; nothing was reset'
  throw new QuorateError('QUORATE_UNSUPPORTED', detail, { outcome: 'not-applied' })
}

/** Emits a process warning if the reset makes a consumer with a store repeat its database work, or may do so. */
export function warnOfRepeatedWork(core: ClientCore, group: string, reset: GroupReset): void {
  const { usesStore, partitions } = reset
  if (usesStore === false || partitions.every(({ repeated }) => repeated === 0)) return
  // The cluster cannot tell whether a group uses a store while no member is connected.
  const who = usesStore ? `Group ${group} uses a store, and` : `If group ${group} uses a store,`
  core.environment.warn?.(
    'QUORATE_INVALID_ARGUMENT',
    `${who} resetGroup has made it repeat the database work of records that it had handled. Set keepMarks to true to skip such records, or to false if you want the work repeated.`,
  )
}

function target(to: NonNullable<ResetGroupOptions['to']>): NonNullable<GroupResetRequest['to']> {
  if (to === 'earliest' || to === 'latest') return to
  if (typeof to !== 'object' || 'time' in to === 'offsets' in to) {
    throw invalid(`to is ${shown(to)}, not 'earliest', 'latest', { time } or { offsets }`)
  }
  if ('time' in to) return timePosition('to', to)
  const given: unknown = to.offsets
  const entries = isMap(given)
    ? [...given]
    : typeof given === 'object'
      ? Object.entries(given ?? {})
      : []
  if (entries.length === 0) {
    throw invalid(
      `to.offsets is ${shown(given)} and names no partition; give offsets by partition, such as { 0: 17 }`,
    )
  }
  const offsets = entries.map(([name, offset]) => {
    const partition = wholeNumber('a partition of to.offsets', name)
    return { partition, offset: wholeNumber(`to.offsets[${partition}]`, offset) }
  })
  return { offsets }
}

export async function describeGroup(
  core: ClientCore,
  group: string,
  options: CallSettings,
): Promise<readonly GroupDescription[]> {
  const request = { verb: 'group-describe', group: anyGroupName(group) } as const
  const pages = await allPages(core, request, options)
  return pages.flatMap(({ topics }) => topics).sort(byName)
}

/**
 * Returns the group's members. It first polls until each member has sent a report that is newer than the call
 * or has been silent for `reportMs`, or until the timeout is nearly over.
 */
export async function describeMembers(
  core: ClientCore,
  group: string,
  options: CallSettings,
): Promise<readonly MemberDescription[]> {
  const { host } = core.environment
  const request = { verb: 'group-members', group: anyGroupName(group) } as const
  const leftMs = timeLeft(core, options)
  const sinceMs = host.monotonicMs()
  for (;;) {
    const waitedMs = host.monotonicMs() - sinceMs
    const timed = { ...options, timeout: leftMs() }
    const pages = await allPages(core, request, timed)
    const members = pages.flatMap((page) => page.members)
    const isDue = ({ silentMs = 0 }: MemberDescription): boolean =>
      silentMs > waitedMs && silentMs < reportMs
    if (!members.some(isDue) || leftMs() < 4 * pollMs) return members
    await pause({ host, signal: options.signal ?? undefined }, pollMs)
  }
}

export function byName(one: GroupSummary, other: GroupSummary): number {
  const field = one.group === other.group ? 'topic' : 'group'
  return one[field] < other[field] ? -1 : 1
}

export function worstFirst(one: Diagnosis, other: Diagnosis): number {
  const calm = ({ verdict }: Diagnosis): number => ['scheduled-only', 'healthy'].indexOf(verdict)
  return calm(one) - calm(other) || (other.evidence.ageMs ?? 0) - (one.evidence.ageMs ?? 0)
}
