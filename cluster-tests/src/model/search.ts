// Visits every state of a model, breadth first, so that a trace is a shortest one. Steps judge safety
// themselves. Liveness is judged here: from every state, the steps that are certain come to an end, and
// the model finds nothing left undone there. The models: group-model and held-model.

export interface Model<World> {
  readonly first: World
  stepsOf(world: World): readonly Step<World>[]
  copyOf(world: World): World
  /** Equal for states with the same future. */
  keyOf(world: World): string
  /** What follows from every step at once. Throws a Violation. */
  conclude(world: World): void
  /** What is wrong with a state that stays as it is. */
  undone(world: World): string | undefined
}

export interface Step<World> {
  readonly text: string
  /** It happens sooner or later; the others may never. */
  readonly isCertain: boolean
  /** Changes a copy of the state. Throws a Violation. */
  act(world: World): void
}

/** A promise is broken. */
export class Violation extends Error {}

export interface Searched {
  readonly states: number
  /** Absent: all states were visited, and everything holds. */
  readonly violation?: string
  readonly trace?: readonly string[]
}

export function search<World>(model: Model<World>): Searched {
  const worlds: (World | undefined)[] = [model.first]
  const numbers = new Map([[model.keyOf(model.first), 0]])
  // By state: from which one it was reached first, by which of its steps, and where it goes by itself.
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
      if (next instanceof Violation) return found(next.message, state, choice)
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

function after<World>(world: World, step: Step<World>, model: Model<World>): World | Violation {
  const next = model.copyOf(world)
  try {
    step.act(next)
    model.conclude(next)
  } catch (error) {
    if (error instanceof Violation) return error
    throw error
  }
  return next
}

function traceOf<World>(path: readonly number[], model: Model<World>): readonly string[] {
  let world = model.first
  return path.map((choice) => {
    const step = model.stepsOf(world)[choice]!
    const next = after(world, step, model)
    if (!(next instanceof Violation)) world = next
    return step.text
  })
}

/** A state on a circle or behind one: what is left when those are taken away that nothing leads to. */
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

/** For a terminal. */
export function textOf({ states, violation, trace = [] }: Searched): string {
  const steps = trace.map((text, number) => `${number + 1}. ${text}\n`)
  return `${steps.join('')}${states} states: ${violation ?? 'all visited, and everything holds'}\n`
}
