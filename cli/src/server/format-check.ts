// Asks the other nodes of a cluster plan whether the node that is about to be formatted has run before. An empty
// directory in its name would have forgotten its votes and its acknowledged writes. A node that does not answer cannot
// object, because no node runs yet when a cluster is created.
import { randomBytes } from 'node:crypto'
import { askBeforeFormat, type FormatAnswer } from '@quorate/node/mesh/format-question'
import type { Network } from '@quorate/node/mesh/network'
import { networkOfNode } from '@quorate/node/mesh/network.io'
import { type ClusterPlan, membersOfPlan, type PlanMember } from '@quorate/node/storage/folder/plan'
import { majorityRunbook } from '@quorate/node/text/no-quorum'
import { outOfDateRunbook } from '@quorate/node/text/out-of-date'
import { QuorateError } from '@quorate/protocol'
import { shellWord } from '@quorate/protocol/private'
import { GuidedError } from '../common/errors.ts'
import type { FabricFlags } from '../common/fabric-flags.ts'
import { printable } from '../common/text.ts'

type Dialler = Pick<Network, 'connect'>

interface FabricWay extends FabricFlags {
  /** False if only the environment names the fabric. Its variables may be meant for a node that cannot log in yet. */
  readonly isRequired: boolean
}

interface Reply {
  readonly answer: FormatAnswer
  /** Says why the handshake failed, if something at the node's address has answered. */
  readonly refusal: string | undefined
}

/** How long the other nodes have to answer. They are asked at the same time. */
const answerMs = 2_000

/** Rejects if another node knows `node` already. Resolves with a note for the operator, which may be empty. */
export async function checkUnknown(
  plan: ClusterPlan,
  node: string,
  planFile: string,
  fabric: FabricWay | undefined,
): Promise<string> {
  const members = membersOfPlan(plan).nodes
  const formatted = members.find(({ nodeId }) => nodeId === node)
  const others = members.filter(({ nodeId }) => nodeId !== node)
  if (formatted === undefined || others.length === 0) return ''
  const askAll = (network: Dialler): Promise<Reply[]> =>
    Promise.all(others.map((asked) => ask(network, plan, formatted, asked)))
  const replies = await (fabric === undefined
    ? askAll(networkOfNode())
    : askOverFabric(fabric, plan, askAll))
  const ifRun = `if ${node} has run before with this cluster plan, do not start it, and ${outOfDateRunbook}`
  if (!Array.isArray(replies))
    return `warning: could not check whether ${node} has run before, because the connection to NATS failed\ncause: ${printable(replies.failure)}\n${ifRun}\n`
  const answers = replies.map(({ answer }) => answer)
  const saying = (answer: FormatAnswer): string =>
    others.flatMap(({ nodeId }, at) => (answers[at] === answer ? [nodeId] : [])).join(', ')
  if (saying('replaced') !== '') throw replaced(node, saying('replaced'))
  if (saying('has-run') !== '') throw hasRun(node, saying('has-run'), planFile)
  if (answers.includes('unseen')) return ''
  const causes = others.flatMap(({ nodeId, address }, at) => {
    const refusal = replies[at]?.refusal
    return refusal === undefined ? [] : [`cause: ${nodeId} at ${address}: ${printable(refusal)}\n`]
  })
  if (causes.length > 0)
    return `warning: could not check whether ${node} has run before, because the nodes that answered refused this cluster plan\n${causes.join('')}check that the plan has the cluster's current secret, and that no other cluster runs at its addresses; ${ifRun}\n`
  const isFounder = plan.nodes.some(({ incarnation }) => incarnation === formatted.incarnation)
  if (!isFounder) return ''
  return `note: no other node answered, which is normal for a new cluster; ${ifRun}\n`
}

/**
 * Returns the answers, or the reason why the fabric cannot be used. A NATS server that is down does not stop the format,
 * because a node that is down does not either. Wrong flags and a refused login stop it if the fabric is required.
 */
async function askOverFabric(
  fabric: FabricWay,
  { clusterId }: ClusterPlan,
  askAll: (network: Dialler) => Promise<Reply[]>,
): Promise<Reply[] | { readonly failure: string }> {
  const { withFabricLinks } = await import('./format-fabric.io.ts')
  try {
    return await withFabricLinks(fabric, clusterId, askAll)
  } catch (error) {
    if (error instanceof QuorateError && error.retriable)
      return { failure: error.detail ?? error.message }
    if (fabric.isRequired || !(error instanceof Error)) throw error
    return { failure: error.message }
  }
}

/** Asks with each secret of the plan, which has two while the secret is rotated. */
async function ask(
  network: Dialler,
  plan: ClusterPlan,
  formatted: PlanMember,
  asked: PlanMember,
): Promise<Reply> {
  const askWith = (secret: string): Promise<Reply> =>
    new Promise((resolve) => {
      const nonce = randomBytes(16).toString('hex')
      const question = { plan, secret, formatted, asked, nonce, timeoutMs: answerMs }
      const timer = setTimeout(() => giveUp(), answerMs)
      const giveUp = askBeforeFormat(network, question, (answer, refusal) => {
        clearTimeout(timer)
        resolve({ answer, refusal: refusal?.detail ?? refusal?.message })
      })
    })
  const replies = await Promise.all(
    [...new Set([plan.secret, plan.nextSecret ?? plan.secret])].map(askWith),
  )
  const refusal = replies.find((each) => each.refusal !== undefined)?.refusal
  return replies.find(({ answer }) => answer !== 'no-answer') ?? { answer: 'no-answer', refusal }
}

export function hasRun(node: string, witnesses: string, planFile: string): GuidedError {
  const detail = `${node} has run before, and an empty data directory would lack the writes that it has acknowledged; the cluster's data is on ${witnesses}`
  return new GuidedError(new QuorateError('QUORATE_NODE_EXISTS', detail), {
    headline: detail,
    next: `if most nodes still have their disks, run quorate cluster replace-node ${node} --plan ${shellWord(planFile)}, and format from the plan that it updates`,
    later: [
      `otherwise keep the data directory of ${witnesses}, and ${majorityRunbook}`,
      `if you have already formatted another node again, ${outOfDateRunbook}`,
    ],
  })
}

function replaced(node: string, witnesses: string): GuidedError {
  const detail = `${node} has been replaced since this cluster plan was written; the cluster's data is on ${witnesses}`
  return new GuidedError(new QuorateError('QUORATE_NODE_EXISTS', detail), {
    headline: detail,
    next: 'format from the plan that replace-node has updated, or write that plan again with quorate cluster rebuild-plan',
    later: [
      `if most nodes have lost their disks, keep the data directory of ${witnesses}, and ${majorityRunbook}`,
      `if you have already formatted another node again, ${outOfDateRunbook}`,
    ],
  })
}
