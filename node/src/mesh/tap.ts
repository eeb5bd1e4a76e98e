// A hook with which a simulation intercepts incoming items before inbox.ts delivers them. A real
// node has none. The only implementation is in simulator/devices/message-faults.ts.
import type { MeshItem } from './frame-codec.ts'

export interface MeshTap {
  /**
   * Called for each item in order of arrival. The tap may call `deliver` immediately, later,
   * repeatedly or never, within the limits that the mesh and its users rely on:
   *
   * - Raft messages may be lost, delayed, reordered or duplicated.
   * - Requests may be lost, delayed or reordered, but not duplicated: the requester could be told
   *   `not-applied` for the first copy while the second one is executed.
   * - Replies may be treated like Raft messages. The requester accepts the first one that has its boot id.
   * - Messages (interest, core, leaders) must be delivered immediately and exactly once. They rely on the
   *   order of their link, and a loss would go unnoticed while the link stays up.
   */
  received(fromNode: string, item: MeshItem, deliver: (item: MeshItem) => void): void
}
