// The Prometheus settings, the alert rules and the dashboard of deploy/, run by a real Prometheus against a real
// cluster. To save time, the first test scrapes more often and shortens `for: 1m` and the allowed lag to one second.
// The second test runs the unchanged rules on made-up series. secure-cluster.test.ts runs the settings for a locked
// cluster.
import { spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync, statfsSync, writeFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { type Client, TerminalError, topic } from '@quorate/client'
import { disownProcess, ownProcess, runCommand, waitUntil } from 'quorate/laboratory'
import { expect, onTestFinished, test } from 'vitest'
import { freePort } from '../../../src/process/postgres-server.ts'
import { plannedCluster } from '../../process/support.ts'
import { deployFile } from '../../support/deploy-files.ts'
import { needs, prometheusProgram } from '../../support/needs.ts'
import { resizeDisk, smallDisk } from '../../support/small-disk.ts'
import { testFolder } from '../../support/small-servers.ts'

const settings = deployFile('prometheus/prometheus.yml')
const rules = deployFile('prometheus/alerts.yml')
const dashboard = deployFile('grafana/quorate.json')
const orders = topic<string>('orders')
const mebibyte = 1024 * 1024

interface Dashboard {
  readonly panels: readonly { readonly targets?: readonly { readonly expr: string }[] }[]
  readonly templating: { readonly list: readonly { type: string; query: string }[] }
}

interface Rule {
  readonly name: string
  readonly state: string
  readonly health: string
  /** The rule's `for`, in seconds. */
  readonly duration: number
  readonly alerts: readonly { readonly annotations: Readonly<Record<string, string>> }[]
}

interface RuleGroup {
  readonly lastEvaluation: string
  readonly rules: readonly Rule[]
}

/** Returns the data of a reply of Prometheus's API, or undefined if Prometheus is not ready. */
type Ask = <Data>(path: string) => Promise<Data | undefined>

function writeFiles(files: Readonly<Record<string, string>>): string {
  const folder = testFolder('prometheus')
  for (const [name, text] of Object.entries(files)) writeFileSync(join(folder, name), text)
  return folder
}

async function promtool(folder: string, ...words: string[]): Promise<void> {
  const result = await runCommand(prometheusProgram('promtool'), words, { folder })
  expect(result.exitCode, result.stdout + result.stderr).toBe(0)
}

/** Starts a Prometheus that scrapes these addresses, and resolves when it has scraped each. */
async function startPrometheus(targets: string[]): Promise<Ask> {
  const cwd = writeFiles({
    'prometheus.yml': settings
      .replaceAll('15s', '200ms')
      .replaceAll(/10\.0\.0\.(\d):8222/g, (_, machine) => targets[machine - 1]!),
    'alerts.yml': rules
      .replaceAll('for: 1m', 'for: 1s')
      .replace('lag_seconds) > 600', 'lag_seconds) > 1'),
  })
  const address = `127.0.0.1:${await freePort()}`
  const words = ['--config.file=prometheus.yml', '--storage.tsdb.path=data']
  const child = spawn(
    prometheusProgram('prometheus'),
    [...words, `--web.listen-address=${address}`],
    {
      cwd,
      stdio: 'ignore',
    },
  )
  await once(child, 'spawn')
  ownProcess(child.pid!)
  onTestFinished(async () => {
    if (child.kill('SIGKILL')) await once(child, 'exit')
    disownProcess(child.pid!)
  })
  const ask = async <Data>(path: string): Promise<Data | undefined> => {
    expect(child.exitCode, 'the exit code of Prometheus').toBeNull()
    const response = await fetch(`http://${address}/api/v1/${path}`).catch(() => undefined)
    if (response === undefined || response.status === 503) return undefined
    const { data, error } = (await response.json()) as { data: Data; error?: string }
    expect(error, decodeURIComponent(path)).toBeUndefined()
    return data
  }
  const isScraping = async (): Promise<boolean> =>
    (await query(ask, 'quorate_has_quorum')).length === targets.length
  await waitUntil('Prometheus has scraped every node', isScraping, { timeoutMs: 60_000 })
  return ask
}

async function query(ask: Ask, expression: string): Promise<unknown[]> {
  const found = await ask<{ result: unknown[] }>(`query?query=${encodeURIComponent(expression)}`)
  return found?.result ?? []
}

/**
 * Waits for a new evaluation in which exactly these alerts fire and no other is pending, and returns their
 * annotations as one text. Rules that wait for 10 minutes may be pending, because a busy test machine is slow.
 */
async function untilFiring(ask: Ask, ...names: string[]): Promise<string> {
  const sinceMs = Date.now()
  const expected = names
    .map((name) => `${name} firing`)
    .sort()
    .join()
  let active: Rule[] = []
  const shown = (): string =>
    active
      .map(({ name, state }) => `${name} ${state}`)
      .sort()
      .join()
  const matches = async (): Promise<boolean> => {
    const group = (await ask<{ groups: RuleGroup[] }>('rules'))?.groups[0]
    if (group === undefined || Date.parse(group.lastEvaluation) <= sinceMs) return false
    active = group.rules.filter(
      ({ state, health, duration }) => (state !== 'inactive' && duration < 600) || health !== 'ok',
    )
    return shown() === expected
  }
  await waitUntil(`the alerts are [${expected}]`, matches, { timeoutMs: 30_000, explain: shown })
  const alerts = active.flatMap((rule) => rule.alerts)
  return alerts.flatMap(({ annotations }) => Object.values(annotations)).join('\n')
}

/** Waits until every panel and every variable of the dashboard has data. */
async function untilDashboardIsFilled(ask: Ask): Promise<void> {
  const { panels, templating } = JSON.parse(dashboard) as Dashboard
  const ofPanels = panels.flatMap(({ targets = [] }) => targets.map(({ expr }) => expr))
  const ofVariables = templating.list
    .filter(({ type }) => type === 'query')
    .map((variable) =>
      variable.query.replace(/^label_values\((.+), (\w+)\)$/, 'count by ($2) ($1)'),
    )
  let empty = [...ofPanels, ...ofVariables].map((expression) =>
    expression
      .replaceAll('$job', 'quorate')
      .replaceAll('$topic', 'orders')
      .replaceAll('$group', 'billing')
      .replaceAll('$__rate_interval', '1m'),
  )
  expect(empty.length).toBeGreaterThan(30)
  const isFilled = async (): Promise<boolean> => {
    const results = await Promise.all(empty.map((expression) => query(ask, expression)))
    empty = empty.filter((_expression, index) => results[index]!.length === 0)
    return empty.length === 0
  }
  await waitUntil('every query has data', isFilled, {
    timeoutMs: 10_000,
    explain: () => empty.join('\n'),
  })
}

/** Checks that `promtool` accepts a node's metrics, and that they include all that deploy/ names. */
function checkMetrics(metrics: string): void {
  const lint = spawnSync(prometheusProgram('promtool'), ['check', 'metrics'], { input: metrics })
  expect(lint.status, `${lint.stdout}${lint.stderr}`).toBe(0)
  for (const name of new Set(`${rules}${dashboard}`.match(/\b(?:quorate|process)_\w+/g))) {
    expect(metrics).toContain(`# TYPE ${name.replace(/_seconds_(?:bucket|count)$/, '_seconds')} `)
  }
}

/** Lets the group `billing` handle everything that it has not settled yet. It fails on the value `poison`. */
async function consumeAll(client: Client): Promise<void> {
  const options = { group: 'billing', onError: () => {} }
  const consumer = await client.consume(orders, options, ({ value }) => {
    if (value === 'poison') throw new TerminalError('the order cannot be read')
  })
  const isDone = async (): Promise<boolean> =>
    (await client.admin.describeGroup('billing'))[0]?.lag === 0
  await waitUntil('the group has no lag', isDone, { timeoutMs: 30_000 })
  await consumer.close()
}

test(
  'each fault fires its alerts, a healthy or restarted cluster fires none, and the dashboard has data',
  needs('prometheus', 'mount'),
  async () => {
    const disk = smallDisk(2048 * mebibyte)
    const folder = testFolder('alerts')
    const dataOf = (id: string): string => join(id === 'n1' ? disk : folder, id)
    const cluster = await plannedCluster({ dataOf })
    const client = await cluster.connect()
    const producer = client.producer()
    const work = async (): Promise<void> => {
      await client.admin.createTopic('orders', { partitions: 3 })
      await producer.send(orders, 'good')
      await consumeAll(client)
    }
    const [ask] = await Promise.all([
      startPrometheus(cluster.nodes.map(({ http }) => http)),
      work(),
    ])

    await untilFiring(ask)
    const metrics = await (await fetch(`http://${cluster.node('n1').http}/metrics`)).text()
    // No scrub has run yet, so a rule that mistakes a fresh start for an overdue scrub was seen above.
    expect(metrics).toContain('\nquorate_scrub_cycle_start_seconds 0\n')
    checkMetrics(metrics)
    await untilDashboardIsFilled(ask)

    // The group has no members now, so it stalls.
    await producer.send(orders, 'poison')
    expect(await untilFiring(ask, 'QuorateGroupBehind')).toContain('`quorate doctor billing`')
    await consumeAll(client)
    expect(await untilFiring(ask, 'QuorateDeadLetters')).toContain('`quorate dlq ls billing`')
    await client.admin.deleteDeadLetters('billing', {})
    await client.close()

    const { blocks, bavail, bsize } = statfsSync(disk)
    resizeDisk(disk, (blocks - bavail) * bsize + 128 * mebibyte)
    expect(await untilFiring(ask, 'QuorateDiskFull')).toContain(cluster.node('n1').http)
    resizeDisk(disk, 2048 * mebibyte)

    await cluster.node('n3').kill()
    await untilFiring(ask, 'QuorateNodeDown', 'QuorateUnderReplicatedPartitions')
    await cluster.node('n2').kill()
    await untilFiring(ask, 'QuorateNodeDown', 'QuorateNoQuorum', 'QuorateLeaderlessPartitions')
    await cluster.node('n1').kill()
    await Promise.all(cluster.nodes.map(({ id }) => cluster.restart(id)))
    await untilFiring(ask)
  },
)

const unhandled = (instance: string, group: string, reason: string, values: string) => ({
  series: `quorate_group_unhandled_records_total{instance="${instance}",group="${group}",reason="${reason}"}`,
  values,
})
const groupsFiring = (at: string, groups: string[]) => ({
  expr: 'count by (group) (ALERTS{alertname="QuorateRecordsUnhandled"})',
  eval_time: at,
  exp_samples: groups.map((group) => ({ labels: `{group="${group}"}`, value: 1 })),
})
const series = (name: string, instance: string, values: string, labels = '') => ({
  series: `${name}{job="quorate",instance="${instance}"${labels}}`,
  values,
})
const firing = (at: string, alert: string, samples: object[]) => ({
  expr: `count by (instance) (ALERTS{alertname="${alert}",alertstate="firing"})`,
  eval_time: at,
  exp_samples: samples,
})
const on = (instance: string) => ({ labels: `{instance="${instance}"}`, value: 1 })
const allFiring = (at: string, alerts: string[]) => ({
  expr: 'group by (alertname) (ALERTS{alertstate="firing"})',
  eval_time: at,
  exp_samples: alerts.map((alert) => ({ labels: `{alertname="${alert}"}`, value: 1 })),
})

/**
 * Returns a test file for `promtool`. The default kind of check queries the series `ALERTS`, which is reliable only for
 * up to 36 hours of input. Beyond that, `promtool` compacts its storage in the background, and a compaction can drop a
 * series that is just being created (https://github.com/prometheus/prometheus/pull/16333). A longer test must use
 * `alert_rule_test`, which reads the alerts from memory, and its input series must have a sample at every step.
 */
const testFile = (
  interval: string,
  input: object[],
  expected: object[],
  kind: 'promql_expr_test' | 'alert_rule_test' = 'promql_expr_test',
): string =>
  JSON.stringify({
    rule_files: ['alerts.yml'],
    evaluation_interval: interval,
    tests: [{ interval, input_series: input, [kind]: expected }],
  })

/** An outage of 45 s, as in a restart, fires nothing. One that begins at 90 s fires a minute later. */
const outages = testFile(
  '15s',
  [
    series('up', 'n2', '1 0 0 0 1 1 0x6'),
    series('quorate_has_quorum', 'n1', '1 0 0 0 1 1 0x6'),
    series('quorate_leaderless_partitions', 'n1', '0 3 3 3 0 0 3x6'),
    series('quorate_under_replicated_partitions', 'n1', '0 1 1 1 0 0 1x6'),
  ],
  [
    ...['45s', '135s'].map((at) => allFiring(at, [])),
    allFiring('150s', [
      'QuorateNodeDown',
      'QuorateNoQuorum',
      'QuorateLeaderlessPartitions',
      'QuorateUnderReplicatedPartitions',
    ]),
  ],
)

/** Of 100 observations in each minute, `slow` take between 250 ms and 1 s. */
const latencies = (name: string, instance: string, slow: number) => [
  series(`${name}_bucket`, instance, `0+${100 - slow}x80`, ',le="0.25"'),
  series(`${name}_bucket`, instance, '0+100x80', ',le="1"'),
  series(`${name}_bucket`, instance, '0+100x80', ',le="+Inf"'),
]
const trends = testFile(
  '1m',
  [
    series('quorate_group_lag_seconds', 'n1', '0+60x11 0x69', ',group="billing"'),
    series('quorate_disk_free_bytes', 'filling', '20000-100x80'),
    series('quorate_disk_free_bytes', 'roomy', '90000-100x80'),
    series('quorate_disk_free_bytes', 'new', '_x58 9000 1000x20'),
    ...latencies('quorate_wal_fsync_duration_seconds', 'slow', 5),
    ...latencies('quorate_wal_fsync_duration_seconds', 'busy', 0),
    ...latencies('quorate_event_loop_delay_seconds', 'slow', 0),
    ...latencies('quorate_event_loop_delay_seconds', 'busy', 5),
  ],
  [
    allFiring('9m', []),
    firing('10m', 'QuorateGroupBehind', []),
    firing('11m', 'QuorateGroupBehind', [{ labels: '{}', value: 1 }]),
    firing('15m', 'QuorateSlowDisk', [on('slow')]),
    firing('15m', 'QuorateEventLoopDelayed', [on('busy')]),
    firing('75m', 'QuorateDiskFillingUp', [on('filling')]),
  ],
)

const warnings = (
  at: string,
  alert: string,
  instances: string[],
  annotations: (instance: string) => object,
) => ({
  alertname: alert,
  eval_time: at,
  exp_alerts: instances.map((instance) => ({
    exp_labels: { job: 'quorate', instance, severity: 'warning' },
    exp_annotations: annotations(instance),
  })),
})
const scrubOverdue = (at: string, instances: string[]) =>
  warnings(at, 'QuorateScrubOverdue', instances, (instance) => ({
    summary: `The files of ${instance} have not been checked for 14 days.`,
    description:
      'Damage may go unnoticed. Restart the node with a higher `quorate server start --scrub-bytes-per-second`.',
  }))
const certificateExpires = (at: string, instances: string[]) =>
  warnings(at, 'QuorateCertificateExpires', instances, (instance) => ({
    summary: `A certificate of ${instance} expires within 30 days.`,
    description:
      'Clients refuse an expired certificate. Run `quorate cluster status` to see what to renew, and ' +
      '`quorate cert issue` to renew the certificate of a node.',
  }))

/** Each series has one sample for each day. The node named `restarted` has just started on day 16. */
const days = testFile(
  '1d',
  [
    series('quorate_scrub_cycle_start_seconds', 'restarted', '0+86400x15 0'),
    series('quorate_scrub_cycle_start_seconds', 'never', '0x16'),
    series('quorate_scrub_cycle_start_seconds', 'stuck', '0 86400x15'),
    series('quorate_tls_expiry_seconds', 'old', `${45 * 86_400}x16`),
  ],
  [
    scrubOverdue('13d', []),
    scrubOverdue('16d', ['never', 'stuck']),
    certificateExpires('13d', []),
    certificateExpires('16d', ['old']),
  ],
  'alert_rule_test',
)

test(
  'the unchanged rules are valid and tell lasting faults from passing ones',
  needs('prometheus'),
  async () => {
    const folder = writeFiles({
      // Everything happens in minute 30. The partition of the group `moved` only gets a new leader.
      'unhandled.yml': testFile(
        '1m',
        [
          unhandled('n1', 'first', 'lost', '_x30 2x30'),
          unhandled('n1', 'more', 'expired', '5x29 6x30'),
          unhandled('n1', 'picky', 'filtered', '0+1x60'),
          unhandled('n1', 'moved', 'lost', '5x28 stale'),
          unhandled('n2', 'moved', 'lost', '_x31 5x30'),
        ],
        [groupsFiring('25m', []), groupsFiring('35m', ['first', 'more']), groupsFiring('45m', [])],
      ),
      'prometheus.yml': settings,
      'alerts.yml': rules,
      'outages.yml': outages,
      'trends.yml': trends,
      // n1 sees a short election. n2 is cut off, so it sees no leaders although the cluster serves.
      'minutes.yml': testFile(
        '15s',
        [
          series('quorate_has_quorum', 'n1', '0 0 1x10'),
          series('quorate_leaderless_partitions', 'n1', '6 6 0x10'),
          series('quorate_has_quorum', 'n2', '0x12'),
          series('quorate_leaderless_partitions', 'n2', '6x12'),
        ],
        [
          firing('15s', 'QuorateNoQuorum', []),
          firing('2m', 'QuorateNoQuorum', [on('n2')]),
          firing('2m', 'QuorateLeaderlessPartitions', []),
        ],
      ),
      'days.yml': days,
    })
    await promtool(folder, 'check', 'config', 'prometheus.yml')
    const files = ['minutes.yml', 'days.yml', 'unhandled.yml', 'outages.yml', 'trends.yml']
    await promtool(folder, 'test', 'rules', ...files)
  },
)

test('every alert is in the manual with its severity, and names only commands that exist', () => {
  const page = (path: string): string =>
    readFileSync(resolve(import.meta.dirname, '../../../../docs', path), 'utf8')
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
