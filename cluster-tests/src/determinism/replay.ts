// Runs plans by kind and seed, and returns what must be identical on every run: the event hash, the
// event count, and a digest of the clients' history.
import { createHash } from 'node:crypto'
import { type PlanKind, planOfSeed, runPlan } from 'quorate/laboratory'

export interface PlanSeed {
  readonly kind: PlanKind
  readonly seed: number
}

export interface Replayed extends PlanSeed {
  readonly hash: string
  readonly events: number
  readonly acked: number
  readonly history: string
  readonly violations: readonly string[]
}

export function replay({ kind, seed }: PlanSeed): Replayed {
  const { hash, events, acked, history, violations } = runPlan(planOfSeed(seed, kind))
  return { kind, seed, hash, events, acked, history: digestOf(history), violations }
}

function digestOf(history: object): string {
  return createHash('sha256').update(JSON.stringify(history, plain)).digest('hex')
}

/** Turns maps and sets into arrays, so that their order is compared too. */
function plain(_key: string, value: unknown): unknown {
  return value instanceof Map || value instanceof Set ? [...value] : value
}
