// The texts that `quorate dev` prints, and the functions that read a node's last error from its
// log.
import { closeSync, existsSync, openSync, readSync, statSync } from 'node:fs'
import { resolve } from 'node:path'
import { type ErrorCode, isErrorCode, QuorateError } from '@quorate/protocol'
import { shellLine, shellWord } from '@quorate/protocol/private'
import { type FabricFlags, fabricWords } from '../common/fabric-flags.ts'
import { fabricText } from '../common/text.ts'
import type { FaultAction, FaultOutcome } from './faults.ts'
import type { AwayNode, DevNode } from './processes.ts'

/** Builds a `quorate dev` subcommand for this cluster, ready to paste. */
export type DevHint = (action: FaultAction | 'status', id?: string) => string

/**
 * Returns a function that builds `quorate dev` commands for the user to paste. They include `--data`, except
 * with `npx` and the default directory: `npx` runs in the project's directory, but an installed command may
 * run anywhere.
 */
export function devHint(command: string, folder: string): DevHint {
  const isDefault = command.startsWith('npx ') && folder === resolve('.quorate')
  const data = isDefault ? '' : ` --data ${shellWord(folder)}`
  return (action, id) => `${command} dev ${action}${id === undefined ? '' : ` ${id}`}${data}`
}

/** The line that says how to undo a fault, or nothing if there is nothing to undo. */
export function nextText({ id, next }: FaultOutcome, hint: DevHint): string {
  if (next === undefined) return ''
  return `  ${next === 'restart' ? 'start it again' : 'undo it'}: ${hint(next, id)}\n`
}

interface Welcome {
  /** The nodes that are ready. */
  readonly nodes: readonly DevNode[]
  /** The total number of nodes, including those that are not ready. The default is `nodes.length`. */
  readonly count?: number
  readonly folder: string
  readonly ephemeral: boolean
  /** How commands are typed here: `quorate` or `npx quorate`. */
  readonly command: string
  /** The admin's credentials file, if the cluster is secure. */
  readonly credentials?: string | undefined
  readonly consoleUrl?: string | undefined
}

export function welcomeText(welcome: Welcome): string {
  const { nodes, count, folder, ephemeral, command, credentials } = welcome
  const isSecure = credentials !== undefined
  const isWhole = count === undefined || count === nodes.length
  const few = nodes.length === 1 ? 'one node' : `${nodes.length} nodes`
  const first = nodes[0]!
  const last = nodes.at(-1)!
  const { fabric } = first
  // A credentials file names the servers itself.
  const isFound = !fabric && (isSecure || first.address === '127.0.0.1:4222')
  const server = isFound ? '' : ` ${wayTo(first.address, fabric)}`
  const place = (address: string): string =>
    fabric ? `over ${fabric.fabric}` : `${isSecure ? 'tls' : 'nats'}://${address}`
  const faults = fabric ? 'freeze, heal, restart' : 'freeze, isolate, heal, restart'
  const data = ephemeral ? `${folder} (removed at the end)` : `${folder} (kept)`
  return [
    `quorate is ready: ${isWhole ? few : `${nodes.length} of ${count} nodes`}${isSecure ? ', locked, with TLS' : ''}`,
    ...nodes.map(
      ({ id, address, http }) =>
        `  ${id}  ${place(address)}  ${isSecure ? 'https' : 'http'}://${http}`,
    ),
    '',
    ...consoleLines(welcome),
    `paste into another terminal${where(command)}:`,
    ...(isSecure ? [`  export QUORATE_CREDENTIALS=${shellWord(credentials)}`] : []),
    `  echo 'hello' | ${command} produce orders${server} -o json`,
    `  ${command} consume orders${server}`,
    `  ${command} topic describe orders${server}`,
    ...(isSecure ? [`  ${command} user add shop --produce orders --out shop.json${server}`] : []),
    ...(last === first || !isWhole
      ? []
      : [`  ${devHint(command, folder)('kill', last.id)}    # also ${faults}`]),
    '',
    ...(fabric ? fabricLines(fabric, credentials) : []),
    ...(isSecure && !fabric
      ? [
          `in a program: await connect('tls://${first.address}', { credentials: ${JSON.stringify(credentials)} })`,
          `other NATS clients and HTTPS also need the authority's certificate: ${folder}/ca.pem`,
        ]
      : []),
    ...kafkaLines(welcome),
    `data: ${data}   stop: Ctrl-C`,
    '',
  ].join('\n')
}

/** Returns the flags with which a command reaches the node at `address`. */
function wayTo(address: string, fabric: FabricFlags | undefined): string {
  return fabric ? shellLine(fabricWords(fabric)) : `--server nats://${address}`
}

function fabricLines({ fabricName }: FabricFlags, credentials: string | undefined): string[] {
  const options = Object.entries({ fabricName, credentials }).flatMap(([name, value]) =>
    value === undefined ? [] : `${name}: ${JSON.stringify(value)}`,
  )
  const rest = options.length === 0 ? '' : `, { ${options.join(', ')} }`
  const open = 'the cluster is open: every user of that NATS account can read and change everything'
  return [
    `in a program: await connect(natsConnection${rest})`,
    ...(credentials === undefined ? [open] : []),
  ]
}

function kafkaLines({ nodes, folder, credentials }: Welcome): string[] {
  const servers = nodes.flatMap(({ kafka }) => kafka ?? [])
  if (servers.length === 0) return []
  const login = [
    '  security.protocol=SASL_SSL  sasl.mechanism=SCRAM-SHA-512',
    `  log in as admin, with the password in ${credentials}, and trust ${folder}/ca.pem`,
  ]
  return [
    `Kafka clients: bootstrap.servers=${servers.join(',')}`,
    ...(credentials === undefined ? [] : login),
  ]
}

function consoleLines({ consoleUrl, credentials }: Welcome): string[] {
  if (consoleUrl === undefined) return []
  const login = `  log in as admin, with the password in ${credentials}`
  return [`open the console:  ${consoleUrl}`, ...(credentials === undefined ? [] : [login]), '']
}

interface Away extends AwayNode {
  /** The data directory of the whole cluster. */
  readonly folder: string
  readonly command: string
  /** The `host:port` of a ready node, for `--server` in the suggested commands. */
  readonly server: string
}

/**
 * These errors mean that the node's data is lost or wrong, so the node can rejoin only with an empty data
 * directory.
 */
const lostData: ReadonlySet<ErrorCode> = new Set([
  'QUORATE_STORAGE_DAMAGED',
  'QUORATE_DATA_NOT_FORMATTED',
  'QUORATE_DATA_FOREIGN',
  'QUORATE_WRONG_CLUSTER',
  'QUORATE_WRONG_NODE',
])

/** Explains why a node is missing, and gives the commands that bring it back. */
export function awayText({ node, error, pid, folder, command, server }: Away): string {
  const { id, data } = node
  const what = pid === undefined ? 'failed to start' : 'is not ready yet'
  const said = `\nnode ${id} ${what}; the cluster is running without it\n  ${error.code}: ${error.message}\n`
  const startLine = devHint(command, folder)('restart', id)
  if (pid !== undefined) {
    const joins = '  it will join automatically, and a line will appear here when it is ready\n'
    return `${said}${joins}  if it hangs, restart it: ${startLine}\n`
  }
  if (!lostData.has(error.code)) {
    return `${said}  when that is fixed, start it again: ${startLine}\n`
  }
  const plan = shellWord(`${folder}/plan.json`)
  const lines = [
    ...(existsSync(data) ? [`mv ${shellLine([data, freeName(`${data}.damaged`)])}`] : []),
    `${command} cluster replace-node ${id} --plan ${plan} ${wayTo(server, node.fabric)}`,
    `${command} server format --plan ${plan} --node ${id} --data ${shellWord(data)}${fabricText(node.fabric ?? {})}`,
    startLine,
  ]
  const how = `to let it rejoin empty and copy the data from the other nodes, paste into another terminal${where(command)}:`
  return `${said}${how}\n${lines.map((line) => `  ${line}\n`).join('')}`
}

/**
 * Returns a phrase that names the directory in which to paste commands. Only `npx` needs it, because it finds
 * `quorate` only inside the project.
 */
function where(command: string): string {
  return command.startsWith('npx ') ? `, in ${process.cwd()}` : ''
}

function freeName(path: string): string {
  for (let copy = 1; ; copy += 1) {
    const name = copy === 1 ? path : `${path}-${copy}`
    if (!existsSync(name)) return name
  }
}

/**
 * Returns the command name to show in hints: `npx quorate` in a clone of the repository or when started
 * through npm, and otherwise `quorate`.
 */
export function commandName(
  scriptUrl: string,
  environment: Readonly<Record<string, string | undefined>>,
): string {
  const installed = scriptUrl.includes('/node_modules/')
  return installed && environment['npm_config_user_agent'] === undefined ? 'quorate' : 'npx quorate'
}

const tailBytes = 64 * 1024

/** Returns the last error in the log after byte `from`, or else the last line that is not JSON. */
export function lastWords(path: string, from: number): string | undefined {
  const lines = tailOf(path, from)
    .split('\n')
    .filter((line) => line.trim() !== '' && !line.startsWith('{'))
  return lines.findLast((line) => /^QUORATE_[A-Z_]+: /.test(line)) ?? lines.at(-1)
}

/** Parses a line of the form `CODE: message: detail`. */
export function errorOfLine(line: string | undefined): QuorateError | undefined {
  const match = /^(QUORATE_[A-Z_]+): (.*)$/.exec(line ?? '')
  const code = match?.[1] ?? ''
  if (!isErrorCode(code)) return undefined
  const { message } = new QuorateError(code)
  const text = match![2]!
  return new QuorateError(
    code,
    text.startsWith(`${message}: `) ? text.slice(message.length + 2) : text,
  )
}

function tailOf(path: string, from: number): string {
  const size = statSync(path).size
  const start = Math.max(from, size - tailBytes)
  const bytes = Buffer.alloc(Math.max(0, size - start))
  const file = openSync(path, 'r')
  try {
    return bytes.toString('utf8', 0, readSync(file, bytes, 0, bytes.byteLength, start))
  } finally {
    closeSync(file)
  }
}
