// The state of the half-message model: one key's messages in a log that may lose its uncommitted
// end, their senders, and the senders' database rows. Anything once sent may arrive at any time,
// any number of times, or never. Fields marked "Judge" serve only the checks; no protocol rule
// reads them.
import type { HalfClause } from './half-clauses.ts'

export interface HalfScenario {
  readonly messages: number
  /** The number of checks after which a message counts as unanswered. */
  readonly checks: number
  /** Entries that may be uncommitted together. */
  readonly tail: number
  /** If true, a checker that finds no row writes a "rolled back" row. Otherwise it only reads. */
  readonly fenced: boolean
  /** The session of a sender may end while it works. */
  readonly silence: boolean
  readonly without?: HalfClause
}

/** One message in the log. `waiting`: committed, and not released yet. */
export interface Stored {
  readonly state: 'none' | 'held' | 'unanswered' | 'waiting' | 'released' | 'dropped'
  readonly checks: number
  /** Judge: how many times the message has become readable. */
  readonly readable: number
}

/** The partition, after an entry of its log. */
export interface HalfLog {
  readonly stored: readonly Stored[]
  /** True if the log's time has passed the deadlines. */
  readonly isLate: boolean
}

export interface ModelSender {
  /** `silent` means that the sender keeps working after its session has ended. */
  process: 'alive' | 'silent' | 'dead'
  row: 'none' | 'committed' | 'rolled-back'
  /**
   * Whether the leader has confirmed the hold to the sender, and sent a check to another member.
   */
  saidHeld: boolean
  saidCheck: boolean
  /** Whether anyone has sent the leader a commit, or a rollback. */
  saidCommit: boolean
  saidRollback: boolean
  /** Judge: the first decision that was committed. */
  first: 'none' | 'commit' | 'rollback'
  /** Judge: later messages have not had to wait for it. */
  wasUnanswered: boolean
}

export interface HalfWorld {
  committed: HalfLog
  tail: readonly HalfLog[]
  /** A sender begins when the row of the one before it is decided, as under a lock of their key. */
  readonly senders: readonly ModelSender[]
}

export function firstWorld({ messages: length }: HalfScenario): HalfWorld {
  const silent = { saidHeld: false, saidCheck: false, saidCommit: false, saidRollback: false }
  const sender: ModelSender = {
    process: 'alive',
    row: 'none',
    first: 'none',
    wasUnanswered: false,
    ...silent,
  }
  const stored: Stored = { state: 'none', checks: 0, readable: 0 }
  return {
    committed: { stored: Array.from({ length }, () => stored), isLate: false },
    tail: [],
    senders: Array.from({ length }, () => ({ ...sender })),
  }
}

export function copyOf(world: HalfWorld): HalfWorld {
  return { ...world, senders: world.senders.map((sender) => ({ ...sender })) }
}

export function logEnd({ tail, committed }: HalfWorld): HalfLog {
  return tail.at(-1) ?? committed
}

/** Encodes a state. The values of each field must differ in their first letter. */
export function keyOf({ committed, tail, senders }: HalfWorld): string {
  const codes: number[] = []
  for (const each of senders) {
    codes.push(each.process.charCodeAt(0), each.row.charCodeAt(0), each.first.charCodeAt(0))
    codes.push(+each.saidHeld, +each.saidCheck, +each.saidCommit, +each.saidRollback)
    codes.push(+each.wasUnanswered)
  }
  for (const { stored, isLate } of [committed, ...tail]) {
    codes.push(+isLate)
    for (const { state, checks, readable } of stored)
      codes.push(state.charCodeAt(0), checks, readable)
  }
  return String.fromCharCode(...codes)
}
