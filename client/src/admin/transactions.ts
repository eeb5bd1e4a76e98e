// The admin calls on undecided transactions. A shortened id is expanded before anything is changed, so
// that a repeated request cannot affect a different transaction.
import type { Decision, TransactionListRequest, TransactionSummary } from '@quorate/protocol'
import { pause } from '../common/abort.ts'
import { invalid, shown } from '../common/arguments.ts'
import type { CallSettings } from '../common/options.ts'
import type { ClientCore } from '../core/client-core.ts'
import { adminCall, allPages, timeLeft } from './call.ts'

const idDigits = 32
const pollMs = 100

export async function listTransactions(
  core: ClientCore,
  filter: TransactionListRequest,
  options: CallSettings,
): Promise<TransactionSummary[]> {
  const pages = await allPages(core, { verb: 'txn-list', body: filter }, options)
  return pages.flatMap(({ transactions }) => transactions)
}

export async function checkTransaction(
  core: ClientCore,
  given: string,
  options: CallSettings,
): Promise<Decision> {
  const leftMs = timeLeft(core, options)
  const id = await wholeId(core, given, options)
  const check = (body: { id: string; dryRun?: true }) =>
    adminCall(core, { verb: 'txn-check', body }, { ...options, timeout: leftMs() })
  let reply = await check({ id })
  while (reply.decision === undefined && leftMs() > 5 * pollMs) {
    await pause(core.environment, pollMs)
    reply = await check({ id, dryRun: true })
  }
  return reply.decision ?? 'unknown'
}

export async function decideTransaction(
  core: ClientCore,
  given: string,
  decision: 'commit' | 'rollback',
  options: CallSettings,
): Promise<'commit' | 'rollback'> {
  const leftMs = timeLeft(core, options)
  const body = { id: await wholeId(core, given, options), decision }
  const timed = { ...options, timeout: leftMs() }
  const reply = await adminCall(core, { verb: 'txn-decide', body }, timed)
  // The cast is safe because the reply to `txn-decide` always holds the final decision: commit or rollback.
  return reply.decision as typeof decision
}

async function wholeId(core: ClientCore, given: string, options: CallSettings): Promise<string> {
  if (typeof given !== 'string' || !/^[0-9a-f]{4,32}$/i.test(given)) {
    throw invalid(
      `id is ${shown(given)}, not the last 4 to ${idDigits} hex digits of a transaction's id`,
    )
  }
  const endsWith = given.toLowerCase()
  if (endsWith.length === idDigits) return endsWith
  const found = await listTransactions(core, { endsWith }, options)
  const ids = [...new Set(found.map(({ id }) => id))]
  if (ids.length === 1) return ids[0]!
  throw invalid(
    ids.length === 0
      ? `no undecided transaction has an id that ends in ${endsWith}; for a decided one, give the whole id`
      : `${ids.length} ids end in ${endsWith}, such as ${ids[0]} and ${ids[1]}; give more digits`,
  )
}
