// Builds the metadata state before the first entry (term 0, index 0) from the cluster plan. All initial
// voters derive the same bytes, so handshakes can check incarnations before the first election. Every other
// metadata state descends from this one.

import { required } from '../observe/invariants.ts'
import { metadataReplicaId } from '../storage/folder/plan.ts'
import { MetadataMachine } from './machine.ts'
import { firstProducerId, firstReplicaId, MetadataState } from './state.ts'

/** The part of a cluster plan that is needed here. It excludes the secret and nodes that joined later. */
export interface PlanNodes {
  /** The feature level at which the cluster starts. */
  readonly formatVersion: number
  readonly clusterId: string
  readonly locked?: true
  readonly nodes: readonly {
    readonly id: string
    readonly incarnation: string
    readonly address: string
    readonly voter: boolean
    readonly zone?: string
  }[]
}

/**
 * Builds the first metadata state from a cluster plan. The plan's voters get the metadata replica ids 1, 2, 3 and
 * so on, and its other nodes get the following ids.
 */
export function initialMetadata(plan: PlanNodes): MetadataMachine {
  const place = ({ id }: { readonly id: string }) => ({
    nodeId: id,
    replicaId: required(
      metadataReplicaId(plan.nodes, id),
      'each node of the plan has a replica id',
    ),
  })
  const isVoter = ({ voter }: { readonly voter: boolean }) => voter
  return new MetadataMachine(
    new MetadataState({
      clusterId: plan.clusterId,
      metadataPlaces: {
        voters: plan.nodes.filter(isVoter).map(place),
        learners: plan.nodes.filter((node) => !isVoter(node)).map(place),
        removing: [],
      },
      nodes: plan.nodes.map(({ id, incarnation, address, zone }) => ({
        nodeId: id,
        incarnation,
        address,
        httpAddress: '',
        leaving: false,
        sinceIndex: 0,
        ...(zone !== undefined && { zone }),
      })),
      topics: [],
      tombstones: [],
      replicaTombstones: [],
      requests: [],
      nextReplicaId: firstReplicaId,
      nextProducerId: firstProducerId,
      rebalancing: false,
      level: plan.formatVersion,
      access: { index: 0, locked: plan.locked === true, users: [] },
    }),
  )
}
