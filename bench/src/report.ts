// What a run leaves behind: the figures of every single run as JSON, and tables for people as
// Markdown, both with machine, versions, commit and command.
import { existsSync, mkdirSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { type MachineDescription, machine } from './machine.ts'

export interface ReportTable {
  readonly title: string
  readonly columns: readonly string[]
  readonly rows: readonly (readonly string[])[]
  /** What one must know to read it. */
  readonly note?: string
}

/** What a benchmark hands over. */
export interface BenchmarkResult {
  readonly tables: readonly ReportTable[]
  /** Every single run. */
  readonly raw: Readonly<Record<string, unknown>>
  /** What ran where on the machine; default: the three nodes and the client of a real cluster. */
  readonly place?: string
}

export interface Report extends BenchmarkResult {
  readonly what: string
  readonly startedAt: string
  readonly command: string
  readonly machine: MachineDescription
}

export function newReport(what: string, startedAt: Date, outcome: BenchmarkResult): Report {
  const command = ['npm run bench --', ...process.argv.slice(2)].join(' ')
  return { what, startedAt: startedAt.toISOString(), command, machine: machine(), ...outcome }
}

/** Writes the report as JSON and Markdown, and returns both paths. `file` needs no extension. */
export function writeReport(report: Report, file: string): { json: string; markdown: string } {
  const stem = file.replace(/\.(?:json|md)$/, '')
  mkdirSync(dirname(stem), { recursive: true })
  const paths = { json: `${stem}.json`, markdown: `${stem}.md` }
  writeFileSync(paths.json, `${JSON.stringify(report, null, 2)}\n`)
  writeFileSync(paths.markdown, markdown(report))
  return paths
}

/** Returns a report's default path, without an extension. If that report exists, `-2`, `-3` and so on is appended. */
export function defaultFile(what: string, startedAt: Date): string {
  const day = startedAt.toISOString().slice(0, 10)
  const first = join(import.meta.dirname, '..', 'results', `${day}-${what}`)
  // `steady` resumes an interrupted run from its report, so it must get the same path again.
  if (what === 'steady') return first
  let stem = first
  for (let run = 2; existsSync(`${stem}.json`); run += 1) stem = `${first}-${run}`
  return stem
}

export function tableText({ title, columns, rows, note }: ReportTable): string {
  const widths = columns.map((name, column) =>
    Math.max(name.length, ...rows.map((row) => row[column]!.length)),
  )
  const line = (cells: readonly string[]) =>
    `| ${cells.map((cell, column) => cell.padEnd(widths[column]!)).join(' | ')} |`
  const rule = `|${widths.map((width) => '-'.repeat(width + 2)).join('|')}|`
  const lines = [`## ${title}`, '', line(columns), rule, ...rows.map(line)]
  return [...lines, ...(note === undefined ? [] : ['', note]), ''].join('\n')
}

function markdown({ what, startedAt, command, machine: host, tables, place }: Report): string {
  const { cpu, cores, memoryGiB, system, fileSystem, node, quorate, commit } = host
  return [
    `# ${what}`,
    '',
    `\`${command}\`, ${startedAt}`,
    '',
    `${cpu}, ${cores} cores, ${memoryGiB} GiB, ${system}, ${fileSystem}; Node.js ${node},`,
    `quorate ${quorate}, commit ${commit}.`,
    place ?? 'Three nodes and the client share the machine.',
    '',
    ...tables.map(tableText),
  ].join('\n')
}
