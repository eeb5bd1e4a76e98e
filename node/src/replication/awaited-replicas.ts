// Reports which peers a damaged replica is waiting for. The shard may need their answers to elect a leader, or to
// decide whether unreadable log entries were committed. This file also tells the Raft core to stop waiting for peers
// that will never return. replica-shell.ts calls it periodically.

import type { LogFields } from '../observe/log.ts'
import type { RaftHost } from './raft-host.ts'
import type { ShardNodes } from './shard-nodes.ts'
import type { IsGone } from './shell-owner.ts'

export interface AwaitedOptions {
  readonly nodes: ShardNodes
  readonly isGone: IsGone
  event(name: string, fields: LogFields): void
}

export class AwaitedReplicas {
  readonly #options: AwaitedOptions
  /** The node names that were reported last. An unchanged list is not reported again. */
  #names = ''

  constructor(options: AwaitedOptions) {
    this.#options = options
  }

  tick(host: RaftHost): void {
    if (host.log.cleanThrough === Infinity) return
    this.#passOverGone(host)
    const { waitsFor } = host.inspect()
    const names = waitsFor.map((replica) => this.#options.nodes.nodeOf(replica) ?? `${replica}`)
    if (names.join() === this.#names) return
    this.#names = names.join()
    if (names.length === 0) return
    const index = host.log.cleanThrough + 1
    this.#options.event('replica.waits-for', { nodes: names, index })
  }

  #passOverGone(host: RaftHost): void {
    const { nodes, isGone, event } = this.#options
    const gone = host.inspect().waitsFor.filter((replica) => {
      const node = nodes.nodeOf(replica)
      return node !== undefined && isGone(host.shard, replica, node)
    })
    if (gone.length === 0) return
    const names = gone.flatMap((replica) => nodes.nodeOf(replica) ?? [])
    event('replica.passes-over', { nodes: names, replicas: gone })
    host.step({ type: 'lost', replicas: gone })
  }
}
