import { execFileSync } from 'node:child_process'
import { QuorateError } from '@quorate/protocol'
import { expect, test } from 'vitest'
import { inBackground, servedBy } from '../../src/handlers/common/peer-calls.ts'
import {
  all,
  deadlineIn,
  race,
  resultOf,
  runTask,
  Signal,
  sleep,
  spawn,
  type Task,
  waitFor,
  withDeadline,
  within,
} from '../../src/scheduling/task.ts'
import { FakeNode } from './fake-node.ts'

function started(task: Task<unknown>, deadlineMs?: number) {
  const host = new FakeNode()
  const results: unknown[] = []
  const errors: unknown[] = []
  runTask({ host, deadlineMs, failed: (error) => errors.push(error) }, task, (result) =>
    results.push(result),
  )
  return { host, results, errors }
}

/** Returns the value after a delay, or throws it if it is an error. */
function* after(delayMs: number, value: unknown) {
  yield* sleep(delayMs)
  if (value instanceof Error) throw value
  return value
}

function* caught(task: Task<unknown>) {
  try {
    return yield* task
  } catch (error) {
    return { caught: error }
  }
}

const first = new QuorateError('QUORATE_TIMEOUT')
const second = new Error('second')

test('a task continues inside the callback, and a repeated callback does not end its next wait', () => {
  const callbacks: ((value: string) => void)[] = []
  const next = () => waitFor<string>((resume) => callbacks.push(resume))
  function* task() {
    return [yield* next(), yield* next()]
  }
  const { results } = started(task())
  callbacks[0]!('a')
  callbacks[0]!('again')
  expect(results).toEqual([])
  callbacks[1]!('b')
  expect(results).toEqual([['a', 'b']])
})

test('waits that end at once do not deepen the stack', () => {
  function* task() {
    let sum = 0
    while (sum < 100_000) sum += yield* waitFor<number>((resume) => resume(1))
    return sum
  }
  expect(started(task()).results).toEqual([100_000])
})

test('an exception reaches the scope and not the code that called back', () => {
  const { host, results, errors } = started(after(5, second))
  host.pass(5)
  expect([results, errors]).toEqual([[], [second]])
})

test('a task can catch the error of an outcome, and an exception from starting a wait', () => {
  const failing = resultOf((done) => done({ error: first }))
  const throwing = waitFor(() => {
    throw second
  })
  const { results } = started(all([caught(failing), caught(throwing)]))
  expect(results).toEqual([[{ caught: first }, { caught: second }]])
})

test('concurrent tasks give their results in order, as soon as the slowest has ended', () => {
  const { host, results } = started(all([after(9, 'slow'), after(2, 'fast'), all([])]))
  host.pass(8)
  expect(results).toEqual([])
  host.pass(1)
  expect(results).toEqual([['slow', 'fast', []]])
})

test('the first exception of concurrent tasks is thrown, and a later one is not lost', () => {
  const { host, results, errors } = started(caught(all([after(9, second), after(2, first)])))
  host.pass(2)
  expect([results, errors]).toEqual([[{ caught: first }], []])
  host.pass(7)
  expect(errors).toEqual([second])
})

test('a task that outlasts its time limit or its parent goes on', () => {
  const { host, results, errors } = started(
    all<unknown>([
      within(5, after(4, 'early')),
      within(5, after(6, first)),
      spawn(after(7, second)),
    ]),
  )
  host.pass(5)
  expect([results, errors]).toEqual([[['early', undefined, undefined]], []])
  host.pass(2)
  expect(errors).toEqual([first, second])
})

test.each([
  [undefined, [200, 150, 100, 50]],
  [120, [120, 70, 20]],
])(
  'attempts end before the earlier of their own deadline and the deadline %s of the scope',
  (deadlineMs, expected) => {
    function* task() {
      const deadline = yield* deadlineIn(200)
      const left = []
      do left.push(deadline.leftMs())
      while (yield* deadline.backOff(50))
      return left
    }
    const { host, results } = started(all([task()]), deadlineMs)
    host.pass(1000)
    expect(results).toEqual([[expected]])
  },
)

test('a task with its own deadline does not change that of its parent', () => {
  const deadlines = [
    withDeadline(30, deadlineIn(200)),
    withDeadline(undefined, deadlineIn(200)),
    deadlineIn(200),
  ]
  const { results } = started(all(deadlines), 100)
  expect(results).toMatchObject([[{ atMs: 30 }, { atMs: 200 }, { atMs: 100 }]])
})

test('a race that is already decided starts no further task', () => {
  const signal = new Signal()
  signal.fire()
  const { host, results } = started(race(signal.wait(), sleep(5)))
  expect([results, host.later]).toEqual([[undefined], []])
})

test('the first firing of a signal decides both earlier and later waits', () => {
  const signal = new Signal()
  const early = started(signal.wait())
  expect(early.errors).toEqual([])
  signal.fire({ error: first })
  signal.fire()
  expect([early.errors, started(signal.wait()).errors]).toEqual([[first], [first]])
})

test('a peer method replies with the first refusal, and only a defect is logged', () => {
  const node = new FakeNode()
  const replies: unknown[] = []
  const refusal = new QuorateError('QUORATE_NOT_LEADER')
  const serve = servedBy(() => all([after(1, first), after(2, refusal), after(9, second)]))
  serve(node, undefined, (reply) => replies.push(reply))
  expect(() => node.pass(5)).not.toThrow()
  expect(() => node.pass(5)).toThrow(second)
  expect(replies).toEqual([{ error: first }])
})

test('a refusal that ends a background task is logged, because it is not a reply to anybody', () => {
  const node = new FakeNode()
  runTask(inBackground(node), after(1, first))
  expect(() => node.pass(5)).toThrow(first)
})

test('a timer that has lost a race does not keep the result in memory', () => {
  const program = `
    import { runTask, sleep, within } from '${new URL('../../src/scheduling/task.ts', import.meta.url)}'
    const timers = []
    let result
    function* read() {
      yield* sleep(1)
      result = new WeakRef({})
      return result.deref()
    }
    const start = () => runTask({ host: { after: (_, run) => timers.push(run) } }, within(9, read()))
    start()
    setImmediate(() => timers.shift()())
    setImmediate(() => {
      gc()
      console.log(JSON.stringify({ timers: timers.length, isKept: result.deref() !== undefined }))
    })`
  const words = ['--expose-gc', '--input-type=module', '-e', program]
  const printed = execFileSync(process.execPath, words, { encoding: 'utf8' })
  expect(JSON.parse(printed)).toEqual({ timers: 1, isKept: false })
})
