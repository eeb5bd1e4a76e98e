// `txn-check` and `txn-decide` let an operator check or decide a half message, which may be held in several
// partitions. One partition is decided first, and the others get the decision that took effect there. A request can
// therefore be repeated, and two operators cannot commit it in one partition and roll it back in another.

import { QuorateError, type TransactResult } from '@quorate/protocol'
import { invalid, type Need, s, type ValueOf } from '@quorate/protocol/private'
import type { PeerMethod } from '../../api/peers.ts'
import type { AnyRequest, ApiRequest, CallResult } from '../../api/request.ts'
import { required } from '../../observe/invariants.ts'
import type { LedChecks } from '../../partition/checks/node-checks.ts'
import { holds } from '../../partition/parts/holds.ts'
import { all, type Task } from '../../scheduling/task.ts'
import { shardKey } from '../../storage/log/log-entry.ts'
import { refusalOf } from '../common/authorize.ts'
import { handlerModule, type ReplyTask } from '../common/context.ts'
import { some } from '../common/page.ts'
import { callPeer } from '../common/peer-calls.ts'
import { askEverywhere } from './list.ts'
import { type TransactContext, transactHere } from './transact.ts'

function* handleTransactionCheck(
  context: TransactContext,
  request: ApiRequest<'txn-check'>,
): ReplyTask<'txn-check'> {
  let search: Lookup = { id: request.body.id, asks: !request.body.dryRun }
  if (search.asks && context.guard.enforcesRights(request.caller)) {
    // No member may be asked before the caller's rights are judged, and that needs the topics of the half message.
    const allowed = yield* findParticipants(context, request, { ...search, asks: false })
    search = { ...search, topicIds: allowed.map(({ shard }) => shard.topicId) }
  }
  const places = yield* findParticipants(context, request, search)
  const states = places.map(({ state }) => state)
  const decision = states.every(isFinal) ? agreed(context, places, states) : 'unknown'
  return states.includes('asking') ? {} : { decision }
}

function* handleTransactionDecide(
  context: TransactContext,
  request: ApiRequest<'txn-decide'>,
): ReplyTask<'txn-decide'> {
  const { id, decision: wanted } = request.body
  const tell = ({ node, shard }: Participant, decision: Final): Task<CallResult<Final>> =>
    callPeer(context, node, decideMethod, { shard, id, decision })
  const places = yield* findParticipants(context, request, { id, asks: false })
  const earlier = places.map(({ state }) => state).find(isFinal)
  if (earlier === undefined && wanted === 'commit' && places.some((place) => place.lacksParts)) {
    throw invalid(
      `half message ${id} cannot be committed, because not all of its records have arrived`,
    )
  }
  const first = finalOf(
    yield* tell(required(places[0], 'there is a participant'), earlier ?? wanted),
  )
  const others = yield* all(places.slice(1).map((place) => tell(place, first)))
  return { decision: agreed(context, places, [first, ...others.map(finalOf)]) }
}

/**
 * Returns the partitions that know the half message, or throws if there are none or the
 * caller may not decide it in all of them. Every node sorts them the same way, so all decide the same partition first.
 */
function* findParticipants(
  context: TransactContext,
  request: AnyRequest,
  search: Lookup,
): Task<Participant[]> {
  const answers = yield* askEverywhere(context, request, placesMethod, search)
  const places = answers.flatMap((answer) => answer.places)
  if (places.length === 0)
    throw invalid(
      `there is no half message ${search.id}; it never existed, or it was decided too long ago`,
    )
  const needs = places.map(
    ({ shard }): Need => ({ on: 'shard', use: 'decide', shard: shardKey(shard) }),
  )
  const refusal = refusalOf(context, request, needs)
  if (refusal !== undefined) throw refusal
  if (places.some(({ state }) => state === 'records')) {
    throw invalid(
      `${search.id} is a transaction, not a half message; it ends by itself at its deadline`,
    )
  }
  return places.sort(
    ({ shard: one }, { shard: other }) =>
      one.topicId - other.topicId || one.partition - other.partition,
  )
}

/**
 * Returns a partition's decision, or throws its error. The error's outcome is `unknown`, because other partitions
 * may already have been decided.
 */
function finalOf(outcome: CallResult<Final>): Final {
  if ('value' in outcome) return outcome.value
  throw new QuorateError(outcome.error.code, outcome.error.detail, { outcome: 'unknown' })
}

/**
 * Returns the decision if all partitions have the same one, and throws otherwise. They can differ if an operator
 * and the producer made opposite decisions at the same time.
 */
function agreed(
  context: TransactContext,
  places: readonly Participant[],
  decisions: readonly Final[],
): Final {
  if (decisions.every((decision) => decision === decisions[0])) return decisions[0]!
  const names = places.flatMap(({ shard: { topicId, partition } }, index) =>
    decisions[index] === 'commit'
      ? []
      : `${context.metadata().topicById(topicId)?.name}/${partition}`,
  )
  const detail = `in ${some(names)}, but it was committed in its other partitions`
  throw new QuorateError('QUORATE_ROLLED_BACK', detail, { outcome: 'unknown' })
}

function isFinal(state: Participant['state']): state is Final {
  return state === 'commit' || state === 'rollback'
}

const idSchema = s.matching(/^[0-9a-f]{32}$/, '32 hexadecimal digits')

const finalSchema = s.oneOf('commit', 'rollback')

const searchSchema = s.inline({
  id: idSchema,
  asks: s.flag,
  /** If given, members are asked only about the parts in these topics. */
  topicIds: s.optionalOrUndefined(s.list(s.integer)),
})
const shardSchema = s.inline({ topicId: s.integer, partition: s.integer })
const orderSchema = s.inline({ shard: shardSchema, id: idSchema, decision: finalSchema })
const placeSchema = s.inline({
  node: s.text,
  shard: shardSchema,
  state: s.oneOf('commit', 'rollback', 'open', 'asking', 'records'),
  lacksParts: s.flag,
})
const foundSchema = s.inline({ led: s.list(s.text), places: s.list(placeSchema) })
type Final = ValueOf<typeof finalSchema>
type Lookup = ValueOf<typeof searchSchema>
type Participant = ValueOf<typeof placeSchema>

const placesMethod: PeerMethod<Lookup, ValueOf<typeof foundSchema>, TransactContext> = {
  name: 'transaction-places',
  request: searchSchema,
  reply: foundSchema,
  serve: (context, search, done) => {
    const { led } = context.checks
    const places = [...led.values()].flatMap((each) => {
      const state = stateIn(each, search)
      const lacksParts = each.held.hold(search.id)?.places.includes(undefined) === true
      return state === undefined
        ? []
        : [
            {
              node: context.cluster.self,
              shard: each.held.leadership.host.shard,
              state,
              lacksParts,
            },
          ]
    })
    done({ value: { led: [...led.keys()], places } })
  },
}

function stateIn(led: LedChecks, { id, asks, topicIds }: Lookup): Participant['state'] | undefined {
  const commits = led.held.decision(id)
  if (commits !== undefined) return commits ? 'commit' : 'rollback'
  const hold = led.held.leadership.machine.part(holds).get(id)
  if (hold === undefined) return undefined
  if (!('sender' in hold.owner)) return 'records'
  const isMeant = topicIds?.includes(led.held.leadership.host.shard.topicId) ?? true
  if (asks && isMeant) led.watch(hold)?.askNow()
  return led.watched.get(id)?.isBusy ? 'asking' : 'open'
}

const decideMethod: PeerMethod<ValueOf<typeof orderSchema>, Final, TransactContext> = {
  name: 'transaction-decide',
  request: orderSchema,
  reply: finalSchema,
  serve: (context, { shard, id, decision }, done) => {
    const kind = decision === 'commit' ? 'release' : 'drop'
    transactHere(context, shard, [{ kind, id }], ([result]) => done(outcomeOf(result!)))
  },
}

function outcomeOf(result: TransactResult): CallResult<Final> {
  if (result === 'committed' || result === 'releasing') return { value: 'commit' }
  if (result === 'aborted') return { value: 'rollback' }
  if (typeof result === 'object') return { error: new QuorateError(result.error, result.detail) }
  const why =
    result === 'open'
      ? 'the half message cannot be committed, because not all of its records have arrived'
      : 'the partition no longer knows this half message'
  return { error: new QuorateError('QUORATE_INVALID_ARGUMENT', why) }
}

export const decideModule = handlerModule(
  { 'txn-check': handleTransactionCheck, 'txn-decide': handleTransactionDecide },
  [placesMethod, decideMethod],
)
