// Derives from the cluster's status what an operator must know first.
import type { ClusterStatus, NodeState } from '@quorate/protocol'
import { nearExpiry } from '@quorate/protocol/browser'
import type { VNode } from 'preact'
import { counted, formatDuration } from '../../text/format.ts'
import { visible } from '../../text/user-text.ts'
import type { Tone } from '../../ui/figures.tsx'
import { Notice } from '../../ui/states.tsx'

export interface Problem {
  readonly tone: Tone
  readonly text: string
}

/** The status also counts the metadata log, which is not a partition. */
export function underReplicatedPartitions({
  underReplicated,
  underReplicatedCount,
}: ClusterStatus): number {
  return underReplicatedCount - underReplicated.filter(({ topic }) => topic === null).length
}

export function clusterProblems(status: ClusterStatus, leaderless: number | undefined): Problem[] {
  const problems: Problem[] = []
  const add = (tone: Tone, text: string): void => void problems.push({ tone, text })
  const down = status.nodes.filter(({ up }) => !up).map(({ node }) => node)
  const behind = underReplicatedPartitions(status)
  if (status.metadataLeader === null) {
    add(
      'bad',
      `Node ${status.answeredBy} sees no quorum, so topics and groups cannot be changed. Start the missing nodes, or repair the network. If a majority of the disks is lost for good, see "A majority of the disks is lost" in docs/operating/disasters.md.`,
    )
  }
  if (leaderless)
    add(
      'bad',
      `No leader is known for ${counted(leaderless, 'partition')}. Sends and reads there wait until a majority of the replicas is back.`,
    )
  if (down.length > 0)
    add(
      'warning',
      `There is no answer from ${down.join(' and ')}.${behind > 0 ? ` A replica is missing for ${counted(behind, 'partition')}, including those of dead-letter queues.` : ''}`,
    )
  else if (behind > 0) add('warning', `A replica is behind for ${counted(behind, 'partition')}.`)
  const staying = status.nodes.length - status.leaving.length
  if (!status.rebalancing && status.reducedTopics?.some(({ replicas }) => replicas < staying)) {
    add(
      'warning',
      'Some topics have fewer replicas than before the restore. Rebalance the cluster.',
    )
  }
  if (status.degraded !== undefined) {
    add(
      'warning',
      `Topics whose importance is below ${status.degraded.below} refuse records: ${status.degraded.causes.join('; ')}.`,
    )
  }
  for (const node of status.nodes) if (node.up) problems.push(...nodeProblems(node))
  return [...problems, ...limitProblems(status), ...zoneProblems(status)]
}

/** Describes the fullest instance of each limit that is nearly full. */
function limitProblems({ nodes }: ClusterStatus): Problem[] {
  const all = nodes
    .flatMap((node) => (node.up ? (node.fillingLimits ?? []) : []))
    .sort((one, other) => other.used * one.max - one.used * other.max)
  const sentence = (text: string): string => `${text.charAt(0).toUpperCase()}${text.slice(1)}.`
  return all
    .filter(({ limit }, at) => all.findIndex((each) => each.limit === limit) === at)
    .map(({ cause, advice, used, max }) => ({
      tone: used >= max ? 'bad' : 'warning',
      text: `${sentence(cause)} ${sentence(advice.replaceAll('`', ''))}`,
    }))
}

/** Warns only of what the present nodes and topics can fix. The cluster page lists every log that is at risk. */
function zoneProblems({ nodes, leaving, zoneRisks }: ClusterStatus): Problem[] {
  if (zoneRisks === undefined) return []
  const domain = nodes.some(({ zone }) => zone !== undefined) ? 'zone' : 'machine'
  const lacking = nodes
    .filter(({ node, up, zone }) => up && !zone && !leaving.some((each) => each.node === node))
    .map(({ node }) => node)
  const needs = (remedy: string): boolean => zoneRisks.some((risk) => risk.remedy === remedy)
  const texts = [
    domain === 'zone' &&
      lacking.length > 0 &&
      `No zone is set for ${lacking.join(' and ')}. Start every node with --zone.`,
    needs('start-nodes') &&
      `The metadata log would not survive the loss of a ${domain}. Start the nodes that are down.`,
    needs('rebalance') &&
      `Some partitions would not survive the loss of a ${domain}. Rebalance the cluster.`,
  ]
  return texts.flatMap((text) => (text ? { tone: 'warning', text } : []))
}

function nodeProblems(state: NodeState): Problem[] {
  const { node, refusing, halted, amnesiac, damageCount, timeAhead, tls } = state
  const skewMs = state.clockSkew?.skewMs ?? 0
  const expiresInMs = tls && nearExpiry(tls, Date.now())?.leftMs
  const found: readonly (readonly [unknown, Tone, string])[] = [
    [refusing, 'bad', `${node} refuses new records with ${refusing}.`],
    ...(state.loginProblems ?? []).map(
      (problem) => [true, 'warning', `${node}: ${problem}.`] as const,
    ),
    [
      halted.length,
      'bad',
      `${node} has halted ${counted(halted.length, 'replica')}: ${halted.slice(0, 5).join(', ')}. Its log says why.`,
    ],
    [
      amnesiac.length,
      'warning',
      `${node} has lost the files of ${counted(amnesiac.length, 'replica')}.`,
    ],
    [damageCount, 'warning', `${node} has ${counted(damageCount, 'damaged range')} in its files.`],
    [
      state.clockSkew,
      'warning',
      `The clock of ${node} is ${formatDuration(Math.abs(skewMs))} ${skewMs > 0 ? 'ahead of' : 'behind'} other nodes. Correct the wrong clock.`,
    ],
    [
      timeAhead,
      'warning',
      `The clock of ${node} is ${formatDuration(timeAhead?.aheadMs ?? 0)} behind the time in its logs.`,
    ],
    [
      expiresInMs !== undefined,
      'warning',
      `The certificate of ${node} ${(expiresInMs ?? 0) > 0 ? `expires in ${formatDuration(expiresInMs ?? 0)}` : 'has expired'}.`,
    ],
  ]
  return found.filter(([isPresent]) => isPresent).map(([, tone, text]) => ({ tone, text }))
}

export function ProblemList({ problems }: { problems: readonly Problem[] }): VNode {
  return (
    <>
      {problems.map(({ tone, text }) => (
        <Notice key={text} tone={tone}>
          {visible(text)}
        </Notice>
      ))}
    </>
  )
}
