// How the faults that any simulated machine can meet begin and end, be it a node or the machine
// of a user's program. Plans of the laboratory and faults of `quorate/testing` both come here. Whom a
// fault hits, and when it is undone, is decided by the caller.
import { type Struck, strikeEach } from './struck.ts'

export interface Machine {
  start(): void
  crash(how: 'power' | 'kill'): void
  stop(): void
  /** Starts it, though its stop may still be under way. */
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
