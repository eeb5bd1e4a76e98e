// Connects the scope of a leadership to the partition's actor: to its mailbox, its timers and its supervision.

import type { ActorContext } from '@quorate/actors'
import { CancellableScope, type ScopeOwner } from '../../scheduling/cancellable-scope.ts'
import type { PartitionMessage } from '../interface/partition-message.ts'

export class ActorTasks implements ScopeOwner {
  readonly #context: ActorContext<PartitionMessage>
  readonly #step: (message: PartitionMessage) => void
  #isReceiving = false
  /** The first exception that a task has left uncaught during the current message. */
  #defect: { readonly error: unknown } | undefined
  #timerCount = 0

  constructor(context: ActorContext<PartitionMessage>, step: (message: PartitionMessage) => void) {
    this.#context = context
    this.#step = step
  }

  /** Returns the scope for a new leadership. An exception that none of its tasks catches restarts the actor. */
  newScope(): CancellableScope {
    return new CancellableScope(this, (error) => this.#fail(error))
  }

  /** Handles one message of the actor with `step`, and then throws the exception of a task if there was one. */
  receive(message: PartitionMessage): void {
    this.#isReceiving = true
    try {
      this.#step(message)
    } finally {
      this.#isReceiving = false
    }
    if (this.#defect !== undefined) throw this.#defect.error
  }

  monotonicMs(): number {
    return this.#context.clock.monotonicMs()
  }

  setTimer(delayMs: number, run: () => void): () => void {
    this.#timerCount += 1
    const name = `task-${this.#timerCount}`
    this.#context.setTimer(name, delayMs, { type: 'continue', run })
    return () => this.#context.cancelTimer(name)
  }

  enter(run: () => void): void {
    if (this.#isReceiving) run()
    else this.#context.self.reply({ type: 'continue', run })
  }

  #fail(error: unknown): void {
    const run = (): never => {
      throw error
    }
    if (this.#isReceiving) this.#defect ??= { error }
    else this.#context.self.reply({ type: 'continue', run })
  }
}
