// The names of all probes in a simulated cluster. A `reached` probe counts a rarely taken branch of a node or
// client. A `provoke` probe, also called a site, lets the simulation force an unusual but legal decision. A
// fault plan's `provoke` field says which sites are enabled: none (the default), the listed ones, or with
// `drawn` a random selection that depends on the seed.
import { keyedRandom } from '@quorate/actors'
import { clientProbes } from '@quorate/client/testing'
import { nodeProbes } from '@quorate/node/observe/probes'

const reached = { ...nodeProbes.reached, ...clientProbes.reached }
const provoke = { ...nodeProbes.provoke, ...clientProbes.provoke }

/** The description of each probe, by name. */
export const probeTable = { reached, provoke } as const

export type ProvokeSite = keyof typeof provoke
export type ProbeName = keyof typeof reached | ProvokeSite

export const provokeSites = Object.keys(provoke).sort() as readonly ProvokeSite[]
export const probeNames = [...Object.keys(reached).sort(), ...provokeSites] as readonly ProbeName[]

/** The points in the code at which a fault plan forces rare choices. With `drawn`, the seed selects them. */
export type Provoked = 'none' | 'drawn' | readonly ProvokeSite[]

/**
 * The provoke sites (points where a rare choice can be forced) that runs seldom reach. To compensate, they
 * are enabled for more seeds and force their choice more often.
 */
const seldomAsked: ReadonlySet<string> = new Set<ProvokeSite>([
  'membership.hand-over-left-out',
  'raft.snapshot-chunk-small',
  'replica.idle-early',
  'replica.snapshot-instead',
  'storage.append-small',
])

/**
 * Returns the odds n of a provoke site, which is a point in the code where the simulation can force a rare
 * choice. An enabled site forces the choice one time in n. With `provoke: 'drawn'`, the site is also enabled
 * for only one seed in n.
 */
export function provokeOneIn(site: string): number {
  return seldomAsked.has(site) ? 2 : 4
}

export function isProvoked(value: unknown): value is Provoked {
  if (value === 'none' || value === 'drawn') return true
  return Array.isArray(value) && value.every((site) => Object.hasOwn(provoke, String(site)))
}

/** Returns the points in the code at which the fault plan forces rare choices. */
export function sitesOf(plan: {
  readonly seed: number
  readonly provoke?: Provoked
}): readonly ProvokeSite[] {
  const { provoke: chosen = 'none' } = plan
  if (chosen === 'none') return []
  if (chosen !== 'drawn') return chosen
  const random = keyedRandom(String(plan.seed))
  return provokeSites.filter((site) => random.integer(`probe/${site}/on`, provokeOneIn(site)) === 0)
}
