import { mkdtempSync, readFileSync, rmSync, statSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { Outcome } from '@quorate/protocol'
import { afterAll, describe, expect, test } from 'vitest'
import { LoadProgress, type LoadSettings, rangesText } from '../src/records/load.ts'

const root = mkdtempSync(join(tmpdir(), 'quorate-load-'))
afterAll(() => rmSync(root, { recursive: true, force: true }))
let folders = 0

const settings = { topic: 't', firstLine: 1, consumeOptions: '', startedMs: 1_700_000_000_000 }

/** `s`: stored, `n`: not stored, `u`: unknown, `-`: no record; what is said, and the files. */
function after(lines: string, options: Partial<LoadSettings> = {}, ended = false) {
  const load = new LoadProgress({ ...settings, ...options })
  const outcomes: Readonly<Record<string, Outcome>> = { n: 'not-applied', u: 'unknown' }
  for (const [index, what] of [...lines].entries()) {
    const number = index + (options.firstLine ?? 1)
    load.passed(number)
    const bytes = Buffer.from(`line ${number}`)
    if (what === 's') load.stored(number)
    else if (what !== '-') load.failed({ number, bytes, outcome: outcomes[what]! })
  }
  if (ended) load.ended()
  folders += 1
  const folder = mkdtempSync(join(root, `${folders}-`))
  const steps = load.stepsToGoOn(folder).map((step) => step.replaceAll(`${folder}/`, ''))
  return { steps, read: (name: string) => readFileSync(join(folder, name), 'utf8'), folder }
}

describe('how to go on with a load that was cut off', () => {
  test.each([
    ['', []],
    ['nnn', []],
    ['sss', ['run the same command with --from-line 4']],
    ['s-s', ['run the same command with --from-line 4']],
    ['ssnn', ['run the same command with --from-line 3']],
    ['ss-n', ['run the same command with --from-line 4']],
  ])('of lines %j needs at most one command', (lines, steps) => {
    expect(after(lines).steps).toEqual(steps)
  })

  test('counts the lines of the input, also when it was gone on with before', () => {
    expect(after('ssn', { firstLine: 100 }).steps).toEqual([
      'run the same command with --from-line 102',
    ])
    expect(after('nn', { firstLine: 100 }).steps).toEqual([])
    expect(after('ns', { firstLine: 100 }).steps).toEqual([
      'run the same command with --file unsent-t.txt --from-line 1',
      'run the same command with --from-line 102',
    ])
  })

  test('leaves nothing to do when the last line was stored', () => {
    expect(after('sss', {}, true).steps).toEqual([])
  })

  test('with stored lines behind a failed one has the failed ones in a file', () => {
    const { steps, read, folder } = after('snsns')
    expect(steps).toEqual([
      'run the same command with --file unsent-t.txt',
      'run the same command with --from-line 6',
    ])
    expect(read('unsent-t.txt')).toBe('line 2\nline 4\n')
    expect(statSync(join(folder, 'unsent-t.txt')).mode & 0o077).toBe(0)
    expect(after('snsns', {}, true).steps).toEqual([
      'run the same command with --file unsent-t.txt',
    ])
  })

  test('compares lines that may be stored with the topic', () => {
    const { steps, read } = after('sunu')
    expect(steps).toEqual([
      'run the same command with --file unsent-t.txt',
      'quorate consume t --from 2023-11-14T22:03:20.000Z | grep -vxFf - unsure-t.txt > missing-t.txt',
      'run the same command with --file missing-t.txt, to send the lines that turned out to be missing',
      'run the same command with --from-line 5',
    ])
    expect(read('unsure-t.txt')).toBe('line 2\nline 4\n')
    expect(after('su', { consumeOptions: undefined }).steps[0]).toContain('look in the topic')
  })

  test('never writes over a file', () => {
    const load = new LoadProgress(settings)
    const bytes = Buffer.from('x')
    load.failed({ number: 1, bytes, outcome: 'not-applied' })
    load.stored(2)
    const folder = mkdtempSync(join(root, 'again-'))
    expect(load.stepsToGoOn(folder)[0]).toContain('unsent-t.txt')
    expect(load.stepsToGoOn(folder)[0]).toContain('unsent-t-2.txt')
    expect(load.stepsToGoOn(join(folder, 'missing'))[0]).toContain('these lines of the input: 1')
  })

  test('writes line numbers as ranges', () => {
    expect(rangesText([1, 2, 3, 7, 9, 10])).toBe('1-3,7,9-10')
  })
})
