// Finds the partitions that have no leader, and those that cannot do without a node. The cluster status knows neither,
// because it has what the leaders report, so this file asks for the list of partitions.
import { setTimeout as sleep } from 'node:timers/promises'
import type { Client, ClusterStatus } from '@quorate/client'
import { majorityRunbook } from '@quorate/node/text/no-quorum'
import { lostQuorumText } from '@quorate/node/text/replica-loss'
import { counted } from '@quorate/node/text/units'
import { type CanStopReply, type GroupName, QuorateError, validTopicName } from '@quorate/protocol'
import { callOperation, type PartitionSummary } from '@quorate/protocol/private'
import { GuidedError } from '../common/errors.ts'
import { missingQuorum } from '../common/quorum.ts'
import { shardText } from './moves.ts'

type Admin = Client['admin']

const namedMax = 10
/** How long a partition may lack a leader before it is reported. Nodes wait as long for a metadata leader. */
const electionWaitMs = 1500

/**
 * Lists the partitions of all topics. Nodes list a dead-letter queue only by its name, so the result has only the queues
 * that `mentioned` names. It is empty if the node's version cannot list partitions.
 */
async function listPartitions(
  admin: Admin,
  mentioned: readonly { readonly topic: string | null }[],
): Promise<PartitionSummary[]> {
  const queues = new Set(
    mentioned.flatMap(({ topic }) => (topic === null || validTopicName(topic) ? [] : [topic])),
  )
  const all: PartitionSummary[] = []
  for (const filter of [{}, ...[...queues].map((topic) => ({ topic }))]) {
    try {
      let after: string | undefined
      do {
        const body = { ...filter, ...(after !== undefined && { after }) }
        const page = await callOperation(admin, { verb: 'partitions', body })
        all.push(...page.partitions)
        after = page.next
      } while (after !== undefined)
    } catch (error) {
      if (!isUnknown(error)) throw error
    }
  }
  return all
}

/** Whether the node does not know the request, or the queue has been removed in the meantime. */
function isUnknown(error: unknown): boolean {
  const codes = ['QUORATE_UNSUPPORTED', 'QUORATE_UNKNOWN_SUBJECT', 'QUORATE_UNKNOWN_TOPIC']
  return error instanceof QuorateError && codes.includes(error.code)
}

/** Returns a status line for each partition that stays without a leader for `waitMs`. */
export async function leaderlessLines(
  admin: Admin,
  status: ClusterStatus,
  waitMs: number = electionWaitMs,
): Promise<string[]> {
  const list = async () =>
    (await listPartitions(admin, status.moves)).filter(({ leader }) => leader === undefined)
  const untilMs = performance.now() + waitMs
  let found = await list()
  for (let pauseMs = 20; found.length > 0 && performance.now() < untilMs; pauseMs *= 2) {
    await sleep(Math.min(pauseMs, Math.max(0, untilMs - performance.now())))
    const before = new Set(found.map(shardText))
    found = (await list()).filter((each) => before.has(shardText(each)))
  }
  if (found.length === 0) return []
  const lines = found.slice(0, namedMax).map((each) => {
    const nodes = each.replicas.map(({ node }) => node).join(', ')
    return `! ${shardText(each)} has no leader; its replicas are on ${nodes}`
  })
  const more = found.length - lines.length
  return [
    ...lines,
    ...(more > 0 ? [`! and ${counted(more, 'more partition')} without a leader`] : []),
    '! a partition without a leader cannot be written or read; keep every data directory, and see "A partition has no leader" in docs/troubleshooting.md',
  ]
}

/**
 * Makes the check of `replace-node` for a cluster with nodes of earlier versions, which do not make it themselves. If the
 * metadata log has no quorum either, it returns undefined, because the replacement then fails with its own advice.
 */
export async function replacementRefusal(
  admin: Admin,
  node: string,
  status: ClusterStatus,
): Promise<GuidedError | undefined> {
  if (missingQuorum(status) !== undefined || !status.nodes.some((each) => each.node === node))
    return undefined
  // This answer waits for elections, and names the dead-letter queues that are at risk.
  const { groups } = await callOperation(admin, { verb: 'can-stop', body: { node } })
  const risk = await riskOfLosing(admin, node, status, groups)
  return risk === undefined ? undefined : notReplaced(node, risk)
}

/** Returns the error with which `replace-node` refuses a node that some partition needs for its quorum. */
export function notReplaced(node: string, risk: string): GuidedError {
  const headline = `${node} was not replaced: ${risk}`
  return new GuidedError(new QuorateError('QUORATE_NO_QUORUM', headline), {
    headline,
    next: 'check the node id, start every node that still has its disk, and run this command again; do not delete or format any data directory',
    later: [
      `if those disks are lost for good, ${majorityRunbook}; --force replaces ${node} anyway, but does not bring these partitions back`,
    ],
  })
}

/**
 * Describes the partitions with several replicas that have no quorum without `node`. Returns undefined if none has.
 * `refused` has the partitions for which `can-stop` has refused that node, if it was asked.
 */
export async function riskOfLosing(
  admin: Admin,
  node: string,
  { nodes, moves }: ClusterStatus,
  refused?: CanStopReply['groups'],
): Promise<string | undefined> {
  const partitions = (await listPartitions(admin, [...(refused ?? []), ...moves])).map((each) => {
    const isSame = ({ topic, partition }: GroupName): boolean =>
      topic === each.topic && partition === each.partition
    return { ...each, move: moves.find(isSame), keepsQuorum: refused && !refused.some(isSame) }
  })
  return lostQuorumText(partitions, node, (id) => nodes.some((each) => each.node === id && each.up))
}
