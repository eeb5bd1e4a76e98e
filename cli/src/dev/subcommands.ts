// `quorate dev kill | freeze | isolate | heal | restart | status`. Each command sends its request to the running
// `dev` through control.ts and prints the reply. What the faults do is decided in faults.ts.
import { resolve } from 'node:path'
import { QuorateError } from '@quorate/protocol'
import type { CliCommand } from '../common/command.ts'
import { GuidedError, UsageError } from '../common/errors.ts'
import { type OutputFormat, printRows } from '../common/output.ts'
import { askDev, type ControlReply, type ControlRequest } from './control.ts'
import type { FaultAction } from './faults.ts'
import { commandName, type DevHint, devHint, nextText } from './text.ts'

interface DataOption {
  readonly data: string
}

export const defaultData = '.quorate'

const faultTexts: Readonly<Record<FaultAction, string>> = {
  kill: 'end the process of a node with SIGKILL, as in a crash',
  freeze: 'suspend the process of a node with SIGSTOP; its connections stay open',
  isolate: 'cut a node off from its peers in both directions; clients can still reach it',
  heal: 'undo freeze and isolate for a node, or for all nodes if none is named',
  restart: 'stop a node if it is running, start it, and wait until it is ready',
}

export function addSubcommands(dev: CliCommand): void {
  withData(dev.command('status'))
    .description('show the state, pid and addresses of each node of the running quorate dev')
    .outputOption()
    .example('quorate dev status -o json')
    .action(runDevStatus)
  for (const [action, text] of Object.entries(faultTexts) as [FaultAction, string][]) {
    withData(dev.command(`${action} ${action === 'heal' ? '[node]' : '<node>'}`))
      .description(text)
      .example(`quorate dev ${action} n3`)
      .action((id, options) => runFault(action, id, options))
  }
}

function withData(command: CliCommand): CliCommand {
  return command.option('--data <dir>', 'data directory of the running quorate dev', defaultData)
}

/**
 * Asks the running `dev` to apply an action, and prints the outcome. `id` is undefined only for a `heal` of
 * all nodes, which does not fail if one of them is down.
 */
async function runFault(
  action: FaultAction,
  id: string | undefined,
  options: DataOption,
): Promise<void> {
  const hint = hintOf(options)
  const { outcomes = [] } = await ask(options, { action, id })
  for (const outcome of outcomes) {
    const { result, message, next } = outcome
    if (result === 'refused' && id !== undefined) {
      throw new GuidedError(new UsageError(message), next ? { next: hint(next, id) } : {})
    }
    process.stdout.write(`${message}\n`)
    process.stderr.write(nextText(outcome, hint))
  }
  if (action !== 'heal' && action !== 'restart') await suggestOtherNode(id, options)
}

/**
 * After a fault on the first node, prints the address of a running node. Commands connect to the first node
 * by default, so the whole cluster would otherwise seem to be down. On a fabric, all nodes have the same URL.
 */
async function suggestOtherNode(id: string | undefined, options: DataOption): Promise<void> {
  const { nodes = [] } = await ask(options, { action: 'status' })
  const other = nodes.find(({ state }) => state === 'running')
  if (id !== nodes[0]?.id || other === undefined || other.nats === nodes[0]?.nats) return
  process.stderr.write(`  until then, send commands to another node: --server ${other.nats}\n`)
}

async function runDevStatus(
  options: DataOption & { readonly output: OutputFormat },
): Promise<void> {
  const format = options.output
  const { nodes = [], console: url } = await ask(options, { action: 'status' })
  const rows = format === 'table' ? nodes.map(({ id, ...rest }) => ({ node: id, ...rest })) : nodes
  printRows(format, rows, { nodes, console: url })
  // The line goes to standard error, so that standard output has only the rows of the table.
  if (format === 'table' && url !== undefined) process.stderr.write(`console: ${url}\n`)
}

/**
 * Sends a request to the running `dev`. For the error codes in `steps`, it replaces the usual advice of failure.ts,
 * which suggests options such as `--server` that do not apply to `dev` subcommands.
 */
async function ask(options: DataOption, request: ControlRequest): Promise<ControlReply> {
  try {
    return await askDev(resolve(options.data), request)
  } catch (error) {
    if (!(error instanceof QuorateError)) throw error
    const steps: Partial<Record<QuorateError['code'], string>> = {
      QUORATE_UNKNOWN_NODE: hintOf(options)('status'),
      QUORATE_TIMEOUT: hintOf(options)('status'),
      QUORATE_CONNECTION_FAILED: hintOf(options)('status'),
      QUORATE_SHUTTING_DOWN: 'start quorate dev again',
      QUORATE_DATA_IN_USE: 'stop the process that uses the directory, then run this again',
      QUORATE_PORT_IN_USE: 'stop the process that listens there, then run this again',
    }
    const next = steps[error.code]
    const isUsage = error.code === 'QUORATE_UNKNOWN_NODE'
    throw next === undefined ? error : new GuidedError(error, { next, isUsage })
  }
}

function hintOf({ data }: DataOption): DevHint {
  return devHint(commandName(import.meta.url, process.env), resolve(data))
}
