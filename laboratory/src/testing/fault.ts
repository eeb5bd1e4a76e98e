// Defines faults as plain data: what happens, to which machine, when, and for how long. A fault plan is JSON,
// so it stays valid when the code that generated it changes. A fault does nothing if its target does not exist,
// and neither does a crash, stop or pause of a machine that is not running. Any subset of a list of faults is
// therefore also valid. fault-runner.ts carries the faults out.

import { cannotBe } from '@quorate/node/text/shown-json'
import { s } from '@quorate/protocol/private'
import { checked, type ErrorStyle, nameIn } from '../simulator/plan/checked.ts'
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

const faultList = s.list(
  s.object<Fault>({
    atMs: s.between(0, longestMs),
    fault: nameIn(faultKinds),
    target: s.text,
    forMs: s.between(0, longestMs),
    afterCalls: s.optional(s.between(1, 1_000_000)),
  }),
)

const planSchema = s.object<FaultPlan>({
  version: s.oneOf(1),
  seed: s.between(0, Number.MAX_SAFE_INTEGER),
  nodes: s.oneOf(1, 3, 5),
  faults: faultList,
})

const style: ErrorStyle = {
  name: 'plan',
  describe: (field, expected, found) => cannotBe(field, found, expected),
  error: (message) => invalid(`fault plan: ${message}`),
}

/**
 * Validates a fault plan, such as one parsed from JSON, and returns it. Throws QUORATE_INVALID_ARGUMENT
 * with the name of the first invalid field.
 */
export function parseFaultPlan(value: unknown): FaultPlan {
  const plan = checked(planSchema, value, style)
  plan.faults.forEach(checkTarget)
  return plan
}

/** Validates a list of faults, as `parseFaultPlan` does for those of a fault plan. */
export function parseFaults(value: unknown): readonly Fault[] {
  const { faults } = checked(s.inline({ faults: faultList }), { faults: value }, style)
  faults.forEach(checkTarget)
  return faults
}

function checkTarget({ fault, target, afterCalls }: Fault, position: number): void {
  const role = parseTarget(target)?.role
  const roles: readonly TargetRole[] = faultTable[fault].targets
  if (role === undefined || (role !== 'name' && !roles.includes(role)))
    throw style.error(cannotBe(`faults[${position}].target`, target))
  if (afterCalls !== undefined && (fault !== 'crash' || role === 'handler'))
    throw style.error(cannotBe(`faults[${position}].afterCalls`, afterCalls))
}
