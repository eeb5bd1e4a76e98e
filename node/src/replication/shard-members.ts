// Tracks a shard's Raft configuration for raft-host.ts. It stores the committed configuration, learns from
// configuration entries which node each member is on, and builds new configuration entries. The Raft core decides which
// changes are legal.
import type { Configuration, RaftEffect } from '@quorate/raft'
import { required } from '../observe/invariants.ts'
import type { LogEntry } from '../storage/log/log-entry.ts'
import type { ShardLog } from '../storage/storage.ts'
import type { EntryRun } from './entry-run.ts'
import type { ShardNodes } from './shard-nodes.ts'

type Changed = Extract<RaftEffect<LogEntry>, { type: 'configuration' }>

export class ShardMembers {
  readonly #log: ShardLog
  readonly #nodes: ShardNodes
  #committed: Configuration

  constructor(log: ShardLog, nodes: ShardNodes, committed: Configuration) {
    this.#log = log
    this.#nodes = nodes
    this.#committed = committed
    for (const entry of log.entriesFrom(log.base.index + 1)) nodes.learnFrom(entry)
  }

  /** The newest configuration that is known to be committed. */
  get committed(): Configuration {
    return this.#committed
  }

  changed({ configuration, committed }: Changed): void {
    if (committed) this.#committed = configuration
  }

  /** Learns the members' nodes from the configuration entry at `index`, if that entry is in memory. */
  learn(index: number): void {
    if (index <= this.#log.base.index || index > this.#log.lastIndex) return
    const [entry] = this.#log.entriesFrom(index)
    this.#nodes.learnFrom(required(entry, 'the entries after the base are in memory'))
  }

  draft(run: EntryRun, configuration: Configuration): LogEntry {
    return run.addConfiguration(configuration, (replica) => this.#nodes.nodeOf(replica))
  }
}
