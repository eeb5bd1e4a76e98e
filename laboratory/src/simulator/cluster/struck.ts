// Describes a fault that is in effect, and starts the faults that any simulated machine can suffer,
// whether it runs a node or a user's program. Both the laboratory and `quorate/testing` use these
// functions. The caller decides whom a fault hits and when it is undone.

export interface Struck {
  /** Ends the fault. It is not called by the final healing, which ends all faults together. */
  undo(): void
  /**
   * Whether the fault has affected anything yet. Faults that always have an effect, such as a crash, omit
   * this method.
   */
  met?(): boolean
}

/** The `undo` of a fault that needs no undoing. */
export const nothingToUndo = (): void => {}

/** Calls `begin` for each target, and `end` on undo. Returns undefined if there are no targets. */
export function strikeEach<Target>(
  targets: readonly Target[],
  begin: (target: Target) => void,
  end: (target: Target) => void,
): Struck | undefined {
  if (targets.length === 0) return undefined
  for (const target of targets) begin(target)
  const undo = (): void => {
    for (const target of targets) end(target)
  }
  return { undo }
}

export interface Machine {
  start(): void
  crash(how: 'power' | 'kill'): void
  stop(): void
  /** Starts the machine, after waiting for any shutdown in progress. */
  startAfterStop(): void
  pause(): void
  resume(): void
  jumpClock(byMs: number): void
}

export type Interruption = 'power' | 'kill' | 'stop' | 'pause'

type Action = (machine: Machine) => void

const interruptions: Readonly<Record<Interruption, readonly [begin: Action, end: Action]>> = {
  power: [(machine) => machine.crash('power'), (machine) => machine.start()],
  kill: [(machine) => machine.crash('kill'), (machine) => machine.start()],
  stop: [(machine) => machine.stop(), (machine) => machine.startAfterStop()],
  pause: [(machine) => machine.pause(), (machine) => machine.resume()],
}

export function interrupt(machines: readonly Machine[], how: Interruption): Struck | undefined {
  return strikeEach(machines, ...interruptions[how])
}

const usualJumpMs = 7_000

export function jumpClocks(
  machines: readonly Machine[],
  byMs: number = usualJumpMs,
): Struck | undefined {
  return strikeEach(
    machines,
    (machine) => machine.jumpClock(byMs),
    (machine) => machine.jumpClock(-byMs),
  )
}
