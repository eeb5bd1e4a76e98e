// The laboratory's report file, and the sums over it. The file has one JSON line per slice, which is a range
// of seeds that ran in one go. A slice continues after the last seed of its kind, so a long run consists of
// many short ones. Each line names the commit and the hash of every seed, so that the seeds can be run again.
// The sums show which faults and rare branches occurred too rarely.

import { execFileSync } from 'node:child_process'
import {
  appendFileSync,
  closeSync,
  existsSync,
  mkdirSync,
  openSync,
  readFileSync,
  unlinkSync,
  writeFileSync,
} from 'node:fs'
import { dirname, resolve } from 'node:path'
import { encodingOf, textOf } from '@quorate/node/text/encoding'
import { mustBe } from '@quorate/node/text/shown-json'
import { type Shape, s } from '@quorate/protocol/private'
import { anyNumber, checked, nameIn } from '../../simulator/plan/checked.ts'
import { faultNames } from '../../simulator/plan/fault-table.ts'
import { probeNames } from '../../simulator/plan/probe-table.ts'
import { type PlanKind, planKinds } from '../draw/plan-kinds.ts'
import type { Frequency, SeedTally } from './tally.ts'

const sliceFields = {
  kind: nameIn(planKinds),
  /** The last commit that changed the simulated code, with a `+` if there were uncommitted changes. */
  commit: s.text,
  firstSeed: anyNumber,
  plans: anyNumber,
  /**
   * The number of plans that tested enough to count: at least 10 simulated seconds, 100 acks and one fault
   * that took effect.
   */
  counted: anyNumber,
  /** The number of plans in which no send was acknowledged. */
  zeroAcks: anyNumber,
  wallSeconds: anyNumber,
  simulatedSeconds: anyNumber,
  acked: anyNumber,
  events: anyNumber,
  /** For each fault, the number of seeds in which it took effect. */
  faults: s.dictionary(anyNumber),
  /**
   * For each probe, the number of seeds in which it fired. A probe (observe/probes.ts) either counts a rarely
   * taken branch, or lets the simulation force an unusual but legal decision.
   */
  coverage: s.dictionary(anyNumber),
  /** The seeds that had a violation. */
  violations: s.list(anyNumber),
  /** The hashes of all runs, concatenated in seed order. Each has 16 hexadecimal digits. */
  hashes: s.text,
}

export interface Slice extends Shape<typeof sliceFields> {}

const sliceSchema = s.object<Slice>(sliceFields)
const hashDigits = 16

export function sliceOf(
  tally: SeedTally,
  { commit, wallSeconds }: Pick<Slice, 'commit' | 'wallSeconds'>,
): Slice {
  const { kind, firstSeed, plans, counted, zeroAcks, acked, events } = tally
  return {
    commit,
    kind,
    firstSeed,
    plans,
    counted,
    zeroAcks,
    wallSeconds: Math.round(wallSeconds),
    simulatedSeconds: Math.round(tally.simulatedMs / 1000),
    acked,
    events,
    faults: seedsOf(tally.faults),
    coverage: seedsOf(tally.coverage),
    violations: tally.violations.map(({ seed }) => seed),
    hashes: tally.hashes.join(''),
  }
}

function seedsOf(frequencies: Readonly<Record<string, Frequency>>): Record<string, number> {
  const named = Object.entries(frequencies).map(([name, { seeds }]) => [name, seeds] as const)
  return Object.fromEntries(named)
}

/** Reads the slices of a file, or none if it does not exist. Throws an Error that names a bad line. */
export function readSlices(file: string): Slice[] {
  if (!existsSync(file)) return []
  const slices: Slice[] = []
  for (const [position, text] of textOf(readFileSync(file), file).split('\n').entries()) {
    if (text.trim() === '') continue
    slices.push(parseSlice(text, `${file}:${position + 1}`))
  }
  return slices
}

function parseSlice(text: string, place: string): Slice {
  const error = (message: string): Error => new Error(`${place}: ${message}`)
  let slice: Slice
  try {
    slice = JSON.parse(text) as Slice
  } catch {
    throw error('not JSON')
  }
  checked(sliceSchema, slice, { name: 'a line', describe: mustBe, error })
  if (slice.hashes.length !== slice.plans * hashDigits)
    throw error(`hashes must have ${hashDigits} digits for each plan`)
  return slice
}

/** Returns the first seed after all slices of this kind, or 1 if there are none. */
export function nextSeed(slices: readonly Slice[], kind: PlanKind): number {
  const ends = slices.filter((slice) => slice.kind === kind).map(endOf)
  return Math.max(1, ...ends)
}

/** Appends a slice. Throws if a concurrent run has already recorded some of its seeds. */
export function appendSlice(file: string, slice: Slice): void {
  mkdirSync(dirname(file), { recursive: true })
  alone(file, () => {
    const next = nextSeed(readSlices(file), slice.kind)
    if (slice.firstSeed < next) {
      throw new Error(
        `another run has already recorded ${slice.kind} seeds up to ${next - 1} in ${file}`,
      )
    }
    const line = `${JSON.stringify(slice)}\n`
    const before = existsSync(file) ? readFileSync(file) : Buffer.alloc(0)
    if (encodingOf(before).encoding === 'utf-8') {
      // An editor may have saved the file without its final newline.
      const isOpen = before.byteLength > 0 && before.at(-1) !== 10
      appendFileSync(file, isOpen ? `\n${line}` : line)
    } else writeFileSync(file, `${textOf(before, file)}\n${line}`)
  })
}

const lockEveryMs = 20
const lockAttemptsMax = 500

/** Calls `run` while holding the file's lock. Throws, naming the lock file, if it stays locked. */
function alone(file: string, run: () => void): void {
  const lock = `${file}.lock`
  for (let attempt = 1; !taken(lock); attempt += 1) {
    if (attempt === lockAttemptsMax) {
      throw new Error(`${lock} is held by another run; if no other run is active, delete this file`)
    }
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, lockEveryMs)
  }
  try {
    run()
  } finally {
    unlinkSync(lock)
  }
}

function taken(lock: string): boolean {
  try {
    closeSync(openSync(lock, 'wx'))
    return true
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'EEXIST') return false
    throw error
  }
}

export interface Recorded {
  readonly kind: PlanKind
  readonly seed: number
  readonly hash: string
}

/** Returns the seeds in these slices whose run completed, each with its hash. */
export function recordedSeeds(slices: readonly Slice[]): Recorded[] {
  return slices.flatMap(({ kind, firstSeed, plans, hashes }) =>
    Array.from({ length: plans }, (_, position) => ({
      kind,
      seed: firstSeed + position,
      hash: hashes.slice(position * hashDigits, (position + 1) * hashDigits),
    })).filter(({ hash }) => /[^0]/.test(hash)),
  )
}

function endOf({ firstSeed, plans }: Slice): number {
  return firstSeed + plans
}

/** A fault or probe that occurred in fewer seeds than this counts as insufficiently tested. */
export const seedsWanted = 100

export interface SliceSum {
  readonly commits: readonly string[]
  readonly slices: number
  readonly plans: number
  readonly counted: number
  readonly zeroAcks: number
  readonly wallHours: number
  readonly simulatedHours: number
  readonly acked: number
  readonly events: number
  readonly kinds: Readonly<Partial<Record<PlanKind, number>>>
  /** For each fault, the number of seeds in which it took effect. Faults that never did are listed with 0. */
  readonly faults: Readonly<Record<string, number>>
  readonly coverage: Readonly<Record<string, number>>
  /** The faults and probes that occurred in fewer than `seedsWanted` seeds. */
  readonly seldom: readonly string[]
  readonly violations: readonly {
    readonly kind: PlanKind
    readonly seed: number
    readonly commit: string
  }[]
}

export function sumSlices(slices: readonly Slice[]): SliceSum {
  const total = (field: (slice: Slice) => number) =>
    slices.reduce((sum, slice) => sum + field(slice), 0)
  const kinds: Partial<Record<PlanKind, number>> = {}
  for (const { kind, plans } of slices) kinds[kind] = (kinds[kind] ?? 0) + plans
  const struck = faultNames.map((name) => `fault ${name}`)
  const faults = added(
    struck,
    slices.map((slice) => slice.faults),
  )
  const coverage = added(
    probeNames,
    slices.map((slice) => slice.coverage),
  )
  const isSeldom = ([, seeds]: readonly [string, number]) => seeds < seedsWanted
  const wanted = [
    ...struck.map((name) => [name, faults[name]!] as const),
    ...Object.entries(coverage),
  ]
  return {
    commits: [...new Set(slices.map(({ commit }) => commit))],
    slices: slices.length,
    plans: total(({ plans }) => plans),
    counted: total(({ counted }) => counted),
    zeroAcks: total(({ zeroAcks }) => zeroAcks),
    wallHours: hours(total(({ wallSeconds }) => wallSeconds)),
    simulatedHours: hours(total(({ simulatedSeconds }) => simulatedSeconds)),
    acked: total(({ acked }) => acked),
    events: total(({ events }) => events),
    kinds,
    faults,
    coverage,
    seldom: wanted.filter(isSeldom).map(([name]) => name),
    violations: slices.flatMap(({ kind, commit, violations }) =>
      violations.map((seed) => ({ kind, seed, commit })),
    ),
  }
}

function added(
  names: readonly string[],
  all: readonly Readonly<Record<string, number>>[],
): Record<string, number> {
  const sums = new Map(names.map((name) => [name, 0]))
  for (const [name, seeds] of all.flatMap((each) => Object.entries(each))) {
    sums.set(name, (sums.get(name) ?? 0) + seeds)
  }
  return Object.fromEntries(sums)
}

function hours(seconds: number): number {
  return Math.round(seconds / 36) / 100
}

const folder = resolve(import.meta.dirname, '../../../..')
/** The sources that determine a simulated run, relative to the root of the repository. */
const sources = ['protocol', 'raft', 'actors', 'client', 'node', 'backup', 'laboratory']
  .map((name) => `${name}/src`)
  .concat('package-lock.json')

/**
 * Returns the last commit that changed `sources`, with a `+` if they have uncommitted changes.
 * Returns `unknown` outside a repository, and when quorate is installed as a package inside one.
 */
export function commitOfSources(): string {
  if (folder.includes('/node_modules')) return 'unknown'
  const git = (...words: string[]) =>
    execFileSync('git', words, {
      cwd: folder,
      encoding: 'utf8',
      stdio: ['ignore', 'pipe', 'ignore'],
    })
  try {
    const last = git('log', '-1', '--abbrev=12', '--format=%h', '--', ...sources).trim()
    const changed = git('status', '--porcelain', '--', ...sources).trim()
    return `${last}${changed === '' ? '' : '+'}`
  } catch {
    return 'unknown'
  }
}
