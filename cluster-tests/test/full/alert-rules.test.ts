// Runs the unchanged alert rules of deploy/ on made-up series with `promtool`. Every case runs twice: with the labels of
// a static target, and with the labels that Kubernetes adds. A new rule needs a case in which it fires.
import { readFileSync, writeFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { runCommand } from 'quorate/laboratory'
import { describe, expect, test } from 'vitest'
import { deployFile } from '../support/deploy-files.ts'
import { needs, prometheusProgram } from '../support/needs.ts'
import { testFolder } from '../support/small-servers.ts'

type Labels = Readonly<Record<string, string>>

interface Series {
  readonly name: string
  readonly instance: string
  /** One value for each interval, in the notation of `promtool`. */
  readonly values: string
  /** These labels are added to those of the target, and replace them. */
  readonly labels: Labels
}

interface Case {
  readonly interval: string
  readonly input: readonly Series[]
  /** All alerts that fire at each time. An alert is its name, followed by its instance, group or limit. */
  readonly firing: Readonly<Record<string, readonly string[]>>
}

const rules = deployFile('prometheus/alerts.yml')
const alertNames = [...rules.matchAll(/- alert: (\w+)/g)].map(([, name]) => name)

const targets: Record<string, (instance: string) => Labels> = {
  'a static target': (instance) => ({ job: 'quorate', instance }),
  Kubernetes: (instance) => ({
    job: 'quorate',
    instance,
    namespace: 'shop',
    service: 'broker-nodes',
    endpoint: 'http',
    container: 'node',
    pod: `pod-${instance}`,
    node: `machine-${instance}`,
    controller_revision_hash: 'first',
  }),
}
/** The label of a pod that an upgrade has created again. */
const upgraded = { controller_revision_hash: 'second' }

const series = (name: string, instance: string, values: string, labels: Labels = {}): Series => ({
  name,
  instance,
  values,
  labels,
})
const lastBackup = 'quorate_last_backup_seconds'
const unhandled = (instance: string, group: string, values: string, labels: Labels = {}): Series =>
  series('quorate_group_unhandled_records_total', instance, values, {
    group,
    topic: 'orders',
    partition: '0',
    reason: 'lost',
    ...labels,
  })
/** Of 100 observations in each minute, `slow` take between 250 ms and 1 s. */
const latencies = (name: string, instance: string, slow: number): Series[] => [
  series(`${name}_bucket`, instance, `0+${100 - slow}x80`, { le: '0.25' }),
  series(`${name}_bucket`, instance, '0+100x80', { le: '1' }),
  series(`${name}_bucket`, instance, '0+100x80', { le: '+Inf' }),
]

const cases: Record<string, Case> = {
  'an outage of 45 seconds fires nothing, and a longer one fires after a minute': {
    interval: '15s',
    input: [
      series('up', 'n2', '1 0 0 0 1 1 0x6'),
      series('quorate_has_quorum', 'n1', '1 0 0 0 1 1 0x6'),
      series('quorate_leaderless_partitions', 'n1', '0 3 3 3 0 0 3x6'),
      series('quorate_under_replicated_partitions', 'n1', '0 1 1 1 0 0 1x6'),
    ],
    firing: {
      '45s': [],
      '135s': [],
      '150s': [
        'QuorateNodeDown n2',
        'QuorateNoQuorum n1',
        'QuorateLeaderlessPartitions',
        'QuorateUnderReplicatedPartitions',
      ],
    },
  },
  'a node that is cut off does not make partitions count as leaderless': {
    interval: '15s',
    input: [
      series('quorate_has_quorum', 'n1', '0 0 1x10'),
      series('quorate_leaderless_partitions', 'n1', '6 6 0x10'),
      series('quorate_has_quorum', 'n2', '0x12'),
      series('quorate_leaderless_partitions', 'n2', '6x12'),
    ],
    firing: { '15s': [], '2m': ['QuorateNoQuorum n2'] },
  },
  'a healthy cluster in another namespace does not hide an outage': {
    interval: '15s',
    input: [
      series('quorate_has_quorum', 'n1', '0x8'),
      series('quorate_leaderless_partitions', 'n1', '6x8'),
      series('quorate_has_quorum', 'n1', '1x8', { namespace: 'staging' }),
      series('quorate_leaderless_partitions', 'n1', '0x8', { namespace: 'staging' }),
    ],
    firing: { '2m': ['QuorateNoQuorum n1', 'QuorateLeaderlessPartitions'] },
  },
  'a state that begins in minute 2 fires one alert, also across a change of leader in minute 4': {
    interval: '1m',
    input: [
      ...[
        series('quorate_group_window_full', 'n1', '', { group: 'billing' }),
        series('quorate_group_dead_letters', 'n1', '', { group: 'billing' }),
        series('quorate_half_messages_unanswered', 'n1', ''),
      ].flatMap((each) => [
        { ...each, values: '0 0 1 1 stale' },
        { ...each, instance: 'n2', values: '_x4 1 1' },
      ]),
      series('quorate_degraded', 'n1', '0 0 1x3'),
      series('quorate_degraded', 'n2', '0 0 1x3'),
      series('quorate_disk_full', 'n1', '0 0 1x3'),
      series('quorate_scrub_damage_total', 'n1', '0 0 1x3'),
    ],
    firing: {
      '1m': [],
      '4m': [
        'QuorateGroupWindowFull billing',
        'QuorateDeadLetters billing',
        'QuorateHalfMessagesUnanswered',
        'QuorateDegraded',
        'QuorateDiskFull n1',
        'QuorateStorageDamaged n1',
      ],
    },
  },
  'a count of unhandled records fires when it rises in minute 30, but not when it moves': {
    interval: '1m',
    input: [
      unhandled('n1', 'first', '_x30 2x30'),
      unhandled('n1', 'more', '5x29 6x30', { reason: 'expired' }),
      unhandled('n1', 'picky', '0+1x60', { reason: 'filtered' }),
      unhandled('n1', 'moved', '5x28 stale'),
      unhandled('n2', 'moved', '_x31 5x30'),
      unhandled('n1', 'upgraded', '5x28 stale'),
      unhandled('n1', 'upgraded', '_x31 5x30', upgraded),
      unhandled('n1', 'uneven', '9x60'),
      unhandled('n2', 'uneven', '1x29 2x30', { partition: '1' }),
    ],
    firing: {
      '25m': [],
      '35m': ['first', 'more', 'uneven'].map((group) => `QuorateRecordsUnhandled ${group}`),
      '45m': [],
    },
  },
  'a limit fires from 80% on, once for the cluster, also across a change of leader in minute 4': {
    interval: '1m',
    input: [
      series('quorate_limit_usage_ratio', 'n1', '0.5 0.79 0.8 0.9 0 0 0', { limit: 'timersMax' }),
      series('quorate_limit_usage_ratio', 'n2', '0 0 0 0 0.9 0.9 0.7', { limit: 'timersMax' }),
      series('quorate_limit_usage_ratio', 'n1', '0.79x6', { limit: 'topicsMax' }),
      series('quorate_limit_usage_ratio', 'n1', '0 1 0x4', { limit: 'longPollWaitsMax' }),
    ],
    firing: {
      '2m': [],
      '3m': ['QuorateLimitFillingUp timersMax'],
      '4m': ['QuorateLimitFillingUp timersMax'],
      '6m': [],
    },
  },
  'a backup is overdue 26 hours after its cut, even if one node lags': {
    interval: '1h',
    input: [series(lastBackup, 'n1', '0 3600 7200x28'), series(lastBackup, 'n2', '0 3600x29')],
    firing: { '0h': [], '28h': [], '29h': ['QuorateBackupOverdue'] },
  },
  'a cluster without any backup is overdue after 26 hours, until it has one': {
    interval: '1h',
    input: [series(lastBackup, 'n1', `_ _ 0x27 ${30 * 3600}`)],
    firing: { '27h': [], '28h': ['QuorateBackupOverdue'], '30h': [] },
  },
  'a continuous backup is stalled 5 minutes after its last point, until it reports again': {
    interval: '1m',
    input: [
      series(lastBackup, 'n1', `0+60x20 1200x39 ${61 * 60}+60x10`),
      series(lastBackup, 'lagging', '0+60x10 600x60'),
    ],
    firing: {
      '20m': [],
      '25m': [],
      '26m': ['QuorateBackupStalled'],
      '60m': ['QuorateBackupStalled'],
      '61m': [],
    },
  },
  'neither a single backup nor an upgrade ends the alert about a stalled continuous backup': {
    interval: '1m',
    input: [
      series(lastBackup, 'n1', '0+60x20 1200x19 stale'),
      series(lastBackup, 'n1', '_x41 1200x8 3000x20', upgraded),
    ],
    firing: { '45m': ['QuorateBackupStalled'], '52m': [], '60m': ['QuorateBackupStalled'] },
  },
  'backups every five minutes, a few by hand and hourly ones are not stalled': {
    interval: '1m',
    input: [
      series(lastBackup, 'n1', '0x4 300x4 600x4 900x4 1200x19 2400+60x4 2640x59 6300x59 9900x20'),
    ],
    firing: { '30m': [], '60m': [], '104m': [], '164m': [], '180m': [] },
  },
  'an issuer fires after ten minutes without an answer, and a disk cap at 80%': {
    interval: '1m',
    input: [
      series('quorate_oidc_issuer_up', 'n1', '1x4 0x14 1x10'),
      series('quorate_oidc_issuer_up', 'n2', '1x4 0x5 1x19'),
      series('quorate_user_disk_usage_ratio', 'n1', '0.79x21 0.8x8', { user: 'shop' }),
    ],
    firing: {
      '14m': [],
      '16m': ['QuorateIssuerUnreachable n1'],
      '21m': [],
      '24m': ['QuorateUserNearDiskCap'],
    },
  },
  'a clock fires if it disagrees with the other nodes or with Prometheus': {
    interval: '1m',
    input: [
      series('quorate_clock_skew_seconds', 'right', '-0.2x4'),
      series('quorate_clock_time_seconds', 'right', '5+60x4'),
      series('quorate_clock_skew_seconds', 'behind', '-12x4'),
      series('quorate_clock_time_seconds', 'behind', '-12+60x4'),
      series('quorate_clock_skew_seconds', 'alone', '0x4'),
      series('quorate_clock_time_seconds', 'alone', '3600+60x4'),
      series('quorate_clock_skew_seconds', 'corrected', '3600x2 0 0'),
      series('quorate_clock_time_seconds', 'corrected', '3600+60x2 180 240'),
    ],
    firing: {
      '0m': [],
      '2m': ['behind', 'alone', 'corrected'].map((node) => `QuorateClockWrong ${node}`),
      '4m': ['behind', 'alone'].map((node) => `QuorateClockWrong ${node}`),
    },
  },
  'a trend fires only when it lasts': {
    interval: '1m',
    input: [
      series('quorate_group_lag_seconds', 'n1', '0+60x11 0x69', { group: 'billing' }),
      series('quorate_disk_free_bytes', 'filling', '20000-100x80'),
      series('quorate_disk_free_bytes', 'roomy', '90000-100x80'),
      series('quorate_disk_free_bytes', 'new', '_x58 9000 1000x20'),
      series('quorate_disk_free_bytes', 'gone', '20000-100x40 stale'),
      ...latencies('quorate_wal_fsync_duration_seconds', 'slow', 5),
      ...latencies('quorate_wal_fsync_duration_seconds', 'busy', 0),
      ...latencies('quorate_event_loop_delay_seconds', 'slow', 0),
      ...latencies('quorate_event_loop_delay_seconds', 'busy', 5),
    ],
    firing: {
      '10m': [],
      '11m': ['QuorateGroupBehind billing', 'QuorateSlowDisk slow', 'QuorateEventLoopDelayed busy'],
      '75m': [
        'QuorateDiskFillingUp filling',
        'QuorateSlowDisk slow',
        'QuorateEventLoopDelayed busy',
      ],
    },
  },
}

/** Returns the labels in the notation of PromQL. */
const selector = (labels: Labels): string =>
  `{${Object.entries(labels).map(([name, value]) => `${name}="${value}"`)}}`

/** Runs one test of `promtool`. `checks` has the fields that say what is expected. */
async function runRules(
  { interval, input }: Omit<Case, 'firing'>,
  target: (instance: string) => Labels,
  checks: object,
): Promise<void> {
  const inputSeries = input.map(({ name, instance, values, labels }) => ({
    series: name + selector({ ...target(instance), ...labels }),
    values,
  }))
  const tests = [{ interval, input_series: inputSeries, ...checks }]
  const file = JSON.stringify({ rule_files: ['alerts.yml'], evaluation_interval: interval, tests })
  await promtool(['test', 'rules'], file)
}

/** Runs `promtool` on a file with this text, which lies beside the rules. */
async function promtool(words: readonly string[], text: string): Promise<void> {
  const folder = testFolder('alert-rules')
  writeFileSync(join(folder, 'alerts.yml'), rules)
  writeFileSync(join(folder, 'file.yml'), text)
  const result = await runCommand(prometheusProgram('promtool'), [...words, 'file.yml'], { folder })
  expect(result.exitCode, result.stdout + result.stderr).toBe(0)
}

/** Counts the firing alerts by a label `alert`, which has the form that `Case.firing` uses. */
const firingAlerts = `count by (alert) (label_replace(
  label_join(label_join(ALERTS{alertstate="firing"}, "of", "", "instance", "group", "limit"), "alert", " ", "alertname", "of"),
  "alert", "$1", "alert", "(.*) "))`

const scrub = 'quorate_scrub_cycle_start_seconds'

/**
 * The series `ALERTS` is reliable only for up to 36 hours of input. Beyond that, `promtool` compacts its storage in the
 * background, and a compaction can drop a series that is just being created
 * (https://github.com/prometheus/prometheus/pull/16333). This longer case therefore uses `alert_rule_test`, which reads
 * the alerts from memory. For the same reason, all its series begin on the first day.
 */
const days = {
  interval: '1d',
  input: [
    series(scrub, 'restarted', '0+86400x15 0'),
    series(scrub, 'never', '0x16'),
    series(scrub, 'stuck', '0 86400x15'),
    series(scrub, 'gone', '0 86400 86400'),
    // This pod had the label `upgraded` while it completed its last cycle.
    series(scrub, 'relabelled', '0x16'),
    series(scrub, 'relabelled', '0+86400x12', upgraded),
    series('quorate_tls_expiry_seconds', 'old', `${45 * 86_400}x16`),
    series('quorate_tls_expiry_seconds', 'long', `${45 * 86_400}x16`),
    series('quorate_tls_valid_from_seconds', 'long', `${-685 * 86_400}x16`),
    series('quorate_tls_expiry_seconds', 'week', `${17 * 86_400}x16`),
    series('quorate_tls_valid_from_seconds', 'week', `${10 * 86_400}x16`),
  ],
  /** The instances for which each alert fires on day 16. None fires on day 13. */
  firing: {
    QuorateScrubOverdue: ['never', 'stuck'],
    QuorateCertificateExpires: ['long', 'old', 'week'],
  },
}

/** Returns the annotations of a rule whose only variable is the instance. */
function annotationsOf(alert: string, instance: string): Labels {
  const pattern = `alert: ${alert}\n.*?summary: (.*?)\n +description: >-\n(.*?)\n(?:\n|$)`
  const [, summary = '', description = ''] = new RegExp(pattern, 's').exec(rules) ?? []
  return {
    summary: summary.replace('{{ $labels.instance }}', instance),
    description: description.trim().replaceAll(/\s+/g, ' '),
  }
}

describe.each(Object.entries(targets))(
  'with the labels of %s',
  needs('prometheus'),
  (_, target) => {
    test.each(Object.entries(cases))('%s', async (_title, { firing, ...rest }) => {
      const expected = Object.entries(firing).map(([time, alerts]) => ({
        expr: firingAlerts,
        eval_time: time,
        exp_samples: alerts.map((alert) => ({ labels: selector({ alert }), value: 1 })),
      }))
      await runRules(rest, target, { promql_expr_test: expected })
    })

    test('a rule that looks at weeks fires only for a node that exists and is overdue', async () => {
      const expected = Object.entries(days.firing).flatMap(([alertname, instances]) => [
        { alertname, eval_time: '13d', exp_alerts: [] },
        {
          alertname,
          eval_time: '16d',
          exp_alerts: instances.map((instance) => ({
            exp_labels: { ...target(instance), severity: 'warning' },
            exp_annotations: annotationsOf(alertname, instance),
          })),
        },
      ])
      await runRules(days, target, { alert_rule_test: expected })
    })

    test('a stalled backup fires for 7 days, and daily backups never do', async () => {
      const alertname = 'QuorateBackupStalled'
      const daily = Array.from({ length: 9 }, (_, day) => `${day * 86_400}x1439`).join(' ')
      const input = [
        series(lastBackup, 'n1', '0+60x20 1200x12000'),
        series(lastBackup, 'n2', daily, { job: 'daily' }),
      ]
      const { job, namespace } = target('n1')
      const alert = {
        exp_labels: { job, namespace, severity: 'critical' },
        exp_annotations: annotationsOf(alertname, ''),
      }
      const expected = Object.entries({ '1d': [alert], '7d': [alert], '8d': [] }).map(
        ([time, alerts]) => ({ alertname, eval_time: time, exp_alerts: alerts }),
      )
      // The series have a sample for each minute, but the rules are evaluated only once a day.
      await runRules({ interval: '1d', input }, target, {
        interval: '1m',
        alert_rule_test: expected,
      })
    })
  },
)

test('the scrape configuration is valid', needs('prometheus'), async () => {
  await promtool(['check', 'config'], deployFile('prometheus/prometheus.yml'))
})

test('every alert fires in some case', () => {
  const fired = Object.values(cases).flatMap(({ firing }) => Object.values(firing).flat())
  const names = [...fired.map((alert) => alert.split(' ')[0]), ...Object.keys(days.firing)]
  expect(new Set(names)).toEqual(new Set(alertNames))
})

test('every aggregation names the labels that it keeps, and keeps the namespace', () => {
  expect(rules).not.toMatch(/\b(?:without|ignoring) \(/)
  for (const [, labels] of rules.matchAll(/\b(?:by|on) \((.*?)\)/g))
    expect(labels).toMatch(/^job, namespace\b/)
})

test('every alert is in the manual with its severity, and names only commands that exist', () => {
  const page = (path: string): string =>
    readFileSync(resolve(import.meta.dirname, '../../../docs', path), 'utf8')
  const rows = page('operating/monitoring.md').match(/^\| `Quorate\w+` \| \w+/gm)!
  const reference = page('reference/cli.md')
  const alerts = rules.split('- alert: ').slice(1)
  const expected = alerts.map((alert) => {
    const [, name, severity] = /^(\w+).*severity: (\w+).*summary: .*description: /s.exec(alert)!
    const commands = [...alert.matchAll(/`(quorate(?: [a-z][a-z-]*)+)/g)]
    expect(commands, name).not.toEqual([])
    for (const [, command] of commands) expect(reference).toContain(`# ${command}\n`)
    return `| \`${name}\` | ${severity}`
  })
  expect(rows.toSorted()).toEqual(expected.toSorted())
})
