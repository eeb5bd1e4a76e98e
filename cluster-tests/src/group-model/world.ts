// The state of the group model: one key, a log that may lose its uncommitted end, its leader, and
// members with their messages in transit. Fields marked "Judge" serve only the checks; no protocol
// rule reads them. The transitions are in leader.ts, member.ts and steps.ts, and model.ts combines
// them.
import type { Clause } from './clauses.ts'

export const faults = [
  'fail-over',
  'failure',
  'give-back',
  'hand-over',
  'connection',
  'silence',
  'crash',
  'goodbye',
  'reset',
] as const
export type ModelFault = (typeof faults)[number]

export interface Bounds {
  readonly records: number
  readonly members: number
  readonly attempts: number
  /** The maximum number of faults. They may be of any of `kinds`, in any order. */
  readonly faults: number
  readonly kinds: readonly ModelFault[]
  /** This record ends every process that starts it. */
  readonly killer?: number
  readonly without?: Clause
}

/** The state of the key after one log entry. */
export interface ModelCursor {
  /** The first open record. All earlier ones are settled or are dead letters. */
  readonly first: number
  /** The attempts that `first` has used. */
  readonly attempts: number
  /** Judge: the run whose settlement counted last, and the last run before a reset. */
  readonly by: number
  readonly resetAfter: number
}

/** Tokens rise over all terms, as (term, token) does in the product. */
export interface ModelLease {
  readonly term: number
  readonly token: number
  readonly offset: number
}

/** An answer to a take: one record, or notice that all runs up to this token have ended. */
export interface TakeAnswer extends ModelLease {
  /** Judge: `first` when all before it were committed as it was sent, else `ahead`. */
  readonly kind: 'first' | 'ahead' | 'ended'
}

export interface ModelSettlement extends ModelLease {
  readonly kind: 'ack' | 'fail' | 'give-back'
}

export interface ModelRun {
  readonly token: number
  readonly member: number
  /** The member has the open records below it. */
  readonly next: number
  readonly ended: boolean
}

export interface ModelMember {
  /** `orphaned`: its process is dead. `ended`: at the leader, and the member has not heard of it. */
  session: 'open' | 'orphaned' | 'ended'
  /** The answers that the member has not yet received, in order. */
  answers: readonly TakeAnswer[]
  /** Answers from earlier leaders, which may arrive at any time. */
  stale: readonly TakeAnswer[]
  hand: readonly TakeAnswer[]
  /** The settlements that it has sent. Each may arrive at any time, any number of times. */
  said: readonly ModelSettlement[]
  /** Runs it has ended, and how many answers may still hold records of each; -1 before it is told. */
  ending: readonly { readonly token: number; readonly answers: number }[]
  /** The highest term that the member has seen. */
  term: number
  /** Judge: it has been told that runs are void up to this token. */
  heard: number
}

export interface GroupWorld {
  committed: ModelCursor
  tail: readonly ModelCursor[]
  term: number
  token: number
  run: ModelRun | undefined
  readonly members: readonly ModelMember[]
  faults: number
  /** Judge: handler starts of each record since the last reset; fail-overs and ended sessions. */
  starts: readonly number[]
  excuses: number
}

export function firstWorld(bounds: Bounds): GroupWorld {
  const empty = { answers: [], stale: [], hand: [], said: [], ending: [], term: 1, heard: 0 }
  return {
    committed: { first: 0, attempts: 0, by: 0, resetAfter: 0 },
    tail: [],
    term: 1,
    token: 0,
    run: undefined,
    members: Array.from({ length: bounds.members }, () => ({ session: 'open', ...empty })),
    faults: 0,
    starts: Array<number>(bounds.records).fill(0),
    excuses: 0,
  }
}

export function copyOf(world: GroupWorld): GroupWorld {
  return { ...world, members: world.members.map((member) => ({ ...member })) }
}

export function logEnd({ tail, committed }: GroupWorld): ModelCursor {
  return tail.at(-1) ?? committed
}
