// The rules of the client library in the model, and what is judged when a handler starts. A handler takes
// no time here: one that runs for long is one whose settlement arrives late.
import { ModelViolation } from '../model/search.ts'
import type {
  Bounds,
  GroupWorld,
  ModelLease,
  ModelMember,
  ModelSettlement,
  TakeAnswer,
} from './world.ts'

/** Delivers the current leader's next answer to the member. */
export function receiveNext(member: ModelMember, bounds: Bounds): void {
  receive(member, bounds, member.answers[0]!)
  member.answers = member.answers.slice(1)
  member.ending = member.ending
    .map((run) => (run.answers < 0 ? run : { ...run, answers: run.answers - 1 }))
    .filter(({ answers }) => answers !== 0)
}

export function receive(member: ModelMember, { without }: Bounds, answer: TakeAnswer): void {
  const { term, token, kind } = answer
  if (term > member.term) member.heard = Math.max(member.heard, token - 1)
  member.term = Math.max(member.term, term)
  if (kind === 'ended') {
    member.heard = Math.max(member.heard, token)
    member.hand = member.hand.filter((each) => each.token > token)
  } else if (without === 'drop-under-way' || !member.ending.some((run) => run.token === token)) {
    member.hand = [...member.hand, answer]
  }
  if (without === 'nothing-of-older-terms') return
  member.hand = member.hand.filter((each) => each.term === member.term)
}

/** Starts the handler for the first record in the member's prefetch buffer. */
export function start(world: GroupWorld, bounds: Bounds, member: ModelMember): ModelLease {
  const lease = member.hand[0]!
  const { token, offset, kind } = lease
  const { first, resetAfter } = world.committed
  member.hand = member.hand.slice(1)
  const follows = member.said.some(
    (said) => said.kind === 'ack' && said.token === token && said.offset === offset - 1,
  )
  if (kind === 'ahead' && !follows && offset > first) {
    throw new ModelViolation(`${offset} starts while ${offset - 1} is open`)
  }
  if (token <= member.heard && offset < first) {
    throw new ModelViolation(
      `${offset} is settled, and starts at a member that knows its run is over`,
    )
  }
  if (token > resetAfter) world.starts = world.starts.with(offset, world.starts[offset]! + 1)
  if (world.starts[offset]! > bounds.attempts + world.excuses) {
    throw new ModelViolation(`${offset} starts too often`)
  }
  return lease
}

export function say(
  member: ModelMember,
  { term, token, offset }: ModelLease,
  kind: ModelSettlement['kind'],
): void {
  member.said = [...member.said, { term, token, offset, kind }]
  if (kind !== 'ack') dropFrom(member, { term, token, offset })
}

/** Drops this record and the later ones of its run, including those still in transit. */
export function dropFrom(member: ModelMember, { token, offset }: ModelLease): void {
  member.hand = member.hand.filter((each) => each.token !== token || each.offset < offset)
  if (member.ending.some((run) => run.token === token)) return
  member.ending = [...member.ending, { token, answers: -1 }]
}

/** The reply names the last answer that may hold records of the run: then the run is forgotten. */
export function runEnded(member: ModelMember, { without }: Bounds, token: number): void {
  const answers = without === 'remember-until-answer' ? 0 : member.answers.length
  member.ending = member.ending
    .map((run) => (run.token === token && run.answers < 0 ? { token, answers } : run))
    .filter((run) => run.answers !== 0)
}

export function beginSession(world: GroupWorld, { without }: Bounds, member: ModelMember): void {
  member.session = 'open'
  member.answers = []
  member.stale = []
  member.ending = []
  member.heard = world.token
  if (without !== 'new-session-has-nothing') member.hand = []
}

export function die(member: ModelMember): void {
  Object.assign(member, { stale: [], hand: [], said: [], ending: [], term: 1, heard: 0 })
  if (member.session === 'open') member.session = 'orphaned'
  else member.answers = []
}
