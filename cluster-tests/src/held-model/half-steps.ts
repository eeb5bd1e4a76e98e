// All that can happen next in the model of half messages. Only what the leader does by itself is certain:
// senders may die, and nobody need answer a check. Each `without` is a clause of half-clauses.ts.
import { type ModelStep, ModelViolation } from '../model/search.ts'
import {
  type HalfScenario,
  type HalfWorld,
  logEnd,
  type ModelSender,
  type Stored,
} from './half-world.ts'

type Change = (text: string, change: Partial<ModelSender>) => void
type Append = (text: string, change: Partial<Stored>, isCertain?: boolean) => void

export function stepsOf(now: HalfWorld, scenario: HalfScenario): readonly ModelStep<HalfWorld>[] {
  const steps: ModelStep<HalfWorld>[] = []
  const add = (text: string, change: Partial<HalfWorld>, isCertain = false): void => {
    steps.push({ text, isCertain, act: (world) => Object.assign(world, change) })
  }
  const end = logEnd(now)
  const [next, ...rest] = now.tail
  const hasRoom = now.tail.length < scenario.tail
  if (next !== undefined) {
    add('an entry commits', { committed: next, tail: rest }, true)
    add('a new leader lacks the last entry', { tail: now.tail.slice(0, -1) })
  }
  if (hasRoom && !end.isLate)
    add('the deadline passes', { tail: [...now.tail, { ...end, isLate: true }] })
  for (const [number, sender] of now.senders.entries()) {
    const change: Change = (text, fields) => {
      const act = (world: HalfWorld): void => void Object.assign(world.senders[number]!, fields)
      steps.push({ text: `M${number}: ${text}`, isCertain: false, act })
    }
    const append: Append = (text, fields, isCertain) => {
      const stored = end.stored.with(number, { ...end.stored[number]!, ...fields })
      if (hasRoom)
        add(`M${number}: ${text}`, { tail: [...now.tail, { ...end, stored }] }, isCertain)
    }
    const seen = scenario.without === 'held-when-committed' ? end : now.committed
    if (seen.stored[number]!.state === 'held') change('the hold is answered', { saidHeld: true })
    addOfMembers(sender, scenario, change)
    addOfRequests(now, number, scenario, append)
    addOfLeader(now, number, scenario, append)
    steps.push(...checksOf(now, number, scenario))
    if (sender.row === 'none' || !sender.saidHeld) break
  }
  return steps
}

function addOfMembers(sender: ModelSender, scenario: HalfScenario, change: Change): void {
  const { process, row, saidHeld, saidCheck } = sender
  if (row === 'none' && process !== 'dead') {
    // After this it does not matter whether the sender lives, as every checker reads the row.
    if (saidHeld)
      change('the work commits', { row: 'committed', saidCommit: true, process: 'dead' })
    change('the work fails', { row: 'rolled-back', saidRollback: true, process: 'dead' })
    change('the sender dies', { process: 'dead' })
    if (scenario.silence) change('the session of the sender ends', { process: 'silent' })
  }
  if (row !== 'none' || !saidCheck) return
  const isFenced = scenario.fenced && scenario.without !== 'fence'
  change('a checker finds no row', { saidRollback: true, row: isFenced ? 'rolled-back' : row })
}

function addOfRequests(
  now: HalfWorld,
  number: number,
  { without }: HalfScenario,
  append: Append,
): void {
  const end = logEnd(now)
  const { saidCommit, saidRollback } = now.senders[number]!
  const { state } = (without === 'decided-at-log-end' ? now.committed : end).stored[number]!
  const isOpen = state === 'held' || state === 'unanswered'
  if (end.stored[number]!.state === 'none' && (!end.isLate || without === 'hold-before-deadline')) {
    append('the hold arrives', { state: 'held' })
  }
  const commits =
    isOpen ||
    (state === 'released' && without === 'second-commit-is-none') ||
    (state === 'dropped' && without === 'no-commit-after-rollback')
  const rollsBack = isOpen || (state === 'waiting' && without === 'no-rollback-after-commit')
  if (saidCommit && commits) append('a commit arrives', { state: 'waiting' })
  if (saidRollback && rollsBack) append('a rollback arrives', { state: 'dropped' })
}

function addOfLeader(now: HalfWorld, number: number, scenario: HalfScenario, append: Append): void {
  const { without } = scenario
  const { stored, isLate } = logEnd(now)
  const { state, checks, readable } = stored[number]!
  const isInTheWay = (earlier: Stored): boolean =>
    earlier.state === 'unanswered'
      ? without === 'unanswered-holds-nobody'
      : ['held', 'waiting'].includes(earlier.state) && without !== 'order-of-holds'
  if (state === 'waiting' && !stored.slice(0, number).some(isInTheWay)) {
    append('it is released', { state: 'released', readable: readable + 1 }, true)
  }
  if (state === 'held' && checks < scenario.checks) {
    append('a check is logged', { checks: checks + 1 }, true)
  } else if (state === 'held') {
    const last = without === 'never-dropped' ? 'dropped' : 'unanswered'
    append('its checks are used up', { state: last }, true)
  }
  if (
    (state === 'released' || state === 'dropped') &&
    (isLate || without === 'kept-until-deadline')
  ) {
    append('it is forgotten', { state: 'none', checks: 0 })
  }
}

/** A sender that is asked while it works answers "unknown", which changes nothing. */
function checksOf(
  now: HalfWorld,
  number: number,
  { without }: HalfScenario,
): readonly ModelStep<HalfWorld>[] {
  const [committed, end] = [now.committed.stored[number]!, logEnd(now).stored[number]!]
  const { checks } = without === 'check-when-committed' ? end : committed
  if (checks === 0 || (end.state !== 'held' && without !== 'no-check-after-decision')) return []
  const act = (world: HalfWorld): void => {
    const sender = world.senders[number]!
    if (checks > committed.checks)
      throw new ModelViolation(`M${number} gets a check that is not counted`)
    if (sender.first !== 'none')
      throw new ModelViolation(`M${number} gets a check after its decision`)
    if (sender.row === 'none')
      sender.saidCheck ||= sender.process !== 'alive' || without === 'only-the-sender'
  }
  return [{ text: `M${number}: a check is sent`, isCertain: false, act }]
}
