// `quorate storage dump` and `verify` read the data directory of a stopped node. They lock the directory while they
// run, and change none of its data. The code that reads and checks the files is in storage/offline/, and is loaded
// only when one of the commands runs.
import { relative, resolve } from 'node:path'
import { printableJson } from '@quorate/node/observe/printable'
import { createNodeDisk } from '@quorate/node/storage/disk/disk.io'
import { type Identity, readIdentitySync } from '@quorate/node/storage/folder/identity'
import { lockDataFolder } from '@quorate/node/storage/folder/lock.io'
import { metadataShard, type ShardId } from '@quorate/node/storage/log/log-entry'
import type { DumpedShard, DumpRow } from '@quorate/node/storage/offline/dump'
import type { Verification } from '@quorate/node/storage/offline/verify'
import { optionalWholeNumber } from '../common/arguments.ts'
import type { CliCommand } from '../common/command.ts'
import { UsageError } from '../common/errors.ts'
import { formatRows, Output, type OutputFormat, type OutputRow } from '../common/output.ts'

interface DumpOptions {
  readonly topic?: string
  readonly partition?: string
  readonly output: OutputFormat
}

/** Name of the metadata shard's log, which belongs to no topic. */
const metadataName = '$metadata'

export function define(storage: CliCommand): void {
  storage.example('quorate storage dump .quorate/n1 -o jsonl')
  storage
    .command('dump <dir>')
    .description('print the log entries in the data directory of a stopped node (read-only)')
    .option('--topic <topic>', 'print only this topic, given by name or id')
    .option('--partition <number>', 'with --topic: print only this partition')
    .outputOption(['table', 'jsonl'])
    .example('quorate storage dump .quorate/n1 --topic orders --partition 0 -o jsonl')
    .action(runDump)
  storage
    .command('verify <dir>')
    .description('check every file of a stopped node (read-only); exits with 1 if it finds damage')
    .outputOption()
    .example('quorate storage verify .quorate/n1')
    .action(runVerify)
}

async function runDump(data: string, options: DumpOptions): Promise<void> {
  const partition = optionalWholeNumber('--partition', options.partition, 0, 1023)
  if (partition !== undefined && options.topic === undefined) {
    throw new UsageError('--partition needs --topic')
  }
  const folder = resolve(data)
  const lock = await lockDataFolder(folder)
  try {
    await print(folder, options.output, { topic: options.topic, partition })
  } finally {
    lock.release()
  }
}

async function print(folder: string, format: OutputFormat, wanted: Wanted): Promise<void> {
  const { dumpStorage } = await import('@quorate/node/storage/offline/dump')
  const disk = createNodeDisk()
  const dump = dumpStorage(disk, folder)
  for (const { event, ...fields } of dump.events) {
    process.stderr.write(`${event} ${printableJson(JSON.stringify(fields))}\n`)
  }
  const names = await topicNames(dump.groups, readIdentitySync(disk, folder))
  const output = new Output()
  const line = async (text: string) => {
    await output.add(Buffer.from(`${text}\n`))
  }
  try {
    if (format === 'table') await line(tableLine(columns.map(([heading]) => heading)))
    for (const shard of selectShards(dump.groups, names, wanted)) {
      const topic = nameOf(shard.group, names)
      for (const row of shard.rows) {
        const fields = dumpFields(topic, row)
        await line(
          format === 'jsonl' ? printableJson(JSON.stringify(fields)) : tableLine(cells(fields)),
        )
      }
    }
  } finally {
    await output.flush()
  }
}

/**
 * One line of a dump. It has only fields that are equal on all replicas, so that `diff` can compare the dumps
 * of two nodes.
 */
interface DumpFields {
  readonly topic: string
  readonly topicId: number
  readonly partition: number
  readonly index: number
  readonly term: number
  readonly type: string
  /** The time of the append by the leader's clock, in UTC. */
  readonly appendTime: string
  readonly chain: string
  readonly payloadCrc: string
  readonly payloadBytes: number
  /** `null` for an entry without records. */
  readonly baseOffset: number | null
}

export function dumpFields(topic: string, row: DumpRow): DumpFields {
  const { group: shard, index, term, type, chain, payloadCrc, payloadBytes, baseOffset } = row
  return {
    topic,
    topicId: shard.topicId,
    partition: shard.partition,
    index,
    term,
    type,
    appendTime: new Date(row.appendTimeMs).toISOString(),
    chain,
    payloadCrc,
    payloadBytes,
    baseOffset: baseOffset < 0 ? null : baseOffset,
  }
}

/**
 * The columns of the dump table. Their widths are fixed, because a dump may not fit into memory and is
 * printed as it is read.
 */
const columns: readonly (readonly [heading: string, width: number, field: keyof DumpFields])[] = [
  ['TOPIC', 20, 'topic'],
  ['PARTITION', 9, 'partition'],
  ['INDEX', 9, 'index'],
  ['TERM', 5, 'term'],
  ['TYPE', 9, 'type'],
  ['APPEND-TIME', 24, 'appendTime'],
  ['CHAIN', 16, 'chain'],
  ['PAYLOAD-CRC', 11, 'payloadCrc'],
  ['PAYLOAD-BYTES', 13, 'payloadBytes'],
  ['BASE-OFFSET', 11, 'baseOffset'],
]

function cells(fields: DumpFields): string[] {
  return columns.map(([, , field]) => String(fields[field] ?? '-'))
}

function tableLine(texts: readonly string[]): string {
  return texts
    .map((text, column) => text.padEnd(columns[column]![1]))
    .join('  ')
    .trimEnd()
}

interface Wanted {
  /** The name or the id of the topic. */
  readonly topic: string | undefined
  readonly partition: number | undefined
}

/** Maps topic ids to names. A name that was reused after a deletion has several ids. */
export type TopicNames = ReadonlyMap<number, string>

export function selectShards(
  shards: readonly DumpedShard[],
  names: TopicNames,
  { topic, partition }: Wanted,
): readonly DumpedShard[] {
  if (topic === undefined) return shards
  const byName = [...names].filter(([, name]) => name === topic).map(([id]) => id)
  // A topic's name may consist of digits, so treat the argument as an id only if no topic has that name.
  const ids = byName.length > 0 || !/^\d+$/.test(topic) ? byName : [Number(topic)]
  const found = shards.filter(
    ({ group: shard }) =>
      ids.includes(shard.topicId) && (partition === undefined || shard.partition === partition),
  )
  if (found.length === 0) {
    const which = partition === undefined ? topic : `${topic} --partition ${partition}`
    const known = [...new Set(shards.map(({ group: shard }) => nameOf(shard, names)))].join(', ')
    throw new UsageError(`--topic ${which} is not on this node, which has ${known}`)
  }
  return found
}

function nameOf({ topicId }: ShardId, names: TopicNames): string {
  return names.get(topicId) ?? `#${topicId}`
}

/** Reads the topic names from the node's metadata log. Deleted topics are included, because their files may remain. */
async function topicNames(shards: readonly DumpedShard[], { plan }: Identity): Promise<TopicNames> {
  const { storedMetadata } = await import('../common/stored-metadata.ts')
  const names = new Map([[metadataShard.topicId, metadataName]])
  try {
    storedMetadata(shards, plan, ({ id, name }) => names.set(id, name))
  } catch (error) {
    const message = error instanceof Error ? error.message : String(error)
    process.stderr.write(`could not read the names of some topics: ${message}\n`)
  }
  return names
}

/** Checks all files of a stopped node, and exits with 1 if one is damaged or missing. */
async function runVerify(data: string, options: { readonly output: OutputFormat }): Promise<void> {
  const { verifyStorage } = await import('@quorate/node/storage/offline/verify')
  const folder = resolve(data)
  const lock = await lockDataFolder(folder)
  try {
    const found = verifyStorage(createNodeDisk(), folder)
    process.stdout.write(verificationText(found, folder, options.output))
    if (!found.clean) process.exitCode = 1
  } finally {
    lock.release()
  }
}

export function verificationText(
  found: Verification,
  folder: string,
  format: OutputFormat,
): string {
  const files = found.ranges.map(
    ({
      state,
      kind,
      file,
      from,
      to,
      shard,
      replicaId,
      firstIndex,
      lastIndex,
      detail,
    }): OutputRow => ({
      state,
      kind,
      group: shard ?? null,
      replicaId: replicaId ?? null,
      from,
      to,
      firstIndex: firstIndex ?? null,
      lastIndex: lastIndex ?? null,
      file: relative(folder, file) || '.',
      detail: detail ?? null,
    }),
  )
  const shards = found.shards.map((shard): OutputRow => ({ ...shard }))
  const { nodeId, clean } = found
  if (format === 'json') return formatRows(format, [], { nodeId, clean, files, groups: shards })
  if (format === 'jsonl') {
    const lines = [
      ...files.map((file) => ({ type: 'file', ...file })),
      ...shards.map((shard) => ({ type: 'group', ...shard })),
    ]
    return formatRows(format, lines, lines)
  }
  const verdict = clean ? 'no damage found' : 'DAMAGE FOUND'
  const tables = [files, shards].map((rows) => formatRows(format, rows, rows))
  return `${[...tables, `${verdict}\n`].filter((text) => text !== '').join('\n')}`
}
