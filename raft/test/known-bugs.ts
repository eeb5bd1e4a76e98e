// Bugs that other implementations of Raft have had (etcd-io/raft, tikv/raft-rs, hashicorp/raft,
// rabbitmq/ra, openraft, redpanda, nats-server, CCF and others). Titles of tests name them by number,
// `[7]`, and so do mutants. `elsewhere`: what keeps one away that no title names.

export interface KnownBug {
  readonly about: string
  readonly elsewhere?: string
}

export const knownBugs: Readonly<Record<number, KnownBug>> = {
  1: { about: 'an entry of an earlier term counted as committed (paper figure 8; CCF)' },
  // No mutant: no single patch brings it back. A voter changes through a joint configuration only, and
  // a leader with an older one needs the same old half. It would take voters that change at once, a
  // rule that lets them, and both gates gone.
  2: { about: 'a single-server membership change that overlaps a leader change' },
  3: { about: 'a joint configuration lost on restore, or left twice' },
  4: { about: 'a configuration taken at apply: the shard is stuck after the leader dies' },
  5: { about: 'a learner made leader; a learner with an empty disk panics' },
  6: { about: 'a read answered before the own term has committed' },
  7: { about: 'late heartbeat acks confirm a later read' },
  8: { about: 'window counters leak; a panic after truncation with a full window' },
  9: { about: 'pre-vote and check-quorum deadlock; a stale leader kept, votes not reset' },
  10: { about: 'pre-vote changes term or vote' },
  11: { about: "a former leader's pre-vote refused for ever; pre-vote renews contact" },
  12: {
    about: 'a transfer undone by a heartbeat; its flag never cleared; a transfer during writes',
    elsewhere: 'transfer.test.ts',
  },
  13: { about: 'livelock in an asymmetric partition (Cloudflare 2020)' },
  14: { about: 'a leader without quorum keeps a bridge in its lease' },
  15: {
    about: 'a timer not reset by refused messages; replies without a term',
    elsewhere: 'every reply has the term, and a heartbeat renews contact whatever the log says',
  },
  16: { about: 'election storms of quiesced shards', elsewhere: 'shards do not quiesce' },
  17: { about: 'a late completion of storage marks a newer suffix stable' },
  18: {
    about: 'an applied index ahead of the written log',
    elsewhere: 'the host, as the effect `commit` demands, and storage',
  },
  19: { about: 'a WAL replayed twice; a segment deleted while in use', elsewhere: 'storage' },
  20: { about: 'a configuration reverted with a truncated log, its flag kept' },
  21: { about: 'a snapshot against a candidate or redirect: dead ends' },
  22: { about: "a leader's read error makes a malformed append" },
  23: { about: 'a restarted leader adopts its old vote; a vote lost in the page cache' },
  24: { about: 'a leader serves before its own-term entry commits' },
  25: { about: 'split brain by membership, partition and crash together' },
  26: {
    about: 'damaged metadata make a leader delete data',
    elsewhere: 'only a committed tombstone deletes; mutant `orphans-deleted` of whole clusters',
  },
  27: { about: 'a commit without a true quorum after progress is reordered' },
  28: {
    about: 'a single node never commits again after a restart; clients wait for a former leader',
  },
}
