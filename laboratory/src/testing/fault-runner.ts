// Injects a list of faults into a test's simulated `World`. Most faults start at `atMs`, hit the machine that
// has the target role at that moment, and are undone after `forMs`. A fault with `afterCalls` or a `handler:`
// target also waits for that trigger, and `corrupt` is never undone. fault.ts defines the faults, and
// simulator/cluster/struck.ts applies them to a machine.
import { type Interruption, interrupt, jumpClocks } from '../simulator/cluster/struck.ts'
import { type Fault, type FaultTarget, parseTarget } from './fault.ts'
import type { FinishedMessage } from './lost-acks.ts'
import { UserProcess } from './user-process.ts'
import type { World } from './world.ts'

/**
 * How long a connection reset takes to reach both ends. A network partition must start later, or it would
 * block the reset.
 */
const resetMs = 2

export class FaultRunner {
  readonly #world: World
  /** The undo functions of the active faults, oldest first. */
  readonly #open = new Set<() => void>()
  readonly #atHandlers: HandlerFaults
  /** The number of faults that are not yet due. */
  #waiting = 0
  #ended = false

  constructor(world: World) {
    this.#world = world
    this.#atHandlers = new HandlerFaults(world)
  }

  /**
   * Whether every fault has struck and been undone. It ignores crashes that still wait for `afterCalls`, and
   * stops waiting for `handler:` faults after `idleMsMax`.
   */
  get over(): boolean {
    return this.#waiting === 0 && this.#open.size === 0 && this.#atHandlers.over
  }

  start(faults: readonly Fault[]): void {
    for (const fault of faults) this.#later(fault.atMs, () => this.#strike(fault))
  }

  /** Undoes all active faults, and cancels those that have not struck. */
  end(): void {
    this.#ended = true
    this.#atHandlers.end()
    for (const each of this.#world.processes) each.clearCrashPoints()
    for (const undo of [...this.#open]) undo()
  }

  #later(ms: number, strike: () => void): void {
    this.#waiting += 1
    this.#world.after(ms, () => {
      this.#waiting -= 1
      if (!this.#ended) strike()
    })
  }

  #strike(fault: Fault): void {
    const target = parseTarget(fault.target)!
    if (target.role === 'handler') {
      this.#atHandlers.add(target.number, (message) => this.#loseAck(fault, message))
      return
    }
    const name = this.#aim(target)
    if (name !== undefined) this.#hit(fault, name)
  }

  #loseAck(fault: Fault, { machine, role, key }: FinishedMessage): void {
    const world = this.#world
    if (fault.fault === 'crash' && role === 'client') return
    world.note(`${machine} has handled ${key}, but its acknowledgement is lost`)
    world.chart.ackLost(machine, key)
    if (fault.fault === 'crash') {
      this.#hit(fault, machine)
      return
    }
    // Reset the connections first. Otherwise they could survive the network partition and deliver the
    // acknowledgement late.
    for (const node of world.cluster.nodeNames) world.cluster.network.reset(machine, node)
    this.#later(resetMs, () => this.#hit(fault, machine))
  }

  #hit(fault: Fault, name: string): void {
    const world = this.#world
    switch (fault.fault) {
      case 'crash':
        this.#interrupt(fault, name, 'kill')
        break
      case 'power':
      case 'stop':
      case 'pause':
        this.#interrupt(fault, name, fault.fault)
        break
      case 'partition': {
        const partition = world.partitions.begin([name], undefined)
        world.note(`${name} is cut off from all other machines`)
        this.#undoLater(fault, () => {
          world.partitions.end(partition)
          world.note(`${name} is reachable again`)
        })
        break
      }
      case 'skewClock':
        this.#undoLater(fault, jumpClocks([world.noted(name)])!.undo)
        break
      case 'corrupt':
        world.corrupt(name, 'any', `${fault.atMs}/${fault.target}`)
        break
      case 'fillDisk':
        world.fillDisk(name)
        this.#undoLater(fault, () => world.freeDisk(name))
        break
    }
  }

  #interrupt(fault: Fault, name: string, how: Interruption): void {
    const world = this.#world
    const machine = how === 'power' ? world.node(name) : world.machine(name)
    if (!machine.running) return
    const strike = (): void => this.#undoLater(fault, interrupt([world.noted(name)], how)!.undo)
    const { afterCalls } = fault
    if (afterCalls === undefined || !(machine instanceof UserProcess)) strike()
    else machine.crashAfter(afterCalls, strike)
  }

  #undoLater({ forMs }: Fault, undo: () => void): void {
    const once = (): void => {
      if (this.#open.delete(once)) undo()
    }
    this.#open.add(once)
    this.#world.after(forMs, once)
  }

  /** Returns the name of the machine that the fault targets, or undefined if no machine has that role or name. */
  #aim(target: FaultTarget): string | undefined {
    const world = this.#world
    if (target.role === 'name') return world.names.find((name) => name === target.name)
    if (target.number === 'metadata') return world.cluster.leaderOf('metadata')
    const { role, number } = target
    if (role === 'leader') return world.leaderOfNumber(number)
    const names = role === 'handler' ? [] : world.namesOf(role)
    return names[number % Math.max(names.length, 1)]
  }
}

interface PendingFault {
  /** How many other messages must be handled before the one that triggers this fault. */
  readonly position: number
  /** The `FinishedMessage.key` of each message handled since the fault was added. A redelivered message counts once. */
  readonly seen: Set<string>
  readonly strike: (message: FinishedMessage) => void
}

/**
 * `underFaults` stops waiting for `handler:` faults after this much virtual time without a newly handled
 * message, because the message that they wait for may never come.
 */
const idleMsMax = 30_000

/**
 * Triggers faults with a target such as `handler:2`, and decides how long `underFaults` waits for them. Such
 * a fault loses the acknowledgement of a given message. `underFaults` then waits until that message is
 * handled again, so that the scenario's checks see the second delivery.
 */
class HandlerFaults {
  readonly #world: World
  readonly #pending = new Set<PendingFault>()
  /** The keys of messages whose acknowledgement was lost, and that have not been handled again yet. */
  readonly #lost = new Set<string>()
  #progressMs = 0

  constructor(world: World) {
    this.#world = world
  }

  get over(): boolean {
    const isDone = this.#pending.size === 0 && this.#lost.size === 0
    return isDone || this.#world.nowMs >= this.#progressMs + idleMsMax
  }

  /** Calls `strike` when a message is handled, after skipping the next `position` distinct messages. */
  add(position: number, strike: PendingFault['strike']): void {
    this.#pending.add({ position, seen: new Set(), strike })
    this.#progressMs = this.#world.nowMs
    this.#world.finishListeners.add(this.#finished)
  }

  /** Cancels the faults that have not struck. */
  end(): void {
    this.#world.finishListeners.delete(this.#finished)
  }

  readonly #finished = (message: FinishedMessage): void => {
    const { key } = message
    this.#lost.delete(key)
    for (const fault of this.#pending) {
      if (fault.seen.has(key)) continue
      this.#progressMs = this.#world.nowMs
      if (fault.seen.add(key).size <= fault.position) continue
      this.#pending.delete(fault)
      this.#lost.add(key)
      fault.strike(message)
    }
  }
}
