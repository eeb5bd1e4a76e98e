// The rules of a partition's leader in the model, and what is judged when it writes to its log. Each
// clause that can be left out (clauses.ts) is asked for where it acts. The product's counterpart is
// node/src/partition/leases/leases.ts.
import { ModelViolation } from '../model/search.ts'
import {
  type Bounds,
  type GroupWorld,
  logEnd,
  type ModelCursor,
  type ModelSettlement,
} from './world.ts'

export function mayHandOut(world: GroupWorld, bounds: Bounds, member: number): boolean {
  const { run, committed } = world
  const end = logEnd(world)
  if (world.members[member]!.session === 'ended') return false
  if (end.resetAfter !== committed.resetAfter) return false
  if (run === undefined) return end.first < bounds.records && isQuiet(world, bounds)
  return run.member === member && !run.ended && run.next < bounds.records
}

export function handOut(world: GroupWorld, bounds: Bounds, member: number): void {
  const end = logEnd(world)
  if (world.run === undefined) world.token += 1
  const { token, next: offset } = world.run ?? { token: world.token, next: end.first }
  if (offset < end.first) throw new ModelViolation(`${offset} is sent, and is settled in the log`)
  const ended = end.attempts > 0 && bounds.without !== 'alone-after-an-attempt'
  world.run = { token, member, next: offset + 1, ended }
  const kind = offset <= world.committed.first ? 'first' : 'ahead'
  const to = world.members[member]!
  to.answers = [...to.answers, { term: world.term, token, offset, kind }]
}

export function settle(
  world: GroupWorld,
  bounds: Bounds,
  said: ModelSettlement,
): 'done' | 'lost' | 'retry' {
  const { run } = world
  const { first } = logEnd(world)
  if (run?.token !== said.token) {
    if (said.offset !== first || !countsWithoutRun(world, bounds, said)) return 'lost'
  } else if (said.kind === 'give-back') {
    giveBack(world, said.offset)
    return 'done'
  } else if (said.offset < first) return bounds.without === 'repeated-ack-is-done' ? 'lost' : 'done'
  else if (said.offset >= run.next) return 'lost'
  else if (said.offset > first && bounds.without !== 'order-check') return 'retry'
  if (said.offset !== first) throw new ModelViolation(`${said.offset} is settled before ${first}`)
  if (said.kind === 'ack') append(world, { first: first + 1, attempts: 0, by: said.token })
  else fail(world, bounds, said.token)
  return 'done'
}

/** Decides whether a settlement counts without its run. That needs an omitted clause. */
function countsWithoutRun(world: GroupWorld, { without }: Bounds, said: ModelSettlement): boolean {
  if (without === 'attempt-named') return said.kind === 'fail'
  if (said.kind !== 'ack' || world.run !== undefined) return false
  if (without === 'only-the-term-before') return said.term < world.term - 1
  if (without === 'ended-session-named') return said.term === world.term - 1
  return without === 'only-known-runs' && said.term === world.term
}

function fail(world: GroupWorld, bounds: Bounds, by: number): void {
  const end = logEnd(world)
  const { first } = end
  const attempts = end.attempts + 1
  if (attempts > 1 && by === end.by)
    throw new ModelViolation(`one failure of ${first} counts twice`)
  giveBack(world, first)
  if (attempts < bounds.attempts) append(world, { first, attempts, by })
  else if (world.faults === 0 && first !== bounds.killer) {
    throw new ModelViolation(`${first} is a dead letter, and has never failed`)
  } else append(world, { first: first + 1, attempts: 0, by })
}

function append(world: GroupWorld, change: Omit<ModelCursor, 'resetAfter'>): void {
  const { first, by, resetAfter } = logEnd(world)
  if (change.by <= resetAfter)
    throw new ModelViolation(`${first} is not handled again after a reset`)
  if (change.by < by)
    throw new ModelViolation(`${first} is settled by work that a later run has undone`)
  world.tail = [...world.tail, { ...change, resetAfter }]
}

function giveBack(world: GroupWorld, offset: number): void {
  const { run } = world
  if (run !== undefined) world.run = { ...run, next: Math.min(run.next, offset), ended: true }
}

/** Frees the key if its run is over. The model calls this after every step. */
export function freeIfOver(world: GroupWorld, bounds: Bounds): void {
  if (world.run === undefined || world.run.next > logEnd(world).first) return
  if (isQuiet(world, bounds)) world.run = undefined
}

function isQuiet({ tail }: GroupWorld, { without }: Bounds): boolean {
  return tail.length === 0 || without === 'free-after-commit'
}

export function commit(world: GroupWorld): void {
  const next = world.tail[0]!
  if (next.resetAfter !== world.committed.resetAfter) world.starts = world.starts.map(() => 0)
  world.committed = next
  world.tail = world.tail.slice(1)
}

/** Frees the records in answers that the member never received, without counting an attempt. */
export function takeBack(world: GroupWorld, member: number): void {
  for (const { kind, token, offset } of world.members[member]!.answers) {
    if (kind !== 'ended' && token === world.run?.token) giveBack(world, offset)
  }
}

export function endSession(
  world: GroupWorld,
  bounds: Bounds,
  member: number,
  isGoodbye = false,
): void {
  const { run } = world
  world.members[member]!.session = 'ended'
  world.excuses += 1
  if (run?.member !== member) return
  if (!isGoodbye && run.next > logEnd(world).first) fail(world, bounds, run.token)
  else giveBack(world, 0)
}

export function reset(world: GroupWorld, { without }: Bounds): void {
  const { run, term, token } = world
  world.tail = [...world.tail, { first: 0, attempts: 0, by: 0, resetAfter: token }]
  if (run === undefined || without === 'reset-ends-runs') return
  const member = world.members[run.member]!
  member.answers = [...member.answers, { term, token, offset: 0, kind: 'ended' }]
  world.run = undefined
}

/** Moves leadership to another node, where every live member gets a new session. */
export function failOver(world: GroupWorld): void {
  world.term += 1
  world.excuses += 1
  world.tail = []
  world.run = undefined
  for (const member of world.members) {
    member.stale = [...member.stale, ...member.answers]
    member.answers = []
    member.ending = member.ending.map(({ token }) => ({ token, answers: -1 }))
    if (member.session === 'ended') member.session = 'open'
  }
}
