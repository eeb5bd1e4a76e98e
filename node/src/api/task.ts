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

import type { CallResult, Respond } from './request.ts'

/** Work that may wait. It does nothing until it is run, usually with `yield*`. */
export type Task<Result = void> = Generator<Wait<unknown>, Result, unknown>

/** Starts whatever a task waits for. Only the first call of `resume` has an effect, and it may be synchronous. */
type Wait<Value> = (resume: (value: Value) => void, scope: TaskScope) => void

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
}

/** Runs a task until it first has to wait. `done` is called with its result, unless it throws. */
export function runTask<Result>(
  scope: TaskScope,
  task: Task<Result>,
  done?: (result: Result) => void,
): void {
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

/** Waits for a callback that receives an outcome. Returns its value, or throws its error. */
export function* resultOf<Value>(start: (done: Respond<Value>) => void): Task<Value> {
  return unwrap(yield* waitFor(start))
}

/** Returns the value of an outcome, or throws its error. */
export function unwrap<Value>(outcome: CallResult<Value> | { readonly error: unknown }): Value {
  if ('error' in outcome) throw outcome.error
  return outcome.value
}

export function sleep(delayMs: number): Task {
  return waitFor((resume, { host }) => host.after(delayMs, resume))
}

/** Starts a task without waiting for it. Whatever it throws goes to the scope. */
export function spawn(task: Task<unknown>): Task {
  return waitFor((resume, scope) => {
    runTask(scope, task)
    resume()
  })
}

/** Runs tasks concurrently, and returns their results in order. If one throws, so does `all`, and the others go on. */
export function* all<Result>(tasks: readonly Task<Result>[]): Task<Result[]> {
  const results: Result[] = []
  let open = tasks.length
  yield* concurrently(tasks, (result, index) => {
    results[index] = result
    open -= 1
    return open === 0
  })
  return results
}

/** Returns the result of a task, or undefined if it has not ended after `timeMs`. The task goes on in that case. */
export function* within<Result>(timeMs: number, task: Task<Result>): Task<Result | undefined> {
  let first: unknown
  yield* concurrently<unknown>([task, sleep(timeMs)], (result) => {
    first = result
    return true
  })
  return first as Result | undefined
}

/** Starts the tasks in order, and waits until one throws or `isEnough` returns true for a result. */
function* concurrently<Result>(
  tasks: readonly Task<Result>[],
  isEnough: (result: Result, index: number) => boolean,
): Task {
  if (tasks.length === 0) return
  const failure = yield* waitFor<{ readonly error: unknown } | undefined>((resume, scope) => {
    let isOver = false
    const end: typeof resume = (thrown) => {
      isOver = true
      resume(thrown)
    }
    const failed = (error: unknown): void => (isOver ? scope.failed(error) : end({ error }))
    for (const [index, task] of tasks.entries()) {
      if (isOver) return
      runTask({ ...scope, failed }, task, (result) => {
        if (!isOver && isEnough(result, index)) end(undefined)
      })
    }
  })
  if (failure !== undefined) throw failure.error
}

export interface Deadline {
  /** The deadline as a monotonic time. */
  readonly atMs: number
  /** Returns the time that is left, which is 0 once the deadline has passed. */
  leftMs(): number
  /** Sleeps before another attempt. Returns false at once if no time would be left for that attempt. */
  backOff(delayMs: number): Task<boolean>
}

/** Returns the deadline that is `timeMs` from now, or that of the scope if it is earlier. */
export function* deadlineIn(timeMs: number): Task<Deadline> {
  const { host, deadlineMs = Infinity } = yield* waitFor<TaskScope>((resume, scope) =>
    resume(scope),
  )
  const atMs = Math.min(deadlineMs, host.monotonicMs() + timeMs)
  const leftMs = (): number => Math.max(0, Math.ceil(atMs - host.monotonicMs()))
  return {
    atMs,
    leftMs,
    *backOff(delayMs) {
      if (leftMs() <= delayMs) return false
      yield* sleep(delayMs)
      return true
    },
  }
}
