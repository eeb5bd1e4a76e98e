// `group-inflight` lists the records of a group that are leased to a member or wait for a retry, sorted by attempts
// or by age. Each node sorts its own records, keeps the first `limit`, and reads only those from the log to get
// their keys.

import {
  type InFlightRecord,
  messageIdOf,
  originalOf,
  QuorateError,
  replayPartition,
  shortKey,
} from '@quorate/protocol'
import { inFlightRecord, s, type ValueOf } from '@quorate/protocol/private'
import type { PeerMethod } from '../../api/peers.ts'
import type { ApiRequest } from '../../api/request.ts'
import { limits } from '../../limits/limits.ts'
import type { LedGroup } from '../../partition/delivery/local-groups.ts'
import type { InFlightHere } from '../../partition/inspection/inspection.ts'
import type { Task } from '../../scheduling/task.ts'
import { counted } from '../../text/units.ts'
import { fewAtOnce } from '../common/concurrency.ts'
import { handlerModule, type Needs, type ReplyTask } from '../common/context.ts'
import {
  findVisibleGroup,
  lanesOf,
  ledCount,
  readRecord,
  unledCount,
} from '../common/group-lookup.ts'
import { firstWithin } from '../common/page.ts'
import { callAll, servedBy } from '../common/peer-calls.ts'

type Context = Needs<'guard' | 'host' | 'metadata' | 'metadataLog' | 'peers' | 'groups'>

const wantedSchema = s.inline({
  sort: s.oneOf('attempts', 'age'),
  limit: s.between(1, 500),
  groupIds: s.list(s.integer),
})
const answerSchema = s.inline({ records: s.list(s.verbatim(inFlightRecord)), led: s.integer })
type InFlightAnswer = ValueOf<typeof answerSchema>

const inFlightMethod: PeerMethod<ValueOf<typeof wantedSchema>, InFlightAnswer, Context> = {
  name: 'group-inflight',
  request: wantedSchema,
  reply: answerSchema,
  serve: servedBy(function* (context, { groupIds, sort, limit }) {
    const first = <Each extends InFlightHere>(all: Each[]): Each[] =>
      all.sort(orders[sort]).slice(0, limit)
    const chosen = first(
      groupIds
        .flatMap((groupId) => lanesOf(context, groupId))
        .flatMap((led) => first(led.inspect().inFlight()).map((record) => ({ ...record, led }))),
    )
    const led = ledCount(context, groupIds)
    const records = chosen.map(({ led, ...record }) => placed(context, led, record))
    const reads = chosen.map(function* ({ led, offset }, at): Task {
      const stored = yield* readRecord(led, offset)
      if (stored === undefined) return
      const original = originalOf(records[at]!.topic, led.partition, stored)
      const { partition, record } = original
      const place = { id: messageIdOf(original), partition, offset: record.offset }
      records[at] = { ...records[at]!, ...place, ...shortKey(record.key) }
    })
    yield* fewAtOnce(reads, limits.peerQuestionTimeoutMs / 2)
    return { records: firstWithin(records), led }
  }),
}

type Order = (one: InFlightHere, other: InFlightHere) => number

/**
 * Returns the age to sort by. A record of unknown age counts as the oldest, because it has been failing since
 * before the current leader took over.
 */
const ageOf = ({ ageMs = Number.MAX_SAFE_INTEGER }: InFlightHere): number => ageMs
const orders: Readonly<Record<'attempts' | 'age', Order>> = {
  attempts: (one, other) => other.attempt - one.attempt || ageOf(other) - ageOf(one),
  age: (one, other) => ageOf(other) - ageOf(one) || other.attempt - one.attempt,
}

function placed(
  context: Context,
  { group, partition }: LedGroup,
  record: InFlightHere,
): InFlightRecord {
  const topic = context.metadata().topicById(group.topicId)?.name ?? ''
  const replayed = partition === replayPartition && ({ replayed: true } as const)
  return { id: messageIdOf({ topic, partition, record }), topic, partition, ...record, ...replayed }
}

function* handleInFlight(
  context: Context,
  request: ApiRequest<'group-inflight'>,
): ReplyTask<'group-inflight'> {
  const wanted = { sort: 'attempts', limit: 100, ...request.body } as const
  const found = yield* findVisibleGroup(context, request)
  const groupIds = found.map(({ record }) => record.id)
  const { answers } = yield* callAll(context, inFlightMethod, { ...wanted, groupIds })
  const unled = unledCount(found, answers)
  if (unled > 0)
    throw new QuorateError(
      'QUORATE_NO_LEADER',
      `no leader answers for ${counted(unled, 'partition')}`,
    )
  const all = answers.flatMap(({ records }) => records).sort(orders[wanted.sort])
  return { records: firstWithin(all.slice(0, wanted.limit)) }
}

export const inFlightModule = handlerModule({ 'group-inflight': handleInFlight }, [inFlightMethod])
