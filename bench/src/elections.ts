// Follows elections by reading the nodes' log files incrementally. This puts no load on busy nodes,
// and gives the time at which each election really happened.
import { closeSync, existsSync, openSync, readSync } from 'node:fs'
import type { LocalNode } from '@quorate/cluster-tests'

export interface LoggedElection {
  readonly shard: string
  readonly term: number
  readonly node: string
  readonly atMs: number
}

const readBytes = 1024 * 1024

export class Elections {
  readonly #nodes: readonly LocalNode[]
  /** Bytes of each log that were read, all of them whole lines. */
  readonly #read = new Map<string, number>()
  /** The latest one of each partition. */
  readonly #latest = new Map<string, LoggedElection>()
  won = 0

  constructor(nodes: readonly LocalNode[]) {
    this.#nodes = nodes
  }

  /** Returns the elections won since the previous call. */
  look(): LoggedElection[] {
    const found = this.#nodes.flatMap((node) => this.#news(node))
    this.won += found.length
    for (const election of found) {
      if (election.term > (this.#latest.get(election.shard)?.term ?? 0)) {
        this.#latest.set(election.shard, election)
      }
    }
    return found
  }

  /** Partitions whose latest leader is one of these nodes. */
  ledBy(nodes: readonly LocalNode[]): ReadonlySet<string> {
    const ids = new Set(nodes.map(({ id }) => id))
    const led = [...this.#latest.values()].filter(({ node }) => ids.has(node))
    return new Set(led.map(({ shard }) => shard))
  }

  #news({ id, logFile }: LocalNode): LoggedElection[] {
    return this.#lines(logFile)
      .filter((line) => line.includes('"raft.leader-elected"'))
      .map((line) => JSON.parse(line) as { group: string; term: number; time: string })
      .filter(({ group: shard }) => !shard.startsWith('0-'))
      .map(({ group: shard, term, time }) => ({ shard, term, node: id, atMs: Date.parse(time) }))
  }

  #lines(file: string): string[] {
    if (!existsSync(file)) return []
    const lines: string[] = []
    const descriptor = openSync(file, 'r')
    const bytes = Buffer.allocUnsafe(readBytes)
    for (;;) {
      const from = this.#read.get(file) ?? 0
      const length = readSync(descriptor, bytes, 0, readBytes, from)
      const end = bytes.subarray(0, length).lastIndexOf('\n') + 1
      if (end === 0) break
      lines.push(...bytes.toString('utf8', 0, end).split('\n'))
      this.#read.set(file, from + end)
    }
    closeSync(descriptor)
    return lines
  }
}
