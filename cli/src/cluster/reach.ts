// Tries each node at its advertised address, as a client does. The nodes may reach each other although clients cannot
// reach one of them, for example if its address is wrong or they do not trust its certificate.
import type { NodeStatus } from '@quorate/client'
import { QuorateError } from '@quorate/protocol'
import { type TargetOptions, targetOf } from '../common/target.ts'
import { printable } from '../common/text.ts'

const connectMs = 3_000

/**
 * Returns a status line for each ready node that this command cannot connect to. If it reaches none, it has come in by
 * another way, such as a tunnel, and the result is only a note. Nodes on a fabric need no reachable address.
 */
export async function unreachableLines(
  options: TargetOptions,
  nodes: readonly NodeStatus[],
  timeoutMs: number = connectMs,
): Promise<string[]> {
  if (options.overFabric !== undefined) return []
  const tried = nodes.flatMap((node) => (node.up && node.ready && !node.fabric ? [node] : []))
  const results = await Promise.all(
    tried.map(async ({ node, address }) => {
      const cause = await failureAt(address, options, timeoutMs)
      return cause === undefined ? [] : [{ node, address, cause }]
    }),
  )
  const failed = results.flat()
  const [first] = failed
  if (first === undefined) return []
  if (failed.length === tried.length) {
    const note = `~ no advertised address is reachable from here, which is normal behind a tunnel or a forwarded port; ${first.node} at ${first.address}: ${first.cause}`
    return [printable(note)]
  }
  return failed.map(({ node, address, cause }) =>
    printable(
      `! ${node} is up, but a client here cannot connect to its advertised address ${address}: ${cause}`,
    ),
  )
}

/** Connects with the command's login and TLS settings. Returns the cause if that fails. */
async function failureAt(
  address: string,
  options: TargetOptions,
  timeoutMs: number,
): Promise<string | undefined> {
  const { connect } = await import('@quorate/client')
  const { servers, login } = await targetOf({ ...options, addresses: [address] })
  const signal = AbortSignal.timeout(timeoutMs)
  try {
    await (await connect(servers, { ...login, signal })).close()
    return undefined
  } catch (error) {
    if (signal.aborted) return `no answer within ${timeoutMs} ms`
    if (!(error instanceof QuorateError)) throw error
    const text = error.detail ?? error.message
    // The client puts the cause in parentheses after the address, which the line has already.
    return text.startsWith(`${address} (`) ? text.slice(address.length + 2, -1) : text
  }
}
