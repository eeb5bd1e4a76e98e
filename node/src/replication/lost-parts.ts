// Restores what a replica has lost by fetching it from its peers: log entries (repair-driver.ts) and the
// state at the log start (state-fetch.ts). This file connects both to the replica's mailbox, peers and Raft
// host. It does not decide what a damaged replica may do in the meantime.

import type { ReplicaId } from '@quorate/raft'
import type { Peers } from '../api/peers.ts'
import type { LogFields } from '../observe/log.ts'
import type { ShardKey } from '../storage/log/log-entry.ts'
import type { RecoveredShard, Storage } from '../storage/storage.ts'
import type { RaftHost } from './raft-host.ts'
import { decodeFound } from './repair-codec.ts'
import { peerNodes, RepairDriver } from './repair-driver.ts'
import { entriesMethod, fetchOver, stateMethod } from './repair-methods.ts'
import type { ShardNodes } from './shard-nodes.ts'
import { decodeStatePiece } from './state-codec.ts'
import { StateFetch, type StateFetchOptions } from './state-fetch.ts'
import type { StateSink } from './state-intake.ts'

export interface LostPartsOptions {
  readonly key: ShardKey
  readonly recovered: RecoveredShard
  readonly nodes: ShardNodes
  readonly storage: Storage
  readonly rpc: Pick<Peers, 'call'>
  stateSink(): StateSink
  /** Called when a peer reports that retention has deleted the log up to and including this index. */
  retired(throughIndex: number): void
  /** Runs the callback inside the replica's actor, unless the replica has stopped or restarted by then. */
  inTurn(run: () => void): void
  /** Like `inTurn`, but after a delay. A later call with the same name replaces an earlier one. */
  runAfter(name: string, delayMs: number, run: () => void): void
  event(name: string, fields: LogFields): void
}

export class LostParts {
  readonly #options: LostPartsOptions
  #host: RaftHost | undefined
  #entries: RepairDriver | undefined
  #state: StateFetch | undefined

  constructor(options: LostPartsOptions) {
    this.#options = options
  }

  /**
   * Fetches the state machine's state at the log start from a peer, because no entry can be applied without it.
   * Calls `fetched` once the state is saved.
   */
  awaitState(fetched: () => void): void {
    const { recovered, event } = this.#options
    const { start, durableIndex } = recovered.log
    event('replica.state-lost', { index: start.index })
    const range = { fromIndex: start.index, lastIndex: durableIndex }
    this.#state = this.#stateFetch(() => range, fetched)
    this.#state.tick()
  }

  /** Enables repairs once the replica is running. They cover damage that is found at startup or at any later time. */
  begin(host: RaftHost): void {
    this.#host = host
    this.tick()
  }

  /** Checks for new damage and starts repairing it. */
  tick(): void {
    const host = this.#host
    // Few replicas are ever damaged, so the others do not spend memory on the means of repair.
    if (host !== undefined && this.#entries === undefined && host.log.holes().length > 0) {
      const missing = () => {
        const lost = host.log.holes().find(({ where }) => where === 'checkpoint')
        return lost && { fromIndex: lost.firstIndex, lastIndex: lost.lastIndex }
      }
      this.#entries = this.#repairDriver(host)
      this.#state = this.#stateFetch(missing, () => host.holesChanged())
    }
    this.#entries?.tick()
    this.#state?.tick()
  }

  #peers(): readonly string[] {
    const { recovered, nodes } = this.#options
    const configuration = this.#host?.inspect().configuration ?? recovered.configuration
    const nodeOf = (replica: ReplicaId) => nodes.nodeOf(replica)
    const members = peerNodes(configuration, recovered.replicaId, nodeOf)
    if (members.length > 0) return members
    // A new replica that has lost the configuration entry that added it does not know the shard's members, so it asks
    // every replica that it knows of.
    return peerNodes({ voters: nodes.all() }, recovered.replicaId, nodeOf)
  }

  #repairDriver(host: RaftHost): RepairDriver {
    const { key, storage, rpc, retired, inTurn, runAfter, event } = this.#options
    const driver: RepairDriver = new RepairDriver({
      key,
      log: host.log,
      storage,
      fetch: fetchOver(rpc, entriesMethod, decodeFound),
      peers: () => this.#peers(),
      inTurn,
      tickAfter: (delayMs) => runAfter('repair', delayMs, () => driver.waited()),
      repaired: (entries) => host.repaired(entries),
      retired,
      event,
    })
    return driver
  }

  #stateFetch(missing: StateFetchOptions['missing'], fetched: () => void): StateFetch {
    const { key, recovered, storage, rpc, stateSink, inTurn, runAfter, event } = this.#options
    return new StateFetch({
      key,
      log: recovered.log,
      storage,
      fetch: fetchOver(rpc, stateMethod, decodeStatePiece),
      missing,
      peers: () => this.#peers(),
      stateSink,
      inTurn,
      runAfter: (delayMs, run) => runAfter('state', delayMs, run),
      fetched,
      event,
    })
  }
}
