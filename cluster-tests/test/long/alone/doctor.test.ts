// Checks that doctor finds each cause of a backlog, and that its commands work as printed. This test runs alone,
// because it needs both cores for up to 18 processes, and a printed command times out after 10 seconds.
import type { Client, Diagnosis } from '@quorate/client'
import { type PlannedCluster, waitUntil } from 'quorate/laboratory'
import { expect, test } from 'vitest'
import { shell, slowDiskArguments } from '../../../src/doctor/doctor-run.ts'
import { singles } from '../../../src/doctor/faults.ts'
import { Patient } from '../../../src/doctor/patient.ts'
import { untilSettled } from '../../../src/process/workers.ts'
import { plannedCluster } from '../../process/support.ts'

const patience = { timeoutMs: 60_000, everyMs: 500 }

async function struck(cluster: PlannedCluster, client: Client, verdict: string) {
  const { faults, habits } = singles.find(({ name }) => name === verdict)!
  await using patient = new Patient(verdict, client, cluster.servers, habits)
  await patient.admit()
  patient.startLoad()
  await faults[0]!.strike(patient, cluster)
  const findingOf = ([found]: readonly Diagnosis[]) =>
    [found!, ...found!.also].find((each) => each.verdict === verdict)
  const look = async () => findingOf(await client.admin.diagnose(verdict))
  const { remediable } = await waitUntil(`doctor finds ${verdict}`, look, patience)
  if (!remediable) return
  const told = await shell(`quorate doctor ${verdict} -o json --server ${cluster.servers[0]}`)
  for (const line of findingOf(JSON.parse(told))!.commands) await shell(line)
  patient.rate = 0
  await untilSettled(client, verdict, patience.timeoutMs)
}

test('the commands that doctor prints remove the backlog; slow disks and links are found', async () => {
  const cluster = await plannedCluster({ proxies: true, runtimeArguments: slowDiskArguments })
  const client = await cluster.connect()
  const remediable = ['paused', 'poison-message', 'hot-key', 'hot-partition', 'retention-held']
  await Promise.all(remediable.map((verdict) => struck(cluster, client, verdict)))
  expect(await client.admin.listParked('hot-key', { limit: 1 })).toMatchObject([{ key: 'whale' }])
  for (const verdict of ['replication-slow', 'disk-slow']) await struck(cluster, client, verdict)
})
