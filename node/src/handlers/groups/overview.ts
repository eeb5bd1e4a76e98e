// `group-list` and `group-describe` combine the settings in the metadata with the positions and members that the nodes
// report (states.ts). A partition whose leader does not answer has no figures, and then its topic has no totals either.
// Pages are ordered by the ids of the groups' metadata records, so none is skipped or repeated.

import type { GroupDescription, GroupMember, GroupPartition, GroupSummary } from '@quorate/protocol'
import type { ApiRequest } from '../../api/request.ts'
import type { GroupRecord } from '../../metadata/group-record.ts'
import { settingsOf } from '../../metadata/group-settings.ts'
import { sumOfCounts } from '../../partition/cursors/endings.ts'
import type { Task } from '../../scheduling/task.ts'
import { handlerModule, type Needs, type ReplyTask } from '../common/context.ts'
import { findVisibleGroup, type GroupAtTopic, groupAtTopic } from '../common/group-lookup.ts'
import { synchronize } from '../common/metadata.ts'
import { firstToAsk, firstWithin, pageStart } from '../common/page.ts'
import { callAll } from '../common/peer-calls.ts'
import { seesGroup, seesTopic } from '../common/visibility.ts'
import {
  type GroupHere,
  type IndexHere,
  type LedHere,
  lacksAge,
  ledIn,
  listBytesMax,
  statesMethod,
} from './states.ts'

type Context = Needs<'guard' | 'host' | 'cluster' | 'metadata' | 'metadataLog' | 'peers'>
type PeerContext = Needs<'host' | 'cluster' | 'metadata' | 'peers'>

interface Gathered extends GroupAtTopic {
  readonly partitions: readonly GroupPartition[]
  readonly replayed: GroupDescription['replayed']
  readonly members: number
  /** True for a Kafka group whose coordinator has not answered. Its members and its latest commits are then unknown. */
  readonly lacksCoordinator: boolean
  readonly connected: readonly GroupMember[]
}

function* handleGroupList(
  context: Context,
  request: ApiRequest<'group-list'>,
): ReplyTask<'group-list'> {
  const [afterId = 0] = pageStart(request.body, 1) ?? []
  yield* synchronize(context)
  const left = [...context.metadata().state.groups.records.values()].filter(
    (record) =>
      record.id > afterId &&
      seesGroup(context, request, record.name) &&
      seesTopic(context, request, groupAtTopic(context, record).topic.name),
  )
  const gathered = yield* gather(context, left, false)
  const groups = firstWithin(gathered.map(summaryOf))
  return { groups, ...next(left, groups.length) }
}

function* handleGroupDescribe(
  context: Context,
  request: ApiRequest<'group-describe'>,
): ReplyTask<'group-describe'> {
  const [afterId = 0] = pageStart(request.body, 1) ?? []
  const found = yield* findVisibleGroup(context, request)
  const left = found.map(({ record }) => record).filter(({ id }) => id > afterId)
  const gathered = yield* gather(context, left, true)
  const topics = firstWithin(gathered.map(descriptionOf))
  return { topics, ...next(left, topics.length) }
}

function next(left: readonly GroupRecord[], told: number): { readonly next?: string } {
  return told < left.length ? { next: `${left[told - 1]!.id}` } : {}
}

/**
 * Asks the nodes for the state of the groups in `records`. It covers only as many from the start of the list as fit
 * in one page, but at least one.
 */
export function* gather(
  context: PeerContext,
  records: readonly GroupRecord[],
  inDetail: boolean,
): Task<Gathered[]> {
  const atTopic = (record: GroupRecord): GroupAtTopic => groupAtTopic(context, record)
  const asked = firstToAsk(records, (record) => atTopic(record).topic).map(atTopic)
  const groupIds = asked.map(({ record }) => record.id)
  const wanted = { groupIds, inDetail, ...(!inDetail && { onlyTotals: true }) }
  // Skip the peer request if there are no groups. Such a cluster may have older nodes that lack `statesMethod`.
  if (asked.length === 0) return []
  const { answers } = yield* callAll(context, statesMethod, wanted)
  const told = asked.slice(0, Math.min(...answers.map(({ length }) => length)))
  const viewsOf = (index: number): GroupHere[] => answers.map((answer) => answer[index]!)
  return told.map((group, index) => merged(context, group, viewsOf(index)))
}

function merged(context: PeerContext, group: GroupAtTopic, views: readonly GroupHere[]): Gathered {
  const { topic } = group
  const byTerm = views.flatMap(ledIn).sort((one, other) => one.term - other.term)
  const latest = new Map(byTerm.map((led) => [led.state.partition, led]))
  const [index] = views
    .flatMap((view) => view.shelf ?? [])
    .sort((one, other) => other.term - one.term)
  const isSilent = index === undefined && byTerm.some(({ moved = 0 }) => moved > 0)
  const replayed = isSilent ? {} : replayedOf(index?.replayed)
  const coordinator = views.find(({ owners }) => owners !== undefined)
  const partitions = topic.partitions.map(({ partition }): GroupPartition => {
    const led = latest.get(partition)
    const knownTerm = context.cluster.leaders.get({ topicId: topic.id, partition })?.term ?? 0
    if (led === undefined || led.term < knownTerm) return { partition }
    const owner = coordinator?.connected[coordinator.owners?.[partition] ?? -1]
    return owner ? { ...led.state, member: owner.member } : withMoved(led, index)
  })
  // A member reports to several nodes at different times, so their figures may differ. Keep the report with the
  // most working handlers.
  const told = views.flatMap((view) => view.connected)
  told.sort((one, other) => one.working - other.working)
  const connected = [...new Map(told.map((each) => [each.member, each])).values()]
  connected.sort((one, other) => (one.member < other.member ? -1 : 1))
  const members = Math.max(connected.length, ...views.map((view) => view.members))
  return {
    ...group,
    partitions,
    replayed,
    members,
    lacksCoordinator: group.record.protocol === 'kafka' && coordinator === undefined,
    connected: firstWithin(connected, listBytesMax),
  }
}

function withMoved({ state, moved = 0 }: LedHere, index: IndexHere | undefined): GroupPartition {
  if (moved === 0) return state
  const { deadLetters = 0, unhandled, ...others } = state
  const gone = index?.gone[state.partition]
  if (gone === undefined) return others
  const ended = index?.ended?.find(({ partition }) => partition === state.partition)?.counts
  return {
    ...state,
    deadLetters: Math.max(0, deadLetters + moved - gone),
    ...(unhandled && ended && { unhandled: sumOfCounts([unhandled, ended]) }),
  }
}

/**
 * Summarizes the group's replayed dead letters, or returns undefined if there are none. A replayed record that has
 * failed again counts as lag until it has been stored as a new dead letter.
 */
function replayedOf(state: GroupPartition | undefined): Gathered['replayed'] {
  if (state === undefined) return undefined
  const { partition: _partition, offset: _offset, parked: _parked, ...counts } = state
  const { deadLetters = 0, lag = 0, ...others } = counts
  return lag + deadLetters > 0 || others.lost ? { lag: lag + deadLetters, ...others } : undefined
}

function summaryOf(gathered: Gathered): GroupSummary {
  const { record, topic, partitions, replayed, members, lacksCoordinator } = gathered
  const states = [...partitions, ...(replayed ? [{ ...replayed, deadLetters: 0, parked: 0 }] : [])]
  const sum = (name: 'lag' | 'deadLetters' | 'parked' | 'lost'): Partial<GroupSummary> =>
    states.some((state) => state[name] === undefined)
      ? {}
      : { [name]: states.reduce((total, state) => total + state[name]!, 0) }
  const times = states.flatMap(({ oldestTimestampMs }) => oldestTimestampMs ?? [])
  const hasAge = times.length > 0 && !states.some(lacksAge)
  return {
    group: record.name,
    topic: topic.name,
    ...(record.protocol && { protocol: record.protocol }),
    orderBy: record.orderBy,
    paused: record.paused,
    members,
    ...(!lacksCoordinator && sum('lag')),
    ...(hasAge ? { oldestTimestampMs: Math.min(...times) } : {}),
    ...sum('deadLetters'),
    ...sum('parked'),
    ...sum('lost'),
  }
}

function unhandledOf({ partitions, replayed }: Gathered): Pick<GroupDescription, 'unhandled'> {
  const known = partitions.flatMap(({ unhandled }) => unhandled ?? [])
  if (known.length < partitions.length) return {}
  return { unhandled: sumOfCounts([...known, { lost: replayed?.lost ?? 0 }]) }
}

function descriptionOf(gathered: Gathered): GroupDescription {
  const { record, partitions, replayed, connected } = gathered
  return {
    ...summaryOf(gathered),
    ...unhandledOf(gathered),
    ...settingsOf(record),
    partitions,
    ...(replayed && { replayed }),
    connected,
    ...(record.protectedFilters && { protectedFilters: record.protectedFilters }),
  }
}

export const overviewModule = handlerModule(
  { 'group-list': handleGroupList, 'group-describe': handleGroupDescribe },
  [statesMethod],
)
