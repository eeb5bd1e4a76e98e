// Encodes and decodes the payload of a configuration entry, which lists the voters, the outgoing
// voters during a change, and the learners. Each has its node id, so that a replica can find its
// peers from its own log. It is JSON, because such entries are rare and `storage dump` shows them.
// entry-run.ts creates them, and the raft package decides which changes are allowed.

import { type Chunks, chunksOf, joinChunks } from '@quorate/protocol'
import { Mismatch, readJson, s, type ValueOf } from '@quorate/protocol/private'
import type { Configuration, ReplicaId } from '@quorate/raft'
import { nodeIdSchema } from '../../text/node-id.ts'

export type NodeOf = (replica: ReplicaId) => string | undefined

export interface DecodedConfiguration {
  readonly configuration: Configuration
  readonly nodes: ReadonlyMap<ReplicaId, string>
}

const memberSchema = s.strict({ replicaId: s.positive, nodeId: nodeIdSchema })
type Member = ValueOf<typeof memberSchema>
const payloadSchema = s.strict({
  voters: s.nonEmpty(memberSchema),
  outgoing: s.list(memberSchema),
  learners: s.list(memberSchema),
})

const encoder = new TextEncoder()
const decoder = new TextDecoder()

/** Returns the members of a configuration whose nodes are not known. */
export function membersWithoutNode(
  { voters, outgoing = [], learners = [] }: Configuration,
  nodeOf: NodeOf,
): ReplicaId[] {
  const members = new Set([...voters, ...outgoing, ...learners])
  return [...members].filter((replica) => nodeOf(replica) === undefined)
}

/**
 * Encodes the payload of a configuration entry. Throws a plain Error if a replica's node is
 * unknown, because peers could then not reach that replica.
 */
export function encodeConfiguration(configuration: Configuration, nodeOf: NodeOf): Chunks {
  const { voters, outgoing = [], learners = [] } = configuration
  const members = (replicas: readonly ReplicaId[]): Member[] =>
    replicas.map((replicaId) => {
      const nodeId = nodeOf(replicaId)
      if (nodeId === undefined) throw new Error(`node of replica ${replicaId} is not known`)
      return { replicaId, nodeId }
    })
  const fields = {
    voters: members(voters),
    outgoing: members(outgoing),
    learners: members(learners),
  }
  return chunksOf(encoder.encode(JSON.stringify(fields)))
}

/** Returns undefined if the payload is not a valid configuration in this version's format. */
export function decodeConfiguration(payload: Chunks): DecodedConfiguration | undefined {
  const fields = readJson(payloadSchema, decoder.decode(joinChunks(payload)))
  if (fields instanceof Mismatch) return undefined
  const nodes = new Map<ReplicaId, string>()
  const voters = replicasOf(fields.voters, nodes)
  const outgoing = replicasOf(fields.outgoing, nodes)
  const learners = replicasOf(fields.learners, nodes)
  if (voters === undefined || outgoing === undefined || learners === undefined) return undefined
  return { configuration: configurationOf(voters, outgoing, learners), nodes }
}

/** Builds a configuration, omitting `outgoing` and `learners` if they are empty. */
export function configurationOf(
  voters: readonly ReplicaId[],
  outgoing: readonly ReplicaId[],
  learners: readonly ReplicaId[],
): Configuration {
  return {
    voters,
    ...(outgoing.length === 0 ? {} : { outgoing }),
    ...(learners.length === 0 ? {} : { learners }),
  }
}

/**
 * Records each replica's node in `nodes`, and returns the replica ids.
 * Returns undefined if the list repeats a replica or contradicts `nodes`.
 */
function replicasOf(
  members: readonly Member[],
  nodes: Map<ReplicaId, string>,
): ReplicaId[] | undefined {
  const replicas: ReplicaId[] = []
  for (const { replicaId, nodeId } of members) {
    if (replicas.includes(replicaId)) return undefined
    if ((nodes.get(replicaId) ?? nodeId) !== nodeId) return undefined
    nodes.set(replicaId, nodeId)
    replicas.push(replicaId)
  }
  return replicas
}
