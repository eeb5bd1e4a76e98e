// Checks linearizability: whether each operation can be given a moment between its call and its
// return such that a sequential object would have produced the observed answers. An operation that
// never returned may take effect at any moment after its call, or not at all.
//
// This is the search of Wing and Gong with Lowe's cache, as in porcupine. Calls and returns form a
// linked list. The search removes the first call that may come next, together with its return
// (lift), and puts the last one back at a dead end (unlift). Each combination of a set of removed
// operations and a state is tried only once, and the number of steps is limited.

export interface Interval<Call> {
  readonly call: Call
  /** The time of the call, in any unit. */
  readonly calledAt: number
  /** The time of the return, or Infinity if the operation never returned or its outcome is unknown. */
  readonly returnedAt: number
}

export interface SequentialObject<Call, State> {
  readonly initial: State
  /** Returns the state after the call, or undefined if its answer is impossible in this state. */
  step(state: State, call: Call): State | undefined
}

export type Linearizability = 'linearizable' | 'not linearizable' | 'unknown'

/** A call or a return in the linked list. */
interface Entry {
  readonly operation: number
  readonly at: number
  readonly isCall: boolean
  /** The return that belongs to this call, if there is one. */
  partner: Entry | undefined
  before: Entry | undefined
  after: Entry | undefined
}

/**
 * Checks whether the operations are linearizable. Returns `unknown` if the search needs more than `stepsMax`
 * steps. States are compared with `===`.
 */
export function linearizability<Call, State>(
  operations: readonly Interval<Call>[],
  object: SequentialObject<Call, State>,
  stepsMax: number,
): Linearizability {
  const head = listOf(operations)
  /** The number of completed operations that the search has not yet put into the sequential order. */
  let missing = operations.filter(({ returnedAt }) => returnedAt !== Infinity).length
  const taken = new Uint32Array(Math.ceil(operations.length / 32))
  const tried = new Map<string, Set<State>>()
  const path: { readonly entry: Entry; readonly state: State }[] = []
  let state = object.initial
  let entry = head.after
  for (let steps = 0; missing > 0; steps += 1) {
    if (steps >= stepsMax) return 'unknown'
    if (entry?.isCall) {
      const { operation, partner } = entry
      const next = object.step(state, operations[operation]!.call)
      flip(taken, operation)
      if (next !== undefined && isNew(tried, taken.join(), next)) {
        path.push({ entry, state })
        state = next
        if (partner !== undefined) missing -= 1
        lift(entry)
        entry = head.after
      } else {
        flip(taken, operation)
        entry = entry.after
      }
      continue
    }
    // The search has reached the end of the list, or the return of an operation that it has not ordered yet.
    // No later call can come next, so it backtracks.
    const last = path.pop()
    if (last === undefined) return 'not linearizable'
    state = last.state
    flip(taken, last.entry.operation)
    if (last.entry.partner !== undefined) missing += 1
    unlift(last.entry)
    entry = last.entry.after
  }
  return 'linearizable'
}

/** Links all calls and returns in time order and returns the list's head. On a tie, calls come first. */
function listOf<Call>(operations: readonly Interval<Call>[]): Entry {
  const entries: Entry[] = []
  const links = { partner: undefined, before: undefined, after: undefined }
  for (const [operation, { calledAt, returnedAt }] of operations.entries()) {
    const call: Entry = { operation, at: calledAt, isCall: true, ...links }
    entries.push(call)
    if (returnedAt === Infinity) continue
    call.partner = { operation, at: returnedAt, isCall: false, ...links }
    entries.push(call.partner)
  }
  entries.sort((a, b) => a.at - b.at || Number(b.isCall) - Number(a.isCall))
  const head: Entry = { operation: -1, at: -Infinity, isCall: false, ...links }
  let last = head
  for (const entry of entries) {
    last.after = entry
    entry.before = last
    last = entry
  }
  return head
}

function lift({ partner, before, after }: Entry): void {
  before!.after = after
  if (after !== undefined) after.before = before
  if (partner === undefined) return
  partner.before!.after = partner.after
  if (partner.after !== undefined) partner.after.before = partner.before
}

/** Undoes `lift`. Entries must be put back in reverse order, so that their neighbours are in the list. */
function unlift(entry: Entry): void {
  const { partner, before, after } = entry
  if (partner !== undefined) {
    partner.before!.after = partner
    if (partner.after !== undefined) partner.after.before = partner
  }
  before!.after = entry
  if (after !== undefined) after.before = entry
}

function flip(bits: Uint32Array, bit: number): void {
  bits[bit >> 5]! ^= 1 << (bit & 31)
}

function isNew<State>(tried: Map<string, Set<State>>, taken: string, state: State): boolean {
  const states = tried.get(taken)
  if (states === undefined) tried.set(taken, new Set([state]))
  else if (states.has(state)) return false
  else states.add(state)
  return true
}
