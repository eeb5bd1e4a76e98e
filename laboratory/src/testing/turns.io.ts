// The real event loop, clock and random seed that a test cluster needs from its host. With virtual time, the
// simulation does not depend on the real clock, so a seed gives the same run however slow the host is.
import { AsyncLocalStorage } from 'node:async_hooks'
import { randomInt } from 'node:crypto'

export interface EventLoopTurns {
  /** Calls `run` once every promise that can settle without IO or timers has settled. */
  whenQuiet(run: () => void): void
  /** Calls `run` after `realMs` milliseconds of real time. */
  after(realMs: number, run: () => void): void
  realMs(): number
}

/** Runs a callback outside the context of any simulated process, even if a process scheduled it. */
const outside = AsyncLocalStorage.snapshot()

// Captured at load time, so that fake timers installed by a test cannot stop the simulation.
const turn = setImmediate
const timer = setTimeout
const clockMs = performance.now.bind(performance)

export const nodeTurns: EventLoopTurns = {
  // `setImmediate` fires only after all microtasks have run, including those that other microtasks add.
  whenQuiet: (run) => outside(() => turn(run)),
  after: (realMs, run) => outside(() => timer(run, realMs)),
  realMs: () => clockMs(),
}

export function drawSeed(): number {
  return randomInt(2 ** 32)
}

/** Prints a line to standard error, where it is visible whether or not the test passes. */
export function print(line: string): void {
  process.stderr.write(`${line}\n`)
}
