// The model of half messages in one scenario, as model/search.ts takes it, with what it promises: the first
// decision wins and is that of the database, nothing is delivered twice or out of order, and without any
// client each message ends as decided or unanswered.
import { type Model, ModelViolation } from '../model/search.ts'
import { stepsOf } from './half-steps.ts'
import {
  copyOf,
  firstWorld,
  type HalfScenario,
  type HalfWorld,
  keyOf,
  type ModelSender,
  type Stored,
} from './half-world.ts'

const decisions: Partial<Record<Stored['state'], ModelSender['first']>> = {
  waiting: 'commit',
  released: 'commit',
  dropped: 'rollback',
}

export function halfModel(scenario: HalfScenario): Model<HalfWorld> {
  return {
    first: firstWorld(scenario),
    copyOf,
    keyOf,
    stepsOf: (world) => stepsOf(world, scenario),
    conclude: (world) => conclude(world, scenario),
    undone: ({ committed }) => {
      const number = committed.stored.findIndex(
        ({ state }) => state === 'held' || state === 'waiting',
      )
      return number < 0 ? undefined : `M${number} is held for ever`
    },
  }
}

function conclude(world: HalfWorld, scenario: HalfScenario): void {
  for (const [number, sender] of world.senders.entries()) {
    const { state } = world.committed.stored[number]!
    if (sender.first === 'none') sender.first = decisions[state] ?? 'none'
    sender.wasUnanswered ||= state === 'unanswered' && number + 1 < scenario.messages
    const wrong = wrongWith(world, number, scenario)
    if (wrong !== undefined) throw new ModelViolation(`M${number} ${wrong}`)
  }
}

function wrongWith(world: HalfWorld, number: number, scenario: HalfScenario): string | undefined {
  const { stored } = world.committed
  const { state, readable } = stored[number]!
  const { first, row, wasUnanswered } = world.senders[number]!
  if (readable > 1) return 'is delivered twice'
  if (first !== 'none' && state === 'held') return 'is held again after its decision'
  if ((decisions[state] ?? first) !== first) return `is decided otherwise after its ${first}`
  if (row !== 'committed') return first === 'commit' ? 'is delivered without its row' : undefined
  if (
    first === 'none' &&
    [world.committed, ...world.tail].every((log) => log.stored[number]!.state === 'none')
  ) {
    return 'has a row, and is lost'
  }
  // Without the fence, a sender that was presumed dead may be overruled by a rollback.
  const mayBeOverruled = scenario.silence && !scenario.fenced
  if (first === 'rollback') return mayBeOverruled ? undefined : 'has a row, and is rolled back'
  const isOvertaken = readable === 0 && stored.slice(number + 1).some((later) => later.readable > 0)
  return isOvertaken && !wasUnanswered ? 'is overtaken' : undefined
}
