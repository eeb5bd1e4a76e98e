// Writes the HTML page that `--report FILE.html` asks for. simulator/report/page.ts renders it.
import {
  accessSync,
  constants,
  existsSync,
  mkdirSync,
  readFileSync,
  statSync,
  writeFileSync,
} from 'node:fs'
import { dirname } from 'node:path'
import type { RunReport } from '@quorate/laboratory/simulator/report/model'
import { reportPage } from '@quorate/laboratory/simulator/report/page'
import { shellLine } from '@quorate/protocol/private'
import { UsageError } from '../common/errors.ts'

const htmlName = /\.html?$/i

/**
 * Whether `chaos sim` writes a page to this file instead of appending a line of results. A file that
 * already holds such lines keeps them, whatever its name.
 */
export function isPageFile(file: string): boolean {
  if (!htmlName.test(file)) return false
  try {
    return !readFileSync(file, 'utf8').trimStart().startsWith('{')
  } catch {
    return true
  }
}

/** Creates the directory of the page. Throws if the page cannot be written, so that no long run is wasted. */
export function preparePage(file: string): void {
  if (!htmlName.test(file)) throw new UsageError(`--report must end in .html, not ${file}`)
  try {
    mkdirSync(dirname(file), { recursive: true })
    if (existsSync(file) && statSync(file).isDirectory()) throw new Error('it is a directory')
    accessSync(existsSync(file) ? file : dirname(file), constants.W_OK)
  } catch (error) {
    throw new UsageError(cannotWrite(file, error))
  }
}

/** Writes the page and names it on standard error. A failure never replaces the exit code of a violation. */
export function writePage(file: string, report: RunReport): void {
  try {
    writeFileSync(file, reportPage(report))
    process.stderr.write(`report: ${file}\n`)
  } catch (error) {
    if (report.violations.length === 0) throw new UsageError(cannotWrite(file, error))
    process.stderr.write(`${cannotWrite(file, error)}\n`)
  }
}

function cannotWrite(file: string, error: unknown): string {
  return `--report ${file} cannot be written: ${(error as Error).message}`
}

/** Describes how to replay a simulation. `plan` is a seed or a file, and `kind` applies only to a seed. */
export function simulationReplay(plan: string, kind: string): RunReport['replay'] {
  const isSeed = /^\d+$/.test(plan)
  const words = ['npx', 'quorate', 'chaos', 'replay', plan, ...(isSeed ? ['--kind', kind] : [])]
  return {
    command: shellLine([...words, '--trace']),
    explanation:
      'With the same version of quorate, this repeats the run event by event and prints each event. ' +
      'Use --from and --to to print only a part of it.',
  }
}
