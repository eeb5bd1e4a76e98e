// The faults of the machines that run a continuous backup, and of their target. They strike at random times for as long
// as the faults of the cluster last.
import { eventClass } from '@quorate/actors/testing'
import { BucketTarget, DirectoryTarget } from '../../simulator/cluster/journal-target.ts'
import type { CommandContext, JournalCommand } from './journal-command.ts'

const hourMs = 3_600_000
const dayMs = 24 * hourMs
const lengthsMs = [200, 1_000, 3_000]
/** A bucket is pruned only of what is two days old by its own clock, so most of its jumps let days pass. */
const storeJumpsMs = [dayMs / 2, 1.5 * dayMs, 3 * dayMs, 3 * dayMs, -hourMs]
const commandJumpsMs = [5_000, -5_000, 30 * dayMs, -30 * dayMs]
/** A kill hits one of this many next requests to the bucket, or changes of the disk. */
const killWithin = 40

export class JournalFaults {
  readonly #context: CommandContext
  readonly #commands: readonly JournalCommand[]
  readonly #struck: () => void
  #isHealed = false

  /** `struck` is called after each fault that could destroy something. */
  constructor(context: CommandContext, commands: readonly JournalCommand[], struck: () => void) {
    this.#context = context
    this.#commands = commands
    this.#struck = struck
  }

  start(): void {
    const { faultEveryMs, jumpEveryMs } = this.#context.plan
    this.#repeat(faultEveryMs, () => this.#strike())
    this.#repeat(jumpEveryMs, () => this.#jump())
  }

  heal(): void {
    this.#isHealed = true
    for (const { client, accesses } of this.#commands) {
      client.host.resume()
      client.healClock()
      for (const access of accesses) access.killAt(0, () => {})
    }
    this.#context.target.heal()
  }

  /** Kills a command. All commands that use a directory run on its machine, and die together. */
  kill(command: JournalCommand, kind: 'kill' | 'power'): void {
    const { target, cluster } = this.#context
    cluster.trace('call.journal', { client: command.client.name, fault: kind })
    if (target instanceof DirectoryTarget) {
      for (const each of this.#commands) each.kill()
      target.crash(kind)
    } else command.kill()
    this.#struck()
  }

  #strike(): void {
    const { target, count } = this.#context
    const command = this.#draw('command', this.#commands)
    const { host } = command.client
    const forMs = this.#draw('length', lengthsMs)
    const kind = this.#draw('kind', ['kill', 'power'] as const)
    const faults: Readonly<Record<string, () => void>> = {
      kills: () => this.kill(command, kind),
      'kills at an operation': () => this.#killLater(command, kind),
      'kills of a full backup': () => command.killChild(),
      'graceful stops': () => command.finish(),
      pauses: () => {
        host.pause()
        this.#after(forMs, () => host.resume())
      },
      outages: () => {
        target.setOutage(true)
        this.#after(forMs, () => target.setOutage(false))
      },
    }
    const name = this.#draw('fault', [...Object.keys(faults), 'kills at an operation', 'pauses'])
    this.#context.cluster.trace('call.journal', {
      client: command.client.name,
      strike: name,
      forMs,
    })
    count(name)
    faults[name]!()
  }

  #killLater(command: JournalCommand, kind: 'kill' | 'power'): void {
    const { random } = this.#context.cluster.simulation
    for (const access of command.accesses)
      access.killAt(1 + random.integer('journal/kill-at', killWithin), () =>
        this.kill(command, kind),
      )
  }

  #jump(): void {
    const { target, cluster, count } = this.#context
    const isOfStore = target instanceof BucketTarget && this.#draw('clock', [true, true, false])
    const byMs = this.#draw('jump', isOfStore ? storeJumpsMs : commandJumpsMs)
    cluster.trace('call.journal', { jump: isOfStore ? 'store' : 'command', byMs })
    count('clock jumps')
    if (isOfStore) target.bucket.clockOffsetMs += byMs
    else this.#draw('command', this.#commands).client.jumpClock(byMs)
  }

  #repeat(everyMs: number, run: () => void): void {
    if (everyMs === 0) return
    const { random } = this.#context.cluster.simulation
    this.#after(1 + random.integer('journal/fault-after', 2 * everyMs), () => {
      run()
      this.#repeat(everyMs, run)
    })
  }

  #after(delayMs: number, run: () => void): void {
    const { simulation } = this.#context.cluster
    simulation.at(simulation.nowMs + delayMs, eventClass.timer, () => {
      if (!this.#isHealed) run()
    })
  }

  #draw<Value>(purpose: string, values: readonly Value[]): Value {
    const { random } = this.#context.cluster.simulation
    return values[random.integer(`journal/${purpose}`, values.length)]!
  }
}
