// `txn-list` lists the undecided transactions and half messages of all partitions, oldest first. Each node returns its
// oldest ones, and a page ends at the earliest point at which a node's list was truncated.
//
// Whoever knows an id can interfere with its transaction from another topic. For example, a consumer of the
// coordinator's topic could commit it without its participants. On a locked node, an id is therefore shown only to
// those who may decide it. Others get its deadline, followed by zeros.

import { deadlineOf, type TransactionSummary, transactionId } from '@quorate/protocol'
import { onTopic, s, transactionSummary, type ValueOf } from '@quorate/protocol/private'
import type { PeerMethod } from '../../api/peers.ts'
import type { AnyRequest, ApiRequest } from '../../api/request.ts'
import { heldLevel } from '../../limits/level.ts'
import type { Hold } from '../../partition/parts/held-change.ts'
import type { Task } from '../../scheduling/task.ts'
import { type Authorizing, isAllowed } from '../common/authorize.ts'
import { handlerModule, type Needs, type ReplyTask } from '../common/context.ts'
import { checkAllLed } from '../common/leaders.ts'
import { synchronize } from '../common/metadata.ts'
import { byRank, firstWithin, mergedPage, pageStart } from '../common/page.ts'
import { callAll } from '../common/peer-calls.ts'
import { visibleTopics } from '../common/topic-lookup.ts'

type Context = Needs<'guard' | 'host' | 'cluster' | 'metadata' | 'metadataLog' | 'peers' | 'checks'>

/** The length of a row's sort key: start time, topic id, partition, and order within the partition. */
const rankLength = 4
const rowsMax = 2000

const rankSchema = s.refined(s.list(s.number), { minItems: rankLength, maxItems: rankLength })
const searchSchema = s.inline({
  state: s.optionalOrUndefined(s.oneOf('open', 'unanswered')),
  endsWith: s.optionalOrUndefined(s.text),
  after: s.optionalOrUndefined(rankSchema),
  /** If given, only these topics are searched. */
  topicIds: s.optionalOrUndefined(s.list(s.integer)),
  /** If given, only the ids of half messages in these topics are shown whole. */
  decidableIds: s.optionalOrUndefined(s.list(s.integer)),
})
const foundSchema = s.inline({
  led: s.list(s.text),
  rows: s.list(s.inline({ rank: rankSchema, summary: s.verbatim(transactionSummary) })),
  isCut: s.flag,
})
type Search = ValueOf<typeof searchSchema>
type Found = ValueOf<typeof foundSchema>

const undecidedMethod: PeerMethod<Search, Found, Context> = {
  name: 'transactions-undecided',
  request: searchSchema,
  reply: foundSchema,
  serve: (context, search, done) => done({ value: searchHere(context, search) }),
}

function* handleTransactionList(
  context: Context & Authorizing,
  request: ApiRequest<'txn-list'>,
): ReplyTask<'txn-list'> {
  let search: Search = { ...request.body, after: pageStart(request.body, rankLength) }
  if (!context.guard.allows(request.caller, { right: 'admin' })) {
    // The nodes leave out the hidden topics and ids themselves, so that no page is empty, no cursor points into a hidden
    // topic, and `endsWith` cannot be used to guess an id.
    const topics = yield* visibleTopics(context, request)
    const decidable = topics.filter(({ name }) =>
      isAllowed(context, request.caller, onTopic('decide', name)),
    )
    const [topicIds, decidableIds] = [topics, decidable].map((all) => all.map(({ id }) => id))
    search = { ...search, topicIds, decidableIds }
  }
  const answers = yield* askEverywhere(context, request, undecidedMethod, search)
  const { rows, ...paging } = mergedPage(answers)
  return { transactions: rows.map(({ summary }) => summary), ...paging }
}

function searchHere(context: Context, search: Search): Found {
  const { state, endsWith = '', after } = search
  const topicIds = search.topicIds && new Set(search.topicIds)
  const decidableIds = search.decidableIds && new Set(search.decidableIds)
  const shownId = ({ id, owner }: Hold, topicId: number): string =>
    decidableIds === undefined || ('sender' in owner && decidableIds.has(topicId))
      ? id
      : transactionId(deadlineOf(id), () => 0)
  const led: string[] = []
  const kept: { rank: number[]; id: string; hold: Hold; topic: string; partition: number }[] = []
  let newestMs = Number.POSITIVE_INFINITY
  for (const [shard, { held }] of context.checks.led) {
    const { topicId, partition } = held.leadership.host.shard
    const topic = context.metadata().topicById(topicId)?.name
    if (topic === undefined) continue
    led.push(shard)
    if (topicIds?.has(topicId) === false) continue
    for (const hold of held.holds()) {
      if (hold.committed || hold.startedMs > newestMs) continue
      const id = shownId(hold, topicId)
      if (!id.endsWith(endsWith) || (state !== undefined && state !== stateOf(hold))) continue
      const rank = [hold.startedMs, topicId, partition, hold.order]
      const row = { rank, id, hold, topic, partition }
      if (after !== undefined && byRank(row, { rank: after }) <= 0) continue
      if (kept.push(row) < 2 * rowsMax) continue
      kept.sort(byRank).splice(rowsMax + 1)
      newestMs = kept[rowsMax]!.hold.startedMs
    }
  }
  const oldest = kept.sort(byRank).slice(0, rowsMax)
  const rows = firstWithin(
    oldest.map(({ rank, id, hold, topic, partition }) => ({
      rank,
      summary: summaryOf(id, hold, topic, partition),
    })),
  )
  return { led, rows, isCut: rows.length < kept.length }
}

function summaryOf(id: string, hold: Hold, topic: string, partition: number): TransactionSummary {
  const { owner, startedMs, checks } = hold
  const common = { topic, partition, state: stateOf(hold), startedTimestampMs: startedMs }
  if (!('sender' in owner)) return { id, kind: 'records', ...common }
  return {
    id,
    kind: 'half-message',
    ...common,
    producerGroup: owner.producerGroup,
    checks: checks.count,
    ...(hold.restored && { restored: true }),
    ...(checks.lastError === '' ? {} : { lastError: checks.lastError }),
  }
}

function stateOf({ checks }: Hold): TransactionSummary['state'] {
  return checks.unanswered ? 'unanswered' : 'open'
}

interface OfLeaders {
  /** The keys of the shards that the answer covers. */
  readonly led: readonly string[]
}

/**
 * Calls a method on the leaders of all partitions, because a transaction's id does not identify its partitions. The
 * request fails if any partition is not covered, because a partial result would look complete.
 */
export function* askEverywhere<Body, Answer extends OfLeaders>(
  context: Context,
  request: AnyRequest,
  method: PeerMethod<Body, Answer, never>,
  body: Body,
): Task<Answer[]> {
  yield* synchronize(context)
  // Below `heldLevel` there are no transactions or half messages, and older peers may not know the method.
  if (!context.cluster.level.has(heldLevel)) return []
  const { answers } = yield* callAll(context, method, body)
  checkAllLed(context, request, context.metadata().clientTopics(), answers)
  return answers
}

export const transactionListModule = handlerModule({ 'txn-list': handleTransactionList }, [
  undecidedMethod,
])
