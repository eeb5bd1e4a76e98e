// Checks that a shard has at most one leader in each term. It receives every election that the
// nodes report, across all restarts. Guarantee 5.

export interface Election {
  readonly group: string
  readonly term: number
  readonly node: string
  readonly atMs: number
}

export class OneLeader {
  readonly #leaders = new Map<string, Election>()

  /** Records an election, and returns a violation if it contradicts an earlier one. */
  observe(election: Election): string | undefined {
    const key = `${election.group}/${election.term}`
    const before = this.#leaders.get(key)
    if (before === undefined) this.#leaders.set(key, election)
    if (before === undefined || before.node === election.node) return undefined
    const { group: shard, term, node, atMs } = election
    return `${before.node} (at ${before.atMs} ms) and ${node} (at ${atMs} ms) lead ${shard} in term ${term}`
  }
}
