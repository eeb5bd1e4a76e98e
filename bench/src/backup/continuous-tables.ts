// The results of the benchmark of a continuous backup, and their tables.
import type { ReportTable } from '../report.ts'
import { median, medianInterval, rounded, thousands } from '../statistics.ts'
import { everySeconds } from './running-backup.ts'
import type { Turn } from './turn.ts'

export interface LongTurn {
  readonly sends: Turn
  /** The age of the newest stored restore point, sampled at a fixed interval. */
  readonly ages: readonly { readonly ageMs: number; readonly isDuringFullBackup: boolean }[]
  /** The time in the name of each journal object that was stored during the turn, in ascending order. */
  readonly objectTimesMs: readonly number[]
  /** The number of data files of the full backup that was taken under load. It is undefined if none was completed. */
  readonly fullBackupFiles: number | undefined
  readonly peakBytes: { readonly command: number; readonly child: number }
  /** The CPU time of the command and its child. */
  readonly commandSeconds: number
  readonly log: string
}

export interface SenderPair {
  readonly load: string
  readonly without: Turn
  readonly during: Turn
  /** The age of the newest restore point at the end of the turn, which shows whether the backup has kept up. */
  readonly endAgeMs: number
}

const dayMs = 86_400_000

export function longTurnTable(turn: LongTurn): ReportTable {
  const { sends, ages, objectTimesMs, fullBackupFiles, peakBytes } = turn
  const ageP99 = (isDuring: boolean): string => {
    const sampled = ages.filter(({ isDuringFullBackup }) => isDuringFullBackup === isDuring)
    const sorted = sampled.map(({ ageMs }) => ageMs).sort((one, other) => one - other)
    return rounded((sorted[Math.ceil(0.99 * sorted.length) - 1] ?? Number.NaN) / 1000, 1)
  }
  const spanMs = (objectTimesMs.at(-1) ?? 0) - (objectTimesMs[0] ?? 0)
  const objectsPerDay = ((objectTimesMs.length - 1) * dayMs) / spanMs
  const mebibytes = (bytes: number): string => (bytes === 0 ? '–' : thousands(bytes / 1024 ** 2))
  return {
    title: `A continuous backup with --every ${everySeconds}s, during ${thousands(sends.seconds)} s of ${thousands(sends.perSecond)} sends/s of 1 KiB to 100 partitions`,
    columns: ['measure', 'value', 'goal'],
    rows: [
      ['Age of the newest point between full backups, p99 in s', ageP99(false), '7'],
      ['Age of the newest point during a full backup, p99 in s', ageP99(true), '7'],
      ['Journal objects per day', spanMs > 0 ? thousands(objectsPerDay) : '–', '20,000'],
      ['Data files of one full backup', `${fullBackupFiles ?? '–'}`, ''],
      ['Peak memory of the command, in MiB', mebibytes(peakBytes.command), '300'],
      ['Peak memory of its child for the full backup, in MiB', mebibytes(peakBytes.child), '300'],
      ['CPU of both, in cores', rounded(turn.commandSeconds / sends.seconds), ''],
      ['Failed sends', `${sends.failed}`, '0'],
    ],
    note: 'The command and the S3 server have the same priority as the nodes. A full backup starts after 1 GiB of journal.',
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
    const endAgeMs = Math.max(...own.map((pair) => pair.endAgeMs))
    const failed = own.reduce((sum, { during }) => sum + during.failed, 0)
    return [
      row('sends/s', ({ perSecond }) => perSecond, thousands),
      row('p50 in ms', ({ p50Ms }) => p50Ms, rounded),
      row('p99 in ms', ({ p99Ms }) => p99Ms, rounded),
      row(
        'CPU of the nodes per send, in µs',
        (turn) => (1e6 * turn.nodeCores) / turn.perSecond,
        rounded,
      ),
      [
        `${load}: age of the newest point after a turn, maximum in s`,
        '',
        rounded(endAgeMs / 1000, 1),
        '',
        '',
      ],
      [`${load}: failed sends`, '', `${failed}`, '', ''],
    ]
  })
  return {
    title: 'Sends without and with a continuous backup',
    columns: ['measure', 'without', 'with', 'ratio', '95% interval'],
    rows,
    note: 'The goals are a p50 ratio of at most 1.05 at half of the highest rate, and a ratio of at least 0.80 for the highest rate. The command and the S3 server have the lowest priority, so the ratios count only if the newest point is recent. The interval needs at least six rounds.',
  }
}
