// Generates single steps for fault plans. A step has a time, a fault from the plan's set of faults (its
// swarm), and a target and detail that the fault table allows. A draft of the step is generated before the
// swarm and the duration are known, so that each field shrinks separately.
import fc from 'fast-check'
import { type FaultName, type FaultRow, faultTable } from '../../simulator/plan/fault-table.ts'
import type { Step } from '../../simulator/plan/plan.ts'
import { fileMenu, messageMenu, numberMenu, stepMs } from '../../simulator/plan/plan-menu.ts'
import type { TargetKind } from '../../simulator/plan/target-grammar.ts'
import { aimed } from './basic-plans.ts'

/** The amounts by which a wall clock jumps, in milliseconds. */
const jumpMenu: readonly string[] = ['+7000', '+100', '-100', '+60000', '-60000', '-86400000']
/** The rates at which clocks drift, in parts per million. */
const driftMenu: readonly string[] = ['+500', '-500', '+20000', '-20000', '+100000']

export const stepDraft = fc.record({
  ...aimed,
  client: fc.constantFrom('client:0', 'client:1'),
  message: fc.constantFrom(...messageMenu),
  file: fc.constantFrom(...fileMenu),
  number: fc.constantFrom(...numberMenu),
  jump: fc.constantFrom(...jumpMenu),
  drift: fc.constantFrom(...driftMenu),
  /** The time of the step, in percent of the run's duration. */
  at: fc.nat(99),
  /** Selects the duration of the fault, as an index into the `lengthsMs` that is passed to `stepOf`. */
  length: fc.nat(59),
})

type StepDraft = typeof stepDraft extends fc.Arbitrary<infer Drawn> ? Drawn : never

/** The relative weights of the kinds of target, for faults that accept several kinds. */
const kindWeights: readonly (readonly [TargetKind, number])[] = [
  ['one', 6],
  ['pair', 4],
  ['client', 4],
  ['minority', 1],
  ['all', 1],
]

function targetOf(fault: FaultName, drawn: StepDraft): string {
  // The destination must not have a replica of the partition yet, so an added node is chosen.
  if (fault === 'move-partition') return `node:${3 + (drawn.kind % 3)}`
  const { targets, detail }: FaultRow = faultTable[fault]
  const kinds = kindWeights
    .filter(([kind]) => targets.includes(kind))
    .flatMap(([kind, weight]) => Array<TargetKind>(weight).fill(kind))
  const kind = kinds[drawn.kind % kinds.length]!
  if (kind === 'all') return 'all'
  // Message faults apply only between nodes, so their pair must not include a client.
  return kind === 'pair' && detail === 'message' ? drawn.nodePair : drawn[kind]
}

function detailOf(fault: FaultName, drawn: StepDraft): Pick<Step, 'detail'> {
  const { detail }: FaultRow = faultTable[fault]
  if (fault === 'reset-group' && drawn.kind % 3 > 0) return {}
  switch (detail) {
    case 'message':
      return { detail: drawn.message }
    case 'file':
      return { detail: drawn.file }
    case 'number':
      return { detail: drawn.number }
    case 'signed':
      return { detail: fault === 'drift-clock' ? drawn.drift : drawn.jump }
    default:
      return {}
  }
}

/** Turns a draft into a step, taking its fault from `swarm` and its duration from `lengthsMs`. */
export function stepOf(
  drawn: StepDraft,
  swarm: readonly FaultName[],
  durationMs: number,
  lengthsMs: readonly number[],
): Step {
  const fault = swarm[drawn.fault % swarm.length]!
  const atMs = Math.floor((drawn.at * durationMs) / 100 / stepMs) * stepMs
  const target = targetOf(fault, drawn)
  const forMs = lengthsMs[drawn.length % lengthsMs.length]!
  return { atMs, fault, target, forMs, ...detailOf(fault, drawn) }
}

/**
 * Turns half of the steps that damage `hard.A` into two steps that also damage `hard.B`. These files are the
 * two copies of a replica's Raft term and vote.
 */
export function bothCopies(step: Step, { kind }: StepDraft): readonly Step[] {
  if (step.detail !== 'hard.A' || kind % 2 === 0) return [step]
  const target = `node:${kind % 3}`
  return [
    { ...step, target },
    { ...step, target, detail: 'hard.B' },
  ]
}
