// Builds the group model for model/search.ts. In any state that only a further fault can change,
// every record must be settled and committed.
import type { Model } from '../model/search.ts'
import { freeIfOver } from './leader.ts'
import { stepsOf } from './steps.ts'
import { type Bounds, copyOf, firstWorld, type GroupWorld } from './world.ts'
import { keyOf } from './world-key.ts'

/** Each record may begin a run, and again after each fault; a token is one bit of a number. */
export const tokensMax = 30

export function groupModel(bounds: Bounds): Model<GroupWorld> {
  return {
    first: firstWorld(bounds),
    copyOf,
    stepsOf: (world) => stepsOf(world, bounds),
    keyOf: (world) => keyOf(world, bounds),
    conclude: (world) => freeIfOver(world, bounds),
    undone: ({ committed: { first } }) =>
      first < bounds.records ? `${first} is never settled` : undefined,
  }
}
