// Generates and shrinks lists of faults for fast-check. Each list uses only some kinds of fault (swarm
// testing), because mixing all kinds hides bugs that need an otherwise healthy cluster. Processes are the
// most frequent target, because their code is under test. Times are multiples of 50 ms, so that a list is
// easy to read.
import type { Duration } from '@quorate/client'
import { checkOptions, durationMs } from '@quorate/client/testing'
import fc from 'fast-check'
import { fewer, type Piece } from '../simulator/plan/fewer.ts'
import {
  type Fault,
  type FaultKind,
  type FaultPlan,
  faultKinds,
  faultTable,
  type TargetRole,
} from './fault.ts'
import { checkNodes, checkWhole, invalid } from './invalid.ts'

/** Options of `faults`. */
export interface FaultOptions {
  /** The kinds of fault to choose from. Default: all kinds. */
  readonly kinds?: readonly FaultKind[]
  /**
   * Faults begin within this time after `underFaults` is called. Set it to about the duration of the
   * work. Default: `'2s'`.
   */
  readonly within?: Duration
  /** The maximum number of faults in one list. Default: 8. */
  readonly most?: number
}

/** Options of `faultPlan`. */
export interface FaultPlanOptions extends FaultOptions {
  /** The number of nodes in the cluster. Default: 3. */
  readonly nodes?: 1 | 3 | 5
}

const optionNames = { kinds: true, within: true, most: true } as const
const stepMs = 50
const forMenuMs = [200, 50, 500, 1_000, 2_000] as const
/**
 * Generates values for `afterCalls`. It favours small numbers, because a crash is most revealing within a
 * handler's first calls.
 */
const calls = fc.oneof(
  { weight: 3, arbitrary: fc.integer({ min: 1, max: 6 }) },
  { weight: 1, arbitrary: fc.integer({ min: 1, max: 40 }) },
)

/** The relative frequency of each kind, among the kinds that a list uses. */
const kindWeights: Readonly<Record<FaultKind, number>> = {
  crash: 6,
  power: 1,
  stop: 2,
  pause: 2,
  partition: 2,
  skewClock: 1,
  corrupt: 1,
  fillDisk: 1,
}

/** The relative frequency of each role, among the roles that a fault can target. */
const roleWeights: Readonly<Record<TargetRole, number>> = {
  process: 8,
  leader: 2,
  node: 1,
  client: 1,
  // Random lists never target this role, because adding it would change the list that each seed generates.
  // lost-acks.ts creates the faults that target it.
  handler: 0,
}

/**
 * Returns a fast-check arbitrary that generates lists of faults for `underFaults`. It shrinks a failing
 * list by removing and simplifying faults.
 */
export function faults(options: FaultOptions = {}): fc.Arbitrary<readonly Fault[]> {
  checkOptions('faults', options, optionNames)
  const { kinds = faultKinds, within = '2s', most = 8 } = options
  const withinMs = durationMs('within', within)
  const areKnown = Array.isArray(kinds) && kinds.every((kind) => faultKinds.includes(kind))
  if (!areKnown || kinds.length === 0) {
    throw invalid(
      `kinds is ${JSON.stringify(kinds)}, not a list with one or more of ${faultKinds.join(', ')}`,
    )
  }
  checkWhole('most', most, 1)
  // If crashes are allowed, add `crash` to half of the random subsets of `kinds` that lack it.
  const others = fc.shuffledSubarray([...kinds], { minLength: 1 })
  const swarms = kinds.includes('crash')
    ? fc.oneof(
        others,
        others.map((some) => [...new Set<FaultKind>(['crash', ...some])]),
      )
    : others
  const drawn = swarms
    .chain((swarm) =>
      fc.array(fault(swarm, withinMs), { minLength: 1, maxLength: most, size: 'max' }),
    )
    .map((list) => list.toSorted((one, other) => one.atMs - other.atMs))
  return new FaultsArbitrary(drawn)
}

/**
 * Returns a fast-check arbitrary that generates whole fault plans, each with a cluster seed and a list
 * of faults. Shrinking reduces the faults, and keeps the seed.
 */
export function faultPlan(options: FaultPlanOptions = {}): fc.Arbitrary<FaultPlan> {
  checkOptions('faultPlan', options, { ...optionNames, nodes: true })
  const { nodes = 3, ...rest } = options
  checkNodes(nodes)
  return fc
    .tuple(fc.noShrink(fc.integer({ min: 0, max: 2 ** 32 - 1 })), faults(rest))
    .map(([seed, list]) => ({ version: 1, seed, nodes, faults: list }))
}

/** Returns the fault plan that this seed generates. */
export function planOfSeed(seed: number, options: FaultPlanOptions): FaultPlan {
  const { nodes = 3, ...rest } = options
  checkNodes(nodes)
  const [list] = fc.sample(faults(rest), { seed, numRuns: 1 })
  return { version: 1, seed, nodes, faults: list! }
}

function fault(swarm: readonly FaultKind[], withinMs: number): fc.Arbitrary<Fault> {
  const steps = Math.floor(withinMs / stepMs)
  return fc
    .record({
      kind: fc.constantFrom(...weighted(swarm, kindWeights)),
      role: fc.nat(999),
      number: fc.nat(4),
      atMs: fc.nat(steps).map((step) => step * stepMs),
      forMs: fc.constantFrom(...forMenuMs),
      afterCalls: fc.option(calls, { freq: 4, nil: undefined }),
    })
    .map(({ kind, role, number, atMs, forMs, afterCalls }) => {
      const roles: readonly TargetRole[] = faultTable[kind].targets
      const menu = weighted(roles, roleWeights)
      const hit = menu[role % menu.length]!
      const drawn = { atMs, fault: kind, target: `${hit}:${number}`, forMs }
      const counted = kind === 'crash' && hit === 'process' && afterCalls !== undefined
      return counted ? { ...drawn, afterCalls } : drawn
    })
}

function weighted<Item extends string>(
  items: readonly Item[],
  weights: Readonly<Record<Item, number>>,
): Item[] {
  return items.flatMap((item) => Array<Item>(weights[item]).fill(item))
}

/**
 * Generates lists of faults with the given arbitrary. It shrinks a list directly, instead of shrinking the
 * random values from which the list was built.
 */
class FaultsArbitrary extends fc.Arbitrary<readonly Fault[]> {
  readonly #drawn: fc.Arbitrary<readonly Fault[]>

  constructor(drawn: fc.Arbitrary<readonly Fault[]>) {
    super()
    this.#drawn = drawn
  }

  // Generates a list. It ignores fast-check's bias towards small values, because short lists of early faults
  // find few bugs.
  override generate(random: fc.Random): fc.Value<readonly Fault[]> {
    return new fc.Value(this.#drawn.generate(random, undefined).value, firstFaultCursor)
  }

  override canShrinkWithoutContext(value: unknown): value is readonly Fault[] {
    return Array.isArray(value)
  }

  override shrink(list: readonly Fault[], context: unknown): fc.Stream<fc.Value<readonly Fault[]>> {
    const from = (context as FaultCursor | undefined) ?? firstFaultCursor
    return fc.stream(values(list, from))
  }
}

function* values(
  list: readonly Fault[],
  from: FaultCursor,
): IterableIterator<fc.Value<readonly Fault[]>> {
  for (const { faults: smaller, next } of simplerFaults(list, from)) {
    yield new fc.Value(smaller, next)
  }
}

/**
 * The point at which shrinking continues. `chunk` and `position` say which faults to remove next. Once
 * `chunk` is 0, removal is finished, and `value` is the index of the next simplification to try.
 */
export interface FaultCursor extends Piece {
  readonly value: number
}

export interface FaultCandidate {
  readonly faults: readonly Fault[]
  readonly next: FaultCursor
}

export const firstFaultCursor: FaultCursor = {
  chunk: Number.POSITIVE_INFINITY,
  position: 0,
  value: 0,
}

/** The ways to simplify one fault while shrinking. The most useful ones are tried first. */
const tamer: readonly ((fault: Fault) => Fault)[] = [
  (fault) => ({ ...fault, target: fault.target.replace(/:\d+$/, ':0') }),
  (fault) => ({ ...fault, atMs: 0 }),
  (fault) => ({ ...fault, atMs: Math.floor(fault.atMs / 1_000) * 1_000 }),
  (fault) => ({ ...fault, forMs: 100 }),
  (fault) => ({ ...fault, forMs: Math.min(fault.forMs, 1_000) }),
  (fault) => (fault.afterCalls === undefined ? fault : { ...fault, afterCalls: 1 }),
]

/**
 * Yields simpler lists of faults to try: first with faults removed (halves, then quarters, then single ones),
 * then with simpler targets and times. Each candidate's `next` says where to continue if it also fails, so
 * nothing is tried twice.
 */
export function* simplerFaults(
  faults: readonly Fault[],
  from: FaultCursor,
): Generator<FaultCandidate> {
  for (const { left, next } of fewer(faults, from)) {
    yield { faults: left, next: { ...next, value: 0 } }
  }
  for (let value = from.value; value < faults.length * tamer.length; value += 1) {
    const position = value % faults.length
    const changed = tamer[Math.floor(value / faults.length)]!(faults[position]!)
    if (JSON.stringify(changed) === JSON.stringify(faults[position])) continue
    yield {
      faults: faults.with(position, changed),
      next: { chunk: 0, position: 0, value: value + 1 },
    }
  }
}
