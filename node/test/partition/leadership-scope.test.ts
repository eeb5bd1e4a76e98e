// Tests `CancellableScope` in a real actor, connected as the scope of a leadership is.

import { execFileSync } from 'node:child_process'
import { ActorSystem, keyedRandom } from '@quorate/actors'
import { Simulation } from '@quorate/actors/testing'
import { expect, test } from 'vitest'
import type { PartitionMessage } from '../../src/partition/interface/partition-message.ts'
import { ActorTasks } from '../../src/partition/leader/actor-tasks.ts'
import type { CancellableScope } from '../../src/scheduling/cancellable-scope.ts'
import { Mutex } from '../../src/scheduling/mutex.ts'
import {
  all,
  deadlineIn,
  race,
  runTask,
  Signal,
  sleep,
  spawn,
  type Task,
  waitFor,
} from '../../src/scheduling/task.ts'

function leadership() {
  const simulation = new Simulation('scope')
  const host = simulation.host('n1')
  const system = new ActorSystem({ name: 'n1', host, random: keyedRandom('scope') })
  const scopes: CancellableScope[] = []
  const actor = { messages: 0, failures: [] as unknown[] }
  const ref = system.spawn<PartitionMessage>('partition', () => {
    let tasks: ActorTasks
    return {
      started(context) {
        tasks = new ActorTasks(context, (message) => message.type === 'continue' && message.run())
        scopes.push(tasks.newScope())
      },
      receive(message) {
        actor.messages += 1
        try {
          tasks.receive(message)
        } catch (error) {
          actor.failures.push(error)
          throw error
        }
      },
    }
  })
  const pass = (timeMs = 0) => simulation.runUntil(host.monotonicMs() + timeMs)
  const inActor = (run: () => void) => {
    ref.send({ type: 'continue', run })
    pass()
  }
  pass()
  return { scope: scopes[0]!, actor, pass, inActor, log: [] as unknown[] }
}

/** Runs a task, and logs how it has ended. */
function* logged(log: unknown[], name: string, task: Task<unknown>): Task {
  try {
    yield* task
    log.push(`${name} continued`)
  } catch {
    log.push(`${name} caught`)
  } finally {
    log.push(`${name} ended`)
  }
}

function* finishing(task: Task<unknown>, last: () => void): Task {
  try {
    yield* task
  } finally {
    last()
  }
}

const defect = new Error('defect')
const fail = (): never => {
  throw defect
}

test('a task starts and continues inside the actor, and takes no message if it is there already', () => {
  const { scope, actor, pass, inActor, log } = leadership()
  const callbacks: ((value: string) => void)[] = []
  function* task(): Task {
    for (;;) log.push(yield* waitFor<string>((resume) => callbacks.push(resume)))
  }
  scope.start(task())
  expect(callbacks).toEqual([])
  inActor(() => callbacks[0]!('inside'))
  expect([log, actor.messages]).toEqual([['inside'], 2])
  callbacks[1]!('outside')
  expect(log).toEqual(['inside'])
  pass()
  expect(log).toEqual(['inside', 'outside'])
})

test('cancelling runs only the finally blocks, children first, and clears the timers', () => {
  const { scope, actor, pass, log } = leadership()
  function* parent(): Task {
    yield* spawn(logged(log, 'spawned', sleep(10)))
    yield* all([logged(log, 'member', sleep(10)), race(logged(log, 'racer', sleep(10)))])
  }
  scope.start(logged(log, 'parent', parent()), () => log.push('done'))
  pass(5)
  scope.cancel()
  pass(100)
  expect(log).toEqual(['racer ended', 'member ended', 'spawned ended', 'parent ended'])
  expect(actor.messages).toBe(1)
})

test('a cancelled scope ignores queued and late callbacks, and starts no task', () => {
  const { scope, pass, log } = leadership()
  const [queued, late] = [new Signal(), new Signal()]
  scope.start(logged(log, 'queued', queued.wait()))
  scope.start(logged(log, 'late', late.wait()))
  pass()
  queued.fire()
  scope.cancel()
  late.fire()
  scope.child().start(logged(log, 'new', sleep(1)))
  pass(10)
  expect(log).toEqual(['late ended', 'queued ended'])
})

test('a task that cancels its own scope runs until its next wait, which is not started', () => {
  const { scope, actor, pass, log } = leadership()
  function* task(): Task {
    scope.cancel()
    log.push('running')
    yield* waitFor(() => log.push('waiting'))
  }
  scope.start(logged(log, 'parent', all([logged(log, 'task', task())])))
  pass()
  expect([log, actor.failures]).toEqual([['parent ended', 'running', 'task ended'], []])
})

test('a finally block cannot resume a cancelled task, and cannot wait', () => {
  const { scope, inActor, log } = leadership()
  const signal = new Signal()
  function* waitsAtEnd(): Task {
    try {
      yield* sleep(10)
    } finally {
      signal.fire()
      yield* waitFor(() => log.push('waiting'))
    }
  }
  scope.child().start(logged(log, 'older', signal.wait()))
  scope.start(logged(log, 'newer', waitsAtEnd()))
  inActor(() => scope.cancel())
  expect(log).toEqual(['newer ended', 'older ended'])
})

test('a child scope ends alone or with its parent', () => {
  const { scope, pass, log } = leadership()
  const [first, second] = [scope.child(), scope.child().child()]
  first.start(logged(log, 'first', sleep(10)))
  second.start(logged(log, 'second', sleep(30)))
  scope.start(logged(log, 'parent', sleep(10)))
  pass()
  first.cancel()
  pass(20)
  expect(second.isCancelled).toBe(false)
  scope.cancel()
  expect(log).toEqual(['first ended', 'parent continued', 'parent ended', 'second ended'])
})

test('tasks take a mutex in order, and a cancelled one gives up its turn or its place', () => {
  const { scope, pass, log } = leadership()
  const mutex = new Mutex()
  const scopes = ['a', 'b', 'c', 'd'].map((name) => {
    const child = scope.child()
    child.start(mutex.run(logged(log, name, sleep(10))))
    return child
  })
  pass(5)
  scopes[1]!.cancel()
  pass(1)
  scopes[0]!.cancel()
  pass(10)
  expect(log.splice(0)).toEqual(['a ended', 'c continued', 'c ended'])
  pass(10)
  expect(log).toEqual(['d continued', 'd ended'])
})

test('an uncaught exception fails the actor after the current message, unless a child scope takes it', () => {
  const { scope, actor, inActor, log } = leadership()
  inActor(() => scope.child((error) => log.push(error)).start(waitFor(fail)))
  expect([log.splice(0), actor.failures]).toEqual([[defect], []])
  inActor(() => scope.start(logged(log, 'parent', spawn(waitFor(fail)))))
  expect([log, actor.failures]).toEqual([['parent continued', 'parent ended'], [defect]])
})

test('an exception in a finally block fails the actor, and the other tasks still end', () => {
  const { scope, actor, pass, log } = leadership()
  scope.start(logged(log, 'parent', all([finishing(sleep(10), fail)])))
  pass()
  scope.cancel()
  pass()
  expect([log, actor.failures]).toEqual([['parent ended'], [defect]])
})

test('an exception of a task that has just been cancelled is not lost', () => {
  const { scope, actor, pass } = leadership()
  const cancelAndFail = () => {
    scope.cancel()
    fail()
  }
  scope.start(all([finishing(sleep(1), cancelAndFail)]))
  pass(1)
  expect(actor.failures).toEqual([defect])
})

test('a guarded task runs outside the actor, and its caller gets an error when the scope ends', () => {
  const { scope, actor, log } = leadership()
  const deposed = new Error('deposed')
  const host = { monotonicMs: () => 0, after: () => {} }
  const handler = { host, deadlineMs: 7, failed: (error: unknown) => log.push(error) }
  const guarded = (task: Task<unknown>) =>
    runTask(
      handler,
      scope.guard(task, () => deposed),
      (result) => log.push(result),
    )
  guarded(deadlineIn(100))
  guarded(waitFor(fail))
  expect(log.splice(0)).toMatchObject([{ atMs: 7 }, defect])
  guarded(logged(log, 'waiting', sleep(10)))
  scope.cancel()
  guarded(logged(log, 'late', sleep(10)))
  expect([log, actor.messages]).toEqual([['waiting ended', deposed, deposed], 0])
})

test('neither a scope nor a late callback keeps an ended task or an idle child scope in memory', () => {
  const source = new URL('../../src/scheduling/', import.meta.url)
  const program = `
    import { CancellableScope } from '${source}cancellable-scope.ts'
    import { sleep, waitFor } from '${source}task.ts'
    const [timers, callbacks, watched] = [[], [], []]
    const owner = { enter: (run) => run(), setTimer: (_, run) => (timers.push(run), () => {}) }
    const scope = new CancellableScope(owner, console.error)
    const watch = (value) => (watched.push(new WeakRef(value)), value)
    function* holding(value, task) {
      yield* task
      return value
    }
    function begin() {
      watch(scope.child()).start(holding(watch({}), sleep(1)))
      timers.pop()()
      const child = watch(scope.child())
      child.start(holding(watch({}), waitFor((resume) => callbacks.push(resume))))
      child.cancel()
    }
    begin()
    setImmediate(() => {
      gc()
      const kept = watched.map((each) => each.deref() !== undefined)
      console.log(JSON.stringify([kept, callbacks.length, scope.isCancelled]))
    })`
  const words = ['--expose-gc', '--input-type=module', '-e', program]
  const printed = execFileSync(process.execPath, words, { encoding: 'utf8' })
  expect(JSON.parse(printed)).toEqual([[false, false, false, false], 1, false])
})
