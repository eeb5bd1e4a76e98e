// Describes the nodes that run but are out of date, or that refuse each other. Starting them again or repairing the
// network does not help, so the usual text about a node that does not answer would mislead.

import { isOutOfDateText, keepAdvice, mergedFindings } from '@quorate/node/text/out-of-date'
import type { NodeState } from '@quorate/protocol'
import { printable } from './text.ts'

/** The part of a node's status that these warnings need. */
export interface NodeView extends Pick<NodeState, 'node' | 'outOfDate' | 'refusals'> {
  readonly up: boolean
  readonly ready?: boolean
}

/**
 * Returns one line for each node that is out of date, and one for each node that its peers have no link with. Why nodes
 * are out of date is explained once, after those lines.
 */
export function refusalWarnings(nodes: readonly NodeView[]): string[] {
  const suffix = (reason: string): string => (isOutOfDateText(reason) ? '' : `: ${reason}`)
  const own = nodes.flatMap(({ node, outOfDate, ready }) => {
    if (outOfDate === undefined) return []
    const state = ready ? 'still serves' : 'does not serve'
    return [`${node} ${state}, and a peer refuses its data directory${suffix(outOfDate)}`]
  })
  const refused = nodes.flatMap(({ node }) => {
    const reports = refusalsOf(node, nodes)
    const by = reports.map((each) => each.by).join(', ')
    return reports[0] === undefined
      ? []
      : [`${node} has no link with ${by}${suffix(reports[0].reason)}`]
  })
  const found = outOfDateFindings(nodes)
  const advice = found.length === 0 ? [] : [keepAdvice]
  if (hasMixedUpAddresses(nodes)) advice.push(addressAdvice)
  return [...own, ...refused, ...found, ...advice].map((line) => printable(`! ${line}`))
}

export const addressAdvice: string =
  'a node is remembered at an address where another node now runs; start each node with its own data directory, and with --peer ID=HOST:PORT for each of the other nodes; see "Change a node\'s address" in docs/operating/cluster.md'

/** Whether a node has dialled one peer and reached another. */
export function hasMixedUpAddresses(nodes: readonly NodeView[]): boolean {
  return nodes.some(({ refusals = [] }) =>
    refusals.some(({ reason }) => /\bthis is [\w-]+, not [\w-]+$/.test(reason)),
  )
}

/** Explains which nodes are out of date and which have the data. The list is empty if no node is out of date. */
export function outOfDateFindings(nodes: readonly NodeView[]): string[] {
  return mergedFindings(
    nodes.flatMap(({ outOfDate = '', refusals = [] }) => [
      outOfDate,
      ...refusals.map(({ reason }) => reason),
    ]),
  )
}

/**
 * Returns the other nodes whose handshake with `node` is refused, with the reasons. A node that remembers a peer at its
 * own address also refuses itself, but it reports the same refusal for that peer.
 */
export function refusalsOf(
  node: string,
  nodes: readonly NodeView[],
): { readonly by: string; readonly reason: string }[] {
  return nodes.flatMap(({ node: by, refusals = [] }) =>
    refusals
      .filter((each) => each.node === node && by !== node)
      .map(({ reason }) => ({ by, reason })),
  )
}
