// All that can happen next in a state of the model: what leader, members and network do by themselves, and
// faults while the bounds allow one more. Nothing has a time, so every order is tried.
import type { ModelStep } from '../model/search.ts'
import {
  commit,
  endSession,
  failOver,
  handOut,
  mayHandOut,
  reset,
  settle,
  takeBack,
} from './leader.ts'
import {
  beginSession,
  die,
  dropFrom,
  receive,
  receiveNext,
  runEnded,
  say,
  start,
} from './member.ts'
import type { Bounds, GroupWorld, ModelFault, ModelMember } from './world.ts'

type Add = (
  text: string,
  act: (world: GroupWorld, member: ModelMember) => void,
  fault?: ModelFault,
) => void

export function stepsOf(now: GroupWorld, bounds: Bounds): readonly ModelStep<GroupWorld>[] {
  const steps: ModelStep<GroupWorld>[] = []
  const allowed = now.faults < bounds.faults ? bounds.kinds : []
  const adder =
    (who: string, number: number): Add =>
    (text, act, fault) => {
      if (fault !== undefined && !allowed.includes(fault)) return
      const counted = (world: GroupWorld): void => {
        if (fault !== undefined) world.faults += 1
        act(world, world.members[number]!)
      }
      steps.push({ text: who + text, isCertain: fault === undefined, act: counted })
    }
  addOfLeader(now, bounds, adder('the leader ', 0))
  for (const [number, member] of now.members.entries()) {
    const add = adder(`member ${number} `, number)
    if (mayHandOut(now, bounds, number)) {
      add('is sent a record', (world) => handOut(world, bounds, number))
    }
    if (member.session === 'orphaned') {
      add('is missed by the leader', (world, own) => {
        endSession(world, bounds, number)
        beginSession(world, bounds, own)
      })
      continue
    }
    addOfHandler(member, bounds, add)
    addOfNetwork(member, bounds, add)
    addOfSession(member, number, bounds, add)
  }
  return steps
}

function addOfLeader({ tail, run, token, committed }: GroupWorld, bounds: Bounds, add: Add): void {
  if (tail.length > 0) add('commits an entry', commit)
  add('is followed by another', failOver, 'fail-over')
  if (token > committed.resetAfter) add('resets', (world) => reset(world, bounds), 'reset')
  if (run?.ended !== false) return
  const endRun = (world: GroupWorld): void => {
    world.run = { ...run, ended: true }
  }
  add('prefers another member', endRun, 'hand-over')
}

function addOfHandler({ hand }: ModelMember, bounds: Bounds, add: Add): void {
  for (const lease of hand) {
    add(`gives back ${lease.offset}`, (_, own) => say(own, lease, 'give-back'), 'give-back')
  }
  const offset = hand[0]?.offset
  if (offset === undefined) return
  add(`handles ${offset}`, (world, own) => {
    const lease = start(world, bounds, own)
    if (offset === bounds.killer) die(own)
    else say(own, lease, 'ack')
  })
  add(`fails ${offset}`, (world, own) => say(own, start(world, bounds, own), 'fail'), 'failure')
}

function addOfNetwork({ answers, stale, said }: ModelMember, bounds: Bounds, add: Add): void {
  if (answers.length > 0) add('gets an answer', (_, own) => receiveNext(own, bounds))
  for (const [at, answer] of stale.entries()) {
    if (stale[at - 1]?.term === answer.term) continue
    add(`gets an answer of term ${answer.term}`, (_, own) => {
      own.stale = stale.toSpliced(at, 1)
      receive(own, bounds, answer)
    })
  }
  for (const settlement of said) {
    const { kind, offset, term, token } = settlement
    add(`is heard: ${kind} ${offset} of run ${token}`, (world, own) => {
      const result = settle(world, bounds, settlement)
      if (result === 'lost') dropFrom(own, settlement)
      const isOver = result === 'lost' || (result === 'done' && kind !== 'ack')
      if (isOver && term === world.term) runEnded(own, bounds, token)
    })
  }
}

function addOfSession({ session }: ModelMember, number: number, bounds: Bounds, add: Add): void {
  add('dies', (_, own) => die(own), 'crash')
  if (session === 'ended') {
    add('begins a new session', (world, own) => beginSession(world, bounds, own))
    return
  }
  const leave = (world: GroupWorld, own: ModelMember): void => {
    endSession(world, bounds, number, true)
    beginSession(world, bounds, own)
  }
  const reconnect = (world: GroupWorld, own: ModelMember): void => {
    if (bounds.without !== 'tell-on-new-connection') takeBack(world, number)
    own.answers = own.answers.filter(({ kind }) => kind === 'ended')
    own.ending = own.ending.filter(({ answers }) => answers < 0)
  }
  add('is silent for too long', (world) => endSession(world, bounds, number), 'silence')
  add('says goodbye, and another comes', leave, 'goodbye')
  add('gets a new connection', reconnect, 'connection')
  if (bounds.without !== 'nothing-told-later') return
  add('is heard late: what it had received', (world) => takeBack(world, number), 'connection')
}
