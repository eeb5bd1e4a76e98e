// Generates the fault plans of the kind `sim-journal`. Most are plans of other kinds during which a continuous backup
// runs. A few are short scenes, which aim at moments that those plans seldom reach.
import fc from 'fast-check'
import type { Plan } from '../../simulator/plan/plan.ts'
import { losses, tameBackup } from '../../simulator/plan/plan-backup.ts'
import { type PlanJournal, tameJournal } from '../../simulator/plan/plan-journal.ts'
import { mebibyte } from '../../simulator/plan/plan-large.ts'
import { tameHeld } from '../../simulator/plan/plan-senders.ts'
import { calm, canLoseMajority } from './backup-plans.ts'
import type { PlanKind } from './plan-kinds.ts'
import { stepDraft, stepOf } from './steps.ts'
import { lighter } from './timer-plans.ts'

/** The kinds of plan to which a journal is added. Those with the most features appear twice. */
export const kindsUnderJournal: readonly PlanKind[] = [
  ...(['sim', 'sim-storage', 'sim-beyond', 'sim-membership', 'sim-mixed', 'sim-shaped'] as const),
  ...(['sim-groups', 'sim-held', 'sim-combined', 'sim-fabric', 'sim-timers', 'sim-zones'] as const),
  ...(['sim-kafka', 'sim-streams', 'sim-consumers', 'sim-mixed', 'sim-streams'] as const),
]

const journals: fc.Arbitrary<PlanJournal> = fc.record({
  everyMs: fc.constantFrom(300, 1_000, 1_000),
  backupEveryMs: fc.constantFrom(1_500, 4_000, 4_000, tameJournal.backupEveryMs),
  keepMs: fc.constantFrom(0, 3_000, 10_000, 3_600_000),
  objectBytesMax: fc.constantFrom(0, 2_048, 16_384),
  bucket: fc.constantFrom(0, 1, 1),
  storeFaultPerMille: fc.constantFrom(40, 120, 300),
  storeDelayMsMax: fc.constantFrom(500, 3_000, 30_000),
  writers: fc.constantFrom(1, 1, 2),
  faultEveryMs: fc.constantFrom(0, 1_000, 2_500),
  jumpEveryMs: fc.constantFrom(0, 700, 2_000),
  headStartMs: fc.constantFrom(0, 3_000, 3_000),
  standbyEveryMs: fc.constantFrom(0, 1_500),
})
const restores = fc.record({
  keep: fc.constantFrom(0, 1, 3),
  restores: fc.constantFrom(1, 1, 1, 1, 2),
  nodes: fc.constantFrom(1, 1, 3, 5),
  ageMs: fc.constantFrom(0, 0, 3_600_000, 30 * 86_400_000),
})
const majorityLosses = fc.record({
  loss: fc.constantFrom(losses.none, losses.none, losses.simultaneous, losses.sequential),
  lagMs: fc.constantFrom(400, 1_500, 4_000),
})

const usualDurationMs = 15_000
const jumpLengthsMs: readonly number[] = [400, 1_500, 4_000]

/** Returns a rate at which a round takes a good part of its interval, so that the journal copies ahead of its cuts. */
function lowRateOf({ workload, large, held }: Plan): number {
  const { producers, burst, valueBytes, everyMs } = workload
  const sent = Math.ceil((producers * burst * valueBytes * 1000) / everyMs)
  return large === undefined ? Math.max(8_192, sent, held?.valueBytes ?? 0) : 2 * mebibyte
}

/** Makes the intervals longer in a long plan, which limits the cost of its run. */
function stretched(journal: PlanJournal, { workload, settings }: Plan): PlanJournal {
  const stretch = Math.ceil(workload.durationMs / usualDurationMs)
  const onCalendar = stretch * (settings.calendarSpeed ?? 1)
  return {
    ...journal,
    everyMs: journal.everyMs * stretch,
    backupEveryMs: Math.min(journal.backupEveryMs * onCalendar, tameJournal.backupEveryMs),
    keepMs: Math.min(journal.keepMs * onCalendar, 14 * 86_400_000),
    faultEveryMs: journal.faultEveryMs * stretch,
    jumpEveryMs: journal.jumpEveryMs * stretch,
    standbyEveryMs: journal.standbyEveryMs * stretch,
  }
}

/** Returns the versions of `base` that have a journal instead of their own backups. */
export function withJournal(base: Plan): fc.Arbitrary<Plan> {
  const plan = lighter(base)
  const drawn = fc.record({
    journal: journals,
    restores,
    isSlow: fc.constantFrom(false, false, true),
    hasJumps: fc.constantFrom(false, false, true),
    jumps: fc.array(stepDraft, { minLength: 1, maxLength: 3 }),
    loss: majorityLosses,
  })
  return fc.noBias(drawn).map(({ journal, restores, isSlow, hasJumps, jumps, loss }): Plan => {
    // The checkers of combined plans need right clocks.
    const own = (hasJumps && !plan.combined ? jumps : []).map((draft) =>
      stepOf(draft, ['jump-clock'], plan.workload.durationMs, jumpLengthsMs),
    )
    return {
      ...plan,
      steps: [...plan.steps, ...own],
      backup: {
        ...{ ...tameBackup, ...restores, bytesPerSecond: isSlow ? lowRateOf(plan) : 0 },
        ...(journal.bucket === 1 && loss.loss !== losses.none && canLoseMajority(plan) && loss),
      },
      journal: stretched(journal, plan),
    }
  })
}

const busy: Plan = {
  ...calm,
  workload: { ...calm.workload, durationMs: 6_000, partitions: 2, churnEveryMs: 400 },
  backup: { ...tameBackup, restores: 1 },
}
const frequent = {
  ...tameJournal,
  everyMs: 300,
  backupEveryMs: 1_000,
  objectBytesMax: 2_048,
  headStartMs: 3_000,
}

/** Add new scenes at the end, because mutants name seeds. */
const scenes: readonly Plan[] = [
  // Transactions, while the command that writes to a directory is killed and loses power.
  {
    ...busy,
    held: { ...tameHeld, transactionEveryMs: 200 },
    journal: { ...frequent, keepMs: 3_000, faultEveryMs: 1_000, standbyEveryMs: 700 },
  },
  // Two commands prune one bucket, in which days pass. Their copies are slow, so that their full backups overlap.
  {
    ...busy,
    workload: { ...busy.workload, valueBytes: 400 },
    backup: { ...tameBackup, restores: 1, keep: 1, bytesPerSecond: 8_192 },
    journal: { ...frequent, bucket: 1, storeFaultPerMille: 120, writers: 2, jumpEveryMs: 700 },
  },
  // Retention overtakes a journal that copies slowly.
  {
    ...busy,
    settings: { ...busy.settings, segmentBytes: 16_384, retentionBytes: 65_536 },
    workload: { ...busy.workload, durationMs: 7_000, partitions: 1, valueBytes: 4_000 },
    backup: { ...tameBackup, restores: 1, bytesPerSecond: 16_384 },
    journal: {
      ...tameJournal,
      bucket: 1,
      objectBytesMax: 16_384,
      headStartMs: 3_000,
      standbyEveryMs: 1_500,
    },
  },
  // The files of the full backups span segments, and retention moves the log start into them.
  {
    ...busy,
    settings: { ...busy.settings, segmentBytes: 16_384, retentionBytes: 524_288 },
    workload: { ...busy.workload, durationMs: 16_000, partitions: 1, valueBytes: 4_000 },
    journal: {
      ...frequent,
      backupEveryMs: 3_000,
      bucket: 1,
      storeFaultPerMille: 40,
      standbyEveryMs: 1_500,
    },
  },
]

/** The first seeds of each run of this many draw the scenes in turn. */
const scenesEvery = 50

/** Returns the scene that a seed draws, or undefined if the seed builds on a plan of another kind. */
export function journalSceneOf(seed: number): Plan | undefined {
  const scene = scenes[(seed % scenesEvery) - 1]
  return scene && { ...scene, seed }
}
