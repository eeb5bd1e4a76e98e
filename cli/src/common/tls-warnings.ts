// Finds the problems with TLS and logins that `quorate cluster status` and `quorate doctor` report: certificates that expire
// soon, nodes that refuse some kind of login, and strict nodes in a cluster that is not locked.

import type { ClusterStatus } from '@quorate/client'
import { counted } from '@quorate/node/text/units'
import { nearExpiry } from '@quorate/protocol/private'
import { printable } from './text.ts'

const dayMs = 86_400_000

/** Returns one line for each problem. Each starts with `!`, and says what to do. */
export function tlsWarnings(
  { nodes, locked }: Pick<ClusterStatus, 'nodes' | 'locked'>,
  nowMs: number = Date.now(),
): string[] {
  const secured = nodes.flatMap((node) => (node.up && node.tls ? [{ ...node, ...node.tls }] : []))
  const lines = secured.flatMap(({ node, ...times }) => {
    const { validFromMs = nowMs } = times
    if (validFromMs > nowMs) {
      const from = new Date(validFromMs).toISOString()
      return `! ${node}: its certificate is not valid before ${from}, so clients refuse the node; check the clock of the machine that has issued it`
    }
    const expiry = nearExpiry(times, nowMs)
    if (expiry === undefined) return []
    const [what, command] = expiry.isIssuer
      ? ['an issuer of its certificate', 'quorate cert authority --new']
      : ['its certificate', 'quorate cert issue']
    return `! ${node}: ${what} ${expiryText(expiry.leftMs)}; run ${command}, or replace the file of --tls-cert`
  })
  lines.push(...loginWarnings(nodes).map((line) => `! ${line}`))
  const strict = secured.filter((each) => each.strict).map(({ node }) => node)
  if (locked !== false || strict.length === 0) return lines
  const exposed = 'a node on loopback or with --insecure admits everybody'
  return [
    ...lines,
    `! the cluster is not locked: strict nodes (${strict.join(', ')}) require a login, but ${exposed}; run quorate cluster lock`,
  ]
}

export function loginWarnings(nodes: ClusterStatus['nodes']): string[] {
  return nodes.flatMap((state) =>
    state.up
      ? (state.loginProblems ?? []).map((problem) => `${state.node}: ${printable(problem)}`)
      : [],
  )
}

function expiryText(leftMs: number): string {
  if (leftMs < 0) return 'has expired, so clients refuse the node'
  return leftMs < dayMs
    ? 'expires in less than a day'
    : `expires in ${counted(Math.floor(leftMs / dayMs), 'day')}`
}
