// Runs one part of the soak test, which lasts until the test's time is up or it is interrupted. A part starts the
// cluster, and runs the load and the faults. Then it lets the cluster recover and the readers catch up, and audits the cluster.
import { mkdirSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import {
  equalReplicas,
  mustBeComplete,
} from '@quorate/laboratory/self-test/processes/cluster-checks'
import { untilCleanedUp } from '@quorate/laboratory/self-test/processes/soak-leftovers'
import { commitOfSources } from '@quorate/laboratory/self-test/runs/slice'
import { waitUntil } from 'quorate/laboratory'
import {
  connectWith,
  type SoakContext,
  setUp,
  startNativeReaders,
  startPrograms,
} from './clients.ts'
import { recoveryTimeoutMs, SoakCluster } from './cluster.ts'
import { injectFaults } from './faults.ts'
import { SoakIssuer } from './issuer.ts'
import type { SoakLedger } from './ledger.ts'
import { createNetwork, roundTripMs } from './network.ts'
import { deliveryMsMax, missingDeliveries } from './record-checks.ts'
import { audit, newestPointMs, restoreRegularly } from './restores.ts'
import { takeSamples } from './sampler.ts'
import { SoakSenders, timerDelayMsMax } from './senders.ts'
import { minuteMs, nodeIds, topicsOf } from './shape.ts'

export const logsOf = (folder: string, part: number): string => join(folder, `logs-${part}`)

export async function runPart(folder: string, ledger: SoakLedger, signal: AbortSignal) {
  const part = ledger.number('SELECT count(*) + 1 FROM parts')
  const logs = logsOf(folder, part)
  mkdirSync(logs, { recursive: true })
  await createNetwork()
  const delayMs = await roundTripMs()
  using issuer = await SoakIssuer.start(join(folder, 'issuer'))
  const cluster = new SoakCluster(folder, logs, ledger, issuer.nodeArguments)
  try {
    await cluster.startAll()
    const context = { cluster, issuer, ledger, logs, owner: await cluster.connect() }
    await setUp(context)
    await untilHealthy(context)
    const row = [part, commitOfSources(), delayMs, Date.now(), Date.now()]
    ledger.run('INSERT INTO parts VALUES (?, ?, ?, ?, ?)', ...row)
    await runLoad(context, part, signal)
    await inspect(context)
  } finally {
    await cluster.stopNodes()
  }
}

async function runLoad(context: SoakContext, part: number, interrupted: AbortSignal) {
  const { ledger, issuer } = context
  const leftMs = 1_000 + Math.max(0, ledger.shape.minutes * minuteMs - ledger.runMs)
  const signal = AbortSignal.any([interrupted, AbortSignal.timeout(leftMs)])
  const native = await connectWith(context, { tokenFile: issuer.tokenFileOf('native') })
  const bulk = await connectWith(context, { tokenFile: issuer.tokenFileOf('bulk') })
  await startNativeReaders(context, native)
  const programs = startPrograms(context)
  const senders = await SoakSenders.start(context, programs, native, bulk)
  await Promise.all([
    takeSamples(context, part, signal),
    injectFaults(context, programs, signal),
    restoreRegularly(context, signal),
  ])
  await untilHealthy(context).catch(reportTo(ledger))
  await senders.finish()
  // A timer whose outcome is unknown may still be pending, and it too must reach all readers or none.
  const lastDueMs = ledger.number(`SELECT max(due_ms) FROM records WHERE fate <> 'never'`)
  await pause(Math.min(Math.max(0, lastDueMs - Date.now()), 2 * timerDelayMsMax))
  const recentId = ledger.number('SELECT max(id) - 100000 FROM records')
  const haveCaughtUp = () => missingDeliveries(ledger, recentId).length === 0
  const patience = { timeoutMs: deliveryMsMax, everyMs: 1_000 }
  await waitUntil('the readers have caught up', haveCaughtUp, patience).catch(reportTo(ledger))
  // A command that is still taking its first backup has no last point to store.
  if ((await programs.backup.stop()) !== 0 && (await newestPointMs(context.cluster.folder)) > 0)
    ledger.note('problem', 'the continuous backup has not stored a last point')
  await Promise.all(programs.all.map((program) => program.stop()))
  await Promise.all([native.close(), bulk.close()])
}

/** Checks the cluster once nothing writes to it any more. */
async function inspect({ cluster, ledger, owner }: SoakContext): Promise<void> {
  for (const { name } of topicsOf(ledger.shape))
    await equalReplicas(cluster, owner, name, nodeIds.length).catch(reportTo(ledger))
  await audit(cluster.folder).catch(reportTo(ledger))
  await untilCleanedUp(cluster, owner, cluster.credentials).catch(reportTo(ledger))
}

async function untilHealthy({ cluster, ledger, owner }: SoakContext): Promise<void> {
  const names = topicsOf(ledger.shape).map(({ name }) => name)
  const isHealthy = () => mustBeComplete(cluster, owner, names).then(() => true)
  const patience = { timeoutMs: recoveryTimeoutMs, everyMs: 2_000 }
  await cluster.waitUntil('the cluster is healthy', isHealthy, patience)
}

function reportTo(ledger: SoakLedger): (error: unknown) => void {
  return (error) => ledger.note('problem', String(error))
}
