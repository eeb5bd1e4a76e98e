// The inputs and effects of `step`. The core is pure: it has no clock, randomness or IO, so each
// input and effect documents what the host must do. "Paper" means Ongaro & Ousterhout, "In Search
// of an Understandable Consensus Algorithm" (extended), and "thesis" means Ongaro's dissertation.

/** Identifies one replica of a shard (a Raft group). It is a positive safe integer and is never reused. */
export type ReplicaId = number

/**
 * A 64-bit running hash of the log up to an entry, as two 32-bit halves. The host computes it, and
 * the Raft core only compares it for equality.
 */
export interface Chain {
  readonly high: number
  readonly low: number
}

/**
 * One log entry. The core reads these fields and passes the object itself through, so a host may
 * carry its payload on it. Immutable once proposed.
 */
export interface RaftEntry {
  /** The entry's position in the log. The first entry has index 1. */
  readonly index: number
  readonly term: number
  /** Hash of the log up to and including this entry. */
  readonly chain: Chain
  /** The entry's size in a message. It counts toward `appendBytesMax` and `inflightBytesMax`. */
  readonly sizeBytes: number
  /**
   * A membership change. It is in force from when the entry is appended until it is truncated or
   * superseded, and the chain must cover it. Propose it only if `configurationProblem` returns
   * undefined; `nextConfiguration` gives the next legal step. Promote a learner only when it has
   * the whole log.
   */
  readonly configuration?: Configuration
  /**
   * Marks an entry that is damaged on this replica's disk. Only its index and term are known, and
   * `chain` is { high: 0, low: 0 } except in the last entry of a damaged range. Such an entry is
   * never sent or applied.
   */
  readonly missing?: true
}

/**
 * Identifies a log entry by its index, term and chain hash. The point before the first entry is
 * `{ index: 0, term: 0, chain: { high: 0, low: 0 } }`.
 */
export interface LogPoint {
  readonly index: number
  readonly term: number
  readonly chain: Chain
}

/** The members of a shard (a Raft group). Each member is either a voter or a learner, never both. */
export interface Configuration {
  readonly voters: readonly ReplicaId[]
  /** The previous voters in a joint configuration. Decisions need a majority of both halves. */
  readonly outgoing?: readonly ReplicaId[]
  /** Learners receive the log, but do not vote, campaign or count toward a quorum. */
  readonly learners?: readonly ReplicaId[]
}

/**
 * The log point of a snapshot, with the configuration in force there. The host must make the
 * snapshot at the log start durable before it deletes the entries up to that point.
 */
export interface SnapshotPoint extends LogPoint {
  readonly configuration: Configuration
}

/** A replica's current term and vote, which must be stored on disk and survive restarts. */
export interface HardState {
  readonly term: number
  /** Whom this replica voted for in `term`; 0 for nobody. */
  readonly votedFor: ReplicaId
}

/**
 * The options of one replica, for `createRaft`. `defaultRaftOptions` supplies the timeouts and size
 * limits.
 */
export interface RaftOptions {
  readonly id: ReplicaId
  /** The configuration at `restore.base`, or `{ voters: [] }` if no members are known yet. */
  readonly configuration: Configuration
  /** Milliseconds between heartbeats of a leader. Default 100. */
  readonly heartbeatMs: number
  /** The shortest random election timeout. Default 600. It must be at least 3 × heartbeatMs. */
  readonly electionTimeoutMinMs: number
  /** The longest random election timeout. Default 900. */
  readonly electionTimeoutMaxMs: number
  /** The maximum number of appends in flight to one peer, from 1 to 1024. Default 64. */
  readonly inflightMessagesMax: number
  /** The limit on entry bytes in flight to one peer. Default 8 MiB. */
  readonly inflightBytesMax: number
  /** The limit on entry bytes in one append. A single larger entry is still sent. Default 512 KiB. */
  readonly appendBytesMax: number
  /** The size of the chunks in which a snapshot is sent. Default 256 KiB. */
  readonly snapshotChunkBytes: number
  /**
   * The size of the largest snapshot that this replica accepts. A larger one is refused and
   * reported in `refusedSnapshot`. Default 64 MiB.
   */
  readonly snapshotBytesMax: number
  /**
   * If true, the core passes each snapshot chunk to the host as it arrives, instead of collecting
   * the whole snapshot in memory. Default false.
   */
  readonly streamSnapshots?: boolean
  /** Boot id of this process: a random number above zero, new at each start. */
  readonly session: number
  /** Extends the first election timeout, so that another replica campaigns first. Default 0. */
  readonly patienceMs?: number
}

/** The state that the host has read from a replica's disk, from which `createRaft` starts the replica. */
export interface RaftRestore<Entry extends RaftEntry> {
  readonly hardState: HardState
  /** The point just before `entries[0]`. Everything at or below it is known to be committed. */
  readonly base: LogPoint
  /** Synced entries after `base`, without gaps. */
  readonly entries: readonly Entry[]
  /**
   * An index that is known to be committed, such as that of the last checkpoint. It must be at
   * least `base.index`.
   */
  readonly commit: number
  /** `unknown-tail` means that acknowledged entries may have been lost. Default `clean`. */
  readonly condition?: 'clean' | 'unknown-tail'
  /**
   * The last index before the first unreadable entry, which may be below `base`. The default,
   * Infinity, means that all entries are readable.
   */
  readonly cleanThrough?: number
  /** The first index of each unreadable range that may never have been written completely. */
  readonly undecided?: readonly number[]
}

/**
 * Any message between the replicas of one shard. The host transports it from a `send` effect to the
 * recipient's `message` input.
 */
export type RaftMessage<Entry extends RaftEntry> =
  | VoteRequest
  | VoteReply
  | AppendRequest<Entry>
  | AppendReply
  | Heartbeat
  | HeartbeatReply
  | TimeoutNow
  | SnapshotChunk
  | SnapshotReply
  | HoleRequest
  | HoleReply
  | FencePassed
  | Quarantine

/** A candidate's request for a vote or a pre-vote (RequestVote in the Raft paper). */
export interface VoteRequest {
  readonly type: 'vote-request'
  /** True for a pre-vote, which changes no state. `term` is then the term that the candidate would take. */
  readonly pre: boolean
  readonly term: number
  readonly lastIndex: number
  readonly lastTerm: number
  /** True if the leader requested this election, so that voters may vote although they still hear from it. */
  readonly transfer: boolean
}

/** A voter's answer to a `VoteRequest`. */
export interface VoteReply {
  readonly type: 'vote-reply'
  readonly pre: boolean
  /** The voter's current term, except that a granted pre-vote repeats the term of the request. */
  readonly term: number
  readonly granted: boolean
  readonly session: number
}

/**
 * A leader's request to append `entries` after the log point `previous` (AppendEntries in the Raft
 * paper).
 */
export interface AppendRequest<Entry extends RaftEntry> {
  readonly type: 'append'
  readonly term: number
  readonly previous: LogPoint
  readonly entries: readonly Entry[]
  readonly commit: number
}

/**
 * A follower's answer to an `AppendRequest`. It also acknowledges repaired entries and installed
 * snapshots.
 */
export interface AppendReply {
  readonly type: 'append-reply'
  readonly term: number
  readonly success: boolean
  /**
   * On success, the index up to which the follower's log matches the leader's and is synced and
   * readable. On rejection, the highest index at which the two logs may still match.
   */
  readonly match: number
  /**
   * Like `match`, but includes unreadable entries. It lets the leader send further entries, but
   * never counts toward a commit.
   */
  readonly reached: number
  /**
   * On rejection, the term of the follower's entry at `match`. It lets the leader skip many
   * conflicting entries at once (end of thesis 5.3).
   */
  readonly hintTerm: number
  /** `previous.index` of the refused request, so that a late refusal is recognised; 0 on success. */
  readonly rejected: number
  /** Last index and term in the replier's log, synced or not. */
  readonly extent: { readonly index: number; readonly term: number }
  readonly session: number
  /**
   * True if the follower may have lost entries that it acknowledged. It then counts toward no
   * quorum until the leader sends `FencePassed`.
   */
  readonly recovering: boolean
  /**
   * True if the follower's state machine is so far behind its log that it could not serve as a leader soon. The core
   * never sets it. A host may add it to the replies that it sends, and the leader then transfers no leadership there.
   */
  readonly replaying?: boolean
}

/**
 * A leader's periodic message to a peer. It prevents elections, carries the commit index, and asks
 * the peer to confirm the leadership for linearizable reads.
 */
export interface Heartbeat {
  readonly type: 'heartbeat'
  readonly term: number
  /** The leader's commit index, capped at the last index that this peer has acknowledged. */
  readonly commit: number
  /** The leader's ReadIndex counter. The peer echoes it to confirm the reads that were waiting. */
  readonly read: number
}

/** A peer's answer to a `Heartbeat`. It echoes `read`, and reports where the peer's log ends. */
export interface HeartbeatReply {
  readonly type: 'heartbeat-reply'
  readonly term: number
  readonly read: number
  readonly extent: { readonly index: number; readonly term: number }
  readonly session: number
  readonly recovering: boolean
  /** See `AppendReply.replaying`. */
  readonly replaying?: boolean
}

/** A leader's request that the recipient start an election at once, to take over the leadership. */
export interface TimeoutNow {
  readonly type: 'timeout-now'
  readonly term: number
}

/** One piece of a snapshot, which a leader sends to a peer that needs entries that have been deleted. */
export interface SnapshotChunk {
  readonly type: 'snapshot'
  readonly term: number
  readonly snapshot: SnapshotPoint
  /** The byte offset of `data` within the snapshot. */
  readonly offset: number
  readonly totalBytes: number
  /** The chunk's bytes. An empty chunk at the end asks how much the receiver has. */
  readonly data: Uint8Array
}

/** A peer's answer to a `SnapshotChunk`, which says how much of the snapshot it has received. */
export interface SnapshotReply {
  readonly type: 'snapshot-reply'
  readonly term: number
  /** The log index of the snapshot that this reply refers to. */
  readonly index: number
  /** How many consecutive bytes the receiver has, counted from the start of the snapshot. */
  readonly received: number
  readonly session: number
}

/**
 * Asks a voter whether it has a log entry that the sender cannot read. A replica without a leader
 * sends this to find out whether the entry was never committed and may be discarded.
 */
export interface HoleRequest {
  readonly type: 'hole-request'
  /**
   * True in the first phase, which changes no state, like a pre-vote. In the second phase, the
   * voter adopts `term` before it answers, so that it cannot accept the entry from an older leader
   * later.
   */
  readonly pre: boolean
  readonly term: number
  readonly index: number
  readonly entryTerm: number
}

/** What a voter reports in a `HoleReply` about its copy of the requested log entry. */
export type Holding =
  /** The voter has an intact copy. */
  | 'have'
  /** The voter's log does not contain the entry, and the voter is sure that it has not lost it. */
  | 'lack'
  /** The voter's copy is unreadable, and may never have been written completely. */
  | 'undecided'
  /** The voter's copy was written completely, but is unreadable now. */
  | 'faulty'
  /** The voter does not have the entry, but may have lost it with the end of its log. */
  | 'unknown'
  /** The voter declines to say, because a leader is alive or the request's term is out of date. */
  | 'refused'

/** A voter's answer to a `HoleRequest`, which says whether it has the requested log entry. */
export interface HoleReply {
  readonly type: 'hole-reply'
  readonly pre: boolean
  /**
   * The voter's current term, which is on disk. A first-phase answer that is not a refusal repeats
   * the term of the request instead.
   */
  readonly term: number
  readonly index: number
  readonly entryTerm: number
  readonly holding: Holding
}

/**
 * A leader's message to a replica that may have lost acknowledged entries. It says that the replica
 * has caught up, and may vote and count toward a quorum again.
 */
export interface FencePassed {
  readonly type: 'fence-passed'
  readonly term: number
  /** The boot id of the recipient. A process with a different boot id ignores the message. */
  readonly session: number
}

/**
 * A leader's message to a replica that has restarted with fewer entries than it acknowledged,
 * without noticing. The replica must not vote or campaign until it receives `FencePassed`.
 */
export interface Quarantine {
  readonly type: 'quarantine'
  readonly term: number
  readonly session: number
  /** The highest index that the recipient has acknowledged to this leader. */
  readonly index: number
}

/** An event that the host passes to `step`, such as a tick, a message, a proposal or a completed write. */
export type RaftInput<Entry extends RaftEntry> =
  /**
   * Runs the replica's timers. Pass it when the time reaches `deadlineMs(raft)`, which may change
   * with each step; extra ticks are harmless. Pass any waiting messages first, or a process that
   * was paused will conclude that its peers are silent.
   */
  | {
      readonly type: 'tick'
      /**
       * Extra time that a leader waits for a quorum before it steps down, because the host knows
       * that messages are being handled late. Default 0.
       */
      readonly graceMs?: number
    }
  /**
   * A message for this replica. The host must first verify the payload and chain of its entries.
   */
  | { readonly type: 'message'; readonly from: ReplicaId; readonly message: RaftMessage<Entry> }
  /**
   * Proposes consecutive entries from `raft.log.lastIndex + 1` in `raft.term`. `step` throws unless
   * this replica leads. The host must not propose during a transfer, and must limit uncommitted
   * entries. A proposal succeeds when `commit` reaches its index in the same leadership; otherwise
   * its outcome is unknown.
   */
  | { readonly type: 'propose'; readonly entries: readonly Entry[] }
  /**
   * Reports that the `persist` effect with this id, and all earlier ones, are synced. Pass it on a
   * later turn of the event loop, not while carrying out the effect.
   */
  | { readonly type: 'stored'; readonly id: number }
  /** Asks for a linearizable read position; answered by read-ready or read-refused. */
  | { readonly type: 'read'; readonly readId: number }
  /**
   * Transfers leadership to the voter `to`, or to the most up-to-date voter if `to` is 0. The
   * transfer is abandoned after `electionTimeoutMaxMs`.
   */
  | { readonly type: 'transfer'; readonly to: ReplicaId }
  /**
   * Reports that the leader's node seems to be gone, for example because its connection broke and
   * reconnecting was refused. The replica then campaigns without waiting for a full election
   * timeout. A wrong report is safe.
   */
  | { readonly type: 'leader-connection-lost'; readonly leader: ReplicaId }
  /**
   * Reports what the host knows about `peer` from watching its node, so that an idle shard can rest
   * without heartbeats or timers. The input is optional, produces no effects, and is ignored unless
   * `term` is the current term. README.md lists what the host must ensure.
   */
  | {
      readonly type: 'liveness'
      /** On a leader, any peer. On a follower, its leader. */
      readonly peer: ReplicaId
      readonly term: number
      /**
       * `vouched` means that the peer leads or follows this replica in `term`, and counts as heard
       * until another status is reported. `withdrawn` returns to ordinary heartbeats and timeouts.
       * `unreachable` does the same, but the leader may rest although this peer is behind.
       */
      readonly status: 'vouched' | 'withdrawn' | 'unreachable'
      /** The boot id of the peer that is vouched for. Only a leader reads it. */
      readonly session: number
      /** The last time at which the previous status was known to hold, if that was `vouched`. */
      readonly heardMs: number
    }
  /**
   * Makes a replica without a leader campaign at once, or a candidate repeat its requests. Other
   * replicas ignore it. Set `patienceMs` on the remaining replicas so that this one goes first.
   */
  | { readonly type: 'campaign' }
  /** Answers read-entries with verified entries from `previous.index + 1`, or none on failure. */
  | {
      readonly type: 'entries-read'
      readonly to: ReplicaId
      readonly previous: LogPoint
      readonly entries: readonly Entry[]
    }
  /** Answers `read-entries` if the entries have been deleted. The leader then sends a snapshot instead. */
  | { readonly type: 'entries-gone'; readonly to: ReplicaId }
  /**
   * Answers read-snapshot with bytes of the snapshot at the log start, from `offset` on. The same
   * point must always give the same bytes. If the log start has moved, answer from the new
   * snapshot.
   */
  | {
      readonly type: 'snapshot-read'
      readonly to: ReplicaId
      readonly snapshot: SnapshotPoint
      readonly offset: number
      readonly totalBytes: number
      readonly data: Uint8Array
    }
  /** Installs the snapshot of a snapshot-received effect after the host has verified it. */
  | { readonly type: 'install'; readonly snapshot: SnapshotPoint }
  /**
   * Lets the core drop entries up to `index` from memory; the host must be able to read them back.
   * Pass it every few hundred applied and stored entries, and leave a tail for lagging peers.
   */
  | { readonly type: 'release'; readonly index: number }
  /**
   * Reports that unreadable entries (holes) were found or repaired; `RaftRestore` describes the
   * fields. The host should fetch these entries from any peer, even if only the first few are
   * available. `RaftInspection.waitsFor` lists the voters that are needed to decide whether the
   * entries may be discarded instead.
   */
  | {
      readonly type: 'holes'
      readonly cleanThrough: number
      readonly undecided: readonly number[]
    }
  /**
   * Supplies repaired copies of unreadable entries. The host must verify their terms and chain
   * hashes, and pass this input before the `holes` input that reports the repair.
   */
  | { readonly type: 'repaired'; readonly entries: readonly Entry[] }
  /**
   * Reports replicas that are permanently lost: either the host will always refuse them, or they
   * lost their vote and have been replaced. Never include a replica that is only unreachable. The
   * list adds to earlier ones, and must be passed again after each start.
   */
  | { readonly type: 'lost'; readonly replicas: readonly ReplicaId[] }

/** A message that the host must send to the replica `to`. */
export interface Outgoing<Entry extends RaftEntry> {
  readonly to: ReplicaId
  readonly message: RaftMessage<Entry>
}

/**
 * A replica's current Raft role. A `pre-candidate` is checking whether it could win an election
 * before it starts one. A learner has the role `follower`.
 */
export type Role = 'follower' | 'pre-candidate' | 'candidate' | 'leader'

/**
 * An action that `step` asks the host to carry out, such as sending a message or writing to disk,
 * or a change that it reports to the host.
 */
export type RaftEffect<Entry extends RaftEntry> =
  /**
   * Send this message at once, in the order of the effects. The network may lose, duplicate or
   * reorder it.
   */
  | ({ readonly type: 'send' } & Outgoing<Entry>)
  /**
   * Write and sync the hard state, then the truncation or snapshot, and then the entries.
   * Afterwards, pass the input `stored` with this id. A shard's requests must complete in the order
   * of their ids. The core delays messages that depend on the write until it receives `stored`.
   */
  | {
      readonly type: 'persist'
      readonly id: number
      readonly hardState?: HardState
      /** Drop entries above this index before writing. */
      readonly truncateAfter?: number
      /** Empty the log and reset the state machine to this snapshot. */
      readonly snapshot?: SnapshotPoint
      readonly entries: readonly Entry[]
    }
  /**
   * Entries up to `index` are committed, and `index` rises with each report. Apply each entry once,
   * and stop at an unreadable entry until it is repaired. The index may be ahead of the local disk,
   * so do not record it in a file before its entry is `stored`.
   */
  | { readonly type: 'commit'; readonly index: number }
  /**
   * The role, term or known leader has changed. If the replica has become leader, the host must
   * immediately propose one entry, because the core commits nothing until it has an entry of the
   * new term.
   */
  | {
      readonly type: 'role'
      readonly role: Role
      readonly term: number
      /** The leader's id, or 0 if no leader is known. */
      readonly leader: ReplicaId
    }
  /** Answer the read once `index` has been applied. The host must limit the waiting reads. */
  | { readonly type: 'read-ready'; readonly readId: number; readonly index: number }
  | { readonly type: 'read-refused'; readonly readId: number }
  /**
   * The leader needs entries that are no longer in memory. Answer with `entries-read`, or with
   * `entries-gone` if they have been deleted. If there is no answer, the core asks again.
   */
  | {
      readonly type: 'read-entries'
      readonly to: ReplicaId
      /** The index of the first entry to read. The answer must also include the log point before it. */
      readonly fromIndex: number
      readonly bytesMax: number
    }
  /**
   * The leader needs a chunk of the snapshot at the start of its log. Answer with `snapshot-read`.
   * If there is no answer, the core asks again.
   */
  | {
      readonly type: 'read-snapshot'
      readonly to: ReplicaId
      readonly offset: number
      readonly bytesMax: number
    }
  /**
   * A snapshot has arrived. Verify it, and pass `install` on a later turn of the event loop. If it
   * is invalid, do nothing, and the leader sends it again.
   */
  | {
      readonly type: 'snapshot-received'
      readonly snapshot: SnapshotPoint
      readonly data: readonly Uint8Array[]
      /** With `streamSnapshots`, `data` is the next chunk. Offset 0 restarts the transfer. */
      readonly chunk?: { readonly offset: number; readonly isLast: boolean }
    }
  /**
   * A new configuration is in force, or the current one was committed. The host must persist it
   * before deleting its entry. A removed replica may never receive this effect, so the host must
   * stop it when its removal is committed.
   */
  | {
      readonly type: 'configuration'
      readonly configuration: Configuration
      /** The index of its entry, or the log's base if it was restored from there. */
      readonly index: number
      readonly committed: boolean
    }
  /** The joint configuration is committed. To end it, immediately propose an entry with `configuration`. */
  | { readonly type: 'propose-configuration'; readonly configuration: Configuration }
  /**
   * The replica has caught up after it may have lost entries. Record on disk that its condition is
   * no longer `unknown-tail`.
   */
  | { readonly type: 'recovered' }
  /**
   * This replica has lost entries that it acknowledged. Record the condition `unknown-tail` on
   * disk, and alert an operator.
   */
  | { readonly type: 'tail-unknown'; readonly reason: string }
  /**
   * The voters' answers proved that the unreadable entry at `index` was never committed. A
   * `persist` effect truncates it and all later entries.
   */
  | { readonly type: 'dropped'; readonly index: number }
  /**
   * The replica has found a safety violation, such as two different entries with the same index and
   * term. Stop it permanently, keep its files, and alert an operator.
   */
  | { readonly type: 'halt'; readonly reason: string; readonly index: number }

/**
 * A source of randomness for the Raft core. It returns an integer in [0, bound), and `purpose`
 * names the decision. Each replica needs an independent source.
 */
export type Draw = (purpose: string, bound: number) => number
