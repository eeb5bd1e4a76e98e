// Carries out the faults of the simulated NATS. faults.ts chooses the targets and ends the faults, and the network's
// `healAll` ends those that remain.

import { type Struck, strikeEach } from '../../simulator/cluster/struck.ts'
import type { Hit } from '../../simulator/cluster/targets.ts'
import type { NatsFaultKind, SimulatedNats } from '../../simulator/devices/simulated-nats.ts'
import type { FaultName } from '../../simulator/plan/fault-table.ts'
import type { Step } from '../../simulator/plan/plan.ts'

const natsFaults = {
  'lose-in-nats': 'lost',
  'repeat-in-nats': 'repeated',
  'reorder-in-nats': 'reordered',
  'mask-no-responders': 'masked',
  'delay-interest': 'late-interest',
} as const satisfies Readonly<Partial<Record<FaultName, NatsFaultKind>>>

type FabricStep = Step & { readonly fault: 'kill-nats' | 'pause-nats' | keyof typeof natsFaults }

export function isFabricStrike(step: Step): step is FabricStep {
  const { fault } = step
  return fault === 'kill-nats' || fault === 'pause-nats' || Object.hasOwn(natsFaults, fault)
}

/** Injects the fault. Returns undefined if nothing changed. */
export function strikeFabric(nats: SimulatedNats, step: FabricStep, hit: Hit): Struck | undefined {
  const { fault, target, detail } = step
  if (fault === 'kill-nats' || fault === 'pause-nats') {
    const servers = new Set(hit.nodes.flatMap((node) => nats.serversOf(node)))
    return strikeEach(
      [...servers],
      (server) => (fault === 'kill-nats' ? nats.stopServer(server) : nats.pauseServer(server)),
      (server) => nats.startServer(server),
    )
  }
  const active = nats.begin({
    kind: natsFaults[fault],
    perMille: Number(detail ?? 1000),
    concerns: (from, to) => target === 'all' || concerns(hit, from, to),
  })
  return { undo: () => active.end(), met: () => active.hits > 0 }
}

function concerns({ nodes, client, pair }: Hit, from: string, to: string): boolean {
  if (pair !== undefined) return from === pair[0] && to === pair[1]
  return [from, to].some((host) => host === client || nodes.includes(host))
}
