// Assertions about the broker's own state. A failed assertion is a defect: it throws, the actor in which it failed
// restarts, and a simulated fault plan fails. Preconditions are always checked. Invariants that require traversing
// a data structure are checked only in simulation, through an InvariantChecker.

import { noProbe } from '@quorate/actors'
import type { NodeProbe } from './probes.ts'

function fail(claim: string): never {
  throw new Error(`assertion failed: ${claim}`)
}

/** Throws unless the condition holds. `claim` says what should be true. */
export function invariant(condition: boolean, claim: string): asserts condition {
  if (!condition) fail(claim)
}

/** Returns `value`, and throws if it is undefined. `claim` states the precondition for the error message. */
export function required<Value>(value: Value | undefined, claim: string): Value {
  if (value === undefined) fail(claim)
  return value
}

/**
 * Throws for a read by index that found nothing, as in `words[at] ?? outOfBounds()`. Use it where the index follows from
 * the array's length or layout, and in inner loops: unlike `required`, it is not called when the read succeeds.
 */
export function outOfBounds(): never {
  fail('an index lies within its array')
}

/** Returns the key that was inserted first into a map or set, which must not be empty. */
export function oldestKey<Key>(items: ReadonlyMap<Key, unknown> | ReadonlySet<Key>): Key {
  return required(items.keys().next().value, 'a collection has an item when one is evicted')
}

const itemsPerStep = 32

/**
 * Checks the invariants of data structures in a simulation. A small structure is checked after every step, and a large
 * one less often, so that its checks visit about `itemsPerStep` items per step on average. A test with a large state
 * therefore does not take quadratic time.
 */
export class InvariantChecker {
  readonly #skippedSteps = new WeakMap<object, number>()

  /** Returns a checker in a simulation, and undefined in production, where a node has no probe. */
  static inSimulation(probe: NodeProbe): InvariantChecker | undefined {
    return probe === noProbe ? undefined : new InvariantChecker()
  }

  /** Checks the subject's invariants if a check is due. `items` is roughly the number of items that it would visit. */
  check(subject: { checkInvariants?(): void }, items: number): void {
    if (items > itemsPerStep) {
      const steps = (this.#skippedSteps.get(subject) ?? 0) + 1
      const isDue = steps * itemsPerStep >= items
      this.#skippedSteps.set(subject, isDue ? 0 : steps)
      if (!isDue) return
    }
    subject.checkInvariants?.()
  }
}
