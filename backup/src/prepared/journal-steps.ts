// Divides the journal up to a restore point into steps. Unpacking a day of journal at once would need space for all of it,
// including what retention has deleted since. Any earlier point can serve as a step, even one that another command has
// stored, because all points hold the same committed entries.
import { bucketOf } from '../files/bucket-access.ts'
import { orDamage } from '../files/catalog.ts'
import { type BackupFolder, DamagedFileError, reading } from '../files/layout.ts'
import { sizeOfFile } from '../files/prune.ts'
import type { Backup } from '../files/reader.ts'
import {
  hourOf,
  hourPath,
  isObjectName,
  isPointName,
  journalHours,
  namesOfHour,
  objectPath,
} from '../journal/names.ts'
import { isPartlyAfter, type JournalPoint, readPoint } from '../journal/points.ts'

export interface JournalStep {
  /** The name of the restore point at which the step ends. */
  readonly name: string
  /** About how much of the journal lies between the previous step and this one. */
  readonly sizeBytes: number
}

export interface StepOptions {
  readonly stepBytes: number
  /** Returns true if the point has entries that are not prepared yet. */
  isNeeded(point: JournalPoint): boolean
}

/**
 * Returns the steps from `base` or the prepared logs to `goal`, oldest first. The last one is `goal`. It searches
 * backwards and tests a point at least once an hour, so that a standby which is nearly up to date lists little.
 */
export function journalSteps(
  base: Backup,
  goal: JournalPoint,
  { stepBytes, isNeeded }: StepOptions,
): JournalStep[] {
  const steps: JournalStep[] = []
  let step = { name: goal.name, sizeBytes: 0 }
  let testedHour = hourOf(goal.name)
  for (const { name, sizeBytes } of objectsDownFrom(base, goal.name)) {
    const isFull = step.sizeBytes >= stepBytes
    const isDue = isFull || hourOf(name) !== testedHour
    const point = isDue && isPointName(name) ? orDamage(() => readPoint(base, name)) : undefined
    // A damaged object matters only if it is on the chain of `goal`, and unpacking then reports it.
    if (point !== undefined && !(point instanceof DamagedFileError)) {
      if (isPartlyAfter(base.manifest.shards, point.logs) || !isNeeded(point)) break
      testedHour = hourOf(name)
      if (isFull && !isPartlyAfter(point.logs, goal.logs)) {
        steps.push(step)
        step = { name, sizeBytes: 0 }
      }
    }
    step.sizeBytes += sizeBytes
  }
  return [...steps, step].reverse()
}

/** Yields `newest` and all earlier objects, newest first. */
function* objectsDownFrom(from: BackupFolder, newest: string): Generator<JournalStep> {
  const bucket = bucketOf(from.disk)
  for (const hour of journalHours(from).reverse()) {
    if (hour > hourOf(newest)) continue
    if (bucket !== undefined) {
      const { objects } = bucket.listObjects(hourPath(from, hour))
      yield* objects.filter(({ name }) => isObjectName(name) && name <= newest).reverse()
      continue
    }
    for (const name of namesOfHour(from, hour).reverse())
      if (name <= newest) yield { name, sizeBytes: sizeOf(from, objectPath(from, name)) }
  }
}

/** Returns the size of a file, or 0 if it is gone or unreadable. */
function sizeOf(from: BackupFolder, path: string): number {
  const sizeBytes = orDamage(() => reading(path, () => sizeOfFile(from, path)))
  return sizeBytes instanceof DamagedFileError ? 0 : sizeBytes
}
