// `quorate cluster`, with its subcommands `status` and `degrade`.
import type { Client, ClusterStatus, Degradation, NodeStatus } from '@quorate/client'
import { isBelow } from '@quorate/node/partition/intake/degrading'
import type { NoQuorum } from '@quorate/node/text/no-quorum'
import { counted } from '@quorate/node/text/units'
import { type NodeDamage, QuorateError, type TimeAhead } from '@quorate/protocol'
import { callOperation } from '@quorate/protocol/private'
import { addLock } from '../access/lock.ts'
import { optionalOneOf } from '../common/arguments.ts'
import { clockWarnings } from '../common/clock-warnings.ts'
import type { CliCommand } from '../common/command.ts'
import { type CheckOptions, type ClientOptions, withClient } from '../common/connection.ts'
import { UsageError } from '../common/errors.ts'
import { kafkaWarnings } from '../common/kafka-warnings.ts'
import { limitWarnings } from '../common/limit-warnings.ts'
import { oldNodeWarnings } from '../common/old-node-warnings.ts'
import { type OutputRow, printResult, printRows } from '../common/output.ts'
import { missingQuorum } from '../common/quorum.ts'
import { reducedLines } from '../common/reduced-lines.ts'
import { outOfDateFindings, refusalsOf, refusalWarnings } from '../common/refusal-warnings.ts'
import { printable, spanText, timeText } from '../common/text.ts'
import { tlsWarnings } from '../common/tls-warnings.ts'
import { zoneLines } from '../common/zone-lines.ts'
import { addMoves, shardText } from './moves.ts'
import { addNodes } from './nodes.ts'
import { leaderlessLines } from './partition-quorums.ts'
import { unreachableLines } from './reach.ts'
import { addRebuildPlan } from './rebuild-plan.ts'
import { addRotateSecret } from './rotate-secret.ts'

export function define(cluster: CliCommand): void {
  cluster.example('quorate cluster status')
  cluster
    .command('status')
    .clientOptions()
    .description('show the nodes, their leaders and replicas, and anything that needs attention')
    .option('--check', 'exit with 1 if anything needs attention')
    .example('quorate cluster status -o json')
    .action(runStatus)
  cluster
    .command('degrade [off]')
    .clientOptions()
    .description(
      'refuse sends to less important topics (--below), accept them again (off), or show the current state',
    )
    .option(
      '--below <importance>',
      'refuse sends to topics below this importance: normal, high or off',
    )
    .example('quorate cluster degrade --below normal')
    .action(runDegrade)
  addNodes(cluster)
  addMoves(cluster)
  addRebuildPlan(cluster)
  addRotateSecret(cluster)
  addLock(cluster)
}

async function runStatus(options: CheckOptions): Promise<void> {
  const format = options.output
  const { status, addresses, found } = await withClient(options, async ({ admin }) => {
    const status = await admin.clusterStatus()
    const isJudged = format === 'table' || options.check === true
    if (!isJudged || status.metadataLeader === null || missingQuorum(status) !== undefined)
      return { status, addresses: undefined, found: [] }
    const [addresses, leaderless, unreachable] = await Promise.all([
      addressesOfDown(admin, status),
      leaderlessLines(admin, status).catch(uncheckedLeaders),
      unreachableLines(options, status.nodes),
    ])
    return { status, addresses, found: [...unreachable, ...leaderless] }
  })
  const { nodes } = status
  printRows(
    format,
    format === 'table' ? nodeRows(nodes, status.metadataLeader !== null) : nodes,
    status,
  )
  if (format === 'table')
    process.stdout.write(`${[...statusLines(status, addresses), ...found].join('\n')}\n`)
  // The JSON is the cluster's own answer, so it lacks what this command has found out.
  else if (found.length > 0) process.stderr.write(`${found.join('\n')}\n`)
  const hasProblem = needsAttention(status) || found.some((line) => line.startsWith('!'))
  if (options.check && hasProblem) process.exitCode = 1
}

function uncheckedLeaders(error: unknown): string[] {
  if (!(error instanceof QuorateError)) throw error
  return [printable(`! could not check whether every partition has a leader: ${error.message}`)]
}

/** The addresses that the metadata log records, by node id. */
type Addresses = ReadonlyMap<string, string>

/** Asks for the nodes' addresses if a node is down, because the status has none for it. A failure is ignored. */
async function addressesOfDown(
  admin: Client['admin'],
  { nodes }: ClusterStatus,
): Promise<Addresses | undefined> {
  if (nodes.every(({ up }) => up)) return undefined
  return callOperation(admin, { verb: 'members' }, { timeout: '1s' }).then(
    ({ members }) => new Map(members.map(({ id, address }) => [id, address])),
    () => undefined,
  )
}

/**
 * Whether the cluster has no metadata leader, or a status line reports a problem (`!`). Lines that begin with
 * `~` describe planned changes or an operator's own choices, and do not count.
 */
export function needsAttention(status: ClusterStatus): boolean {
  return status.metadataLeader === null || statusLines(status).some((line) => line.startsWith('!'))
}

/**
 * Returns the rows of the table. The columns about zones, TLS and Kafka appear only if some node uses them. Without a
 * metadata leader, a node that has just started has not opened its replicas, and their number would make it look empty.
 */
export function nodeRows(nodes: readonly NodeStatus[], hasLeader = true): OutputRow[] {
  const hasTls = nodes.some((node) => node.up && node.tls !== undefined)
  const hasKafka = nodes.some((node) => node.up && node.kafka !== undefined)
  const hasZones = nodes.some(({ zone }) => zone !== undefined)
  return nodes.map((node) => ({
    node: node.node,
    ...(hasZones && { zone: node.zone }),
    ...nodeRow(node),
    ...(node.up && !hasLeader && { replicas: 'unknown' }),
    ...(hasTls && tlsColumns(node)),
    ...(hasKafka && {
      brokerId: node.brokerId,
      kafka: node.up ? (node.kafka ?? 'off') : undefined,
    }),
  }))
}

function tlsColumns(node: NodeStatus): OutputRow {
  if (!node.up || node.tls === undefined)
    return { tls: node.up ? 'off' : undefined, expires: undefined, issuer: undefined }
  const expires = new Date(node.tls.expiresMs).toISOString().slice(0, 10)
  return { tls: node.tls.strict ? 'strict' : 'optional', expires, issuer: node.tls.issuer }
}

function nodeRow(node: NodeStatus): OutputRow {
  const state: Partial<Extract<NodeStatus, { up: true }>> = node.up ? node : {}
  return {
    up: node.up,
    ready: state.ready,
    nats: state.address,
    http: state.http,
    leaders: state.leaders,
    replicas: state.replicas,
    version: state.version,
  }
}

/** Returns a summary line, followed by a line for each thing that an operator should know. */
export function statusLines(status: ClusterStatus, addresses?: Addresses): string[] {
  const { clusterId, metadataLeader, metadataTerm, topics, nodes, level = 1, locked } = status
  const lock = locked === undefined ? '' : `, ${locked ? 'locked' : 'not locked'}`
  const fabric = nodes.some((node) => node.up && node.fabric) ? ', over a fabric' : ''
  const details = `in term ${metadataTerm}, level ${level}${lock}${fabric}`
  const summary =
    metadataLeader === null
      ? `cluster ${clusterId}: no metadata leader ${details}; the topics and replicas on the nodes' disks are unknown until there is a leader`
      : `cluster ${clusterId}: ${counted(topics, 'topic')}, metadata leader ${metadataLeader} ${details}`
  const missing = missingQuorum(status)
  if (missing !== undefined) {
    // Without a quorum, report on reachable nodes only, because the status of the others may be out of date.
    const reached = nodes.filter(({ up }) => up).flatMap((node) => attention(node))
    return [
      summary,
      ...noQuorumLines(status, missing),
      ...reached,
      ...limitWarnings(nodes),
      ...clockWarnings(status),
      ...tlsWarnings(status),
    ]
  }
  return [
    summary,
    ...backupLines(status),
    ...heldBack(status),
    ...(status.degraded ? [`! ${degradedText(status.degraded)}`] : []),
    ...refusalWarnings(nodes),
    ...nodes
      .filter(({ up, node }) => up || refusalsOf(node, nodes).length === 0)
      .flatMap((node) => attention(node, addresses?.get(node.node))),
    ...limitWarnings(nodes),
    ...clockWarnings(status),
    ...tlsWarnings(status),
    ...mixedIssuers(nodes),
    ...oldNodeWarnings(status),
    ...kafkaWarnings(status),
    ...movement(status),
    ...underReplicated(status),
    ...reducedLines(status),
    ...zoneLines(status),
  ]
}

function backupLines({ lastBackup }: ClusterStatus): string[] {
  if (lastBackup === undefined) return []
  const { timeMs, ageMs } = lastBackup
  return [
    `newest reported restore point: ${timeText(timeMs)}, ${spanText(ageMs)} ago (a continuous backup reports once a minute)`,
  ]
}

function noQuorumLines(
  { answeredBy, nodes }: ClusterStatus,
  { cause, advice }: NoQuorum,
): string[] {
  const refusals = refusalWarnings(nodes)
  // If nodes are out of date, the lines about refusals have both the cause and the advice.
  if (outOfDateFindings(nodes).length > 0)
    return [
      `! ${answeredBy} has no quorum; ask the other nodes for their view with --server`,
      ...refusals,
    ]
  const isNew = (line: string): boolean => !cause.endsWith(line.slice(2)) && line !== `! ${advice}`
  return [`! ${cause}`, `! ${advice}`, ...refusals.filter(isNew)]
}

/** Names the nodes that hold back the feature level, during a rolling upgrade or on purpose. */
function heldBack({ levelHeldBy = [] }: ClusterStatus): string[] {
  if (levelHeldBy.length === 0) return []
  const nodes = levelHeldBy.join(', ')
  return [
    `~ the next feature level is waiting for ${nodes} (unreachable, on an older version, or limited by --level-max)`,
  ]
}

/** Names the nodes of each issuer if there are several, as there are while an authority is being replaced. */
function mixedIssuers(nodes: readonly NodeStatus[]): string[] {
  const byIssuer = new Map<string, string[]>()
  for (const each of nodes) {
    const issuer = each.up ? each.tls?.issuer : undefined
    if (issuer !== undefined) byIssuer.set(issuer, [...(byIssuer.get(issuer) ?? []), each.node])
  }
  if (byIssuer.size < 2) return []
  const parts = [...byIssuer].map(([issuer, ids]) => `"${printable(issuer)}" for ${ids.join(', ')}`)
  return [
    `~ the certificates have different issuers, and clients must trust each: ${parts.join('; ')}`,
  ]
}

const linesMax = 10

function movement({ leaving, moves, movesCount, rebalancing }: ClusterStatus): string[] {
  const lines = moves.map(({ topic, partition, replicas, removing }) => {
    const shard = shardText({ topic, partition })
    if (removing.length === 0) return `~ ${shard} gets more replicas: ${replicas.join(', ')}`
    return `~ ${shard} moves to ${replicas.join(', ')}; leaving: ${removing.join(', ')}`
  })
  return [
    ...leaving.map(
      ({ node, replicas }) => `~ ${node} is leaving: ${counted(replicas, 'replica')} left`,
    ),
    ...(rebalancing ? ['~ replicas are being rebalanced'] : []),
    ...firstOf(lines, movesCount, (more) => `~ and ${counted(more, 'more moving partition')}`),
  ]
}

function underReplicated(status: ClusterStatus): string[] {
  const lines = status.underReplicated.map(({ topic, partition, voters, missing }) => {
    const shard = shardText({ topic, partition })
    return `! ${shard} has ${counted(voters, 'replica')}; down or behind: ${missing.join(', ')}`
  })
  const more = (count: number) =>
    `! and ${counted(count, 'more shard')} with replicas that are down or behind`
  return firstOf(lines, status.underReplicatedCount, more)
}

function firstOf(
  lines: readonly string[],
  count: number,
  more: (count: number) => string,
): string[] {
  const shown = lines.slice(0, linesMax)
  return count > shown.length ? [...shown, more(count - shown.length)] : shown
}

function attention(node: NodeStatus, address?: string): string[] {
  const where = address === undefined ? '' : `; its last recorded address is ${printable(address)}`
  if (!node.up) return [`! ${node.node} does not answer${where}`]
  const { node: name, halted, amnesiac, retentionHeld, refusing, ready } = node
  const { damage, damageCount, timeAhead } = node
  const moreDamage = (count: number) => `! ${name}: ${counted(count, 'more damaged range')}`
  return [
    ...(ready ? [] : [`! ${name} is not ready: see /readyz on ${node.http ?? 'its HTTP port'}`]),
    ...halted.map(
      (shard) => `! ${name}: replica of ${shard} has halted; see the node's log for the cause`,
    ),
    ...amnesiac.map((shard) => `! ${name}: the files of its replica of ${shard} are missing`),
    ...firstOf(
      damage.map((each) => `! ${name}: ${damageText(each)}`),
      damageCount,
      moreDamage,
    ),
    ...retentionHeld.map(
      ({ group: shard, reason }) =>
        `! ${name}: retention of ${shard} waits: ${reason}${heldAdvice(reason)}`,
    ),
    ...(refusing === null ? [] : [`! ${name} refuses new records: ${refusing}`]),
    ...(timeAhead === undefined ? [] : [`! ${name}: ${aheadText(timeAhead)}`]),
  ]
}

/** Explains a `reason` that names a group. */
function heldAdvice(reason: string): string {
  const group = /^held-back-by-group: (\S+)$/.exec(reason)?.[1]
  if (group === undefined) return ''
  return `; neither retention nor compaction passes the records that this group still needs, see quorate doctor ${group}`
}

function aheadText({ groups: shards, group: shard, aheadMs }: TimeAhead): string {
  const hours = Math.round(aheadMs / 3_600_000)
  const far = hours < 48 ? counted(hours, 'hour') : `${Math.round(hours / 24)} days`
  const which = shards === 1 ? `of ${shard}` : `of ${shards} logs, ${shard} the furthest,`
  return `log time ${which} is ${far} ahead of the clock; the clock was set back, and log time never goes backwards`
}

function damageText(damage: NodeDamage): string {
  const { state, group: shard, file, from, to, firstIndex, lastIndex, detail } = damage
  const place = to === 0 ? file : `${file} bytes ${from} to ${to}`
  switch (state) {
    case 'faulty':
      return firstIndex === undefined
        ? `${place}: ${detail}`
        : `entries ${firstIndex} to ${lastIndex} of ${shard} cannot be read (${place}) and are fetched from other nodes`
    case 'unknown-tail':
      return `its replica of ${shard} may have lost its latest entries; it gets them from its leader`
    case 'amnesiac':
      return `its replica of ${shard} is lost and is being replaced: ${detail}`
  }
}

/**
 * Turns load shedding on or off, or shows its state. The output says how many topics refuse sends, because
 * topics are `normal` by default and `--below high` may therefore affect all of them.
 */
async function runDegrade(
  word: string | undefined,
  options: ClientOptions & { readonly below?: string },
): Promise<void> {
  if (word !== undefined && (word !== 'off' || options.below !== undefined))
    throw new UsageError('degrade takes --below normal, --below high, or off')
  const below = optionalOneOf('--below', word ?? options.below, ['normal', 'high', 'off'])
  await withClient(options, async ({ admin }) => {
    const { degraded } = await (below ? admin.degrade({ below }) : admin.clusterStatus())
    const row = degraded === undefined ? {} : { degraded }
    if (options.output !== 'table') printResult(options.output, row)
    else if (degraded === undefined)
      process.stdout.write('not degraded: all topics accept records\n')
    else {
      const topics = await admin.listTopics()
      const refused = topics.filter(({ importance = 'normal' }) => isBelow(importance, degraded))
      process.stdout.write(
        `${degradedText(degraded)}\n${refused.length} of ${topics.length} topics are refused\n`,
      )
    }
  })
}

function degradedText({ below, causes }: Degradation): string {
  return `degraded below ${below} importance, by ${causes.join('; ')}`
}
