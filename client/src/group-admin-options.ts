// What callers pass to the calls of group-admin.ts, checked and made into requests. Bounds that a cluster
// has are checked by its nodes.
import { isMap } from 'node:util/types'
import {
  type DeadLetterFilter,
  type GroupResetRequest,
  groupNameRule,
  type TakeDeadLetters,
  validGroupName,
} from '@quorate/protocol'
import { type CallSettings, callSettings } from './admin-call.ts'
import { invalid, isGiven, shown, text, timeMs, wholeNumber } from './arguments.ts'
import { checkOptions } from './options.ts'
import { topicName } from './topic.ts'

export interface ResetGroupOptions extends CallSettings {
  /** By offset: partitions that are not named stay where they are. */
  readonly to?:
    | 'earliest'
    | 'latest'
    | { readonly time: Date }
    | { readonly offsets: ReadonlyMap<number, number> | Readonly<Record<number, number>> }
  /** Changes what is kept in order; refused while the group has members. */
  readonly orderBy?: 'key' | 'partition' | 'none'
  /** Only tell what would be done. */
  readonly dryRun?: boolean
}

const filter = { ids: true, topic: true, key: true, error: true } as const

export function groupName(group: unknown): string {
  if (typeof group === 'string' && validGroupName(group)) return group
  throw invalid(`group is ${shown(group)}; a name has ${groupNameRule}`)
}

export function resetRequest(options: ResetGroupOptions): GroupResetRequest {
  checkOptions('resetGroup', options, { ...callSettings, to: true, orderBy: true, dryRun: true })
  const { to, orderBy, dryRun } = options
  if (!isGiven(to) && !isGiven(orderBy)) {
    throw invalid("resetGroup needs to or orderBy, e.g. { to: 'earliest' }")
  }
  if (isGiven(orderBy) && !['key', 'partition', 'none'].includes(orderBy)) {
    throw invalid(`orderBy is ${shown(orderBy)}, not 'key', 'partition' or 'none'`)
  }
  return {
    ...(isGiven(to) ? { to: target(to) } : {}),
    ...(isGiven(orderBy) ? { orderBy } : {}),
    dryRun: isDry(dryRun),
  }
}

function target(to: NonNullable<ResetGroupOptions['to']>): NonNullable<GroupResetRequest['to']> {
  if (to === 'earliest' || to === 'latest') return to
  if (typeof to !== 'object' || 'time' in to === 'offsets' in to) {
    throw invalid(`to is ${shown(to)}, not 'earliest', 'latest', { time } or { offsets }`)
  }
  if ('time' in to) return { timeMs: timeMs('to.time', to.time) }
  const given: unknown = to.offsets
  const entries = isMap(given)
    ? [...given]
    : typeof given === 'object'
      ? Object.entries(given ?? {})
      : []
  if (entries.length === 0) {
    throw invalid(`to.offsets is ${shown(given)} and names no partition, as { 0: 17 } would`)
  }
  const offsets = entries.map(([name, offset]) => {
    const partition = wholeNumber('a partition of to.offsets', name)
    return { partition, offset: wholeNumber(`to.offsets[${partition}]`, offset) }
  })
  return { offsets }
}

export function deadLettersRequest(
  options: DeadLetterFilter & CallSettings & { readonly limit?: number },
): DeadLetterFilter & { readonly limit: number } {
  checkOptions('listDeadLetters', options, { ...callSettings, ...filter, limit: true })
  return { ...filterOf(options), limit: wholeNumber('limit', options.limit ?? 100, 1) }
}

export type TakeLettersOptions = DeadLetterFilter & CallSettings & { readonly dryRun?: boolean }

export function takeLettersRequest(call: string, options: TakeLettersOptions): TakeDeadLetters {
  if (!isGiven(options)) throw invalid(`${call} needs a filter, or {} for all dead letters`)
  checkOptions(call, options, { ...callSettings, ...filter, dryRun: true })
  return { ...filterOf(options), dryRun: isDry(options.dryRun) }
}

/** A variable that was not set must not delete everything. */
export function deleteLettersRequest(options: TakeLettersOptions): TakeDeadLetters {
  const request = takeLettersRequest('deleteDeadLetters', options)
  const names = Object.keys(filter)
  const unset = names.find((name) => name in options)
  if (unset === undefined || names.some((name) => name in request)) return request
  throw invalid(`${unset} has no value; to delete all dead letters leave it out`)
}

export function isDry(dryRun: unknown): boolean {
  if (!isGiven(dryRun) || typeof dryRun === 'boolean') return dryRun === true
  throw invalid(`dryRun is ${shown(dryRun)}, neither true nor false`)
}

function filterOf({ ids, topic, key, error }: DeadLetterFilter): DeadLetterFilter {
  if (isGiven(ids) && !Array.isArray(ids)) throw invalid(`ids is ${shown(ids)}, not a list`)
  return {
    ...(isGiven(ids) ? { ids: ids.map((id) => text('one of ids', id)) } : {}),
    ...(isGiven(topic) ? { topic: topicName(topic) } : {}),
    ...(isGiven(key) ? { key: key === '' ? key : text('key', key) } : {}),
    ...(isGiven(error) && error !== '' ? { error: text('error', error) } : {}),
  }
}
