// Reports what one node knows about some groups: their state in the partitions that it leads, and the members that have
// a session with it. overview.ts merges the answers of all nodes.

import type { GroupMember, GroupPartition } from '@quorate/protocol'
import {
  groupMember,
  groupPartition,
  s,
  unhandledCounts,
  type ValueOf,
} from '@quorate/protocol/private'
import type { PeerMethod } from '../../api/peers.ts'
import { limits } from '../../limits/limits.ts'
import type { LedGroup } from '../../partition/delivery/local-groups.ts'
import { type Task, waitFor } from '../../scheduling/task.ts'
import { fewAtOnce } from '../common/concurrency.ts'
import type { Needs } from '../common/context.ts'
import { groupAtTopic } from '../common/group-lookup.ts'
import { cutText, firstWithin } from '../common/page.ts'
import { servedBy } from '../common/peer-calls.ts'
import { kafkaMembersHere } from '../kafka/members.ts'

type Context = Needs<'host' | 'metadata' | 'groups' | 'deadLetterIndexes' | 'kafka'>

const wantedSchema = s.inline({
  groupIds: s.list(s.integer),
  /** True to list each member, and to include the figures that must be read from the log. */
  inDetail: s.flag,
  /** True to get `totals` instead of `led`. Older nodes ignore it. */
  onlyTotals: s.optionalOrUndefined(s.flag),
})
const stateSchema = s.verbatim(groupPartition)
const ledSchema = s.inline({
  term: s.integer,
  /**
   * The group's state in the partition. `state.deadLetters` counts only the dead letters that have not been moved
   * to the dead-letter queue yet, and `moved` counts the others.
   */
  state: stateSchema,
  moved: s.optional(s.number),
})
const number = s.number
/**
 * The part of `ledSchema` that a group's totals need: partition, term, lag, dead letters, moved, parked, lost, and the
 * oldest timestamp or -1. A list of groups has thousands of these, which would be slow to encode and check as objects.
 */
const totalsSchema = s.tuple(number, number, number, number, number, number, number, number)
const indexSchema = s.inline({
  term: s.integer,
  /**
   * For each partition, how many of its dead letters have left the dead-letter queue by being replayed or removed.
   * overview.ts subtracts this from the partition's own count of dead letters, which includes those in transit to the
   * queue.
   */
  gone: s.list(s.integer),
  /** For each partition that has any, the numbers of dead letters that were dropped, skipped or lost. */
  ended: s.optionalOrUndefined(
    s.list(s.inline({ partition: s.integer, counts: s.verbatim(unhandledCounts) })),
  ),
  replayed: s.optionalOrUndefined(stateSchema),
})
const groupSchema = s.inline({
  led: s.list(ledSchema),
  totals: s.optionalOrUndefined(s.list(totalsSchema)),
  /** The dead-letter index, if this node leads `$dlq.<group>`. */
  shelf: s.optionalOrUndefined(indexSchema),
  members: s.integer,
  connected: s.list(s.verbatim(groupMember)),
  /**
   * For each partition, the index in `connected` of the Kafka consumer that it is assigned to. Only the coordinator
   * sends this list, and leaves it empty unless `inDetail` is set.
   */
  owners: s.optionalOrUndefined(s.list(s.integer)),
})
export type LedHere = ValueOf<typeof ledSchema>
export type IndexHere = ValueOf<typeof indexSchema>
export type GroupHere = ValueOf<typeof groupSchema>

/**
 * The maximum size of a group's member list for one topic. It also limits the total size of the texts that explain why
 * the group's partitions are stopped.
 */
export const listBytesMax: number = limits.pageBytesMax / 2
const nameBytesMax = 160
/** The time allowed for reading logs. After it, a partition reports only what it knows from memory. */
const readMs = { inDetail: limits.peerQuestionTimeoutMs / 2, inShort: 100 }

/** Returns the states of the first groups in the request, as many as fit in a page. */
export const statesMethod: PeerMethod<
  ValueOf<typeof wantedSchema>,
  readonly GroupHere[],
  Context
> = {
  name: 'group-states',
  request: wantedSchema,
  reply: s.refined(s.list(groupSchema), { minItems: 1 }),
  serve: servedBy(function* (context, { groupIds, inDetail, onlyTotals }) {
    const ledByGroup = groupIds.map((groupId) => [...context.groups.ledOf(groupId)])
    const replays = groupIds.flatMap((groupId) => context.groups.replaysOf(groupId) ?? [])
    const states = yield* readStates([...ledByGroup.flat(), ...replays], inDetail)
    const groups = groupIds.map((groupId, index): GroupHere => {
      const kafka = kafkaMembersHere(context, groupId)
      const members = kafka?.members ?? context.groups.membersOf(groupId)
      const own = ledByGroup[index]!
      return {
        totals: onlyTotals ? own.map((led) => totalsOf(led, states.get(led)!)) : undefined,
        led: (onlyTotals ? [] : own).map((led) => ({
          term: led.term,
          state: bounded(context, led, { ...states.get(led)!, deadLetters: led.unmoved }),
          moved: led.moved,
        })),
        shelf: indexHere(context, groupId),
        members: members.length,
        connected: inDetail ? firstWithin(members.map(boundedMember), listBytesMax) : [],
        owners: inDetail ? kafka?.owners() : kafka && [],
      }
    })
    return firstWithin(groups)
  }),
}

function totalsOf(led: LedGroup, state: GroupPartition): ValueOf<typeof totalsSchema> {
  const { partition, lag = 0, parked = 0, lost = 0, oldestTimestampMs = -1 } = state
  return [partition, led.term, lag, led.unmoved, led.moved, parked, lost, oldestTimestampMs]
}

/** Returns the partitions in a node's answer, whichever of the two forms they have. */
export function ledIn({ led, totals }: GroupHere): readonly LedHere[] {
  return (
    totals?.map(([partition, term, lag, deadLetters, moved, parked, lost, oldestTimestampMs]) => ({
      term,
      moved,
      state:
        oldestTimestampMs === -1
          ? { partition, lag, deadLetters, parked, lost }
          : { partition, lag, deadLetters, parked, lost, oldestTimestampMs },
    })) ?? led
  )
}

export function indexHere(context: Context, groupId: number): IndexHere | undefined {
  const record = context.metadata().groupById(groupId)
  const index = record && context.deadLetterIndexes.ofGroup(record.name)
  if (record === undefined || index === undefined) return undefined
  const { partitions } = groupAtTopic(context, record).topic
  const tallies = partitions.map(({ partition }) => index.deadLetters.tallyOf(groupId, partition))
  return {
    term: index.leadership.host.term,
    gone: tallies.map(({ arrived, dead }) => arrived - dead),
    ended: tallies.flatMap(({ partition, endings }) =>
      endings ? { partition, counts: endings.counts } : [],
    ),
    replayed: context.groups.replaysOf(groupId)?.state(),
  }
}

export function* readStates(
  all: readonly LedGroup[],
  inDetail: boolean,
): Task<ReadonlyMap<LedGroup, GroupPartition>> {
  const states = new Map(all.map((led) => [led, led.state()]))
  // Reads are made a few at a time, so leave out the partitions for which the log has nothing to add.
  const unread = all.filter((led) => {
    const state = states.get(led)!
    return inDetail ? led.isAgeStale || state.stopped !== undefined : lacksAge(state)
  })
  function* read(led: LedGroup): Task {
    states.set(led, yield* waitFor<GroupPartition>((resume) => led.describe(resume)))
  }
  yield* fewAtOnce(unread.map(read), inDetail ? readMs.inDetail : readMs.inShort)
  return states
}

export function lacksAge({ lag, oldestTimestampMs }: Partial<GroupPartition>): boolean {
  return lag !== 0 && oldestTimestampMs === undefined
}

function bounded(context: Context, { group }: LedGroup, state: GroupPartition): GroupPartition {
  const { member, stopped } = state
  const topic = context.metadata().topicById(group.topicId)
  const shareBytes = listBytesMax / (topic?.partitions.length ?? limits.partitionsPerTopicMax)
  return {
    ...state,
    ...(member === undefined ? {} : { member: cutText(member, nameBytesMax) }),
    ...(stopped === undefined ? {} : { stopped: cutText(stopped, shareBytes) }),
  }
}

export function boundedMember({ member, process, ...others }: GroupMember): GroupMember {
  return {
    member: cutText(member, nameBytesMax),
    process: cutText(process, 3 * nameBytesMax),
    ...others,
  }
}
