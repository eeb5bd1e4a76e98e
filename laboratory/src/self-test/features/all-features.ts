// Lists the features that a fault plan can use. feature.ts describes their interface.
import { backupFeature } from './backup-run.ts'
import { combinedFeature } from './combined-traffic.ts'
import { compactionFeature } from './compaction-traffic.ts'
import { coreMessagingFeature } from './core-traffic.ts'
import type { FeatureList } from './feature.ts'
import { groupFeature } from './group-traffic.ts'
import { growthFeature } from './growth-traffic.ts'
import { heldFeature } from './held-traffic.ts'
import { journalFeature } from './journal-run.ts'
import { kafkaFeature } from './kafka-run.ts'
import { largeFeature } from './large-traffic.ts'
import { mistakeFeature } from './mistake-run.ts'
import { quotaFeature } from './quota-run.ts'
import { remadeTopicFeature } from './remade-topics.ts'
import { timerFeature } from './timer-traffic.ts'
import { searchFeature } from './timestamp-searches.ts'
import { topicChurnFeature } from './topic-churn.ts'
import { userFeature } from './user-traffic.ts'
import { zoneFeature } from './zone-checks.ts'

/** Reordering these lists changes the runs of existing fault plans, so kept plans could stop showing their bugs. */
export const allFeatures: FeatureList = {
  // Add a new feature just before `backupFeature`. A witness may hide its topics from the witnesses before it, but the witness
  // of backups must see every entry.
  all: [
    groupFeature,
    heldFeature,
    combinedFeature,
    userFeature,
    timerFeature,
    kafkaFeature,
    growthFeature,
    compactionFeature,
    zoneFeature,
    largeFeature,
    quotaFeature,
    backupFeature,
    journalFeature,
    searchFeature,
    topicChurnFeature,
    remadeTopicFeature,
    coreMessagingFeature,
    mistakeFeature,
  ],
  first: {
    prepare: [kafkaFeature, growthFeature, compactionFeature, timerFeature],
    // A fault plan with backups may lose a majority of its nodes here, and the other traffic must still run then.
    stop: [backupFeature],
    // The journal ends first, because the other features may wait for minutes, in which it would store hundreds of points.
    finish: [
      journalFeature,
      zoneFeature,
      kafkaFeature,
      groupFeature,
      combinedFeature,
      heldFeature,
      timerFeature,
      growthFeature,
      compactionFeature,
    ],
  },
}
