// Reads and writes the cluster plan file, and updates it when nodes are added, replaced or removed,
// so that a data directory formatted from it matches the cluster. The file is replaced atomically
// and has mode 0600, because it holds the cluster secret. A new node is recorded before the cluster
// is asked, so that a repeated command asks for the same incarnation.

import { randomBytes } from 'node:crypto'
import { existsSync, readFileSync, realpathSync, statSync } from 'node:fs'
import {
  type ClusterPlan,
  type JoinedNode,
  newPlan,
  parsePlan,
  planNode,
} from '@quorate/node/storage/folder/plan'
import { textOf } from '@quorate/node/text/encoding'
import { type ClusterMember, QuorateError } from '@quorate/protocol'
import { UsageError } from './errors.ts'
import { jsonText } from './output.ts'
import { replaceFile } from './replace-file.ts'

export function randomPlan(nodes: Parameters<typeof newPlan>[0]): ClusterPlan {
  return newPlan(nodes, (digits) => randomBytes(digits / 2).toString('hex'))
}

const ifLost = 'if the plan is lost, write a new one with quorate cluster rebuild-plan'

/** Returns the value of `--plan`, for a command that cannot run without it. */
export function requiredPlanFile({ plan }: { readonly plan?: string }): string {
  if (plan !== undefined) return plan
  throw new UsageError(`give the cluster plan file with --plan FILE; ${ifLost}`)
}

export function readPlanFile(file: string): ClusterPlan {
  let bytes: Uint8Array
  try {
    bytes = readFileSync(file)
  } catch (cause) {
    const isMissing = (cause as NodeJS.ErrnoException).code === 'ENOENT'
    const detail = `cannot read --plan ${file}${isMissing ? `; ${ifLost}` : ''}`
    throw new QuorateError('QUORATE_INVALID_ARGUMENT', detail, { cause })
  }
  return parsePlan(textOf(bytes, `--plan ${file}`))
}

/**
 * Replaces the plan and keeps its owner. A symbolic link is followed, because the file that it names would otherwise
 * keep the old secret. A command that changes an existing plan must call this within `withPlanLock`.
 */
export function writePlanFile(file: string, plan: ClusterPlan): void {
  try {
    const path = existsSync(file) ? realpathSync(file) : file
    const owner = statSync(path, { throwIfNoEntry: false })
    replaceFile(path, jsonText(plan), { mode: 0o600, ...(owner && { owner }) })
  } catch (cause) {
    throw new QuorateError('QUORATE_INVALID_ARGUMENT', `cannot write --plan ${file}`, { cause })
  }
}

/**
 * Returns the plan entry for a node that is about to be added or replaced. It keeps the incarnation of an
 * unfinished earlier attempt, and otherwise uses `fresh`.
 */
export function pendingNode(
  plan: ClusterPlan,
  id: string,
  address: string,
  fresh: string,
): JoinedNode {
  const known = planNode(plan, id)
  const isAgain = known !== undefined && 'sinceIndex' in known && known.sinceIndex === 0
  const incarnation = isAgain ? known.incarnation : fresh
  return { id, incarnation, address, metadataReplicaId: 0, sinceIndex: 0 }
}

export function withPending(plan: ClusterPlan, node: JoinedNode): ClusterPlan {
  const { joined = [], left = [], ...rest } = plan
  const others = joined.filter(({ id }) => id !== node.id)
  return { ...rest, joined: [...others, node], ...leftOf(left.filter((id) => id !== node.id)) }
}

/** Updates the plan with the members that the cluster has reported. */
export function withMembers(plan: ClusterPlan, members: readonly ClusterMember[]): ClusterPlan {
  const { joined: _joined, left: _left, ...rest } = plan
  const known = new Set(members.map(({ id }) => id))
  const left = plan.nodes.map(({ id }) => id).filter((id) => !known.has(id))
  return { ...rest, joined: members.filter(({ sinceIndex }) => sinceIndex > 0), ...leftOf(left) }
}

export function withoutNode(plan: ClusterPlan, id: string): ClusterPlan {
  const { joined = [], left = [], ...rest } = plan
  const others = joined.filter((node) => node.id !== id)
  return { ...rest, joined: others, ...leftOf([...new Set([...left, id])].sort()) }
}

function leftOf(left: readonly string[]): Pick<ClusterPlan, 'left'> {
  return left.length === 0 ? {} : { left }
}
