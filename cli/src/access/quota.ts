// The flags that set a quota, and the commands `quorate user quota` and `quorate user top`.

import { roughSizeText } from '@quorate/node/text/units'
import {
  callOperation,
  parseAmount,
  type Quota,
  type QuotaChange,
  type QuotaName,
  quotaNames,
  quotaRateMin,
  sizeText,
  sizeUnits,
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

interface QuotaFlag {
  readonly flag: string
  readonly attribute: keyof QuotaOptions
  /** The placeholder of the value in the help. */
  readonly value: string
  readonly description: string
  /** Says which values are valid, for an error. */
  readonly expected: string
  /** Returns NaN if the text is not valid. */
  parse(text: string): number
  format(limit: number): string
}

function atLeast(minimum: number, value: number): number {
  return Number.isSafeInteger(value) && value >= minimum ? value : Number.NaN
}

const rate = {
  value: 'rate',
  expected: `a rate of at least ${sizeText(quotaRateMin)}/s, such as 1MiB/s`,
  parse: (text: string): number =>
    atLeast(quotaRateMin, parseAmount(sizeUnits, text.replace(/\/s$/, ''))),
  format: (limit: number): string => `${sizeText(limit)}/s`,
}

const flags: Readonly<Record<QuotaName, QuotaFlag>> = {
  produceRate: {
    ...rate,
    flag: '--produce-rate',
    attribute: 'produceRate',
    description: 'slow the user down when it sends more than this to one node, such as 1MiB/s',
  },
  consumeRate: {
    ...rate,
    flag: '--consume-rate',
    attribute: 'consumeRate',
    description: 'slow the user down when it reads more than this from one node',
  },
  maxConnections: {
    flag: '--max-connections',
    attribute: 'maxConnections',
    value: 'count',
    description: 'the number of connections that the user may have to one node',
    expected: 'a whole number of at least 1',
    parse: (text) => (/^\d+$/.test(text) ? atLeast(1, Number(text)) : Number.NaN),
    format: String,
  },
  maxDiskBytes: {
    flag: '--max-disk',
    attribute: 'maxDisk',
    value: 'size',
    description:
      "refuse the user's sends while the topics to which it may send take more than this on one node, such as 10GiB",
    expected: 'a size with a unit, such as 10GiB',
    parse: (text) => atLeast(1, parseAmount(sizeUnits, text)),
    format: sizeText,
  },
}

export function quotaOptions(command: CliCommand): CliCommand {
  for (const { flag, value, description } of Object.values(flags))
    command.option(`${flag} <${value}>`, description)
  return command
}

/** Returns the change that the flags ask for, or undefined if there is no such flag. */
export function quotaChangeOf(options: QuotaOptions): QuotaChange | undefined {
  const entries = quotaNames.flatMap((name) => {
    const { flag, attribute, expected, parse } = flags[name]
    const text = options[attribute]
    if (text === undefined) return []
    const limit = text === 'unlimited' || text === 'default' ? text : parse(text)
    if (!Number.isNaN(limit)) return [[name, limit] as const]
    throw new UsageError(`${flag} must be ${expected}, or unlimited, or default, not ${text}`)
  })
  return entries.length === 0 ? undefined : Object.fromEntries(entries)
}

function limitText(name: QuotaName, limit: number | 'unlimited' = 'unlimited'): string {
  return limit === 'unlimited' ? limit : flags[name].format(limit)
}

/** Returns the flags that set a quota, such as `--produce-rate 1MiB/s`. */
export function quotaText(quota: Quota = {}): string {
  const set = quotaNames.filter((name) => quota[name] !== undefined)
  return set.map((name) => `${flags[name].flag} ${limitText(name, quota[name])}`).join(' ')
}

export function defineQuotaCommands(user: CliCommand): void {
  quotaOptions(user.command('quota [user]').clientOptions())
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
    const lines = quotaNames.map((each) => {
      const isInherited = name !== undefined && own?.[each] === undefined
      const limit = limitText(each, own?.[each] ?? defaultQuota?.[each])
      return `${flags[each].flag} ${limit}${isInherited ? ' (default)' : ''}`
    })
    const result = {
      ...(name !== undefined && { user: name, quota: own ?? {} }),
      defaultQuota: defaultQuota ?? {},
      ...(change && { unconfirmed: change.unconfirmed }),
    }
    const title = name === undefined ? 'the default quota' : `the quota of ${name}`
    printResult(options.output, result, [`${title}, on each node:`, ...lines].join('\n  '))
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
