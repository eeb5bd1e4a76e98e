// Prints the results of commands: tables for people and JSON for programs. Only results go to
// standard output. If its reader stops early (`quorate consume orders | head`), the command ends
// silently.
import { printable, printableJson } from '@quorate/node/observe/printable'
import { UsageError } from './errors.ts'

export type OutputFormat = 'table' | 'json' | 'jsonl' | 'raw'
export type OutputRow = Readonly<Record<string, unknown>>

export const rowFormats = ['table', 'json', 'jsonl'] as const

/** Checks the value of `-o`. */
export function outputFormat<Format extends OutputFormat>(
  value: string,
  allowed: readonly Format[],
): Format {
  const format = allowed.find((each) => each === value)
  if (format === undefined)
    throw new UsageError(`-o must be one of ${allowed.join(', ')}, not ${value}`)
  return format
}

/** Formats rows as a table. The fields of the first row give the headings and their order. */
export function table(rows: readonly OutputRow[]): string {
  const names = Object.keys(rows[0] ?? {})
  const cells = rows.map((row) => names.map((name) => printable(cell(row[name]))))
  const widths = names.map((name, column) =>
    cells.reduce((width, texts) => Math.max(width, texts[column]!.length), heading(name).length),
  )
  const line = (texts: readonly string[]) =>
    texts
      .map((text, column) => text.padEnd(widths[column]!))
      .join('  ')
      .trimEnd()
  return [line(names.map(heading)), ...cells.map(line)].join('\n')
}

/** Formats rows as a table, as one JSON document (`whole`), or as one line of JSON per row. */
export function formatRows(format: OutputFormat, rows: readonly object[], whole: unknown): string {
  if (format === 'json') return jsonText(whole)
  if (format === 'jsonl') return rows.map((row) => `${jsonLine(row)}\n`).join('')
  return rows.length === 0 ? '' : `${table(rows as readonly OutputRow[])}\n`
}

export function printRows(
  format: OutputFormat,
  rows: readonly object[],
  whole: unknown = rows,
): void {
  process.stdout.write(formatRows(format, rows, whole))
}

/** Prints a list. A table has one row for each item, built by `rowOf`. JSON output has the complete items. */
export function printList<Item extends object>(
  format: OutputFormat,
  items: readonly Item[],
  rowOf: (item: Item) => OutputRow,
): void {
  printRows(format, format === 'table' ? items.map(rowOf) : items, items)
}

/** Prints one result. In the `table` format, it prints `text` instead if that is given. */
export function printResult(format: OutputFormat, result: object, text?: string): void {
  if (format === 'table' && text !== undefined) process.stdout.write(`${text}\n`)
  else printRows(format, [result], result)
}

export function jsonText(value: unknown): string {
  return `${printableJson(JSON.stringify(value, null, 2))}\n`
}

/** Formats a value as JSON on one line, without a line break. */
function jsonLine(value: object): string {
  return printableJson(JSON.stringify(value))
}

/**
 * Turns `commitIndex` into `COMMIT-INDEX`. Headings have no spaces, so scripts can split at spaces.
 */
function heading(name: string): string {
  return name.replaceAll(/[A-Z]/g, '-$&').toUpperCase()
}

function cell(value: unknown): string {
  if (value === undefined || value === null || value === '') return '-'
  if (Array.isArray(value)) return value.length === 0 ? '-' : value.join(',')
  if (typeof value === 'boolean') return value ? 'yes' : 'no'
  return String(value)
}

const outputBytes = 64 * 1024
const outputDelayMs = 5

/**
 * Combines small pieces of output into few writes, and delays none by more than `outputDelayMs`.
 * `add` applies backpressure: it returns a promise if the reader of standard output is too slow.
 */
export class Output {
  #pieces: Uint8Array[] = []
  #bytes = 0
  #timer: NodeJS.Timeout | undefined
  #drained: Promise<void> | undefined

  add(piece: Uint8Array): Promise<void> | undefined {
    this.#pieces.push(piece)
    this.#bytes += piece.byteLength
    if (this.#bytes >= outputBytes) return this.flush()
    this.#timer ??= setTimeout(() => void this.flush(), outputDelayMs)
    return undefined
  }

  flush(): Promise<void> | undefined {
    clearTimeout(this.#timer)
    this.#timer = undefined
    if (this.#bytes === 0) return undefined
    const text = Buffer.concat(this.#pieces)
    this.#pieces = []
    this.#bytes = 0
    if (process.stdout.write(text)) return undefined
    // All callers share one promise for `drain`. A chaos trace keeps writing without awaiting it, and would
    // otherwise add a listener for every write.
    this.#drained ??= new Promise((resolve) => {
      process.stdout.once('drain', () => {
        this.#drained = undefined
        resolve()
      })
    })
    return this.#drained
  }
}

let withoutReader: () => void = () => process.exit(0)

/** Ends the process when its output is closed or fails. Call it before anything is printed. */
export function endWithReader(): void {
  for (const stream of [process.stdout, process.stderr]) {
    stream.on('error', (error: NodeJS.ErrnoException) => {
      if (error.code === 'EPIPE') {
        withoutReader()
        return
      }
      if (stream === process.stdout) {
        const code = error.code === 'ENOSPC' ? 'QUORATE_DISK_FULL' : 'QUORATE_INTERNAL'
        const next = 'next: send the output somewhere else\n'
        process.stderr.write(`${code}: standard output: ${error.message}\n${next}`)
      }
      process.exit(1)
    })
  }
}

/** Makes the process exit with 1 if its output is closed. Use it in commands for which that leaves work unfinished. */
export function failWithoutReader(): void {
  whenReaderGoes(() => process.exit(1))
}

/** Sets the function to call when the program that reads our output, such as `head`, closes the pipe. */
export function whenReaderGoes(end: () => void): void {
  withoutReader = end
}
