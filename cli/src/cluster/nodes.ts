// `quorate cluster add-node`, `replace-node`, `remove-node` and `give-up-node` change the members of the cluster.
// Adding and replacing end when the cluster has agreed and the plan file is updated. Removing waits until the node
// has left the cluster, unless `--no-wait` is given.
import { randomBytes } from 'node:crypto'
import type { Client, ClusterStatus, NodeAddReply, NodeStatus } from '@quorate/client'
import { firstLevel, sizeLevel } from '@quorate/node/limits/level'
import {
  type ClusterPlan,
  isNodeId,
  type JoinedNode,
  planNode,
} from '@quorate/node/storage/folder/plan'
import { parseGivenAddress } from '@quorate/node/text/address'
import { majorityRunbook } from '@quorate/node/text/no-quorum'
import { counted } from '@quorate/node/text/units'
import { QuorateError } from '@quorate/protocol'
import { shellWord } from '@quorate/protocol/private'
import type { CliCommand } from '../common/command.ts'
import { confirmByName } from '../common/confirm.ts'
import { type ClientOptions, withClient } from '../common/connection.ts'
import { GuidedError, UsageError } from '../common/errors.ts'
import { printResult, printRows } from '../common/output.ts'
import {
  pendingNode,
  readPlanFile,
  requiredPlanFile,
  withMembers,
  withoutNode,
  withPending,
  writePlanFile,
} from '../common/plan-file.ts'
import { withPlanLock } from '../common/plan-lock.ts'
import { fabricText } from '../common/text.ts'
import { notReplaced, replacementRefusal, riskOfLosing } from './partition-quorums.ts'
import { type ClusterWaitOptions, checkWait, waiting, waitUntilDone } from './wait.ts'

interface JoinOptions extends ClientOptions {
  readonly plan?: string
  readonly address?: string
  /** Lets `replace-node` go on although a partition has no quorum without the node. */
  readonly force?: boolean
}

export function addNodes(cluster: CliCommand): void {
  cluster
    .command('add-node <node>')
    .clientOptions()
    .description('add a node to the cluster and record it in the plan file')
    .option('--address <address>', 'HOST:PORT at which clients and other nodes reach the new node')
    .planOption('the cluster plan file, which this command updates')
    .keepDefaultServer()
    .example('quorate cluster add-node n4 --address 10.0.0.4:4222 --plan plan.json')
    .action(runAddNode)
  cluster
    .command('replace-node <node>')
    .clientOptions()
    .description(
      'let a node that lost its data rejoin with an empty data directory; its old directory can never rejoin',
    )
    .option('--address <address>', "the node's new HOST:PORT, if it has changed")
    .option('--force', 'replace the node even if a partition has no quorum without it')
    .planOption('the cluster plan file, which this command updates')
    .keepDefaultServer()
    .example('quorate cluster replace-node n2 --plan plan.json')
    .action(runReplaceNode)
  waiting(cluster.command('remove-node <node>').clientOptions())
    .description('move all replicas off a node, and remove it from the cluster')
    .planOption('the cluster plan file, in which to record that the node has left')
    .keepDefaultServer()
    .example('quorate cluster remove-node n4 --plan plan.json')
    .action(runRemoveNode)
  cluster
    .command('give-up-node <node>')
    .clientOptions()
    .description(
      "declare a node's disk permanently lost; use this when replace-node cannot run because there is no metadata leader",
    )
    .option('--yes', 'do not ask for confirmation')
    .example('quorate cluster give-up-node n2')
    .action(runGiveUp)
}

export async function runAddNode(id: string, options: JoinOptions): Promise<void> {
  const { address } = options
  if (address === undefined) throw new UsageError('add-node needs --address HOST:PORT')
  const file = requiredPlanFile(options)
  await withPlanLock(file, () => addNode(id, address, file, options))
}

async function addNode(
  id: string,
  address: string,
  file: string,
  options: JoinOptions,
): Promise<void> {
  const plan = readPlanFile(file)
  const known = planNode(plan, id)
  if (known !== undefined && !('sinceIndex' in known)) {
    throw new QuorateError('QUORATE_NODE_EXISTS', `${id} is already in ${file}`)
  }
  // If the node was already added, the same request is sent again, which changes nothing.
  const node = known ?? pendingNode(plan, id, checkedAddress(address), freshIncarnation())
  const { incarnation } = node
  await join(plan, node, { ...options, plan: file }, ({ admin }) =>
    whilePending(file, plan, node, () => admin.addNode({ node: id, incarnation, address })),
  )
}

export async function runReplaceNode(id: string, options: JoinOptions): Promise<void> {
  const file = requiredPlanFile(options)
  await withPlanLock(file, () => replaceNode(id, file, options))
}

async function replaceNode(id: string, file: string, options: JoinOptions): Promise<void> {
  const { address } = options
  const plan = readPlanFile(file)
  const planned = planNode(plan, id)
  if (planned === undefined) {
    throw new QuorateError('QUORATE_UNKNOWN_NODE', `${id} is not in ${file}`)
  }
  const there = address === undefined ? planned.address : checkedAddress(address)
  const fresh = freshIncarnation()
  const known = pendingNode(plan, id, there, fresh)
  const given = address === undefined ? {} : { address }
  const force = options.force === true
  await replaceAs([known.incarnation, fresh], (incarnation) => {
    const node = { ...known, incarnation }
    return join(plan, node, { ...options, plan: file }, async ({ admin }, status) => {
      const isCheckedByNode = (status.level ?? firstLevel) >= sizeLevel
      // If the command is repeated after a lost reply, the old replicas have been given up already.
      const isDone = status.nodes.some((each) => each.incarnation === incarnation)
      const isCheckedHere = !isCheckedByNode && !force && !isDone
      const refusal = isCheckedHere ? await replacementRefusal(admin, id, status) : undefined
      if (refusal !== undefined) return refusal
      const request = { node: id, incarnation, ...given, ...(isCheckedByNode && { force }) }
      return whilePending(file, plan, node, () => admin.replaceNode(request)).catch((error) => {
        if (!(error instanceof QuorateError) || error.code !== 'QUORATE_DATA_AT_RISK') throw error
        return notReplaced(id, error.detail ?? error.message)
      })
    })
  })
}

/**
 * Replaces a node, reusing the `earlier` incarnation of an unfinished attempt. If the cluster refuses that
 * incarnation with QUORATE_WRONG_NODE, it tries again with `fresh`.
 */
export async function replaceAs(
  [earlier, fresh]: readonly [string, string],
  run: (incarnation: string) => Promise<void>,
): Promise<void> {
  try {
    await run(earlier)
  } catch (error) {
    const isGivenUp = error instanceof QuorateError && error.code === 'QUORATE_WRONG_NODE'
    if (!isGivenUp || earlier === fresh) throw error
    await run(fresh)
  }
}

function freshIncarnation(): string {
  return randomBytes(8).toString('hex')
}

function checkedAddress(address: string): string {
  if (parseGivenAddress(address).port > 0) return address
  throw new UsageError(`--address: ${address} needs a port other than 0`)
}

/** Asks the cluster to accept a node. It resolves with a refusal that has its own advice, instead of throwing it. */
type Joining = (client: Client, status: ClusterStatus) => Promise<NodeAddReply | GuidedError>

async function join(
  plan: ClusterPlan,
  node: JoinedNode,
  options: ClientOptions & { readonly plan: string },
  ask: Joining,
): Promise<void> {
  const { plan: file } = options
  if (!isNodeId(node.id))
    throw new UsageError(`${node.id} is not a valid node id; use only A-Z a-z 0-9 -`)
  const reply = await withClient(options, async (client) => {
    const status = await checkCluster(client, plan, file)
    checkGone(node, status)
    return ask(client, status)
  })
  // The refusal is thrown only here, because `withClient` would replace its advice with a general one.
  if (reply instanceof GuidedError) throw reply
  const { members } = reply
  writePlanFile(file, withMembers(withPending(plan, node), members))
  const row = members.find(({ id }) => id === node.id)!
  printResult(options.output, row)
  process.stderr.write(
    `recorded ${node.id} in ${file}\n` +
      `next, on its machine: quorate server format --plan ${shellWord(file)} --node ${node.id} --data DIR${fabricText(options)}\n`,
  )
}

/**
 * Records the node in the plan file as unfinished, and then asks the cluster. Only a definite refusal restores the
 * file, because after any other error the cluster may have accepted the node.
 */
export async function whilePending<Reply>(
  file: string,
  plan: ClusterPlan,
  node: JoinedNode,
  ask: () => Promise<Reply>,
): Promise<Reply> {
  writePlanFile(file, withPending(plan, node))
  try {
    return await ask()
  } catch (error) {
    if (isRefused(error)) {
      writePlanFile(file, plan)
      throw error
    }
    const unfinished = `${file} now has an unfinished add-node or replace-node, so ${node.id} cannot be formatted from it; run this command again when the cluster has a quorum`
    throw new GuidedError(error, {
      later: [`${unfinished}; if the quorum cannot return, ${majorityRunbook}`],
    })
  }
}

/**
 * Refuses to replace a running node, even with `--force`. A mistyped id would otherwise discard a healthy node's data.
 */
export function checkGone(
  { id, incarnation }: Pick<JoinedNode, 'id' | 'incarnation'>,
  { nodes }: { readonly nodes: readonly NodeStatus[] },
): void {
  const there = nodes.find(({ node }) => node === id)
  // If the command is repeated after a lost reply, the new incarnation may already be running.
  if (there?.up !== true || there.incarnation === incarnation) return
  throw new QuorateError('QUORATE_NODE_ALIVE', `${id} answers at ${there.address}`)
}

async function checkCluster(
  client: Client,
  { clusterId }: ClusterPlan,
  file: string,
): Promise<ClusterStatus> {
  const status = await client.admin.clusterStatus()
  if (status.clusterId === clusterId) return status
  const detail = `${file} is the plan of cluster ${clusterId}, but ${status.answeredBy} is in cluster ${status.clusterId}`
  throw new QuorateError('QUORATE_WRONG_CLUSTER', detail)
}

function isRefused(error: unknown): boolean {
  return error instanceof QuorateError && !error.retriable && error.outcome !== 'unknown'
}

interface RemoveOptions extends ClientOptions, ClusterWaitOptions {
  readonly plan?: string
}

async function runRemoveNode(id: string, options: RemoveOptions): Promise<void> {
  checkWait(options)
  const { plan: file } = options
  const plan = file === undefined ? undefined : readPlanFile(file)
  const before = await withClient(options, async (client) => {
    if (plan !== undefined) await checkCluster(client, plan, file!)
    const status = await client.admin.clusterStatus()
    await client.admin.removeNode(id)
    return status
  })
  if (options.wait) {
    await waitUntilLeft(id, before, options)
    // The lock is not held during the wait, because the replicas may need a node that has yet to be added.
    if (file !== undefined) {
      await withPlanLock(file, () => writePlanFile(file, withoutNode(readPlanFile(file), id)))
    }
  }
  printResult(options.output, { node: id, state: options.wait ? 'removed' : 'leaving' })
  const next = options.wait
    ? `stop ${id} and remove its data directory`
    : `quorate cluster status shows when ${id} has left; then stop it and remove its data directory`
  process.stderr.write(`next: ${next}\n`)
}

/** Asks the other nodes, because the removed node gets no updates once it has left. */
async function waitUntilLeft(
  id: string,
  { nodes, answeredBy }: ClusterStatus,
  options: RemoveOptions,
): Promise<void> {
  let isConnected = false
  const wait = (target: ClientOptions) =>
    withClient(target, (client) => {
      isConnected = true
      return waitUntilDone(options, async () => drainText(id, await client.admin.clusterStatus()))
    })
  const others = nodes.flatMap((node) => (node.up && node.node !== id ? [node.address] : []))
  if (others.length === 0) return wait(options)
  try {
    await wait({ ...options, addresses: others })
  } catch (error) {
    // Through a tunnel or a forwarded port, only the given address is reachable.
    if (isConnected || answeredBy === id) throw error
    await wait(options)
  }
}

/** Describes what a leaving node still holds. Returns undefined once it has left the cluster. */
export function drainText(
  id: string,
  status: {
    readonly nodes: readonly { readonly node: string }[]
    readonly leaving: readonly { readonly node: string; readonly replicas: number }[]
    readonly movesCount: number
  },
): string | undefined {
  const { nodes, leaving, movesCount } = status
  if (!nodes.some(({ node }) => node === id)) return undefined
  const replicas = leaving.find(({ node }) => node === id)?.replicas ?? 0
  return `${id} has ${counted(replicas, 'replica')} left, ${counted(movesCount, 'partition')} moving`
}

interface GiveUpOptions extends ClientOptions {
  readonly yes?: boolean
}

/**
 * Declares a node's disk permanently lost. This is needed when `replace-node` cannot run because the metadata log
 * cannot elect a leader without that node.
 */
async function runGiveUp(node: string, options: GiveUpOptions): Promise<void> {
  // Read the incarnation before asking for confirmation, so that a replacement that joins in the meantime is not
  // declared lost by mistake.
  const { nodes } = await withClient(options, async ({ admin }) => {
    const status = await admin.clusterStatus()
    // This command is the last resort, so it must also work if the partitions cannot be listed.
    const risk = await riskOfLosing(admin, node, status).catch(() => undefined)
    if (risk !== undefined)
      process.stderr.write(`warning: ${risk}; first start every node that still has its disk\n`)
    return status
  })
  const incarnation = nodes.find((each) => each.node === node)?.incarnation
  const meant = incarnation === undefined ? {} : { incarnation }
  const undone = `${node} was not given up`
  const question = `is the disk of ${node} permanently lost? Data stored only on ${node} will be lost, and the node can rejoin only with an empty data directory.`
  if (options.yes !== true) await confirmByName(question, node, undone)
  const reply = await withClient(options, ({ admin }) => admin.giveUpNode(node, meant))
  const { by, unreached, warning: _printed, ...row } = reply
  const texts = { by: by.join(' '), unreached: unreached.join(' ') }
  printRows(options.output, [{ ...row, ...texts }], reply)
  const again =
    unreached.length === 0 ? '' : `when ${unreached.join(', ')} is back, run this again; `
  process.stderr.write(`next: ${again}quorate cluster replace-node ${node} --plan FILE\n`)
}
