// `quorate group reset` moves a group's position in a topic, or changes its order. Unless `--yes` or `--dry-run` is
// given, it first shows how many records would be repeated or skipped, and asks for confirmation.
import type { Admin, GroupReset, ResetGroupOptions } from '@quorate/client'
import { counted } from '@quorate/node/text/units'
import {
  checkAnyGroup,
  checkTopic,
  optionalOneOf,
  optionalWholeNumber,
  timePosition,
  wholeNumber,
} from '../common/arguments.ts'
import type { CliCommand } from '../common/command.ts'
import { confirmByName } from '../common/confirm.ts'
import { type ClientOptions, withClient } from '../common/connection.ts'
import { UsageError } from '../common/errors.ts'
import { printRows } from '../common/output.ts'

interface WishOptions {
  readonly to?: string
  readonly byTimestamp?: boolean
  readonly partition?: string
  readonly orderBy?: string
  readonly keepMarks?: boolean
}

interface ResetOptions extends ClientOptions, WishOptions {
  readonly dryRun?: boolean
  readonly yes?: boolean
}

type Wish = Pick<ResetGroupOptions, 'to' | 'orderBy' | 'keepMarks'> & {
  readonly partition?: number
}

const orders = ['key', 'partition', 'none'] as const

export function addReset(group: CliCommand): void {
  group
    .command('reset <group> <topic>')
    .clientOptions()
    .description(
      "move a group's position in a topic; dead letters and parked records are kept, except those that the reset delivers again; a native group can keep running, but the consumers of a Kafka group must be stopped first",
    )
    .option(
      '--to <position>',
      'the new position: earliest, latest, the first record appended since an age such as -1h or a time such as 2026-12-18T09:00:00Z, or an offset with --partition',
    )
    .option(
      '--by-timestamp',
      "compare the time in --to with each record's own timestamp, instead of the time at which it was appended",
    )
    .option('--partition <number>', 'reset only this partition')
    .option(
      '--order-by <order>',
      "change the group's order to key, partition or none; the group must have no members",
    )
    .option(
      '--keep-marks',
      'let consumers with a store skip the records that they have handled; otherwise they repeat their database work',
    )
    .option('--dry-run', 'show the effect and change nothing')
    .option('--yes', 'do not ask for confirmation')
    .example('quorate group reset billing orders --to 2026-12-18T09:00:00Z --dry-run')
    .action(runReset)
}

async function runReset(group: string, name: string, options: ResetOptions): Promise<void> {
  checkAnyGroup(group)
  await checkTopic(name)
  let wish = resetWish(options)
  const reset = (dryRun: boolean): Promise<GroupReset> =>
    withClient(options, async ({ admin }) =>
      admin.resetGroup(group, name, { ...(await inPartition(admin, name, wish)), dryRun }),
    )
  const dryRun = options.dryRun === true
  if (!dryRun && options.yes !== true) {
    const told = await reset(true)
    const question = `${effect(told, wish)}${storeNote(told, group)}\nreset group ${group} at ${name}?`
    await confirmByName(question, group, `group ${group} was not reset`)
    // For `latest`, reuse the offsets that the user confirmed, so that records that arrived meanwhile are not skipped.
    const offsets = new Map(told.partitions.map(({ partition, to }) => [partition, to]))
    if (wish.to === 'latest') wish = { ...wish, to: { offsets } }
  }
  const done = await reset(dryRun)
  // Give every row all fields. A table takes its columns from its first row, and a partition without a committed offset
  // lacks some fields.
  const rows = done.partitions.map(({ partition, from, to, repeated, skipped }) => {
    return { partition, from, to, repeated, skipped }
  })
  printRows(options.output, options.output === 'table' ? rows : done.partitions, done)
  process.stderr.write(
    `${effect(done, wish)}${storeNote(done, group)}\n${dryRun ? 'dry run: nothing was changed' : `group ${group} was reset`}\n`,
  )
}

function resetWish(options: WishOptions, nowMs: number = Date.now()): Wish {
  const partition = optionalWholeNumber('--partition', options.partition, 0, 1023)
  const orderBy = optionalOneOf('--order-by', options.orderBy, orders)
  if (options.to === undefined && (orderBy === undefined || partition !== undefined)) {
    throw new UsageError('--to is missing: give earliest, latest, a time, or an offset')
  }
  const time = timePosition('--to', options.to ?? '', options.byTimestamp, nowMs)
  return {
    ...(options.to === undefined ? {} : { to: time ?? target(options.to, partition) }),
    ...(orderBy === undefined ? {} : { orderBy }),
    // An explicit `false` turns off the library's warning, because the command prints its own.
    keepMarks: options.keepMarks === true,
    ...(partition === undefined ? {} : { partition }),
  }
}

function target(to: string, partition: number | undefined): NonNullable<Wish['to']> {
  if (to === 'earliest' || to === 'latest') return to
  if (!/^\d+$/.test(to)) {
    throw new UsageError(
      `--to must be earliest, latest, an offset, an age such as -1h, or a time such as 2026-12-18T09:00:00Z, not ${to}`,
    )
  }
  if (partition === undefined) throw new UsageError('an offset in --to needs --partition')
  return { offsets: { [partition]: wholeNumber('--to', to, 0) } }
}

/**
 * Builds the options for `resetGroup`. With `--partition`, it converts the position to an offset, because
 * `{ offsets }` is the only form that can select a single partition.
 */
async function inPartition(
  admin: Admin,
  name: string,
  { partition, ...wish }: Wish,
): Promise<ResetGroupOptions> {
  const { to } = wish
  if (partition === undefined || to === undefined) return wish
  if (typeof to === 'object' && 'offsets' in to) return wish
  const [found] = await admin.offsets(name, { at: to, partitions: [partition] })
  return { ...wish, to: { offsets: { [partition]: found!.offset } } }
}

/** Returns a line that says what the reset means to a consumer with a store, or '' if it repeats nothing for one. */
function storeNote({ partitions, usesStore, keepsMarks }: GroupReset, group: string): string {
  if (usesStore === false || partitions.every(({ repeated }) => repeated === 0)) return ''
  if (keepsMarks) {
    return '\na consumer with a store skips the records for which it still has marks, but sends the records from their message.send again'
  }
  const who = usesStore ? `group ${group} uses a store, and` : `if group ${group} uses a store,`
  return `\nwarning: ${who} this reset overrides exactly-once processing: the handler does its database work again for each repeated record. With --keep-marks, it skips those that it has handled.`
}

function effect({ partitions, protocol, kept }: GroupReset, { orderBy }: Wish): string {
  const sum = (name: 'repeated' | 'skipped'): number =>
    partitions.reduce((total, each) => total + (each[name] ?? 0), 0)
  const setAside = kept
    ? `keeps ${counted(kept.deadLetters, 'dead letter')} and ${counted(kept.parked, 'parked record')}`
    : 'discards attempts, dead letters and parked records'
  const change = protocol === 'kafka' ? 'replaces the committed offsets' : setAside
  const moves = [
    `repeats ${counted(sum('repeated'), 'record')}`,
    `skips ${sum('skipped')}`,
    `${change} in ${counted(partitions.length, 'partition')}`,
  ]
  const order = orderBy === undefined ? [] : [`sets the order to ${orderBy}`]
  const unknown = partitions.filter(({ from }) => from === undefined).length
  const note =
    unknown > 0
      ? `; the numbers of repeated and skipped records leave out ${counted(unknown, 'partition')} without a commit`
      : ''
  const again =
    kept && sum('repeated') > 0
      ? '; dead letters and parked records from the new position on become ordinary records again'
      : ''
  return `this reset ${[...order, ...(partitions.length > 0 ? moves : ['moves nothing'])].join(', ')}${note}${again}`
}
