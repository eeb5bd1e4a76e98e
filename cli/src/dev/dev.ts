// `quorate dev` runs a local cluster of real node processes, so that they can be killed. It formats
// an empty data directory, starts the nodes, prints commands to paste, and stops every node of its
// directory on a signal. It restarts nothing by itself.
import { resolve } from 'node:path'
import type { Command } from 'commander'
import { wholeNumber } from '../common/arguments.ts'
import { type CliCommand, commandPath } from '../common/command.ts'
import { UsageError } from '../common/errors.ts'
import {
  devLoginAdvice,
  type FabricFlags,
  fabricFlagsOf,
  fabricOptions,
} from '../common/fabric-flags.ts'
import { type DevControl, openDevControl } from './control.ts'
import { closeDevData, type DevData, openDevData, removeDevFile, writeDevFile } from './data.ts'
import { DevFaults } from './faults.ts'
import type { DevConsole } from './playground.ts'
import { choosePorts, type PortOption } from './ports.ts'
import {
  type AwayNode,
  assertDataUnused,
  type DevNode,
  DevProcesses,
  natsUrlOf,
  readyTimeoutMs,
} from './processes.ts'
import { addSubcommands, defaultData } from './subcommands.ts'
import { awayText, commandName, type DevHint, devHint, nextText, welcomeText } from './text.ts'

interface DevOptions extends Partial<FabricFlags> {
  readonly nodes?: string
  readonly data: string
  readonly port: string
  readonly httpPort: string
  readonly consolePort?: string
  /** The Kafka port of the first node, or true if `--kafka` was given without a port. */
  readonly kafka?: string | true
  readonly ephemeral?: boolean
  readonly secure?: boolean
}

/** Signals within this interval count as one. Under npm, a Ctrl-C arrives twice: from the terminal and from npm. */
const sameSignalMs = 250
const usualConsolePort = 8220
const usualPort = 4222
const usualKafkaPort = 9092

export function define(dev: CliCommand): void {
  dev
    .description('run a local cluster for development, with one process per node; Ctrl-C stops it')
    .option(
      '--nodes <count>',
      'number of nodes: 1, 3 or 5 (default: the number in the data directory, or 3)',
    )
    .option('--data <dir>', 'directory in which the nodes keep their data', defaultData)
    .option(
      '--port <port>',
      'client port of the first node; the other nodes use the next ports, and 0 picks free ones',
      String(usualPort),
    )
    .option(
      '--http-port <port>',
      'HTTP port of the first node, for health checks and metrics; assigned like --port',
      '8222',
    )
    .option(
      '--console-port <port>',
      `port of the console; a free one is used if it is 0 or taken (default: ${usualConsolePort}, or 0 if --http-port is 0)`,
    )
    .option(
      '--kafka [port]',
      `also serve Kafka clients; the first node uses this port or ${usualKafkaPort}, the other nodes use the next ports, and 0 picks free ones`,
    )
    .option('--ephemeral', 'start without data, and remove the data on exit')
    .option(
      '--secure',
      'create a locked cluster with TLS, and write a credentials file for its admin',
    )
    .hook('preSubcommand', passOptionsOn)
    .example('quorate dev --nodes 3 --data .quorate')
    .action((options) => runDev(options))
  const fabric = 'run the nodes over these NATS servers, without client ports of their own'
  for (const option of fabricOptions(fabric)) dev.addOption(option)
  addSubcommands(dev)
}

/**
 * Passes `--data` from `dev` on to its subcommand, and refuses the other options of `dev`, which would have
 * no effect. This is needed because the parser assigns these options to `dev` even when they come after the
 * subcommand.
 */
function passOptionsOn(dev: Command, subcommand: Command): void {
  for (const option of dev.options) {
    const name = option.attributeName()
    if (dev.getOptionValueSource(name) !== 'cli') continue
    if (name !== 'data') {
      throw new UsageError(
        `${option.long} is an option of quorate dev, not of ${commandPath(subcommand)}`,
      )
    }
    subcommand.setOptionValueWithSource(name, dev.getOptionValue(name), 'cli')
  }
}

/**
 * Runs the local cluster until a signal stops it. When the signal `late` aborts, the wait for slow nodes ends and
 * the cluster starts without them, provided that the ready nodes form a quorum.
 */
export async function runDev(options: DevOptions, late?: AbortSignal): Promise<void> {
  const ephemeral = options.ephemeral === true
  const secure = options.secure === true
  const nodes = nodeCount(options.nodes)
  // Validate the first ports before any data is created. The full ranges are checked once the node count is known.
  for (const { flag, text } of portOptions(options)) wholeNumber(flag, text, 0, 65_535)
  consolePort(options)
  const fabric = fabricOf(options)
  if (fabric !== undefined) await (await import('./fabric.ts')).checkFabric(fabric)
  const data = await openDevData(resolve(options.data), { nodes, ephemeral, secure })
  if (data.isSecure && !secure) {
    process.stderr.write(
      `note: ${data.folder} was created with --secure, so the cluster stays locked; for an open one, choose another directory with --data\n`,
    )
  }
  const signals = new Signals()
  try {
    await runNodes(data, options, signals, late)
  } finally {
    signals.release()
    closeDevData(data, !ephemeral)
  }
}

function nodeCount(text: string | undefined): number | undefined {
  if (text === undefined) return undefined
  if (['1', '3', '5'].includes(text)) return Number(text)
  throw new UsageError(`--nodes must be 1, 3 or 5, not ${text}`)
}

/** The paths become absolute, because the command that restarts a node must work in any directory. */
function fabricOf(options: DevOptions): FabricFlags | undefined {
  if (options.fabric?.includes('@'))
    throw new UsageError(`--fabric must not contain credentials; ${devLoginAdvice}`)
  const flags = fabricFlagsOf(options)
  if (flags === undefined) return undefined
  const absolute = { ...flags }
  for (const name of ['fabricCreds', 'fabricCa', 'fabricCert', 'fabricKey'] as const)
    absolute[name] &&= resolve(absolute[name])
  return absolute
}

function consolePort({ consolePort: text, httpPort }: DevOptions): number {
  if (text !== undefined) return wholeNumber('--console-port', text, 0, 65_535)
  return Number(httpPort) === 0 ? 0 : usualConsolePort
}

async function runNodes(
  data: DevData,
  options: DevOptions,
  signals: Signals,
  late = AbortSignal.timeout(readyTimeoutMs),
): Promise<void> {
  const { folder } = data
  // Check this before the ports. A node left from an earlier run would fail both checks, but only this error
  // identifies the node.
  await assertDataUnused(data.nodes.map((node) => node.folder))
  const nodes = await withPorts(data, options)
  const hint = devHint(commandName(import.meta.url, process.env), folder)
  const processes = new DevProcesses(nodes, (line) => process.stderr.write(`${line}\n`), hint)
  let control: DevControl | undefined
  let web: DevConsole | undefined
  const list = nodeList(data, processes, () => web?.url)
  const faults = reportedFaults(processes, list, hint, () => web?.refresh())
  signals.again = () => {
    process.exitCode = 1
    processes.kill()
  }
  processes.start()
  try {
    removeDevFile(folder)
    const count = nodes.length === 1 ? 'one node' : `${nodes.length} nodes`
    process.stderr.write(`starting ${count} in ${folder}\n`)
    // The console's code is loaded while the nodes start, so that it does not delay them.
    const { openDevConsole } = await import('./playground.ts')
    const away = (await Promise.race([processes.ready(late), signals.first])) ?? []
    const credentials =
      data.isSecure && !signals.received ? await adminFile(data, nodes, away, signals) : undefined
    // The console and the socket open before dev.json appears, so that a script can wait for that file.
    if (!signals.received) web = await openDevConsole(data, nodes, faults, consolePort(options))
    if (!signals.received) control = await openControl(folder, faults, web?.url)
    const consoleUrl = web?.url
    if (!signals.received)
      begin({ ...data, credentials, consoleUrl }, options, processes, away, list)
    await signals.first
    process.stderr.write('\nstopping the nodes; press Ctrl-C again to kill them\n')
  } finally {
    removeDevFile(folder)
    control?.close()
    await web?.close()
    await processes.stop(() => faults.lift())
  }
}

/** Returns the path of the admin's credentials file in a secure cluster, or undefined if a signal comes first. */
async function adminFile(
  { folder }: DevData,
  nodes: readonly DevNode[],
  away: readonly AwayNode[],
  signals: Signals,
): Promise<string | undefined> {
  const { provideAdmin } = await import('./secure.ts')
  const ready = nodes.filter((node) => !away.some((each) => each.node === node))
  const interrupted = signals.first.then(() => undefined)
  return Promise.race([provideAdmin(folder, nodes, ready), interrupted])
}

function reportedFaults(
  processes: DevProcesses,
  list: NodeList,
  hint: DevHint,
  changed: () => void,
): DevFaults {
  return new DevFaults(processes, {
    changed: (outcome) => {
      changed()
      process.stderr.write(`${outcome.message}\n${nextText(outcome, hint)}`)
    },
    failed: (id, action, { message }) =>
      process.stderr.write(`could not ${action} node ${id}: ${message}\n`),
    started: (id, pid) => list(new Map([[id, pid]])),
  })
}

/**
 * Opens the control socket. If that fails, as it does on some file systems, prints a warning and returns
 * undefined, because the cluster is still useful without it.
 */
async function openControl(
  folder: string,
  faults: DevFaults,
  consoleUrl: string | undefined,
): Promise<DevControl | undefined> {
  try {
    return await openDevControl(folder, faults, consoleUrl)
  } catch (error) {
    const { message } = error as Error
    process.stderr.write(
      `the subcommands of quorate dev will not work in this data directory: ${message}\n`,
    )
    return undefined
  }
}

/** Adds nodes to dev.json, or updates their pids. */
type NodeList = (pids: ReadonlyMap<string, number>) => void

function nodeList(
  { folder, clusterId }: DevData,
  processes: DevProcesses,
  consoleUrl: () => string | undefined,
): NodeList {
  const pids = new Map<string, number>()
  return (changed) => {
    for (const [id, pid] of changed) pids.set(id, pid)
    const listed = processes.nodes.filter(({ id }) => pids.has(id))
    const nodes = fileNodes(processes, listed, pids)
    writeDevFile(folder, { version: 1, clusterId, console: consoleUrl(), nodes })
  }
}

/**
 * Prints the welcome text and lists the nodes that are not ready. Prints another line when one of those
 * becomes ready.
 */
function begin(
  {
    folder,
    credentials,
    consoleUrl,
  }: DevData & Record<'credentials' | 'consoleUrl', string | undefined>,
  options: DevOptions,
  processes: DevProcesses,
  away: readonly AwayNode[],
  list: NodeList,
): void {
  const { nodes } = processes
  const missing = new Set(away.map(({ node }) => node.id))
  const up = nodes.filter(({ id }) => !missing.has(id))
  list(new Map(up.map(({ id }) => [id, processes.pidOf(id)])))
  const command = commandName(import.meta.url, process.env)
  const ephemeral = options.ephemeral === true
  process.stdout.write(
    welcomeText({
      nodes: up,
      count: nodes.length,
      folder,
      ephemeral,
      command,
      credentials,
      consoleUrl,
    }),
  )
  for (const each of away) {
    const { node } = each
    process.stderr.write(awayText({ ...each, folder, command, server: up[0]!.address }))
    const back = (pid: number) => {
      process.stderr.write(`node ${node.id} is ready (pid ${pid})\n`)
      list(new Map([[node.id, pid]]))
    }
    // A failure to update dev.json must not stop the cluster.
    processes.whenBack(node, back).catch((error: Error) => {
      process.stderr.write(`dev.json: ${error.message}\n`)
    })
  }
}

function portOptions({ port, httpPort, kafka }: DevOptions): PortOption[] {
  const kafkaPort = kafka === true ? String(usualKafkaPort) : kafka
  return [
    { flag: '--port', text: port },
    { flag: '--http-port', text: httpPort },
    ...(kafkaPort === undefined ? [] : [{ flag: '--kafka', text: kafkaPort }]),
  ]
}

async function withPorts({ nodes, isSecure }: DevData, options: DevOptions): Promise<DevNode[]> {
  const fabric = fabricOf(options)
  // On a fabric an address is only a name, so its port need not be free.
  const wanted = portOptions(options).filter(({ flag }) => !fabric || flag !== '--port')
  const chosen = await choosePorts(wanted, nodes.length)
  const ports = fabric ? nodes.map((_node, index) => usualPort + index) : chosen[0]
  const [httpPorts, kafkaPorts] = chosen.slice(fabric ? 0 : 1)
  return nodes.map(({ id, folder, problem }, index) => ({
    ...(problem === undefined ? {} : { problem }),
    ...(fabric && { fabric, isInsecure: !isSecure }),
    id,
    data: folder,
    address: `127.0.0.1:${ports![index]}`,
    http: `127.0.0.1:${httpPorts![index]}`,
    kafka: kafkaPorts && `127.0.0.1:${kafkaPorts[index]}`,
  }))
}

function fileNodes(
  processes: DevProcesses,
  nodes: readonly DevNode[],
  pids: ReadonlyMap<string, number>,
) {
  return nodes.map((node) => ({
    id: node.id,
    pid: pids.get(node.id)!,
    nats: natsUrlOf(node),
    http: `http://${node.http}`,
    kafka: node.kafka,
    data: node.data,
    command: processes.commandOf(node),
  }))
}

/**
 * Handles the signals that end `dev`. The first signal stops the nodes gracefully, and the second one kills
 * them. Until the first arrives, a timer keeps this process alive, even if every node has died.
 */
class Signals {
  received = false
  readonly #alive = setInterval(() => {}, 60_000)
  readonly first: Promise<void>
  again: () => void = () => {}

  constructor() {
    let firstMs = 0
    this.first = new Promise((resolveFirst) => {
      const receive = () => {
        if (!this.received) {
          this.received = true
          firstMs = performance.now()
          this.release()
          resolveFirst()
        } else if (performance.now() - firstMs > sameSignalMs) this.again()
      }
      for (const name of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const) process.on(name, receive)
    })
  }

  release(): void {
    clearInterval(this.#alive)
  }
}
