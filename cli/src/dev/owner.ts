// Says how `dev` logs in to its own cluster. It logs in as the owner, which works whether or not the cluster is locked.
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import type { TargetOptions } from '../common/target.ts'
import type { DevNode } from './processes.ts'

/** Returns the options with which to connect to `nodes`, of which at least one must have usable data. */
export function ownerTarget(folder: string, nodes: readonly DevNode[]): TargetOptions {
  const server = nodes.map(({ address }) => address).join(',')
  const overFabric = nodes[0]!.fabric
  const plan = join(folder, 'plan.json')
  if (existsSync(plan)) return { server, overFabric, plan }
  return { server, overFabric, data: nodes.find(({ problem }) => problem === undefined)!.data }
}
