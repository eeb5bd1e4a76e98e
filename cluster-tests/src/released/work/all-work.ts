// The list of all pieces of work. When a feature is added that stores something, add a piece of work with
// its feature level here: it then runs for every release that has this level.
import type { Release } from '../releases.ts'
import { cursor, deadLetters, parkedRecords, unhandledRecords } from './group-work.ts'
import { kafkaAcls, kafkaOffsets } from './kafka-work.ts'
import { delayedRecords, halfMessages, idempotencyKeys, transactions } from './producer-work.ts'
import { farTimers, pausedSchedule, schedules, timers } from './timer-work.ts'
import { administration, alteredTopic, compactedTopic, grownTopic, records } from './topic-work.ts'
import { limitedUser, rotatedUser } from './user-work.ts'
import type { ReleaseWork } from './work.ts'

const table = {
  records,
  administration,
  'altered-topic': alteredTopic,
  'rotated-user': rotatedUser,
  cursor,
  'dead-letters': deadLetters,
  'parked-records': parkedRecords,
  'unhandled-records': unhandledRecords,
  'idempotency-keys': idempotencyKeys,
  'half-messages': halfMessages,
  transactions,
  'delayed-records': delayedRecords,
  timers,
  schedules,
  'far-timers': farTimers,
  'compacted-topic': compactedTopic,
  'grown-topic': grownTopic,
  'paused-schedule': pausedSchedule,
  'kafka-offsets': kafkaOffsets,
  'limited-user': limitedUser,
  'kafka-acls': kafkaAcls,
}

export type ReleaseWorkName = keyof typeof table

export const allWork: Readonly<Record<ReleaseWorkName, ReleaseWork>> = table

/** Returns the pieces of work that a release can do. */
export function workOf(release: Release): ReleaseWorkName[] {
  return (Object.keys(allWork) as ReleaseWorkName[]).filter(
    (name) => allWork[name].level <= release.level,
  )
}
