// Explains that a command is waiting, or has failed, because nodes are unreachable. Any reachable node can report
// which nodes those are. The cluster status is queried only after a command has failed or has run for several
// seconds. If that query fails too, the command's own error is still reported.
import type { CallSettings, Client, ClusterStatus } from '@quorate/client'
import { ifDisksLost, type NoQuorum, noQuorum } from '@quorate/node/text/no-quorum'
import { isOutOfDateText, keepAdvice } from '@quorate/node/text/out-of-date'
import { type ErrorCode, QuorateError } from '@quorate/protocol'
import { callOperation } from '@quorate/protocol/private'
import { GuidedError } from './errors.ts'
import {
  addressAdvice,
  hasMixedUpAddresses,
  type NodeView,
  outOfDateFindings,
  refusalsOf,
} from './refusal-warnings.ts'
import { isTlsFailure, type Target } from './target.ts'
import { printable } from './text.ts'

/** These errors can be caused by unreachable nodes. */
const maybeAway: ReadonlySet<ErrorCode> = new Set([
  'QUORATE_NOT_LEADER',
  'QUORATE_NO_LEADER',
  'QUORATE_NO_QUORUM',
  'QUORATE_TIMEOUT',
  'QUORATE_DELIVERY_TIMEOUT',
  'QUORATE_CONNECTION_FAILED',
])
const statusTimeout = '6s'
const reachable =
  'give each node an address that is reachable from this machine: quorate server start --advertise'

/** Asks for the status of the cluster. It resolves to undefined if the user may not ask. */
export type StatusSource<Status = View> = (settings: CallSettings) => Promise<Status | undefined>

/**
 * Returns a source of the status that first checks whether the user has the role `monitor`. A status request
 * without that role would be audited as a refusal, and a recent refusal keeps the cluster from being locked.
 */
export function statusSource(
  { admin }: Pick<Client, 'admin'>,
  { kind, user }: Pick<Target, 'kind' | 'user'>,
): StatusSource<ClusterStatus> {
  const mayAsk = async (settings: CallSettings): Promise<boolean> => {
    // Where a client without a login is audited, the command's own request is audited anyway.
    if (kind === 'owner' || kind === 'anonymous') return true
    if (user === undefined) return false
    const request = { verb: 'explain', body: { user, right: 'monitor' } } as const
    return (await callOperation(admin, request, settings)).allowed
  }
  return async (settings) => ((await mayAsk(settings)) ? admin.clusterStatus(settings) : undefined)
}

/** Returns the error to print. If unreachable nodes may be the cause, it adds their names and suitable advice. */
export async function explained(
  status: StatusSource,
  thrown: unknown,
  howToReach: string = reachable,
): Promise<unknown> {
  const guide = thrown instanceof GuidedError ? thrown : undefined
  const error = guide === undefined ? thrown : guide.cause
  if (!(error instanceof QuorateError) || !maybeAway.has(error.code)) return thrown
  const view = await viewOf(status)
  const reason = view && describeAway(view)
  if (view === undefined || reason === undefined) {
    // No node is known to be down, so a failed connection points to a wrong advertised address.
    if (error.code !== 'QUORATE_CONNECTION_FAILED' || isTlsFailure(error)) return thrown
    return new GuidedError(error, { next: howToReach, later: guide?.later ?? [] })
  }
  const next =
    missingQuorum(view)?.advice ??
    `start these nodes again, and see quorate cluster status; ${ifDisksLost}`
  // The error of a node that is out of date has the explanation already.
  const cause = isOutOfDateText(error.message) ? {} : { reason }
  return new GuidedError(error, { ...cause, next, later: guide?.later ?? [] })
}

/**
 * After `afterMs`, prints a note to standard error if there is no quorum. Returns a function that cancels the
 * timer.
 */
export function sayWhenStuck(status: StatusSource, afterMs = 4_000): () => void {
  let ended = false
  const timer = setTimeout(async () => {
    const view = await viewOf(status)
    const missing = view && missingQuorum(view)
    if (!ended && missing) process.stderr.write(`waiting: ${missing.cause}\n`)
  }, afterMs)
  timer.unref()
  return () => {
    ended = true
    clearTimeout(timer)
  }
}

/** The part of the cluster status that says which nodes the answering node can reach. */
interface View extends Pick<ClusterStatus, 'answeredBy' | 'metadataLeader'> {
  readonly nodes: readonly NodeView[]
}

async function viewOf(status: StatusSource): Promise<View | undefined> {
  try {
    return await status({ timeout: statusTimeout })
  } catch {
    return undefined
  }
}

function awayIn({ nodes }: View): string[] {
  return nodes.filter(({ up }) => !up).map(({ node }) => node)
}

/** Returns a cause and advice if the node that answered cannot reach a quorum, and otherwise undefined. */
export function missingQuorum(view: View): NoQuorum | undefined {
  const { answeredBy, metadataLeader, nodes } = view
  const away = awayIn(view)
  const { outOfDate, ready } = nodes.find(({ node }) => node === answeredBy) ?? {}
  const found = outOfDateFindings(nodes).join('; ')
  if (outOfDate !== undefined && ready !== true) {
    const cause = printable(`${answeredBy} does not serve: ${found || outOfDate}`)
    return { cause, advice: `ask another node with --server; ${keepAdvice}` }
  }
  // A reachable leader shows that there is a quorum. Counting unreachable nodes is not enough, because they
  // include nodes that were added but not started yet.
  const hasLeader = metadataLeader !== null && !away.includes(metadataLeader)
  if (hasLeader || away.length === 0 || away.length * 2 < nodes.length) return undefined
  if (found !== '') return { cause: printable(`no quorum: ${found}`), advice: keepAdvice }
  const [refused] = refusalsAmong(away, nodes)
  if (refused === undefined) return noQuorum(answeredBy, away)
  if (hasMixedUpAddresses(nodes)) return { cause: `no quorum: ${refused}`, advice: addressAdvice }
  return {
    cause: `no quorum: ${refused}`,
    advice: `check that all nodes belong to this cluster, have its current secret and run compatible versions; do not delete or format any data directory; ${ifDisksLost}`,
  }
}

/** Describes each of these nodes that runs, but that refuses its peers or is refused by them. */
function refusalsAmong(away: readonly string[], nodes: readonly NodeView[]): string[] {
  return away.flatMap((node) => {
    const [first] = refusalsOf(node, nodes)
    return first ? [printable(`${node} has no link with ${first.by}: ${first.reason}`)] : []
  })
}

export function describeAway(view: View): string | undefined {
  const away = awayIn(view)
  const cause = missingQuorum(view)?.cause ?? refusalsAmong(away, view.nodes)[0]
  if (cause !== undefined || away.length === 0) return cause
  return `${away.join(', ')} ${away.length === 1 ? 'does' : 'do'} not answer`
}
