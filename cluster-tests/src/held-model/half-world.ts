// A state of the model of half messages: messages of one key in a log whose uncommitted end may be lost,
// their senders, and the rows that these write into a database. Whatever was said once arrives at any time,
// any number of times, or never. Fields marked "judge" are read by no rule.
import type { HalfClause } from './half-clauses.ts'

export interface HalfScenario {
  readonly messages: number
  /** After so many a message is unanswered. */
  readonly checks: number
  /** Entries that may be uncommitted together. */
  readonly tail: number
  /** A checker that finds no row writes one that says "rolled back". Else it only looks. */
  readonly fenced: boolean
  /** The session of a sender may end while it works. */
  readonly silence: boolean
  readonly without?: HalfClause
}

/** One message in the log. `waiting`: committed, and not released yet. */
export interface Stored {
  readonly state: 'none' | 'held' | 'unanswered' | 'waiting' | 'released' | 'dropped'
  readonly checks: number
  /** Judge. */
  readonly readable: number
}

/** The partition, after an entry of its log. */
export interface Log {
  readonly stored: readonly Stored[]
  /** Its time is past the deadlines. */
  readonly isLate: boolean
}

export interface Sender {
  /** `silent`: it works on without a session. */
  process: 'alive' | 'silent' | 'dead'
  row: 'none' | 'committed' | 'rolled-back'
  /** By the leader: to the sender, and to another member of its producer group. */
  saidHeld: boolean
  saidCheck: boolean
  /** By anybody, to the leader. */
  saidCommit: boolean
  saidRollback: boolean
  /** Judge: the first decision that was committed. */
  first: 'none' | 'commit' | 'rollback'
  /** Judge: later messages have not had to wait for it. */
  wasUnanswered: boolean
}

export interface World {
  committed: Log
  tail: readonly Log[]
  /** A sender begins when the row of the one before it is decided, as under a lock of their key. */
  readonly senders: readonly Sender[]
}

export function firstWorld({ messages: length }: HalfScenario): World {
  const silent = { saidHeld: false, saidCheck: false, saidCommit: false, saidRollback: false }
  const sender: Sender = {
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

export function copyOf(world: World): World {
  return { ...world, senders: world.senders.map((sender) => ({ ...sender })) }
}

export function logEnd({ tail, committed }: World): Log {
  return tail.at(-1) ?? committed
}

/** The words of a field differ in their first letters. */
export function keyOf({ committed, tail, senders }: World): string {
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
