// One scripted fault for each verdict of `quorate doctor`, mixtures of two, and groups that are healthy. Run
// by doctor-run.ts.
import { writeFileSync } from 'node:fs'
import type { BacklogVerdict } from '@quorate/client'
import type { PlannedCluster } from 'quorate/laboratory'
import type { Habits, Patient } from './patient.ts'

type Cause = Exclude<BacklogVerdict, 'healthy'>

export interface DoctorFault {
  readonly verdict: Cause
  /** How the group behaves before the fault. */
  readonly habits?: Habits
  /** True if the fault affects every group in the cluster. */
  readonly isOfCluster?: true
  strike(patient: Patient, cluster: PlannedCluster): unknown
}

export interface Case {
  readonly name: string
  /** The faults, starting with the one that doctor must name. A healthy case has none. */
  readonly faults: readonly DoctorFault[]
  readonly habits: Habits
}

const burst = (rate: number): DoctorFault => ({
  verdict: 'producer-burst',
  strike: (patient) => Object.assign(patient, { rate }),
})

const slow = (ms: number): DoctorFault => ({
  verdict: 'slow-handler',
  strike: (patient) => Object.assign(patient, { taskOf: () => ({ ms }) }),
})

/** Sends a record with the key `whale` that fails or hangs, and `behind` more with that key. */
const block = (does: 'fail' | 'hang', behind: number): DoctorFault => ({
  verdict: does === 'fail' ? 'poison-message' : 'stuck-handler',
  strike: (patient) =>
    patient.send(1 + behind, (at) => ({ key: 'whale', ms: 50, ...(at === 0 && { does }) })),
})

const [poison, stuck] = [block('fail', 20), block('hang', 20)]

const computing: DoctorFault = {
  verdict: 'event-loop-blocked',
  strike: (patient) =>
    Object.assign(patient, {
      taskOf: (number: number) => (number % 100 === 0 ? { ms: 2100, does: 'compute' } : { ms: 50 }),
    }),
}

const memberLost: DoctorFault = {
  verdict: 'too-few-members',
  habits: { rate: 60 },
  strike: (patient) => patient.endMember('SIGKILL'),
}

const hotKey: DoctorFault = {
  verdict: 'hot-key',
  strike: (patient) => patient.send(1500, () => ({ key: 'whale', ms: 50 })),
}

const hotPartition: DoctorFault = {
  verdict: 'hot-partition',
  habits: { options: { orderBy: 'partition' } },
  strike: (patient) => patient.send(1500, (at) => ({ key: `i${at}`, ms: 50 }), { partition: 1 }),
}

const badImport: DoctorFault = {
  verdict: 'window-full',
  habits: { options: { retry: { attempts: 'unlimited', backoff: '10m' } } },
  strike: async (patient) => {
    await patient.send(10_000, (at) => ({ key: `i${at}`, ms: 0, does: 'fail' }), { partition: 0 })
    await patient.send(1000, (at) => ({ key: `j${at}`, ms: 5 }), { partition: 0 })
  },
}

const paused: DoctorFault = {
  verdict: 'paused',
  strike: ({ client, name }) => client.admin.pauseGroup(name),
}

const noMember: DoctorFault = {
  verdict: 'no-member',
  strike: (patient) => Promise.all([patient.endMember('SIGKILL'), patient.endMember('SIGKILL')]),
}

const held: DoctorFault = {
  verdict: 'retention-held',
  habits: { retention: '2s' },
  strike: (patient) => patient.send(1, () => ({ key: 'night', ms: 0, does: 'later' })),
}

const slowLinks: DoctorFault = {
  verdict: 'replication-slow',
  isOfCluster: true,
  strike: (_patient, cluster) => {
    for (const from of cluster.nodes)
      for (const to of cluster.others(from.id)) cluster.linkOf(from.id, to.id).delay(() => 150)
  },
}

const slowDisk: DoctorFault = {
  verdict: 'disk-slow',
  isOfCluster: true,
  strike: (_patient, cluster) => writeFileSync(`${cluster.node('n2').data}.slow`, ''),
}

const scheduled: DoctorFault = {
  verdict: 'scheduled-only',
  strike: (patient) =>
    Promise.all(
      Array.from({ length: 200 }, (_none, at) => patient.sendDelayed({ key: `i${at}`, ms: 50 })),
    ),
}

function caseOf(...faults: readonly DoctorFault[]): Case {
  return {
    name: faults.map(({ verdict }) => verdict).join('_'),
    faults,
    habits: Object.assign({}, ...faults.map(({ habits }) => habits)),
  }
}

export const singles: readonly Case[] = [
  ...[burst(200), slow(500), stuck, computing, memberLost, hotKey, hotPartition, poison],
  ...[badImport, paused, noMember, held, slowLinks, slowDisk, scheduled],
].map((fault) => caseOf(fault))

/** The second fault is real too, and explains less of the backlog. */
export const mixtures: readonly Case[] = [
  caseOf(paused, burst(200)),
  caseOf(noMember, hotKey),
  caseOf(burst(200), poison),
  caseOf(poison, hotKey),
  caseOf(stuck, hotKey),
  caseOf(slow(1000), burst(60)),
  caseOf(burst(200), slow(110)),
  caseOf(hotKey, scheduled),
  caseOf(computing, burst(100)),
  caseOf(memberLost, block('fail', 2)),
  caseOf(hotPartition, scheduled),
  caseOf(badImport, burst(60)),
  caseOf(noMember, held),
  caseOf(burst(120), slowDisk),
  caseOf(poison, slowLinks),
]

const healthyHabits: Readonly<Record<string, Habits>> = {
  steady: {},
  idle: { rate: 0 },
  busy: { rate: 65 },
  fast: { rate: 400, taskOf: () => ({ ms: 0 }) },
  uneven: { taskOf: (number) => ({ ms: number % 50 === 0 ? 3000 : 10 }) },
  flaky: { taskOf: (number) => ({ ms: 50, ...(number % 20 === 0 && { does: 'fail-once' }) }) },
  ordered: { options: { orderBy: 'partition' } },
  long: { rate: 0.3, taskOf: () => ({ ms: 8000 }) },
}

export const healthy: readonly Case[] = Object.entries(healthyHabits).map(([name, habits]) => ({
  name: `healthy-${name}`,
  faults: [],
  habits,
}))
