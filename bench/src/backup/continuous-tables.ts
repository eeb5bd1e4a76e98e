// The results of the benchmark of a continuous backup, and their tables.
import { filesOfRun } from '@quorate/backup/files/file-sizes'
import type { ReportTable } from '../report.ts'
import { median, medianInterval, rounded, thousands } from '../statistics.ts'
import { everySeconds } from './running-backup.ts'
import type { IntervalPair } from './sender-pairs.ts'
import type { Turn } from './turn.ts'

export interface LongTurn {
  readonly sends: Turn
  /** The ages during the first three intervals, in which the command adapts to the load. */
  readonly firstAgesMs: readonly number[]
  /** The later ages of the newest stored restore point, sampled at a fixed interval. */
  readonly agesMs: readonly number[]
  /** The time in the name of each journal object that was stored during the turn, in ascending order. */
  readonly objectTimesMs: readonly number[]
  readonly peakBytes: number
  readonly commandSeconds: number
  /** A full backup of the turn's records, which is taken after the sends have ended. */
  readonly fullBackup: { readonly files: number; readonly peakBytes: number }
  readonly log: string
}

export interface SenderPair extends IntervalPair {
  readonly load: string
}

const dayMs = 86_400_000

function ageP99({ agesMs }: LongTurn): string {
  const sorted = agesMs.toSorted((one, other) => one - other)
  return rounded((sorted[Math.ceil(0.99 * sorted.length) - 1] ?? Number.NaN) / 1000, 2)
}

function objectsPerDay({ objectTimesMs }: LongTurn): number {
  const spanMs = (objectTimesMs.at(-1) ?? 0) - (objectTimesMs[0] ?? 0)
  return ((objectTimesMs.length - 1) * dayMs) / spanMs
}

export function longTurnTable(turns: readonly LongTurn[], partitions: number): ReportTable {
  // A daily backup stores each record once more.
  const filesPerDay = ({ sends }: LongTurn): number =>
    filesOfRun(sends.perSecond * 1024 * (dayMs / 1000), partitions)
  const row = (name: string, goal: string, of: (turn: LongTurn) => string): string[] => [
    name,
    ...turns.map(of),
    goal,
  ]
  const mebibytes = (bytes: number): string => thousands(bytes / 1024 ** 2)
  return {
    title: `A continuous backup with --every ${everySeconds}s, during sends of 1 KiB to 100 partitions`,
    columns: ['measure', 'a tenth of the highest rate', 'half of the highest rate', 'goal'],
    rows: [
      row('Sends/s', '', ({ sends }) => thousands(sends.perSecond)),
      row('Seconds', '', ({ sends }) => thousands(sends.seconds)),
      row('Failed sends', '0', ({ sends }) => `${sends.failed}`),
      row('Age of the newest point, p99 in s', '7', ageP99),
      row('Highest age, in s', '', ({ agesMs }) => rounded(Math.max(...agesMs) / 1000, 2)),
      row('Highest age when the load begins, in s', '', ({ firstAgesMs }) =>
        rounded(Math.max(...firstAgesMs) / 1000, 1),
      ),
      row('Journal objects per day', '', (turn) => thousands(objectsPerDay(turn))),
      row('Files of the daily backup, calculated', '', (turn) => thousands(filesPerDay(turn))),
      row('Uploads per day', '20,000', (turn) =>
        thousands(objectsPerDay(turn) + filesPerDay(turn)),
      ),
      row('Files of a full backup of this turn', '', ({ fullBackup }) => `${fullBackup.files}`),
      row('Peak memory of the command, in MiB', '300', ({ peakBytes }) => mebibytes(peakBytes)),
      row('Peak memory of a full backup, in MiB', '300', (turn) =>
        mebibytes(turn.fullBackup.peakBytes),
      ),
      row('CPU of the command, in cores', '', (turn) =>
        rounded(turn.commandSeconds / turn.sends.seconds),
      ),
    ],
    note: 'The ages are those between full backups.',
  }
}

export function senderTable(pairs: readonly SenderPair[]): ReportTable {
  const rows = [...Map.groupBy(pairs, ({ load }) => load)].flatMap(([load, own]) => {
    const row = (name: string, of: (turn: Turn) => number, text: (value: number) => string) => {
      const ratios = own.map(({ during, without }) => of(during) / of(without))
      const interval = medianInterval(ratios)?.map((bound) => rounded(bound))
      return [
        `${load}: ${name}`,
        text(median(own.map(({ without }) => of(without)))),
        text(median(own.map(({ during }) => of(during)))),
        rounded(median(ratios)),
        interval?.join(' to ') ?? '–',
      ]
    }
    const endAgesMs = own.flatMap(({ endAgeMs }) => endAgeMs ?? [])
    const ageName = `${load}: age of the newest point after an interval, maximum in s`
    const ageRow = [ageName, '', rounded(Math.max(...endAgesMs) / 1000, 1), '', '']
    const failed = own.reduce((sum, { during, without }) => sum + during.failed + without.failed, 0)
    return [
      row('sends/s', ({ perSecond }) => perSecond, thousands),
      row('p50 in ms', ({ p50Ms }) => p50Ms, rounded),
      row('p99 in ms', ({ p99Ms }) => p99Ms, rounded),
      row(
        'CPU of the nodes per send, in µs',
        (turn) => (1e6 * turn.nodeCores) / turn.perSecond,
        rounded,
      ),
      ...(endAgesMs.length === 0 ? [] : [ageRow]),
      [`${load}: failed sends`, '', `${failed}`, '', ''],
    ]
  })
  return {
    title: 'Sends without and with a continuous backup',
    columns: ['measure', 'without', 'with', 'ratio', '95% interval'],
    rows,
    note: 'The goals are a p50 ratio of at most 1.05 at half of the highest rate, and a ratio of at least 0.80 for the highest rate. If the newest point is much older than 7 s after an interval, the backup had fallen behind, and the ratios understate its cost. The confidence interval needs at least six pairs.',
  }
}

export function baselineTable(pairs: readonly SenderPair[]): ReportTable {
  return {
    ...senderTable(pairs),
    title: 'Sends without and with the baseline program of a continuous backup',
    note: 'The baseline program only copies as many bytes as a backup and uploads them, so it shows what this machine allows. The confidence interval needs at least six pairs.',
  }
}
