// Turns the report of a salvaged backup into text for people. Each list is cut short, and `-o json` has all of it.
import { isObjectName, timeOfName } from '@quorate/backup/journal/names'
import type {
  ReportedLog,
  ReportedPartition,
  ReportedPlace,
  ReportedTransaction,
  SalvageReport,
} from '@quorate/backup/replay/report'
import { metadataShard } from '@quorate/node/storage/log/log-entry'
import { counted } from '@quorate/node/text/units'
import { table } from '../common/output.ts'
import { timeText } from '../common/text.ts'

const partitionsMax = 30
const itemsMax = 10
const placesMax = 3

/** Returns the lines of the report. They may contain names that users chose, so pass them through `printable`. */
export function reportLines(report: SalvageReport): string[] {
  return [
    ...partitionTable(report.partitions),
    `The metadata ends at ${lastTimeOf(report.metadata)}, and comes from ${sourceOf(report.metadata)}.`,
    '',
    'Records and acknowledgements that only the lost nodes had are missing. They would be later than the times above.',
    'Sends that failed or had an unknown outcome may be present.',
    ...damageLines(report),
    ...historyLines(report),
    ...unreadNodeLines(report),
    ...repeatLines(report),
    ...transactionLines(report),
    ...deadLetterLines(report),
  ]
}

/** Returns the table of partitions. If it must be cut short, it keeps the partitions that need attention. */
function partitionTable(partitions: readonly ReportedPartition[]): string[] {
  if (partitions.length === 0) return []
  const rank = ({ state, node }: ReportedLog): number => {
    if (state !== 'whole') return 0
    return node === undefined ? 1 : 2
  }
  const sorted = partitions.toSorted((one, other) => rank(one) - rank(other))
  const shown = new Set(sorted.slice(0, partitionsMax))
  const rows = partitions
    .filter((each) => shown.has(each))
    .map((each) => ({
      topic: each.topic,
      partition: each.partition,
      lastOffset: each.lastOffset < 0 ? undefined : each.lastOffset,
      lastTime: each.lastTimeMs === 0 ? undefined : timeText(each.lastTimeMs),
      state: each.state,
      source: each.state === 'missing' ? undefined : sourceOf(each),
    }))
  return [...table(rows).split('\n'), ...moreLine(partitions.length - shown.size, 'partition')]
}

function lastTimeOf({ lastTimeMs }: ReportedLog): string {
  return lastTimeMs === 0 ? 'its start' : timeText(lastTimeMs)
}

function sourceOf({ node, backupId }: ReportedLog): string {
  if (node !== undefined) return `node ${node}`
  if (backupId === undefined) return 'the running cluster'
  return isObjectName(backupId) ? pointText(backupId) : `backup ${backupId}`
}

export function pointText(name: string): string {
  return `restore point ${new Date(timeOfName(name)).toISOString()}`
}

function damageLines({ metadata, partitions }: SalvageReport): string[] {
  const lineOf = (name: string, { state, reason }: ReportedLog): string[] => {
    if (state === 'whole') return []
    const what = state === 'missing' ? 'is missing, and would be restored empty' : 'is incomplete'
    return [`! ${name} ${what}: ${reason}`]
  }
  const lines = [
    ...lineOf('the metadata', metadata),
    ...partitions.flatMap((each) => lineOf(nameOf(each), each)),
  ]
  return firstOf(lines, 'incomplete log')
}

const historiesRunbook = 'see "If there are two histories" in docs/operating/disasters.md'

/** Warns about the data directories that belong to another history than the backup, or may do so. */
export function historyLines({ histories = [] }: SalvageReport): string[] {
  return histories.flatMap(({ node, refusedBy, differsFrom }) => {
    if (differsFrom.length > 0) {
      return [
        `! The records of ${node} are NOT in this backup. Its data directory has another history than that of ${differsFrom.join(', ')}, and two histories cannot be merged. Salvage ${node} into a separate backup directory, and ${historiesRunbook}.`,
      ]
    }
    if (refusedBy.length === 0) return []
    const others = refusedBy.join(', ')
    return [
      `! The data directory of ${node} was refused as out of date by ${others}, so there may be two histories. Use separate backup directories for ${node} and for ${others}, and ${historiesRunbook}.`,
    ]
  })
}

function unreadNodeLines({ nodes, metadata, partitions, histories = [] }: SalvageReport): string[] {
  // `historyLines` gives the advice for the nodes that are on different sides.
  const apart = histories.flatMap(({ node, refusedBy, differsFrom }) =>
    differsFrom.length > 0 ? [node] : refusedBy,
  )
  const replicas = new Set([metadata, ...partitions].flatMap((log) => log.replicas))
  const unread = [...replicas].filter((node) => ![...nodes, ...apart].includes(node)).sort()
  if (nodes.length === 0 || unread.length === 0) return []
  if (apart.length > 0) {
    return [
      `Not read: ${unread.join(', ')}. Add a node to this backup directory only if it has the same history as ${nodes.join(', ')}.`,
    ]
  }
  return [
    `Not read: ${unread.join(', ')}. Before you restore, run quorate backup create --data on each of them whose original disk has survived, with this backup directory.`,
    `A node that was formatted again or started from a copy needs a separate backup directory instead; ${historiesRunbook}.`,
  ]
}

/** Names the nodes that were read too early. A later node may have supplied the entries or the topic that they needed. */
function repeatLines({ nodes, partitions, uncopied = [] }: SalvageReport): string[] {
  const topicIds = new Set([metadataShard, ...partitions].map(({ topicId }) => topicId))
  const early = nodes
    .slice(0, -1)
    .filter((node) => uncopied.some((each) => each.node === node && topicIds.has(each.topicId)))
  if (early.length === 0) return []
  return [
    `Before you restore, run quorate backup create --data once more on ${early.join(' and ')}. With the logs of the other nodes, it may recover more there.`,
  ]
}

function transactionLines(report: SalvageReport): string[] {
  const { transactions, isTruncated, released } = report
  const count = `${isTruncated ? 'More than ' : ''}${counted(transactions.length, 'transaction')}`
  const certainFirst = transactions.toSorted(
    (one, other) => Number(one.problem === 'unconfirmed') - Number(other.problem === 'unconfirmed'),
  )
  const lines = certainFirst.map((each) => {
    return `  ${each.id} (${kindNames[each.kind]}, before ${timeText(each.deadlineMs)}) ${problemText(each)}`
  })
  return [
    '',
    transactions.length === 0
      ? 'No transaction was found to be torn or repeated.'
      : `! ${count} may be torn or repeated:`,
    ...firstOf(lines, 'transaction'),
    ...(released === 0
      ? []
      : [`The restore completes ${counted(released, 'committed transaction')}.`]),
    ...retentionLines(report),
  ]
}

const kindNames: Readonly<Record<ReportedTransaction['kind'], string>> = {
  transaction: 'transaction',
  'kafka-transaction': 'Kafka transaction',
  'dead-letter-move': 'move of dead letters',
  'half-message': 'half message',
}

function problemText({ kind, problem, lacking, having }: ReportedTransaction): string {
  const [lacks, has] = [placesText(lacking), placesText(having)]
  const isMove = kind === 'dead-letter-move'
  switch (problem) {
    case 'torn':
      return `was committed, but its records for ${lacks} are lost`
    case 'repeated': {
      if (kind === 'kafka-transaction') {
        const partly =
          lacking.length > 1
            ? `, and may have lost records for ${placesText(lacking.slice(1))}`
            : ''
        return `has its records in ${has || 'no partition'}${partly}; its commit is lost, so input whose offsets it committed is processed again`
      }
      const effect = isMove
        ? 'the group may receive these records again'
        : 'any records for that partition are lost, and a message that it acknowledged is delivered again'
      return `has its records in ${has || 'no partition'}, but ${placesText(lacking.slice(0, 1))} has lost the commit, so ${effect}`
    }
    case 'undecided':
      return `was committed in ${has}, but is undecided in ${lacks}; if no producer commits it after the restore, use quorate txn commit`
    case 'unconfirmed':
      if (kind === 'kafka-transaction') return `may have lost committed records for ${lacks}`
      return kind === 'half-message'
        ? `may have had records for ${lacks}, which would be lost`
        : `will be aborted in ${lacks}, although it may have been committed`
  }
}

/** Warns if an incomplete or old log ends before another log starts, because that can hide a torn transaction. */
function retentionLines({ partitions, retiredUntilMs }: SalvageReport): string[] {
  const isOlder = ({ state, node, lastTimeMs }: ReportedLog): boolean =>
    (state !== 'whole' || node === undefined) && lastTimeMs < retiredUntilMs
  const older = partitions.filter(isOlder)
  if (older.length === 0) return []
  return [
    `! Retention has deleted entries up to ${timeText(retiredUntilMs)}, so earlier transactions with ${placesText(older)} may be torn without being listed.`,
  ]
}

function deadLetterLines({ deadLetters }: SalvageReport): string[] {
  const lines = deadLetters.map((each) => {
    const { group, lost, repeated } = each
    const from = `of group ${group} from ${nameOf(each)}`
    return lost > 0
      ? `! The dead-letter queue lacks ${counted(lost, 'dead letter')} ${from}.`
      : `! The dead-letter queue may get a second copy of ${counted(repeated, 'dead letter')} ${from}.`
  })
  return firstOf(lines, 'dead-letter count')
}

function nameOf({ topic, partition }: ReportedPlace): string {
  return `${topic}/${partition}`
}

function placesText(places: ReportedTransaction['having']): string {
  const names = places.slice(0, placesMax).map((place) => {
    const [first] = place.records ?? []
    return first === undefined ? nameOf(place) : `${nameOf(place)} at offset ${first.offset}`
  })
  const more = places.length - names.length
  return `${names.join(', ')}${more > 0 ? ` and ${counted(more, 'other partition')}` : ''}`
}

function firstOf(lines: readonly string[], noun: string): string[] {
  return [...lines.slice(0, itemsMax), ...moreLine(lines.length - itemsMax, noun)]
}

function moreLine(count: number, noun: string): string[] {
  if (count <= 0) return []
  return [`  and ${counted(count, `more ${noun}`)}; quorate backup verify DIR -o json lists them`]
}
