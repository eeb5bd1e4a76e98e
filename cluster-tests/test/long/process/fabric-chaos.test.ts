// Chaos runs of real nodes over real NATS servers, in which both the nodes and the servers are killed, frozen and cut
// off. The history checker judges them like runs over direct links.
import { execFileSync } from 'node:child_process'
import { rmSync, writeFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import {
  type CommandResult,
  drawProcessPlan,
  type Plan,
  quorate,
  runCommand,
  temporaryFolder,
  waitUntil,
} from 'quorate/laboratory'
import { expect, onTestFinished, test } from 'vitest'
import { natsServerCommand } from '../../../src/stock-clients/nats-server.ts'
import { needs } from '../../support/needs.ts'
import { reportText } from '../../support/report-text.ts'

const rate = 100
const timeout = 200_000
const threeSites = resolve(import.meta.dirname, '../../support/three-sites/main.ts')
/** These give the program its own network and process list, and end its children when it ends. */
const namespaceFlags = ['--net', '--pid', '--fork', '--kill-child', '--mount-proc']

test('nothing is lost, doubled or reordered over a cluster of three NATS servers', {
  ...needs('nats-server'),
  timeout,
}, async () => {
  // A fault of 4 s outlasts the pings of a NATS connection, so that the node moves to another server.
  const { folder, plan } = planned(20_000, [
    { atMs: 1_000, fault: 'isolate-peers', target: 'node:1', forMs: 1_500 },
    { atMs: 3_000, fault: 'kill-nats', target: 'node:0', forMs: 500 },
    { atMs: 5_000, fault: 'kill', target: 'node:1', forMs: 200 },
    { atMs: 8_000, fault: 'pause', target: 'node:2', forMs: 1_500 },
    { atMs: 10_000, fault: 'pause-nats', target: 'node:2', forMs: 4_000 },
    { atMs: 14_500, fault: 'isolate', target: 'leader:0', forMs: 1_500 },
    { atMs: 17_000, fault: 'kill-nats', target: 'all', forMs: 200 },
  ])
  const words = ['--plan', plan, '--rate', String(rate), '--nats-server', natsServerCommand]
  const options = { folder, environment: { TMPDIR: folder }, timeoutMs: timeout - 10_000 }
  const result = await quorate(
    ['chaos', 'run', ...words, '--report', 'run.html', '-o', 'json'],
    options,
  )
  const faults = {
    kill: 1,
    pause: 1,
    isolate: 1,
    'isolate-peers': 1,
    'kill-nats': 2,
    'pause-nats': 1,
  }
  expectClean(result, faults)
  expect(reportText(join(folder, 'run.html'))).toContain('s1 Crash killed')
  await waitUntil('no process of the run is left', () => !commandLines().includes(folder))
})

test('nothing is lost, doubled or reordered through a leaf node and a gateway, where no node accepts a connection', {
  ...needs('nats-server', 'network'),
  timeout,
}, async () => {
  // The second node is behind the leaf node, and the third is behind the gateway.
  const { folder, plan } = planned(22_000, [
    { atMs: 1_000, fault: 'isolate-peers', target: 'node:1', forMs: 1_500 },
    { atMs: 3_000, fault: 'isolate-peers', target: 'node:2', forMs: 1_500 },
    { atMs: 5_000, fault: 'kill', target: 'node:1', forMs: 200 },
    { atMs: 8_000, fault: 'pause', target: 'node:2', forMs: 1_500 },
    { atMs: 10_000, fault: 'kill-nats', target: 'node:1', forMs: 200 },
    { atMs: 12_000, fault: 'kill-nats', target: 'node:2', forMs: 200 },
    { atMs: 15_000, fault: 'pause-nats', target: 'node:0', forMs: 1_500 },
    { atMs: 17_000, fault: 'isolate', target: 'node:0', forMs: 1_500 },
    { atMs: 19_000, fault: 'kill-nats', target: 'node:0', forMs: 200 },
  ])
  const words = [...namespaceFlags, process.execPath, threeSites, plan, String(rate)]
  const environment = { PATH: `${process.env['PATH']}:/usr/sbin`, TMPDIR: folder }
  const result = await runCommand('unshare', words, { environment, timeoutMs: timeout - 10_000 })
  const faults = {
    kill: 1,
    pause: 1,
    isolate: 1,
    'isolate-peers': 2,
    'kill-nats': 3,
    'pause-nats': 1,
  }
  expectClean(result, faults)
  const threeTo = (host: string) => Array(3).fill(`ESTAB ${host}`)
  expect(JSON.parse(result.stdout).sockets).toEqual({
    n1: threeTo('10.0.1.1'),
    n2: threeTo('10.0.2.1'),
    n3: threeTo('10.0.3.1'),
  })
})

function planned(durationMs: number, steps: Plan['steps']): { folder: string; plan: string } {
  const folder = temporaryFolder('fabric-chaos')
  onTestFinished(() => rmSync(folder, { recursive: true, force: true }))
  const drawn = drawProcessPlan({ seed: 1, nodes: 3, durationMs, partitions: 3, faults: [] })
  const plan = join(folder, 'plan.json')
  writeFileSync(plan, JSON.stringify({ ...drawn, steps }))
  return { folder, plan }
}

function expectClean({ exitCode, stdout, stderr }: CommandResult, faults: object): void {
  expect(exitCode, `${stderr}\n${stdout}`).toBe(0)
  const report = JSON.parse(stdout)
  expect(report).toMatchObject({ faults, ownEnds: [], anomalies: [], violations: [] })
  expect(report.acked).toBeGreaterThan(15 * rate)
  expect(report.unknown + report.failed).toBeLessThan(report.acked / 10)
  // Two readers follow the topic, and a third reads all of it in the end.
  expect(report.read).toBeGreaterThan(2 * report.acked)
}

function commandLines(): string {
  return execFileSync('ps', ['-eo', 'args=', '-ww'], { encoding: 'utf8' })
}
