// The backup benchmark. Its part `load` measures what a backup costs producers, and its part `size` measures the rates
// and the memory of the commands.
import { chosen } from '../chosen.ts'
import type { BenchmarkResult } from '../report.ts'
import { backupAtSize } from './at-size.ts'
import { backupUnderLoad } from './under-load.ts'

export interface BackupOptions {
  readonly gibibytes: number
  readonly rounds: number
  readonly warmUpSeconds: number
  readonly dataFolder: string
  readonly rate?: string | undefined
  readonly parts?: readonly string[] | undefined
}

/** A backup of this size takes a few seconds at the default rate, so that many rounds fit into a run. */
const underLoadBytesMax = 256 * 1024 ** 2

export async function backup(options: BackupOptions): Promise<BenchmarkResult> {
  const bytes = options.gibibytes * 1024 ** 3
  const storedBytes = Math.min(bytes, underLoadBytesMax)
  const outcomes: BenchmarkResult[] = []
  for (const part of chosen('part', ['load', 'size'], options.parts)) {
    outcomes.push(
      part === 'load'
        ? await backupUnderLoad({ ...options, storedBytes })
        : await backupAtSize(bytes, options.dataFolder),
    )
  }
  return {
    tables: outcomes.flatMap(({ tables }) => tables),
    raw: Object.assign({}, ...outcomes.map(({ raw }) => raw)),
    place: 'The nodes, the client and the backup commands share the machine and its disk.',
  }
}
