// The rules of `quorate doctor` for the producers' side of a topic: sends that are refused now, and limits that will
// soon refuse them or stop a group. They apply to every topic, with or without a group. The rules are pure functions,
// and findings.ts orders their results.

import { type Finding, isLetterTopic, slowedDetail } from '@quorate/protocol'
import { kafkaTopicName } from '@quorate/protocol/private'
import { isRefusing, type WatchedLimit } from '../../limits/watched-limits.ts'
import type { TopicMetadata } from '../../metadata/machine.ts'
import { counted } from '../../text/units.ts'
import { largestText } from '../common/filling-limits.ts'
import { some } from '../common/page.ts'
import { command, inline } from './commands.ts'
import type { Facts } from './facts.ts'
import { thresholds } from './thresholds.ts'
import { finding } from './verdicts.ts'

export const askOperators: string =
  'ask the operators of the cluster; a user with the role monitor sees the details'

/**
 * Returns the partitions that refuse sends because of full disks, or cannot commit or elect a leader because of them. It
 * does not ask the leaders, so it also covers leaders of older versions, and partitions without a leader.
 */
export function partitionsOnFullDisks(facts: Facts): number[] {
  const { topic, fullDisks, leaderOf, slowest, away } = facts
  if (fullDisks.isEmpty) return []
  const isStalled = (slowest?.commitMs ?? 0) >= thresholds.stalledCommitMs
  const refusing = topic.partitions.filter(({ partition, replicas }) => {
    const leader = leaderOf.get(partition)
    // A full disk refuses records, but not the entries of Kafka's coordinator.
    const takesSends = leader !== undefined && topic.name !== kafkaTopicName
    if (takesSends && (fullDisks.isFull(leader) || fullDisks.blocks(replicas))) return true
    const isQuorum = (counts: (node: string) => boolean): boolean =>
      2 * replicas.filter(({ nodeId }) => counts(nodeId)).length > replicas.length
    const needsFullDisk =
      replicas.some(({ nodeId }) => fullDisks.isFull(nodeId)) &&
      isQuorum((node) => !away.includes(node)) &&
      !isQuorum((node) => fullDisks.hasRoom(node))
    return needsFullDisk && (leader === undefined || isStalled)
  })
  return refusing.map(({ partition }) => partition)
}

export function disksFull(facts: Facts): Finding | undefined {
  const { topic, fullDisks, away, unusable, isLimited } = facts
  const partitions = partitionsOnFullDisks(facts)
  if (partitions.length === 0) return undefined
  const refused = `sends to ${partitionsText(topic, partitions)} are refused`
  const replicas = partitions.flatMap((partition) => topic.partitions[partition]!.replicas)
  const nodes = [...new Set(replicas.map(({ nodeId }) => nodeId))].sort()
  const lost = nodes.filter((node) => unusable.includes(node))
  const full = nodes.filter((node) => fullDisks.isFull(node) && !lost.includes(node))
  const down = nodes.filter((node) => away.includes(node))
  const largest = full.length === 0 ? [] : largestOn(facts, full)
  const users = largest.length === 0 ? '' : `; ${largestText(largest)}`
  if (isLimited) {
    const visible = users && `${users}, among those that you may describe`
    const cause = `${refused}, because the disks of nodes are full or unusable${visible}`
    return finding('sends-refused', { cause, advice: askOperators })
  }
  const causes = [
    full.length === 1 && `the disk of ${full[0]} is full`,
    full.length > 1 && `the disks of ${some(full)} are full`,
    lost.length > 0 && `the data directory is missing on ${some(lost)}`,
    down.length > 0 && `${some(down)} cannot be reached`,
  ]
  const advice = [
    lost.length > 0 &&
      'take a backup now, and then move the data directory back or replace the node; do not stop the node before that',
    full.length > 0 && spaceAdvice(facts, largest[0]?.topic),
    down.length > 0 && 'start the nodes that are down',
  ]
  return finding('sends-refused', {
    cause: `${refused}, because ${causes.filter(Boolean).join(' and ')}${users}`,
    advice: advice.filter(Boolean).join('; '),
    look: command('cluster status'),
  })
}

function partitionsText({ partitions: all }: TopicMetadata, partitions: readonly number[]): string {
  if (partitions.length === all.length) return 'this topic'
  return `${partitions.length === 1 ? 'partition' : 'partitions'} ${some(partitions)}`
}

/** Returns the largest topics on the fullest of these nodes. Older nodes report none, so another node may stand in. */
function largestOn({ largest }: Facts, nodes: readonly string[]) {
  const reported = largest.filter(({ topics }) => topics.length > 0)
  const onFull = reported.filter(({ node }) => nodes.includes(node))
  const lists = (onFull.length > 0 ? onFull : reported).map(({ topics }) => topics)
  return lists.sort((one, other) => other[0]!.sizeBytes - one[0]!.sizeBytes)[0] ?? []
}

/** Says how to shrink a topic. A lower retention alone frees nothing if compaction or a group keeps the records. */
function spaceAdvice({ metadata }: Facts, name: string | undefined): string {
  const topic = metadata.topicById(metadata.state.topicIds.get(name ?? '') ?? 0)
  const addSpace = 'add disk space or delete other files on the volume'
  if (topic === undefined || topic.name === kafkaTopicName) return addSpace
  const { cleanupPolicy, unsettled } = topic.config
  const groups = [...metadata.groupsOfTopic(topic.id)].filter(({ protocol }) => !protocol)
  const hasReaders = groups.length > 0 || isLetterTopic(topic.name)
  const dropsUnsettled = hasReaders && unsettled !== 'expire'
  const alter = command('topic alter', topic.name, {
    '--retention-bytes': 'SIZE',
    '--cleanup-policy': cleanupPolicy === 'compact' && 'compact,delete',
    '--unsettled': dropsUnsettled && 'expire',
  })
  const loss = dropsUnsettled ? ', including those that groups have not handled' : ''
  return `${addSpace}, or run ${inline(alter)}, which deletes the oldest records of each partition above SIZE${loss}`
}

/** Reports the leaders whose WAL does not keep up. Clients retry, so their sends fail only if this lasts. */
export function walBehind({ overloaded, isLimited }: Facts): Finding | undefined {
  if (overloaded.length === 0) return undefined
  const where = isLimited ? 'a node' : some(overloaded)
  return finding('sends-refused', {
    cause: `sends are refused and retried, because records arrive faster than ${where} can write them to disk`,
    advice: isLimited
      ? askOperators
      : 'send more slowly, compress the records, use faster disks, or add nodes',
    ...(!isLimited && { look: command('cluster status') }),
  })
}

/** Reports a refusal of the leader's intake, such as load shedding or a full backlog. */
export function intakeRefuses({ topic, refusal, isLimited }: Facts): Finding | undefined {
  if (refusal === undefined || topic.name === kafkaTopicName) return undefined
  const isSlowed = refusal.startsWith(slowedDetail)
  const why = (isSlowed ? refusal.slice(slowedDetail.length) : refusal)
    .replace(/^QUORATE_\w+: /, '')
    .replace(/; retry after .*$/, '')
  const cause = `sends are ${isSlowed ? 'slowed' : 'refused'}, because ${why}`
  if (isSlowed || refusal.startsWith('QUORATE_BACKLOG_FULL')) {
    const raise = command('topic alter', topic.name, { '--max-backlog': 'COUNT' })
    const advice = `let that group catch up, remove it if it is no longer used, or raise the limit with ${inline(raise)}`
    return finding('sends-refused', { cause, advice, look: command('doctor', topic.name) })
  }
  if (isLimited) return finding('sends-refused', { cause, advice: askOperators })
  const end = inline(command('cluster degrade off'))
  const advice = refusal.startsWith('QUORATE_DEGRADED')
    ? `sends are accepted again when that cause is gone; if an operator has degraded the cluster, end that with ${end}`
    : 'sends are accepted again when that cause is gone'
  return finding('sends-refused', { cause, advice, look: command('cluster status') })
}

/** The limits that stop a group. The verdict `window-full` then reports them, with advice that suits the failures. */
const windowLimits: ReadonlySet<string> = new Set<WatchedLimit>([
  'failingRecordsMax',
  'partlySettledPagesMax',
])

/** Returns one finding for each limit of the topic or the group that is nearly full, the fullest first. */
export function limitFindings({ filling, stopped, isLimited }: Facts): Finding[] {
  const unreported = filling.filter(({ limit }) => !stopped || !windowLimits.has(limit))
  return unreported.map((each) => {
    const verdict = isRefusing(each) ? 'sends-refused' : 'limit-filling'
    const isOfNode = each.scope === 'node'
    if (isOfNode && isLimited) {
      const cause = `the limit ${each.limit} is full on a node, so some sends are refused`
      return finding(verdict, { cause, advice: askOperators })
    }
    const more = each.instances - 1
    const others = isOfNode
      ? `; it is full on ${counted(more, 'more node')}`
      : `; it is nearly full in ${counted(more, 'more partition')}`
    return finding(verdict, { cause: each.cause + (more > 0 ? others : ''), advice: each.advice })
  })
}
