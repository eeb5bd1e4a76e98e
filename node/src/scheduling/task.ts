// Runs tasks. A task is work with several steps that wait for replies or timers, written as a generator so that it
// reads from top to bottom. `yield*` plays the role of `await`:
//
//   function* handleCount(context, request): Task<CountReply> {
//     const topic = yield* resolveTopic(context, request, request.topic)
//     return { partitions: topic.partitions.length }
//   }
//
// Unlike a promise, a task continues synchronously inside the callback that it has waited for, which keeps a simulation
// deterministic. That callback runs in whichever actor produced the result, so no exception of a task ever reaches it.
// Tasks that must continue inside one actor, or that can be cancelled, run in a `CancellableScope`.
//
// On a frequent path, do not declare a generator inside a function. V8 creates a prototype for each such declaration
// every time that it runs, which takes several microseconds.

/** Work that may wait. It does nothing until it is run, usually with `yield*`. */
export type Task<Result = void> = Generator<Wait<unknown>, Result, unknown>

/**
 * Starts whatever a task waits for. Only the first call of `resume` has an effect. If that call is synchronous, the
 * task continues after this function has returned.
 */
export type Wait<Value> = (resume: (value: Value) => void, scope: TaskScope) => void

/** Like a `CallResult`, but the error may be anything that can be thrown. */
type Ending<Value> = { readonly value: Value } | { readonly error: unknown }

export interface TaskHost {
  monotonicMs(): number
  after(delayMs: number, run: () => void): void
}

/** What a task shares with all the tasks that it starts. */
export interface TaskScope {
  readonly host: TaskHost
  /** The monotonic time after which nobody waits for the result. It caps every `deadlineIn`, but interrupts nothing. */
  readonly deadlineMs?: number | undefined
  /** Receives each exception that no task catches. Concurrent tasks can cause several calls. */
  readonly failed: (error: unknown) => void
  /**
   * Runs work within the requesting user's share of event loop time (see time-shares.ts), which may defer it. The
   * dispatcher sets this field for the task of each request.
   */
  readonly inShare?: ((work: () => void) => void) | undefined
  /** Wraps each task before it runs. A `CancellableScope` sets this field to take control of its tasks. */
  readonly adopt?: (<Result>(task: Task<Result>) => Task<Result>) | undefined
}

/** Runs a task until it first has to wait. `done` is called with its result, unless it throws. */
export function runTask<Result>(
  scope: TaskScope,
  given: Task<Result>,
  done?: (result: Result) => void,
): void {
  const task = scope.adopt?.(given) ?? given
  type NextStep = () => IteratorResult<Wait<unknown>, Result>
  /** Takes steps in a loop, so that waits which end synchronously do not deepen the stack. */
  const advance = (first: NextStep): void => {
    try {
      let step = first()
      while (!step.done) {
        const next = begin(step.value)
        if (next === undefined) return
        step = next()
      }
      done?.(step.value)
    } catch (error) {
      scope.failed(error)
    }
  }
  /** Starts a wait, and returns the task's next step if the wait has ended already. */
  const begin = (start: Wait<unknown>): NextStep | undefined => {
    let next: NextStep | undefined
    let isSuspended = false
    try {
      start((value) => {
        if (next !== undefined) return
        next = () => task.next(value)
        if (isSuspended) advance(next)
      }, scope)
    } catch (error) {
      next = () => task.throw(error)
    }
    isSuspended = true
    return next
  }
  advance(() => task.next())
}

/** Waits for a callback, and returns its argument. */
export function* waitFor<Value = void>(start: Wait<Value>): Task<Value> {
  return (yield start) as Value
}

/**
 * Works like `waitFor`, but the task continues within its caller's share of the node's time. Use it for an event that can
 * end the waits of thousands of requests at once, whose remaining work would otherwise block the event loop.
 */
export function waitInShare<Value>(start: (resume: (value: Value) => void) => void): Task<Value> {
  return waitFor((resume, { inShare }) =>
    start(inShare === undefined ? resume : (value) => inShare(() => resume(value))),
  )
}

/** Waits for a callback that receives an outcome. Returns its value, or throws its error. */
export function* resultOf<Value>(start: Wait<Ending<Value>>): Task<Value> {
  return unwrap(yield* waitFor(start))
}

/** Returns the value of an outcome, or throws its error. */
export function unwrap<Value>(outcome: Ending<Value>): Value {
  if ('error' in outcome) throw outcome.error
  return outcome.value
}

export function sleep(delayMs: number): Task<undefined> {
  return waitFor((resume, { host }) => host.after(delayMs, () => resume(undefined)))
}

/** Starts a task without waiting for it. Whatever it throws goes to the scope. */
export function spawn(task: Task<unknown>): Task {
  return waitFor((resume, scope) => {
    runTask(scope, task)
    resume()
  })
}

/**
 * Runs tasks concurrently, and returns their results in order. It throws the first exception at once. The tasks that
 * have been started by then go on, and their exceptions go to the scope.
 */
export function all<One, Other>(tasks: readonly [Task<One>, Task<Other>]): Task<[One, Other]>
export function all<Result>(tasks: readonly Task<Result>[]): Task<Result[]>
export function* all(tasks: readonly Task<unknown>[]): Task<unknown[]> {
  const results: unknown[] = []
  let open = tasks.length
  if (open === 0) return results
  yield* concurrently(tasks, (result, index) => {
    results[index] = result
    open -= 1
    return open === 0
  })
  return results
}

/** Returns the result of the task that ends first. The others go on, unless it has ended before they were started. */
export function race<Result>(...tasks: [Task<Result>, ...Task<Result>[]]): Task<Result> {
  return concurrently(tasks, () => true)
}

/** Returns the result of a task, or undefined if it has not ended after `timeMs`. The task goes on in that case. */
export function within<Result>(timeMs: number, task: Task<Result>): Task<Result | undefined> {
  return race<Result | undefined>(task, sleep(timeMs))
}

/** Runs a task with another deadline than that of the scope. */
export function withDeadline<Result>(
  deadlineMs: number | undefined,
  task: Task<Result>,
): Task<Result> {
  return withScope({ deadlineMs }, task)
}

type ScopeChanges = Pick<TaskScope, 'deadlineMs' | 'adopt'>

/** Runs a task in a changed copy of the scope. */
export function withScope<Result>(changes: ScopeChanges, task: Task<Result>): Task<Result> {
  return concurrently([task], () => true, changes)
}

/** Starts the tasks in order, and returns the first result for which `isLast` is true, or throws the first exception. */
function concurrently<Result>(
  tasks: readonly Task<Result>[],
  isLast: (result: Result, index: number) => boolean,
  changes?: ScopeChanges,
): Task<Result> {
  return resultOf((resume, scope) => {
    const group: TaskGroup<Result> = {
      scope: changes ? { ...scope, ...changes } : scope,
      parent: { resume, isLast },
    }
    for (const [index, task] of tasks.entries()) if (group.parent) runMember(group, task, index)
  })
}

interface TaskGroup<Result> {
  readonly scope: TaskScope
  /** The waiting task. It is removed when it resumes, so that a timer which has lost a race keeps no result alive. */
  parent:
    | { resume(ending: Ending<Result>): void; isLast(result: Result, index: number): boolean }
    | undefined
}

function runMember<Result>(group: TaskGroup<Result>, task: Task<Result>, index: number): void {
  const { host, deadlineMs, inShare, adopt } = group.scope
  const end = (ending: Ending<Result>): void => {
    const { parent } = group
    group.parent = undefined
    parent?.resume(ending)
  }
  const failed = (error: unknown): void =>
    group.parent ? end({ error }) : group.scope.failed(error)
  runTask({ host, deadlineMs, failed, inShare, adopt }, task, (value) => {
    if (group.parent?.isLast(value, index)) end({ value })
  })
}

/** An event that happens once, and that tasks can wait for. */
export class Signal {
  #ending: Ending<void> | undefined
  readonly #waiting: ((ending: Ending<void>) => void)[] = []

  get hasFired(): boolean {
    return this.#ending !== undefined
  }

  /** Ends all present and future waits, which throw the error of `failure` if it is given. Only the first call counts. */
  fire(failure?: { readonly error: unknown }): void {
    this.#ending ??= failure ?? { value: undefined }
    for (const resume of this.#waiting.splice(0)) resume(this.#ending)
  }

  /** Each wait takes memory until the signal fires, even if it has lost a race, so do not wait in a long loop. */
  wait(): Task {
    return resultOf((resume) => (this.#ending ? resume(this.#ending) : this.#waiting.push(resume)))
  }
}

export class Deadline {
  readonly #host: TaskHost
  /** The deadline as a monotonic time. */
  readonly atMs: number

  constructor({ host, deadlineMs = Infinity }: TaskScope, timeMs: number) {
    this.#host = host
    this.atMs = Math.min(deadlineMs, host.monotonicMs() + timeMs)
  }

  /** Returns the time that is left, which is 0 once the deadline has passed. */
  leftMs(): number {
    return Math.max(0, Math.ceil(this.atMs - this.#host.monotonicMs()))
  }

  /** Sleeps before another attempt. Returns false at once if no time would be left for that attempt. */
  *backOff(delayMs: number): Task<boolean> {
    if (this.leftMs() <= delayMs) return false
    yield* sleep(delayMs)
    return true
  }
}

/** Returns the deadline that is `timeMs` from now, or that of the scope if it is earlier. */
export function deadlineIn(timeMs: number): Task<Deadline> {
  return waitFor((resume, scope) => resume(new Deadline(scope, timeMs)))
}
