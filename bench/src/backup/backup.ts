// The backup benchmark, which has these parts:
//
// - `load` measures what a single backup costs producers, and `size` the rates and the memory of the commands.
//   `full-load` is `load` without its turns at half of the highest rate, and runs only if it is named.
// - `continuous` measures what a continuous backup to a bucket costs producers, and `shared-cores` does so with the command
//   on the nodes' cores. `baseline` replaces the command with its baseline program.
// - `interleaved` measures the effect of a continuous backup on the median send more precisely.
// - `ages` measures the age of the newest restore point, the number of uploads and the command's memory.
import { chosen } from '../chosen.ts'
import type { BenchmarkResult } from '../report.ts'
import { backupAtSize } from './at-size.ts'
import { backupBaseline, continuousBackup, interleavedBackup, pointAges } from './continuous.ts'
import { backupUnderLoad } from './under-load.ts'

export interface BackupOptions {
  readonly gibibytes: number
  readonly rounds: number
  readonly warmUpSeconds: number
  readonly dataFolder: string
  readonly rate?: string | undefined
  readonly parts?: readonly string[] | undefined
  readonly checkouts?: readonly string[] | undefined
}

/** A backup of this size takes a few seconds at the default rate, so that many rounds fit into a run. */
const underLoadBytesMax = 256 * 1024 ** 2

export async function backup(options: BackupOptions): Promise<BenchmarkResult> {
  const bytes = options.gibibytes * 1024 ** 3
  const storedBytes = Math.min(bytes, underLoadBytesMax)
  const outcomes: BenchmarkResult[] = []
  const parts = {
    load: () => backupUnderLoad({ ...options, storedBytes, hasHalfLoad: true }),
    'full-load': () => backupUnderLoad({ ...options, storedBytes, hasHalfLoad: false }),
    continuous: () => continuousBackup(options),
    ages: () => pointAges(options),
    'shared-cores': () =>
      continuousBackup({ ...options, sharesCores: true }).then(({ tables, raw }) => ({
        tables,
        raw: { sharedCores: raw },
      })),
    interleaved: () => interleavedBackup(options),
    baseline: () => backupBaseline(options),
    size: () => backupAtSize(bytes, options.dataFolder),
  }
  const known = Object.keys(parts) as (keyof typeof parts)[]
  const given = options.parts ?? known.filter((part) => part !== 'full-load')
  for (const part of chosen('part', known, given)) outcomes.push(await parts[part]())
  return {
    tables: outcomes.flatMap(({ tables }) => tables),
    raw: Object.assign({}, ...outcomes.map(({ raw }) => raw)),
    place: 'The nodes, the client and the backup commands share the machine and its disk.',
  }
}
