// The part of Admin that concerns transactions which are not decided. The end of an id is made whole before
// anything is changed, so that a repeated request cannot hit another one. Next stop: admin-call.ts.
import type {
  Decision,
  DecisionReply,
  TransactionListReply,
  TransactionListRequest,
  TransactionSummary,
  Verb,
} from '@quorate/protocol'
import { pause } from './abort.ts'
import { adminCall, type CallSettings, callSettings, timeLeft } from './admin-call.ts'
import { invalid, isGiven, shown } from './arguments.ts'
import type { ClientCore } from './core/client-core.ts'
import { GroupAdmin } from './group-admin.ts'
import { checkOptions } from './options.ts'

/** The requests of one call, which share its time. */
interface Requests {
  leftMs(): number
  send<Reply>(verb: Verb, body: object): Promise<Reply>
}

const idDigits = 32
const lookAgainMs = 100

export class TransactionAdmin extends GroupAdmin {
  readonly #core: ClientCore

  constructor(core: ClientCore) {
    super(core)
    this.#core = core
  }

  /**
   * Oldest first, with one entry for each partition that holds records of it. Rejects with
   * QUORATE_NO_LEADER rather than leave a partition out.
   */
  async listTransactions(
    options: CallSettings & { readonly state?: 'open' | 'unanswered' } = {},
  ): Promise<readonly TransactionSummary[]> {
    checkOptions('listTransactions', options, { ...callSettings, state: true })
    const { state } = options
    if (isGiven(state) && state !== 'open' && state !== 'unanswered') {
      throw invalid(`state is ${shown(state)}, not 'open' or 'unanswered'`)
    }
    return list(this.#requests(options), { state: state ?? undefined })
  }

  /**
   * Asks the producer group of a half message now; an unanswered one is open again. `'unknown'` also
   * when nobody answers in time. While it is undecided, an end of its id that no other has is enough.
   */
  async checkTransaction(id: string, options: CallSettings = {}): Promise<Decision> {
    checkOptions('checkTransaction', options, callSettings)
    const requests = this.#requests(options)
    const whole = await wholeId(requests, id)
    let reply = await requests.send<DecisionReply>('txn-check', { id: whole })
    while (reply.decision === undefined && requests.leftMs() > 5 * lookAgainMs) {
      await pause(this.#core.environment, lookAgainMs)
      reply = await requests.send<DecisionReply>('txn-check', { id: whole, dryRun: true })
    }
    return reply.decision ?? 'unknown'
  }

  /**
   * Decides a half message. The first decision counts: resolves with it, whoever made it. While it is
   * undecided, an end of its id that no other has is enough.
   */
  async decideTransaction(
    id: string,
    decision: 'commit' | 'rollback',
    options: CallSettings = {},
  ): Promise<'commit' | 'rollback'> {
    checkOptions('decideTransaction', options, callSettings)
    if (decision !== 'commit' && decision !== 'rollback') {
      throw invalid(`decision is ${shown(decision)}, not 'commit' or 'rollback'`)
    }
    const requests = this.#requests(options)
    const body = { id: await wholeId(requests, id), decision }
    return (await requests.send<{ decision: typeof decision }>('txn-decide', body)).decision
  }

  #requests(options: CallSettings): Requests {
    const leftMs = timeLeft(this.#core, options)
    return {
      leftMs,
      send: (verb, body) =>
        adminCall(
          this.#core,
          { verb, body, repeat: 'gathering' },
          { ...options, timeout: leftMs() },
        ),
    }
  }
}

async function list(
  { send }: Requests,
  filter: TransactionListRequest,
): Promise<TransactionSummary[]> {
  const pages: TransactionListReply[] = []
  do pages.push(await send('txn-list', { ...filter, after: pages.at(-1)?.next }))
  while (pages.at(-1)!.next !== undefined)
  return pages.flatMap(({ transactions }) => transactions)
}

async function wholeId(requests: Requests, given: string): Promise<string> {
  if (typeof given !== 'string' || !/^[0-9a-f]{4,32}$/i.test(given)) {
    throw invalid(
      `id is ${shown(given)}, not the last 4 to ${idDigits} hex digits of a transaction's id`,
    )
  }
  const endsWith = given.toLowerCase()
  if (endsWith.length === idDigits) return endsWith
  const ids = [...new Set((await list(requests, { endsWith })).map(({ id }) => id))]
  if (ids.length === 1) return ids[0]!
  throw invalid(
    ids.length === 0
      ? `no undecided transaction has an id that ends in ${endsWith}; a decided one takes its whole id`
      : `${ids.length} ids end in ${endsWith}, such as ${ids[0]} and ${ids[1]}`,
  )
}
