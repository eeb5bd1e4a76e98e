import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { repository } from '../../../quorate/test/docs/reference.ts'

/**
 * Every time of a minute or more in the product, and the clock by which it passes in a soak test (soak-plans.ts),
 * where the calendar runs 900 times as fast as timers. `calendar`: as it stands. `timers`: together with
 * all shorter ones, so 900 times as slowly. `option`: by timers too, and cluster.ts sets it to what it
 * would be by the calendar.
 */
const periods: Readonly<Record<string, 'calendar' | 'timers' | 'option'>> = {
  'actors/src/limits.ts maxHostDelayMs': 'timers',
  'client/src/core/group/session.ts linkTimeoutMs': 'timers',
  'client/src/core/group/work-watch.ts longTimeoutMs': 'timers',
  'client/src/core/producer/lane.ts restMs': 'calendar',
  'client/src/core/transact/transact-limits.ts callbackMs': 'timers',
  'protocol/src/common/transaction-id.ts furthestDeadlineMs': 'calendar',
  'client/src/common/limits.ts loginWarningMs': 'timers',
  'client/src/common/limits.ts resendMs': 'timers',
  'client/src/transport/token-renewal.ts warningMs': 'timers',
  'client/src/stores/store-limits.ts notesEveryMs': 'timers',
  'client/src/stores/store-limits.ts sweepMs': 'timers',
  'client/src/stores/table.ts longestKeepMs': 'calendar',
  'node/src/duties/node-pressure.ts defaultLagMs': 'timers',
  'backup/src/bucket/requests.ts giveUpMs': 'timers',
  'backup/src/continuous/backup-schedule.ts everyMs': 'calendar',
  'backup/src/continuous/continuous-backup.ts misdatedMs': 'calendar',
  'backup/src/continuous/continuous-backup.ts reportEveryMs': 'timers',
  'backup/src/continuous/continuous-backup.ts stalledMs': 'timers',
  'backup/src/continuous/rounds.ts listingMs': 'timers',
  'backup/src/files/shared-bucket.ts overtakenMs': 'calendar',
  'backup/src/files/shared-bucket.ts sparedMs': 'calendar',
  'backup/src/journal/pruning.ts abandonedMs': 'calendar',
  'backup/src/online/growing-pause.ts keptMs': 'timers',
  'backup/src/online/run.ts giveUpMs': 'timers',
  'backup/src/prepared/catch-up.ts recentMs': 'calendar',
  'backup/src/standby/stall-watch.ts stallMs': 'timers',
  'node/src/limits/held-limits.ts checkAbsenceMs': 'timers',
  'node/src/limits/held-limits.ts checkPauseMs': 'timers',
  'node/src/doors/http/cookie.ts cookieLifetimeMs': 'calendar',
  'node/src/doors/http/session-routes.io.ts renewalLeadMs': 'calendar',
  'node/src/doors/http/sign-in-state.ts attemptLifetimeMs': 'calendar',
  'node/src/doors/http/limits.ts keepAliveMs': 'timers',
  'node/src/doors/kafka/limits.ts connectDeadlineMs': 'timers',
  'node/src/doors/kafka/limits.ts idleMs': 'timers',
  'node/src/doors/nats/limits.ts pingIntervalMs': 'timers',
  'node/src/doors/common/rationed-log.ts periodMs': 'timers',
  'node/src/doors/nats/subject-rights.ts replyWindowMs': 'timers',
  'node/src/fabric/fabric-connections.io.ts repeatLogMs': 'timers',
  'node/src/access/audit.ts periodMs': 'timers',
  'node/src/access/issuer/issuer-client.io.ts discoveryLifetimeMs': 'timers',
  'node/src/access/issuer/issuer-keys.ts reminderMs': 'timers',
  'node/src/access/throttle.ts quietMs': 'timers',
  'node/src/limits/group-limits.ts filterProtectionMs': 'calendar',
  'node/src/limits/group-limits.ts groupIdleMs': 'calendar',
  'node/src/limits/group-limits.ts groupSeenMs': 'calendar',
  'node/src/handlers/doctor/thresholds.ts catchUpMs': 'timers',
  'node/src/handlers/kafka/mirror.ts firstCommitMs': 'calendar',
  'node/src/handlers/kafka/mirror.ts firstFetchMs': 'timers',
  'node/src/handlers/kafka/mirror.ts refreshMs': 'timers',
  'node/src/handlers/doctor/thresholds.ts kafkaCommitMs': 'timers',
  'node/src/handlers/doctor/thresholds.ts longBackoffMs': 'calendar',
  'node/src/limits/held-limits.ts decisionMemoryMs': 'calendar',
  'node/src/limits/kafka-group-limits.ts kafkaEmptyGroupMs': 'calendar',
  'node/src/limits/kafka-group-limits.ts kafkaTransactionalIdIdleMs': 'calendar',
  'node/src/limits/limits.ts catchUpHoldMs': 'timers',
  'node/src/limits/limits.ts lockQuietMs': 'timers',
  'node/src/limits/limits.ts producerExpiryMs': 'calendar',
  'node/src/limits/limits.ts producerSilenceMs': 'calendar',
  'node/src/metadata/letter-topics.ts retentionMs': 'calendar',
  'protocol/src/options/topic-options.ts defaultIdempotencyWindowMs': 'calendar',
  'protocol/src/options/topic-options.ts defaultRetentionMs': 'calendar',
  'protocol/src/options/topic-options.ts defaultSegmentMs': 'calendar',
  'node/src/partition/delivery/delivery-service.ts restMs': 'timers',
  'node/src/partition/eviction/evictions.ts crowdedSilenceMs': 'calendar',
  'node/src/partition/intake/disk-caps.ts recentMs': 'timers',
  'node/src/partition/leases/flow.ts usualSpanMs': 'timers',
  'node/src/storage/folder/options.ts scrubCycleMs': 'option',
  'node/src/storage/scrubber.ts startPauseMs': 'timers',
  'protocol/src/security/certificate-life.ts warnAheadMaxMs': 'calendar',
  'protocol/src/common/held-limits.ts pausedDueMs': 'calendar',
  'protocol/src/common/held-limits.ts timeoutMs': 'calendar',
}

const minuteMs = 60_000

function periodsOf(text: string): string[] {
  const value = String.raw`([\d_]+(?:\s*\*\s*[\w.]+)*|[\w.]+Ms)`
  const named = new RegExp(
    String.raw`(\w+Ms)\??\s*(?::\s*\w+)?\s*[:=]\s*(?:\{\s*value:\s*)?(?:[\w.]+ \?\? )?${value}`,
    'g',
  )
  return [...text.matchAll(named)].flatMap(([, name, expression]) => {
    const factors = expression!.split('*').map((factor) => {
      const word = factor.trim().replaceAll('_', '')
      return word === 'dayMs' ? 86_400_000 : Number(word)
    })
    const ms = factors.reduce((product, factor) => product * factor, 1)
    return ms >= minuteMs && name !== 'dayMs' && !name!.endsWith('PerMs') ? [name!] : []
  })
}

test('every time of a minute or more in the product is known to the soak tests of the laboratory', () => {
  const folders = ['protocol', 'raft', 'actors', 'client', 'node', 'backup'].map(
    (each) => `${each}/src`,
  )
  const files = folders.flatMap((folder) =>
    readdirSync(join(repository, folder), { recursive: true, encoding: 'utf8' })
      .filter((name) => name.endsWith('.ts'))
      .map((name) => `${folder}/${name}`),
  )
  const product = files.filter((file) => !file.includes('/testing/'))
  const found = product.flatMap((file) =>
    periodsOf(readFileSync(join(repository, file), 'utf8')).map((name) => `${file} ${name}`),
  )
  expect([...new Set(found)].toSorted()).toEqual(Object.keys(periods).toSorted())
})
