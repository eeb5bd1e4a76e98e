// `quorate cluster move-partition` and `rebalance` move replicas between nodes. `can-stop` checks
// whether a node or a zone can be stopped safely.
import type {
  CanStopReply,
  CanStopZoneReply,
  ClusterStatus,
  PartitionMove,
  TopicDescription,
} from '@quorate/client'
import { isNodeId } from '@quorate/node/storage/folder/plan'
import { counted } from '@quorate/node/text/units'
import { kafkaTopicName } from '@quorate/protocol/private'
import { checkTopic, checkZone, wholeNumber } from '../common/arguments.ts'
import type { CliCommand } from '../common/command.ts'
import { type ClientOptions, withClient } from '../common/connection.ts'
import { UsageError } from '../common/errors.ts'
import { type OutputRow, printResult, printRows } from '../common/output.ts'
import { reducedLines } from '../common/reduced-lines.ts'
import { type ClusterWaitOptions, checkWait, waiting, waitUntilDone } from './wait.ts'

interface MoveOptions extends ClientOptions, ClusterWaitOptions {
  readonly replicas?: string
}

export function addMoves(cluster: CliCommand): void {
  waiting(cluster.command('move-partition <topic> <partition>').clientOptions())
    .description('move a partition to other nodes')
    .option(
      '--replicas <nodes>',
      'the ids of the target nodes, separated by commas, with the preferred leader first',
    )
    .example('quorate cluster move-partition orders 0 --replicas n2,n3,n4')
    .action(runMove)
  waiting(cluster.command('rebalance').clientOptions())
    .description(
      'spread replicas over the zones, and replicas and preferred leaders evenly over the nodes; also adds the replicas that topics lost in a restore',
    )
    .option('--dry-run', 'print the moves and change nothing')
    .example('quorate cluster rebalance --dry-run')
    .action(runRebalance)
  cluster
    .command('can-stop [node]')
    .clientOptions()
    .description(
      'check whether a node or a zone can be stopped safely; exits with 1 if a partition or the metadata log would lose its quorum',
    )
    .option('--zone <name>', 'check all nodes of this zone together, instead of one node')
    .example('quorate cluster can-stop n2')
    .action(runCanStop)
}

async function runMove(topic: string, text: string, options: MoveOptions): Promise<void> {
  checkWait(options)
  if (topic !== kafkaTopicName) await checkTopic(topic)
  const partition = wholeNumber('the partition', text, 0, 1023)
  const replicas = nodeList(options.replicas)
  const move = await withClient(options, async (client) => {
    const begun = await client.admin.movePartition(topic, partition, replicas)
    if (options.wait && topic === kafkaTopicName) {
      // `describeTopic` refuses this internal topic, so the cluster status is polled instead.
      await waitUntilDone(options, async () => {
        const { moves } = await client.admin.clusterStatus()
        return moves.some((each) => each.topic === topic) ? `${topic} is moving` : undefined
      })
    } else if (options.wait) {
      const turned = turnedMove(partition, replicas)
      await waitUntilDone(options, async () => {
        const description = await client.admin.describeTopic(topic)
        const elsewhere = turned(description)
        if (elsewhere === undefined) return moveText(partition, replicas, description)
        process.stderr.write(
          `partition ${partition} was moved to ${elsewhere} by another command in the meantime\n`,
        )
        process.exitCode = 1
        return undefined
      })
    }
    return begun
  })
  printResult(options.output, move)
}

/**
 * Returns a function that detects whether another command has moved the partition to nodes other than `wanted`. If
 * so, the function returns a comma-separated list of those nodes. Otherwise it returns undefined.
 */
export function turnedMove(
  partition: number,
  wanted: readonly string[],
): (topic: Pick<TopicDescription, 'partitionStates'>) => string | undefined {
  // True once a topic description has listed the wanted nodes. Until then, a different list may just be stale.
  let isKnown = false
  return ({ partitionStates }) => {
    const state = partitionStates.find((each) => each.partition === partition)
    if (state === undefined) return undefined
    const places = state.replicas.map(({ node }) => node)
    const isThere = wanted.every((node) => places.includes(node))
    isKnown ||= isThere
    return isThere || !isKnown || state.removing.length > 0 ? undefined : places.join(', ')
  }
}

export function nodeList(text: string | undefined): string[] {
  const nodes = (text ?? '').split(',').map((node) => node.trim())
  if (!nodes.every(isNodeId)) {
    throw new UsageError(
      '--replicas takes node ids separated by commas, with the preferred leader first',
    )
  }
  return nodes
}

/** Describes what remains of a move. Returns undefined once the move is complete. */
export function moveText(
  partition: number,
  wanted: readonly string[],
  { partitionStates }: Pick<TopicDescription, 'partitionStates'>,
): string | undefined {
  const state = partitionStates.find((each) => each.partition === partition)
  if (state === undefined || state.removing.length === 0) return undefined
  const missing = wanted.filter((node) => {
    const replica = state.replicas.find((each) => each.node === node)
    return replica?.role === 'unreachable'
  })
  const problem = missing.length === 0 ? '' : `; no replica answers on ${missing.join(', ')}`
  return `partition ${partition} is still moving off ${state.removing.join(', ')}${problem}`
}

interface RebalanceOptions extends ClientOptions, ClusterWaitOptions {
  readonly dryRun?: boolean
}

async function runRebalance(options: RebalanceOptions): Promise<void> {
  checkWait(options)
  const dryRun = options.dryRun === true
  const { moves, status } = await withClient(options, async (client) => {
    const planned = await client.admin.rebalance({ dryRun })
    if (!dryRun && options.wait) {
      await waitUntilDone(options, async () => {
        const { rebalancing, movesCount } = await client.admin.clusterStatus()
        return rebalancing ? `rebalancing: ${counted(movesCount, 'partition')} moving` : undefined
      })
    }
    // The status only explains why nothing moves, so its failure is no reason to fail.
    const status =
      planned.moves.length > 0
        ? undefined
        : await client.admin.clusterStatus().catch(() => undefined)
    return { ...planned, status }
  })
  printRows(options.output, moves.map(moveRow), { moves })
  if (moves.length === 0) process.stderr.write(`${noMovesText(status)}\n`)
}

export function noMovesText(status: ClusterStatus | undefined): string {
  const [reduced] = status === undefined ? [] : reducedLines(status)
  return reduced === undefined
    ? 'nothing to move: replicas and preferred leaders are spread evenly over the nodes that are up'
    : `nothing to move yet: ${reduced.slice('~ '.length)}`
}

function moveRow({ topic, partition, from, to }: PartitionMove): OutputRow {
  return { topic, partition, from, to }
}

async function runCanStop(
  node: string | undefined,
  options: ClientOptions & { readonly zone?: string },
): Promise<void> {
  const { zone } = options
  const name = node ?? zone
  if (name === undefined || (node !== undefined && zone !== undefined))
    throw new UsageError('give either a node, such as n2, or --zone with the name of a zone')
  if (zone !== undefined) checkZone('--zone', zone)
  const reply = await withClient<CanStopReply | CanStopZoneReply>(options, ({ admin }) =>
    zone === undefined ? admin.canStop(name) : admin.canStopZone(name),
  )
  const rows = reply.groups.map(({ topic, partition, reason }) => ({
    group: shardText({ topic, partition }),
    reason,
  }))
  printRows(options.output, rows, reply)
  process.stderr.write(`${stopText(reply)}\n`)
  process.exitCode = reply.canStop ? 0 : 1
}

type Shard = { readonly topic: string | null; readonly partition: number }

export function shardText({ topic, partition }: Shard): string {
  return topic === null ? 'metadata' : `${topic}/${partition}`
}

export function stopText(reply: CanStopReply | CanStopZoneReply): string {
  const { canStop, count, groups } = reply
  const name = 'zone' in reply ? `zone ${reply.zone} (${reply.nodes.join(', ')})` : reply.node
  if (canStop)
    return `${name} can be stopped: its partitions and the metadata log would keep a quorum`
  const metadata = groups.some(({ topic }) => topic === null) ? ['the metadata log'] : []
  const partitions = count - metadata.length
  const affected = [...(partitions > 0 ? [counted(partitions, 'partition')] : []), ...metadata]
  return `${name} cannot be stopped: ${affected.join(' and ')} would have no quorum`
}
