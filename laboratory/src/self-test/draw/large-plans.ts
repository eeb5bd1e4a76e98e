// Adds a topic with large records to the fault plans of the kind `sim-consumers`. The time of a run grows with the bytes
// that it copies, so most records are little larger than 1 MiB.
import fc from 'fast-check'
import type { Plan, PlanSettings } from '../../simulator/plan/plan.ts'
import { mebibyte, type PlanLarge } from '../../simulator/plan/plan-large.ts'
import { hasSlowDisk } from '../../simulator/plan/plan-menu.ts'

const usualSizes = [mebibyte, mebibyte + 1_000, 2 * mebibyte, 3 * mebibyte]

const sections = fc.noBias(
  fc.record<PlanLarge>({
    records: fc.constantFrom(1, 2, 3),
    firstBytes: fc.oneof(
      { weight: 9, arbitrary: fc.constantFrom(...usualSizes) },
      { weight: 1, arbitrary: fc.constant(16 * mebibyte) },
    ),
    otherBytesMax: fc.constant(1.5 * mebibyte),
    compacts: fc.constantFrom(0, 1),
    deadLetters: fc.constantFrom(0, 1),
  }),
)

/**
 * Gives a plan with a slow disk WAL files that are larger than any entry, as they are in production. An entry that exceeds
 * the size of a WAL file blocks the WAL until a file has been prepared for it, which takes seconds on such a disk. A few
 * of these waits would exceed the checkers' time limits. Plans with faster disks keep their small files, and test that path.
 */
function withLargeWalFilesIfSlow(settings: PlanSettings): PlanSettings {
  return hasSlowDisk(settings) ? { ...settings, walFileBytes: 32 * mebibyte } : settings
}

/** Returns a generator of plans that add the topic to `base`, which must have Kafka clients. */
export function withLargeRecords(base: Plan): fc.Arbitrary<Plan> {
  const settings = withLargeWalFilesIfSlow(base.settings)
  return sections.map((large) => ({ ...base, settings, large: { ...large } }))
}
