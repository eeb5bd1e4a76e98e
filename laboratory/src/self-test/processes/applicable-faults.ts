// Lists the faults that can be applied to real processes, the reasons why the others cannot, and
// the words by which users select faults.
import { type FaultName, faultNames } from '../../simulator/plan/fault-table.ts'
import { type FileFault, fileFaultNames } from './file-faults.ts'
import { type LinkFault, linkFaultNames } from './link-faults.ts'

export type ProcessFault =
  LinkFault | FileFault | ServerFault | 'kill' | 'stop' | 'pause' | 'full-disk'

/** A fault of the NATS server that the target uses. */
export type ServerFault = 'kill-nats' | 'pause-nats'

/** Maps each kind of fault that a user can select to the faults that are generated for it. */
export const faultWords = {
  kill: ['kill', 'stop'],
  pause: ['pause'],
  partition: ['isolate', 'isolate-peers', 'mute', 'deafen', 'cut', 'cut-forward'],
  link: ['delay', 'reset'],
  'disk-full': ['full-disk'],
  damage: fileFaultNames,
} as const satisfies Readonly<Record<string, readonly ProcessFault[]>>

export type FaultWord = keyof typeof faultWords

/** Replaces `faultWords` on a fabric, where half of the kills, pauses and partitions apply to NATS servers. */
export const fabricFaultWords: Readonly<Record<FaultWord, readonly ProcessFault[]>> = {
  ...faultWords,
  kill: ['kill', 'stop', 'kill-nats', 'kill-nats'],
  pause: ['pause', 'pause-nats'],
  partition: ['isolate', 'isolate', 'isolate-peers', 'cut'],
}

const applicable: ReadonlySet<FaultName> = new Set<FaultName>([
  ...linkFaultNames,
  ...fileFaultNames,
  'kill',
  'stop',
  'pause',
  'full-disk',
  'kill-nats',
  'pause-nats',
])

export function isProcessFault(fault: FaultName): fault is ProcessFault {
  return applicable.has(fault)
}

export function isServerFault(fault: FaultName): fault is ServerFault {
  return fault === 'kill-nats' || fault === 'pause-nats'
}

const reasons: readonly (readonly [RegExp, string])[] = [
  [/^power/, 'the power of this machine cannot be cut; npm run chaos -- storage simulates that'],
  [/^transfer/, 'no command transfers the leaderships of a node; only the stop fault does so'],
  [/-transactions$|^delete-topic$/, 'only simulated runs have transactions'],
  [
    /-(member|group|settlements|topic)$/,
    'only simulated runs have consumer groups and alter their topic',
  ],
  [
    /^(deploy|degrade)$|-(records|parked)$/,
    'only simulated runs combine the features of consumer groups',
  ],
  [/^jump-clock$/, 'all nodes share the clock of this machine'],
  [
    /^(add|remove|replace|move|rebalance)/,
    'membership changes are tested by npm run chaos -- membership',
  ],
]

/** Returns the reason why the fault cannot be applied to real processes. */
export function whyNot(fault: FaultName): string {
  return reasons.find(([name]) => name.test(fault))?.[1] ?? 'this fault needs a simulated cluster'
}

export const inapplicableFaults: readonly FaultName[] = faultNames.filter(
  (fault) => !isProcessFault(fault),
)
