// Visits every state of a model breadth first, so that traces are as short as possible. The steps
// check safety. This file checks liveness: from every state, the steps that are certain must
// terminate with nothing left undone. group-model and held-model use it.

export interface Model<World> {
  readonly first: World
  stepsOf(world: World): readonly ModelStep<World>[]
  copyOf(world: World): World
  /** Returns a key that is equal for equivalent states. */
  keyOf(world: World): string
  /** Applies the immediate consequences of any step. It may throw a `ModelViolation`. */
  conclude(world: World): void
  /** Describes what is left undone in a state that will not change, if anything. */
  undone(world: World): string | undefined
}

export interface ModelStep<World> {
  readonly text: string
  /** True if the step must eventually happen. Other steps may never happen. */
  readonly isCertain: boolean
  /** Changes a copy of the state. Throws a `ModelViolation`. */
  act(world: World): void
}

/** Thrown when the model breaks a guarantee. */
export class ModelViolation extends Error {}

export interface Searched {
  readonly states: number
  /** The violation found. It is absent if all states were visited without one. */
  readonly violation?: string
  readonly trace?: readonly string[]
}

export function search<World>(model: Model<World>): Searched {
  const worlds: (World | undefined)[] = [model.first]
  const numbers = new Map([[model.keyOf(model.first), 0]])
  // For each state: its parent, the step that first reached it, and its certain successors.
  const [parents, choices] = [[0], [0]]
  const calm: number[][] = []
  const found = (violation: string, state: number, ...path: number[]): Searched => {
    for (let at = state; at > 0; at = parents[at]!) path.unshift(choices[at]!)
    return { states: numbers.size, violation, trace: traceOf(path, model) }
  }
  for (let state = 0; state < worlds.length; state += 1) {
    const world = worlds[state]!
    const onward: number[] = []
    worlds[state] = undefined
    for (const [choice, step] of model.stepsOf(world).entries()) {
      const next = after(world, step, model)
      if (next instanceof ModelViolation) return found(next.message, state, choice)
      const key = model.keyOf(next)
      const number = numbers.get(key) ?? worlds.length
      if (number === worlds.length) {
        numbers.set(key, number)
        worlds.push(next)
        parents.push(state)
        choices.push(choice)
      }
      if (step.isCertain && number !== state) onward.push(number)
    }
    const undone = onward.length === 0 ? model.undone(world) : undefined
    if (undone !== undefined) return found(undone, state)
    calm.push(onward.slice())
  }
  const circling = inCircle(calm)
  return circling === undefined ? { states: numbers.size } : found('it never ends', circling)
}

function after<World>(
  world: World,
  step: ModelStep<World>,
  model: Model<World>,
): World | ModelViolation {
  const next = model.copyOf(world)
  try {
    step.act(next)
    model.conclude(next)
  } catch (error) {
    if (error instanceof ModelViolation) return error
    throw error
  }
  return next
}

function traceOf<World>(path: readonly number[], model: Model<World>): readonly string[] {
  let world = model.first
  return path.map((choice) => {
    const step = model.stepsOf(world)[choice]!
    const next = after(world, step, model)
    if (!(next instanceof ModelViolation)) world = next
    return step.text
  })
}

/** Returns a state on or after a cycle, by repeatedly removing states that nothing leads to. */
export function inCircle(onward: readonly (readonly number[])[]): number | undefined {
  const ways = new Uint32Array(onward.length)
  for (const targets of onward) for (const target of targets) ways[target]! += 1
  const taken = [...ways.keys()].filter((state) => ways[state] === 0)
  for (const state of taken) {
    for (const target of onward[state]!) {
      ways[target]! -= 1
      if (ways[target] === 0) taken.push(target)
    }
  }
  return taken.length === onward.length ? undefined : ways.findIndex((count) => count > 0)
}

/** Formats a search result for the terminal. */
export function textOf({ states, violation, trace = [] }: Searched): string {
  const steps = trace.map((text, number) => `${number + 1}. ${text}\n`)
  return `${steps.join('')}${states} states: ${violation ?? 'all visited, and everything holds'}\n`
}
