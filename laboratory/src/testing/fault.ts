// Defines faults as plain data: what happens, to which machine, when, and for how long. A fault plan is JSON,
// so it stays valid when the code that generated it changes. A fault does nothing if its target does not exist,
// and neither does a crash, stop or pause of a machine that is not running. Any subset of a list of faults is
// therefore also valid. fault-runner.ts carries the faults out.
import { cannotBe } from '@quorate/node/text/shown-json'
import { invalid } from './invalid.ts'

interface FaultRow {
  /** The roles that the fault can target. */
  readonly targets: readonly TargetRole[]
  readonly meaning: string
}

export type TargetRole = 'node' | 'leader' | 'process' | 'client' | 'handler'

export const faultTable = {
  crash: {
    targets: ['node', 'leader', 'process', 'handler'],
    meaning: 'the target is killed, and restarted after `forMs`',
  },
  power: {
    targets: ['node', 'leader'],
    meaning: 'like `crash`, and the node loses the data that it has not fsynced',
  },
  stop: {
    targets: ['node', 'leader', 'process'],
    meaning: 'the target is stopped gracefully, as by SIGTERM, and restarted after `forMs`',
  },
  pause: {
    targets: ['node', 'leader', 'process'],
    meaning: 'the target is frozen for `forMs`, as by SIGSTOP',
  },
  partition: {
    targets: ['node', 'leader', 'process', 'client', 'handler'],
    meaning: 'the target is cut off from the network for `forMs`',
  },
  skewClock: {
    targets: ['node', 'leader', 'process'],
    meaning: 'the wall clock of the target is 7 s ahead for `forMs`',
  },
  corrupt: {
    targets: ['node', 'leader'],
    meaning: 'one bit flips in a file of the node, but only where the cluster can survive it',
  },
  fillDisk: {
    targets: ['node', 'leader'],
    meaning: 'the disk of the node is full for `forMs`, so its files cannot grow',
  },
} as const satisfies Readonly<Record<string, FaultRow>>

/** The name of a kind of fault, such as `'crash'`, `'pause'` or `'partition'`. */
export type FaultKind = keyof typeof faultTable

/** The names of all kinds of fault, which the option `kinds` can choose from. */
export const faultKinds = Object.keys(faultTable) as readonly FaultKind[]

/** One fault for `underFaults`: what happens, to which machine, when, and for how long. */
export interface Fault {
  /** When the fault strikes, in virtual milliseconds after `underFaults` was called. */
  readonly atMs: number
  /** The kind of fault. */
  readonly fault: FaultKind
  /**
   * The name of a machine, or a role that is resolved when the fault strikes. `node:0`, `process:0` and
   * `client:0` are the first node, process and client. `leader:0` is the leader of the first partition,
   * counting the partitions of all topics in the order of their first elections, and `leader:metadata`
   * leads the metadata log. These numbers wrap around. `handler:0` waits for the first message that a
   * group finishes after `atMs`, and hits its process or client before the acknowledgement is sent.
   */
  readonly target: string
  /** How long the fault lasts before it is undone, in virtual milliseconds. `corrupt` is never undone. */
  readonly forMs: number
  /**
   * Postpones the `crash` of a process until this many of its calls to the client, the store and
   * `sleep` have taken effect after `atMs`. The process dies just before its code sees the result of
   * the last call.
   */
  readonly afterCalls?: number
}

/** Everything needed to repeat one run of `chaosTest`. A fault plan can be saved as JSON. */
export interface FaultPlan {
  /** The version of the fault plan format. */
  readonly version: 1
  /** The seed of the simulated cluster. */
  readonly seed: number
  /** The number of nodes in the cluster. */
  readonly nodes: 1 | 3 | 5
  /** The faults, in any order. */
  readonly faults: readonly Fault[]
}

export type FaultTarget =
  | { readonly role: TargetRole; readonly number: number }
  | { readonly role: 'leader'; readonly number: 'metadata' }
  | { readonly role: 'name'; readonly name: string }

/** Parses a fault's target. Returns undefined if the text is neither a role nor a valid name. */
export function parseTarget(text: string): FaultTarget | undefined {
  if (text === 'leader:metadata') return { role: 'leader', number: 'metadata' }
  const role = /^(node|leader|process|client|handler):(\d{1,6})$/.exec(text)
  if (role !== null) return { role: role[1] as TargetRole, number: Number(role[2]) }
  return /^[\w.-]{1,64}$/.test(text) ? { role: 'name', name: text } : undefined
}

const longestMs = 3_600_000

/**
 * Validates a fault plan, such as one parsed from JSON, and returns it. Throws QUORATE_INVALID_ARGUMENT
 * with the name of the first invalid field.
 */
export function parseFaultPlan(value: unknown): FaultPlan {
  const { version, seed, nodes, faults } = objectOf(value, 'plan')
  if (version !== 1) throw wrong('version', version, '1')
  if (nodes !== 1 && nodes !== 3 && nodes !== 5) throw wrong('nodes', nodes, '1, 3 or 5')
  if (!Array.isArray(faults)) throw wrong('faults', faults, 'an array')
  return {
    version,
    seed: wholeNumber(seed, 'seed', 0, Number.MAX_SAFE_INTEGER),
    nodes,
    faults: faults.map((fault, position) => parseFault(fault, `faults[${position}]`)),
  }
}

/** Validates one fault. Errors refer to it as `name`. */
export function parseFault(value: unknown, name: string): Fault {
  const { atMs, fault, target, forMs, afterCalls } = objectOf(value, name)
  const kind = faultKinds.find((each) => each === fault)
  if (kind === undefined) throw wrong(`${name}.fault`, fault, `one of ${faultKinds.join(', ')}`)
  const aimed = typeof target === 'string' ? parseTarget(target) : undefined
  if (aimed === undefined) throw wrong(`${name}.target`, target)
  const roles: readonly TargetRole[] = faultTable[kind].targets
  if (aimed.role !== 'name' && !roles.includes(aimed.role)) throw wrong(`${name}.target`, target)
  const checked = {
    atMs: wholeNumber(atMs, `${name}.atMs`, 0, longestMs),
    fault: kind,
    target: String(target),
    forMs: wholeNumber(forMs, `${name}.forMs`, 0, longestMs),
  }
  if (afterCalls === undefined) return checked
  if (kind !== 'crash' || aimed.role === 'handler') throw wrong(`${name}.afterCalls`, afterCalls)
  return { ...checked, afterCalls: wholeNumber(afterCalls, `${name}.afterCalls`, 1, 1_000_000) }
}

function objectOf(value: unknown, name: string): Record<string, unknown> {
  if (typeof value !== 'object' || value === null || Array.isArray(value))
    throw wrong(name, value, 'an object')
  return value as Record<string, unknown>
}

function wholeNumber(value: unknown, name: string, min: number, max: number): number {
  if (Number.isSafeInteger(value) && Number(value) >= min && Number(value) <= max) {
    return Number(value)
  }
  throw wrong(name, value, `a whole number from ${min} to ${max}`)
}

function wrong(name: string, value: unknown, expected?: string): Error {
  return invalid(`fault plan: ${cannotBe(name, value, expected)}`)
}
