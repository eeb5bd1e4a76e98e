// Tracks the nodes that an operator has given up because their disks are permanently lost. Giving up applies to a
// node's current incarnation: the mesh refuses it from then on, even after a restart, and shards stop waiting for its
// replicas. A replacement node has a new incarnation and is not affected. handlers/cluster/give-up.ts calls this
// class, and storage/folder/given-up-file.ts stores the list.

import { QuorateError } from '@quorate/protocol'
import type { Mesh } from '../mesh/mesh.ts'
import type { LogFields } from '../observe/log.ts'
import type { GivenUpNode } from '../storage/folder/given-up-file.ts'
import type { NodeMembers } from './node-members.ts'

export interface GivingUp {
  readonly self: string
  /** The nodes that an operator declared permanently lost before this process started. */
  readonly found: readonly GivenUpNode[]
  readonly members: Pick<NodeMembers, 'get'>
  mesh(): Pick<Mesh, 'removePeer' | 'isLinked'>
  save(nodes: readonly GivenUpNode[], done: (error: Error | undefined) => void): void
  event(name: string, fields: LogFields): void
}

export class GivenUpNodes {
  readonly #dependencies: GivingUp
  #nodes: readonly GivenUpNode[]
  /** True while the list of given-up nodes is being written to disk. */
  #saving = false

  constructor(dependencies: GivingUp) {
    this.#dependencies = dependencies
    this.#nodes = dependencies.found
  }

  /** Returns true if an operator has declared the node's current incarnation permanently lost. */
  has(nodeId: string): boolean {
    const incarnation = this.#dependencies.members.get(nodeId)?.incarnation
    return incarnation !== undefined && this.includes({ nodeId, incarnation })
  }

  /** Returns the reason why the node cannot be given up now, or undefined if it can. */
  problem({ nodeId, incarnation }: GivenUpNode): QuorateError | undefined {
    const { self, members, mesh } = this.#dependencies
    if (nodeId === self) {
      return new QuorateError('QUORATE_NODE_ALIVE', `${nodeId} received this request itself`)
    }
    const registered = members.get(nodeId)?.incarnation
    if (registered === undefined) return new QuorateError('QUORATE_UNKNOWN_NODE', nodeId)
    if (registered !== incarnation) {
      const detail = `${self} knows ${nodeId} as incarnation ${registered}, not ${incarnation}`
      return new QuorateError('QUORATE_WRONG_NODE', detail)
    }
    if (!mesh().isLinked(nodeId)) return undefined
    return new QuorateError('QUORATE_NODE_ALIVE', `${self} is connected to ${nodeId}`)
  }

  /**
   * Gives up a node, and calls `done` once that is on disk, or with an error if it is refused or fails. The call is
   * idempotent.
   */
  giveUp(node: GivenUpNode, done: (error: QuorateError | undefined) => void): void {
    const problem = this.problem(node)
    if (problem !== undefined || this.includes(node)) {
      done(problem)
      return
    }
    if (this.#saving) {
      done(new QuorateError('QUORATE_OVERLOADED', 'another node is being given up; try again'))
      return
    }
    this.#saving = true
    const nodes = [...this.#nodes, node]
    this.#dependencies.save(nodes, (error) => {
      this.#saving = false
      if (error !== undefined) {
        done(new QuorateError('QUORATE_STORAGE_FAILED', error.message))
        return
      }
      this.#nodes = nodes
      const { nodeId: peer, incarnation } = node
      this.#dependencies.mesh().removePeer(peer)
      this.#dependencies.event('node.given-up', { peer, incarnation })
      done(undefined)
    })
  }

  /** Returns true if this incarnation has been given up, even if the node has a newer one now. */
  includes({ nodeId, incarnation }: GivenUpNode): boolean {
    return this.#nodes.some((each) => each.nodeId === nodeId && each.incarnation === incarnation)
  }
}
