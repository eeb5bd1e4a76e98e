// A scope for tasks that belong to an actor and must end together, such as those of one leadership. Its tasks always
// continue inside the actor, wherever their callbacks are called, so they may use the actor's state after each wait.
//
// Cancelling a scope ends each of its tasks at the point where it waits, as if a `return` stood there. Its `finally`
// blocks run, but its `catch` blocks do not, and nobody gets its result. A `finally` block must therefore not wait. A
// task that is running when its scope is cancelled ends at its next wait, which is not started. The same holds for the
// tasks that it has started with `all`, `race` or `spawn`.

import {
  race,
  resultOf,
  runTask,
  type Task,
  type TaskHost,
  type TaskScope,
  type Wait,
  waitFor,
  withScope,
} from './task.ts'

/** What a scope needs from its actor. */
export interface ScopeOwner {
  monotonicMs(): number
  /** Calls `run` inside the actor after a delay. Returns a function that clears the timer. */
  setTimer(delayMs: number, run: () => void): () => void
  /** Calls `run` at once if the actor is handling a message, and otherwise queues it in the actor's mailbox. */
  enter(run: () => void): void
}

/** Resumes a task after a wait, either inside the actor or directly in the callback that has ended the wait. */
type Resumer = Pick<ScopeOwner, 'enter'>

const inPlace: Resumer = { enter: (run) => run() }

export class CancellableScope implements TaskHost {
  readonly #owner: ScopeOwner
  readonly #tasks: TaskScope
  /** This scope and its ancestors. No scope refers to its children, so a child that is idle needs no cancelling. */
  readonly #lineage: readonly CancellableScope[]
  /** One callback for each unfinished task, timer and `whenCancelled` of this scope and its descendants, oldest first. */
  readonly #callbacks = new Set<() => void>()
  #isCancelled = false

  /** `failed` receives each exception that no task catches. It must not throw. */
  constructor(owner: ScopeOwner, failed: TaskScope['failed'], parent?: CancellableScope) {
    this.#owner = owner
    this.#tasks = { host: this, failed, adopt: (task) => this.#adopt(task, owner) }
    this.#lineage = parent === undefined ? [this] : [this, ...parent.#lineage]
  }

  get isCancelled(): boolean {
    return this.#isCancelled || this.#lineage[1]?.isCancelled === true
  }

  /** Returns a scope that is cancelled with this one, and that can also be cancelled alone. */
  child(failed = this.#tasks.failed): CancellableScope {
    return new CancellableScope(this.#owner, failed, this)
  }

  /**
   * Runs a task inside the actor, and calls `done` with its result. If the scope is cancelled before the actor gets to
   * the task, none of its code runs, not even a `finally` block.
   */
  start<Result>(task: Task<Result>, done?: (result: Result) => void): void {
    this.#owner.enter(() => runTask(this.#tasks, task, done))
  }

  /**
   * Lets a task from outside the actor, such as a handler, run `task` for as long as this scope lasts. `task` keeps the
   * caller's timers and deadline, and does not enter the actor. If this scope is cancelled, `task` is cancelled too, and
   * the caller gets the exception that `cancelled` returns.
   */
  *guard<Result>(task: Task<Result>, cancelled: () => Error): Task<Result> {
    let forget: (() => void) | undefined
    const cancellation = resultOf<Result>((resume) => {
      forget = this.whenCancelled(() => resume({ error: cancelled() }))
    })
    const adopt: TaskScope['adopt'] = (each) => this.#adopt(each, inPlace)
    try {
      return yield* race(cancellation, withScope({ adopt }, task))
    } finally {
      forget?.()
    }
  }

  /** Ends the tasks of this scope and its descendants, newest first, and clears their timers. It never throws. */
  cancel(): void {
    this.#isCancelled = true
    for (const callback of [...this.#callbacks].reverse()) {
      try {
        if (this.#callbacks.has(callback)) callback()
      } catch (error) {
        this.#tasks.failed(error)
      }
    }
  }

  /** Calls `run` when the scope is cancelled, or at once if it has been. Returns a function that withdraws the call. */
  whenCancelled(run: () => void): () => void {
    const forget = (): void => {
      for (const scope of this.#lineage) scope.#callbacks.delete(callback)
    }
    const callback = (): void => {
      forget()
      run()
    }
    if (this.isCancelled) run()
    else for (const scope of this.#lineage) scope.#callbacks.add(callback)
    return forget
  }

  monotonicMs(): number {
    return this.#owner.monotonicMs()
  }

  /** Calls `run` inside the actor after a delay, unless the scope is cancelled first. */
  after(delayMs: number, run: () => void): void {
    const clear = this.#owner.setTimer(delayMs, () => {
      forget()
      run()
    })
    const forget = this.whenCancelled(clear)
  }

  /** Wraps a task, and runs it step by step until it ends or the scope is cancelled. */
  *#adopt<Result>(task: Task<Result>, resumer: Resumer): Task<Result> {
    /** Undefined while the task runs. A running generator cannot be ended from outside, so the loop does that. */
    let wait: RevocableWait | undefined
    const forget = this.whenCancelled(() => {
      if (wait === undefined) return
      wait.revoke()
      unwind(task)
    })
    try {
      let next = () => task.next()
      while (!this.isCancelled) {
        const step = next()
        if (this.isCancelled) break
        if (step.done) return step.value
        wait = new RevocableWait()
        try {
          const value = yield wait.around(step.value, this, resumer)
          next = () => task.next(value)
        } catch (error) {
          if (this.isCancelled) throw error
          next = () => task.throw(error)
        } finally {
          wait.revoke()
          wait = undefined
        }
      }
      unwind(task)
    } catch (error) {
      if (!this.isCancelled) throw error
      // The task that would catch this exception may have been cancelled too.
      this.#tasks.failed(error)
    } finally {
      forget()
    }
    // A cancelled task has no result. Nothing refers to this wait, so the garbage collector frees the task.
    return yield* waitFor<Result>(() => {})
  }
}

/** Runs the `finally` blocks of a suspended task. If such a block waits, the rest of it is skipped. */
function unwind(task: Task<unknown>): void {
  while (!task.return(undefined).done);
}

/** Stands between a task and the callback that it waits for, so that a late callback neither resumes nor retains it. */
class RevocableWait {
  #resume: ((value: unknown) => void) | undefined

  around(start: Wait<unknown>, owner: CancellableScope, resumer: Resumer): Wait<unknown> {
    const callback = this.#callback(resumer)
    return (resume, scope) => {
      // While `cancel` is at work, one task's `finally` block may end the wait of another that it has not reached yet.
      this.#resume = (value) => {
        if (!owner.isCancelled) resume(value)
      }
      start(callback, scope)
    }
  }

  revoke(): void {
    this.#resume = undefined
  }

  #callback(resumer: Resumer): (value: unknown) => void {
    let isCalled = false
    return (value) => {
      if (isCalled || this.#resume === undefined) return
      isCalled = true
      resumer.enter(() => this.#resume?.(value))
    }
  }
}
