// `quorate server format` and `start`. Starting a node never formats its data directory, because a node that lost
// its data must not rejoin as if it still had its votes and acknowledged writes. The broker is loaded only when
// `start` runs.
import { existsSync, mkdirSync } from 'node:fs'
import { dirname, resolve } from 'node:path'
import { optionTable } from '@quorate/node/config/config-table'
import { createNodeDisk } from '@quorate/node/storage/disk/disk.io'
import {
  type ClusterPlan,
  type NewNode,
  nodesMax,
  planNode,
} from '@quorate/node/storage/folder/plan'
import { formatNode } from '@quorate/node/storage/offline/format'
import { parseGivenAddress } from '@quorate/node/text/address'
import { counted } from '@quorate/node/text/units'
import { QuorateError } from '@quorate/protocol'
import { shellLine, shellWord } from '@quorate/protocol/private'
import { checkZone } from '../common/arguments.ts'
import { newAuthority } from '../common/authority.ts'
import {
  authorityPath,
  nodeCertificateOf,
  tlsNames,
  writeAuthorityFile,
  writeNodeCertificate,
} from '../common/certificate-files.ts'
import { type CliCommand, collect } from '../common/command.ts'
import { createSecretFile } from '../common/create-file.ts'
import { networkControlledByDev } from '../common/dev-channel.ts'
import { GuidedError, UsageError } from '../common/errors.ts'
import {
  type FabricFlags,
  fabricFlagsOf,
  fabricOptions,
  natsLoginAdvice,
} from '../common/fabric-flags.ts'
import { folderError } from '../common/folder-error.ts'
import { jsonText } from '../common/output.ts'
import { randomPlan, readPlanFile } from '../common/plan-file.ts'
import { fabricText } from '../common/text.ts'
import { authorityOf, certificateReport } from './cert.ts'

/** Asks the plan's other nodes about `node`. It rejects if one knows it already, and otherwise returns a note. */
type AskPeers = (plan: ClusterPlan, node: string, planFile: string) => Promise<string>

interface FormatOptions extends Partial<FabricFlags> {
  readonly newPlan?: string
  readonly nodes?: string
  readonly zones?: string
  readonly secure?: boolean
  readonly plan?: string
  readonly node?: string
  readonly data?: string
  readonly tlsName?: readonly string[]
  readonly backup?: string
  readonly backupId?: string
  readonly at?: string
  readonly yes?: boolean
  readonly standby?: boolean
}

export function define(server: CliCommand): void {
  server.example('quorate server start --data /var/lib/quorate/n1')
  defineFormat(server)
  defineStart(server)
}

function defineFormat(server: CliCommand): void {
  const format = server
    .command('format')
    .description(
      "write the plan file for a new cluster, or format a node's data directory from that plan",
    )
    .option(
      '--new-plan <file>',
      'write a new cluster plan to this file; it holds the cluster secret and gets mode 0600',
    )
    .option(
      '--nodes <addresses>',
      'with --new-plan: the HOST:PORT addresses of 1, 3 or 5 nodes, or of any number with --backup, separated by commas',
    )
    .option(
      '--zones <names>',
      'with --new-plan: the zone of each node, in the order of --nodes and separated by commas',
    )
    .option(
      '--secure',
      'with --new-plan: require logins from the start, create a certificate authority, and write ca.pem beside the plan',
    )
    .option('--plan <file>', 'format a data directory from this cluster plan')
    .option('--node <id>', 'with --plan: the id of the node, such as n1')
    .option(
      '--data <dir>',
      'with --plan or --standby: the data directory, which must be empty or not exist',
    )
    .option(
      '--tls-name <host>',
      "with --plan: a host name or IP address for the node's certificate, besides the plan's hosts and loopback; can be repeated",
      collect,
    )
    .option(
      '--backup <dir>',
      'restore a backup from this directory or s3://BUCKET/PREFIX; give it with --new-plan, and again with --plan for each node of that plan',
    )
    .option(
      '--backup-id <id>',
      'with --new-plan: the backup to restore (default: the latest restore point)',
    )
    .option(
      '--at <time>',
      'with --new-plan: restore the last restore point at or before this time, which needs a zone, or an age such as -1h',
    )
    .option(
      '--yes',
      'restore a salvaged backup, or one whose logs disagree about a transaction, without asking',
    )
    .option(
      '--standby',
      'with --backup and --data: keep copying the backup until stopped, so that a later format with --plan is fast',
    )
    .example('quorate server format --plan plan.json --node n1 --data /var/lib/quorate/n1')
    .action((options: FormatOptions) => {
      if (options.standby) return startStandby(options)
      const flags = fabricFlagsOf(options, process.env)
      const fabric = flags && { ...flags, isRequired: options.fabric !== undefined }
      return runFormat(options, async (plan, node, file) =>
        (await import('./format-check.ts')).checkUnknown(plan, node, file, fabric),
      )
    })
  const overFabric =
    'with --plan: ask the other nodes through these NATS servers whether this node has run before (QUORATE_FABRIC)'
  for (const option of fabricOptions(overFabric)) format.addOption(option)
}

function defineStart(server: CliCommand): void {
  const start = server
    .command('start')
    .description('run a formatted node until SIGTERM or SIGINT')
    .action(runStart)
  for (const row of optionTable) {
    const [flag = '', value] = row.flag.split(' ')
    const text = `${row.about} (default: ${row.default}; ${row.variable})`
    if (value === undefined) start.option(flag, text)
    else if (['peer', 'httpProxy', 'httpUrl', 'fabric', 'oidcScope'].includes(row.name))
      start.option(`${flag} <${value}>`, text, collect)
    else start.option(`${flag} <${value}>`, text)
  }
  start.example('quorate server start --data /var/lib/quorate/n1 --listen 127.0.0.1:4222')
}

async function startStandby({ standby: _, backup, data, ...others }: FormatOptions): Promise<void> {
  const [other] = Object.keys(others)
  if (other !== undefined) {
    const flag = other.replace(/[A-Z]/g, (letter) => `-${letter.toLowerCase()}`)
    throw new UsageError(
      `--standby takes only --backup and --data; give --${flag} later, when you take over`,
    )
  }
  if (backup === undefined || data === undefined)
    throw new UsageError('give --standby with --backup and --data')
  const { interruption } = await import('../common/connection.ts')
  const signal = interruption()
  const { runStandby } = await import('./standby.ts')
  const { freezeYoungGeneration } = await import('@quorate/node/runtime/v8-flags.io')
  freezeYoungGeneration()
  await runStandby(backup, resolve(data), signal)
}

/** Writes the plan of a new cluster, or formats one data directory from a plan. Only `askPeers` uses the network. */
export async function runFormat(options: FormatOptions, askPeers?: AskPeers): Promise<void> {
  const { newPlan: newFile, nodes, secure = false, plan: file, node, data, tlsName } = options
  const { backup, backupId, at } = options
  if ((backupId ?? at) !== undefined && (backup === undefined || newFile === undefined))
    throw new UsageError(
      `give ${at === undefined ? '--backup-id' : '--at'} with --new-plan and --backup; the plan then names the backup`,
    )
  if (newFile !== undefined && nodes !== undefined && (file ?? node ?? data) === undefined) {
    if (tlsName !== undefined)
      throw new UsageError('give --tls-name with --plan, when you format a node')
    const addresses = addressList(nodes, backup !== undefined)
    await writePlan(newFile, foundingNodes(addresses, options.zones), options)
  } else if (
    file !== undefined &&
    node !== undefined &&
    data !== undefined &&
    (newFile ?? nodes) === undefined
  ) {
    if (secure)
      throw new UsageError('give --secure with --new-plan; a node is secure if its plan is')
    if (options.zones !== undefined)
      throw new UsageError('give --zones with --new-plan, or --zone when you start the node')
    await formatFrom(file, node, resolve(data), tlsNames(tlsName), backup, askPeers)
    process.stderr.write(
      `next: quorate server start --data ${shellWord(resolve(data))}${fabricText(options)}\n`,
    )
  } else {
    throw new UsageError('give --new-plan with --nodes, or --plan with --node and --data')
  }
}

/** A restore takes any number of nodes, because the data of a large cluster may not fit on five. */
export function addressList(text: string, isRestore = false): string[] {
  const addresses = text.split(',').map((address) => address.trim())
  if (isRestore ? addresses.length > nodesMax : ![1, 3, 5].includes(addresses.length)) {
    const counts = isRestore ? `1 to ${nodesMax}` : '1, 3 or 5'
    throw new UsageError(
      `--nodes takes ${counts} addresses separated by commas, not ${addresses.length}`,
    )
  }
  for (const address of addresses) {
    const { port } = parseGivenAddress(address)
    if (port === 0) throw new UsageError(`--nodes: ${address} needs a port other than 0`)
  }
  if (new Set(addresses).size !== addresses.length)
    throw new UsageError('--nodes: an address is given twice')
  return addresses
}

/** Names the nodes of a new cluster. `zones` is the value of `--zones`. */
function foundingNodes(addresses: readonly string[], zones: string | undefined): NewNode[] {
  const names = zones?.split(',').map((name) => name.trim())
  if (names !== undefined && names.length !== addresses.length) {
    const wanted = counted(addresses.length, 'name')
    throw new UsageError(`--zones takes ${wanted}, one for each node, not ${names.length}`)
  }
  for (const name of names ?? []) checkZone('--zones', name)
  return addresses.map((address, at) => ({
    id: `n${at + 1}`,
    address,
    ...(names && { zone: names[at]! }),
  }))
}

async function writePlan(
  file: string,
  nodes: readonly NewNode[],
  { secure: isSecure = false, backup, backupId, at, yes }: FormatOptions,
): Promise<void> {
  let plan: ClusterPlan = randomPlan(nodes)
  if (isSecure) {
    // Check for another cluster's ca.pem before anything is written. If the plan exists too, that is the error.
    if (!existsSync(file)) authorityPath(file, plan.clusterId)
    plan = { ...plan, locked: true, authority: await newAuthority(plan.clusterId) }
  }
  const restore =
    backup === undefined
      ? undefined
      : await (await import('./restore.ts')).withBackup(plan, { backup, backupId, at, yes })
  plan = restore?.plan ?? plan
  try {
    createSecretFile(file, jsonText(plan))
  } catch (cause) {
    const { code } = cause as NodeJS.ErrnoException
    if (code === 'EEXIST') throw new QuorateError('QUORATE_DATA_EXISTS', `the plan ${file}`)
    throw new QuorateError('QUORATE_INVALID_ARGUMENT', `cannot write --new-plan ${file}`, { cause })
  }
  const ids = nodes.map(({ id }) => id).join(', ')
  const source = backup === undefined ? '' : ` ${shellLine(['--backup', backup])}`
  process.stderr.write(
    `wrote the cluster plan for ${ids} to ${file}; keep it private, because it holds the cluster secret\n` +
      (isSecure
        ? `wrote ${writeAuthorityFile(file, plan)}, with which clients verify the nodes; it is not secret\n`
        : '') +
      (restore?.report ?? '') +
      `next, on the machine of each node: quorate server format --plan ${shellWord(file)} --node n1${source} --data DIR\n` +
      (plan.locked && !restore?.hasUsers
        ? `when the nodes run, add the first user: quorate user add NAME --role admin --plan ${shellWord(file)} --out NAME.json\n`
        : ''),
  )
}

async function formatFrom(
  file: string,
  node: string,
  data: string,
  names: readonly string[],
  backup: string | undefined,
  askPeers: AskPeers | undefined,
): Promise<void> {
  const plan = readPlanFile(file)
  if (names.length > 0) authorityOf(plan, file)
  // Make the certificate first, so that an unusable authority leaves no directory behind. `formatNode` reports an
  // unknown node.
  const isSigned = plan.authority !== undefined && planNode(plan, node) !== undefined
  const text = isSigned ? await nodeCertificateOf(plan, node, names) : undefined
  let note = ''
  const format = async (): Promise<void> => {
    // A directory that is in use gets its own error, which says to start the node instead of replacing it.
    if (askPeers !== undefined && createNodeDisk().listSync(data).length === 0)
      note = await askPeers(plan, node, file)
    mkdirSync(dirname(data), { recursive: true })
    if (backup === undefined) formatNode(createNodeDisk(), plan, node, data)
    else await (await import('./restore.ts')).formatFromBackup(plan, node, data, backup)
  }
  let ofStandby = ''
  try {
    if (!existsSync(`${data}.standby`)) await format()
    else ofStandby = await (await import('./standby-lock.ts')).formatBesideStandby(data, format)
  } catch (error) {
    throw folderError(error, `--data ${data}`)
  }
  process.stderr.write(
    `formatted ${data} for node ${node} of cluster ${plan.clusterId}\n` +
      (backup === undefined
        ? ''
        : `restored its replicas from backup ${plan.restore?.backupId}${plan.restore?.point ? ' and its journal' : ''}\n`) +
      ofStandby +
      (text === undefined ? '' : certificateReport(writeNodeCertificate(data, text), text)) +
      note,
  )
}

/**
 * A node that is still running this long after its parent has gone is forced to exit. A graceful shutdown
 * takes less time.
 */
const orphanMs = 20_000

/**
 * Runs a node. If a parent such as `dev` started it with an IPC channel, the node exits when that channel
 * closes. `runServer` then shuts it down gracefully, and the timer here is a fallback for a node that is
 * still starting.
 */
async function runStart(flags: Readonly<Record<string, unknown>>): Promise<void> {
  const { parseServerConfig } = await import('@quorate/node/config/config')
  const { runServer } = await import('@quorate/node/main')
  if (process.send !== undefined) {
    if (!process.connected) return
    // Every acknowledged write is on disk, so an abrupt exit loses nothing.
    process.once('disconnect', () => setTimeout(() => process.exit(1), orphanMs).unref())
  }
  let data: string | undefined
  try {
    const config = parseServerConfig({ flags, environment: process.env })
    data = config.data
    const code = await runServer(config, await networkControlledByDev())
    // Client sockets may keep the event loop alive. Everything else is already closed.
    process.exit(code)
  } catch (error) {
    // An open IPC channel would keep the process alive after it has reported the error.
    process.removeAllListeners('disconnect')
    if (process.connected) process.disconnect?.()
    // The only login that a starting node makes is the one to the NATS server of its fabric.
    const isRefused = error instanceof QuorateError && error.code === 'QUORATE_PERMISSION'
    if (isRefused) throw new GuidedError(error, { next: natsLoginAdvice })
    throw data === undefined
      ? error
      : (await import('./standby-lock.ts')).explainStandby(error, data)
  }
}
