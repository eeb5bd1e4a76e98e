// The Prometheus settings, the alert rules and the dashboard of deploy/, run by a real Prometheus against a real
// cluster. To save time, the test scrapes more often and shortens `for: 1m` and the allowed lag to one second.
// ../alert-rules.test.ts runs the unchanged rules on made-up series. secure-cluster.test.ts runs the settings for a
// locked cluster.
import { spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { statfsSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { type Client, TerminalError, topic } from '@quorate/client'
import { callOperation } from '@quorate/protocol/private'
import { disownProcess, ownProcess, waitUntil } from 'quorate/laboratory'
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
    await callOperation(client.admin, { verb: 'backup-done', body: { timeMs: Date.now() } })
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
    const ofFullDisk = await untilFiring(ask, 'QuorateDiskFull', 'QuorateLimitFillingUp')
    expect(ofFullDisk).toContain(cluster.node('n1').http)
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
