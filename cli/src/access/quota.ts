// The flags that set a quota, and the commands `quorate user quota` and `quorate user top`.

import { roughSizeText } from '@quorate/node/text/units'
import {
  callOperation,
  parseQuotaLimit,
  type Quota,
  type QuotaChange,
  type QuotaName,
  quotaLimitText,
  quotaNames,
  quotaOptions,
  type UserUsage,
} from '@quorate/protocol/private'
import type { CliCommand } from '../common/command.ts'
import { UsageError } from '../common/errors.ts'
import { type OutputRow, printList, printResult } from '../common/output.ts'
import { type ClientOptions, withClient } from './connection.ts'
import { checkUser, setUser, warnOfUnconfirmed } from './requests.ts'

export type QuotaOptions = {
  readonly [Name in 'produceRate' | 'consumeRate' | 'maxConnections' | 'maxDisk']?: string
}

/** For each limit, its property in the parsed options, and the placeholder and description in the help. */
const flags: Readonly<
  Record<QuotaName, readonly [attribute: keyof QuotaOptions, value: string, description: string]>
> = {
  produceRate: [
    'produceRate',
    'rate',
    'slow the user down when it sends more than this to one node, such as 1MiB/s',
  ],
  consumeRate: [
    'consumeRate',
    'rate',
    'slow the user down when it reads more than this from one node',
  ],
  maxConnections: [
    'maxConnections',
    'count',
    'the number of connections that the user may have to one node',
  ],
  maxDiskBytes: [
    'maxDisk',
    'size',
    "refuse the user's sends while the topics to which it may send take more than this on one node, such as 10GiB",
  ],
}

export function withQuotaFlags(command: CliCommand): CliCommand {
  for (const name of quotaNames) {
    const [, value, description] = flags[name]
    command.option(`${quotaOptions[name].flag} <${value}>`, description)
  }
  return command
}

/** Returns the change that the flags ask for, or undefined if there is no such flag. */
export function quotaChangeOf(options: QuotaOptions): QuotaChange | undefined {
  const entries = quotaNames.flatMap((name) => {
    const text = options[flags[name][0]]
    if (text === undefined) return []
    const limit = parseQuotaLimit(name, text)
    if (limit !== undefined) return [[name, limit] as const]
    const { flag, expected } = quotaOptions[name]
    throw new UsageError(
      `${flag} must be ${expected}, not ${text}; it also takes unlimited and default`,
    )
  })
  return entries.length === 0 ? undefined : Object.fromEntries(entries)
}

/** Returns a line for each limit that holds for a user, such as `--produce-rate 1MiB/s (default)`. */
export function quotaLines(own: Quota | undefined, defaults: Quota | undefined): string[] {
  return quotaNames.flatMap((name) => {
    const limit = own?.[name] ?? defaults?.[name]
    if (limit === undefined) return []
    return `  ${quotaOptions[name].flag} ${quotaLimitText(name, limit)}${own?.[name] === undefined ? ' (default)' : ''}`
  })
}

export function defineQuotaCommands(user: CliCommand): void {
  withQuotaFlags(user.command('quota [user]').clientOptions())
    .description(
      "show or change a user's quota; the value unlimited lifts a limit, and default makes it follow the default quota",
    )
    .option('--default', 'show or change the default quota, which holds for all users')
    .example('quorate user quota shop --produce-rate 1MiB/s --max-disk 10GiB')
    .action(runQuota)
  user
    .command('top')
    .clientOptions()
    .description('show the users that send and read most')
    .example('quorate user top')
    .action(runTop)
}

async function runQuota(
  name: string | undefined,
  options: ClientOptions & QuotaOptions & { readonly default?: boolean },
): Promise<void> {
  if ((name === undefined) !== (options.default === true))
    throw new UsageError('give either the name of a user or --default')
  if (name !== undefined) checkUser(name)
  const quota = quotaChangeOf(options)
  await withClient(options, async (client) => {
    const { admin } = client
    const change =
      quota &&
      (await (name === undefined
        ? callOperation(admin, { verb: 'default-quota', body: { quota } })
        : setUser(client, { name, quota })))
    const body = name === undefined ? {} : { name }
    const { locked, users, defaultQuota } = await callOperation(admin, { verb: 'user-list', body })
    const own = name === undefined ? undefined : users[0]?.quota
    const lines =
      name === undefined ? quotaLines(defaultQuota, undefined) : quotaLines(own, defaultQuota)
    const result = {
      ...(name !== undefined && { user: name, quota: own ?? {} }),
      defaultQuota: defaultQuota ?? {},
      ...(change && { unconfirmed: change.unconfirmed }),
    }
    const title = name === undefined ? 'the default quota' : `the quota of ${name}`
    printResult(
      options.output,
      result,
      lines.length === 0
        ? `${title} has no limits`
        : [`${title}, on each node:`, ...lines].join('\n'),
    )
    if (change === undefined) return
    warnOfUnconfirmed(change)
    if (!locked) {
      process.stderr.write(
        'note: the cluster is not locked, and clients without a login have no quota; quorate cluster lock requires a login\n',
      )
    }
  })
}

async function runTop(options: ClientOptions): Promise<void> {
  const { users, missing } = await withClient(options, ({ admin }) =>
    callOperation(admin, { verb: 'user-top' }),
  )
  printList(options.output, users, usageRow)
  if (users.length === 0) process.stderr.write('no user is active\n')
  if (missing.length > 0)
    process.stderr.write(
      `warning: the figures leave out ${missing.join(', ')}, for lack of an answer\n`,
    )
}

function usageRow(usage: UserUsage): OutputRow {
  const { user, connections, diskBytes, maxDiskBytes } = usage
  const rateText = (bytes: number, isThrottled: boolean): string =>
    `${roughSizeText(bytes)}/s${isThrottled ? ' (throttled)' : ''}`
  return {
    user,
    sends: rateText(usage.produceBytesPerSecond, usage.produceThrottled),
    reads: rateText(usage.consumeBytesPerSecond, usage.consumeThrottled),
    connections,
    disk: maxDiskBytes && `${roughSizeText(diskBytes ?? 0)} of ${roughSizeText(maxDiskBytes)}`,
  }
}
