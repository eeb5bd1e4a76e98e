// Encodes a state as a short key that is equal for equivalent states, so that the search visits
// only one of them. Members are interchangeable, and only the order of tokens matters.
import type { Bounds, GroupWorld, ModelMember, ModelSettlement } from './world.ts'

const kinds = { first: 0, ahead: 1, ended: 2, ack: 3, fail: 4, 'give-back': 5 }
const sessions = { open: 0, orphaned: 1, ended: 2 }

export function keyOf(world: GroupWorld, bounds: Bounds): string {
  const { run, members } = world
  const cursors = [world.committed, ...world.tail]
  const lists = members.map((member) => {
    const said = bounds.without === undefined ? stillOfEffect(world, member) : member.said
    return [member.answers, member.stale, member.hand, said]
  })
  let used = run === undefined ? 0 : 1 << run.token
  for (const own of lists) for (const list of own) for (const { token } of list) used |= 1 << token
  const rank = (token: number): number => bitsOf(used & ((2 << token) - 1))
  const exact = (token: number): number => 2 * rank(token) - ((used >> token) & 1)
  const codes = [world.term, world.faults, world.excuses, cursors.length, ...world.starts]
  for (const each of cursors) {
    codes.push(each.first, each.attempts, exact(each.by), rank(each.resetAfter))
    codes.push(Number(each.resetAfter === world.committed.resetAfter))
  }
  const texts = members.map((member, number) => {
    const own = [sessions[member.session], member.term, rank(member.heard)]
    if (run?.member === number) own.push(rank(run.token), run.next, Number(run.ended))
    else own.push(0)
    for (const list of lists[number]!) {
      own.push(list.length)
      for (const each of list) own.push(each.term, rank(each.token), each.offset, kinds[each.kind])
    }
    for (const { token, answers } of member.ending) {
      if ((used >> token) & 1) own.push(rank(token), answers + 1)
    }
    return String.fromCharCode(own.length, ...own)
  })
  return [String.fromCharCode(...codes), ...texts.sort()].join('')
}

/** Omits settlements of runs that no longer exist. With all clauses, they have no effect. */
function stillOfEffect({ run }: GroupWorld, member: ModelMember): readonly ModelSettlement[] {
  return member.said.filter(({ token }) => {
    const isOfRun = (each: { readonly token: number }): boolean => each.token === token
    const { answers, stale, hand } = member
    return token === run?.token || [answers, stale, hand].some((list) => list.some(isOfRun))
  })
}

function bitsOf(bits: number): number {
  let count = 0
  for (let rest = bits; rest !== 0; rest &= rest - 1) count += 1
  return count
}
