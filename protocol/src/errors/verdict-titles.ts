// The titles under which the console and the command line show the findings of doctor. They are not part of a reply, so
// their wording may change, and the findings of older nodes have them too.
import type { BacklogVerdict } from '../bodies/diagnosis-bodies.ts'

const titles: Readonly<Record<BacklogVerdict, string>> = {
  paused: 'The group is paused',
  'no-member': 'No consumer is connected',
  'event-loop-blocked': 'The event loop of a consumer is blocked',
  'disk-slow': 'A disk is slow',
  'replication-slow': 'Replication is slow or has stopped',
  'waiting-for-store': 'Handlers are waiting for the database',
  'window-full': 'Too many records are failing or unsettled',
  'handlers-fail': 'Many messages are failing',
  'poison-message': 'A message keeps failing',
  'stuck-handler': 'A handler is stuck',
  'hot-key': 'A few keys hold most of the backlog',
  'hot-partition': 'One partition holds most of the backlog',
  'slow-handler': 'Handlers are slow',
  'producer-burst': 'Records arrived faster than they are handled',
  'too-few-members': 'The group needs more handlers',
  'records-expire': 'Records expire before they are handled',
  unknown: 'The cause is unknown',
  'retention-held': 'Retention cannot delete old records',
  'settings-conflict': 'Consumers disagree about their settings',
  'schedule-ahead': 'A schedule is ahead of the clock',
  'restored-half-messages': 'Restored half messages need a decision',
  'compaction-stopped': 'Compaction has stopped',
  'sends-refused': 'Sends are refused or slowed',
  'limit-filling': 'A limit is nearly full',
  'two-replicas': 'Two replicas survive no failure',
  'scheduled-only': 'Records are waiting for a delay or a retry',
  healthy: 'Nothing is wrong',
}

/** Returns a verdict in words. A verdict that only a newer node knows is returned unchanged. */
export function verdictTitle(verdict: string): string {
  return Object.hasOwn(titles, verdict) ? titles[verdict as BacklogVerdict] : verdict
}
