// Collects the functions that only a partial backup needs. They replay logs, so they import the state machines of the
// metadata and of partitions, which are a fifth of the command's code. A backup without `--partial` does not load them.
import { buildReport } from '../replay/build-report.ts'
import { lacksHeldRecords, replayMetadata } from '../replay/replay.ts'
import { earlierLogs } from '../salvage/earlier-logs.ts'
import { storeJournalLogs } from '../salvage/journal-logs.ts'

export interface PartialSteps {
  readonly buildReport: typeof buildReport
  readonly earlierLogs: typeof earlierLogs
  readonly lacksHeldRecords: typeof lacksHeldRecords
  readonly replayMetadata: typeof replayMetadata
  readonly storeJournalLogs: typeof storeJournalLogs
}

export const partialSteps: PartialSteps = {
  buildReport,
  earlierLogs,
  lacksHeldRecords,
  replayMetadata,
  storeJournalLogs,
}
