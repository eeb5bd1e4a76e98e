import { describe, expect, test } from 'vitest'
import type { Login } from '../../src/api/caller.ts'
import { Allowance } from '../../src/scheduling/allowance.ts'
import type { Steps } from '../../src/scheduling/steps.ts'
import { runTask, Signal, type Task } from '../../src/scheduling/task.ts'
import { type Payer, TimeShares } from '../../src/scheduling/time-shares.ts'

const loginOf = (user: string): Login => ({ user, credential: 1 })
const payerOf = (user: string): Payer => ({ login: loginOf(user), door: 'nats', peer: 'peer' })
const [heavy, shop] = [payerOf('heavy'), payerOf('shop')]

function rethrow(error: unknown): never {
  throw error
}

/** Time shares on an event loop that the test turns. Time passes only while work runs. */
function createLoop() {
  let nowMs = 0
  const due: (() => void)[] = []
  const done: string[] = []
  const shares = new TimeShares({ monotonicMs: () => nowMs, nextTurn: (run) => due.push(run) })
  const work = (name: string, ms: number) => (): void => {
    nowMs += ms
    done.push(name)
  }
  function* steps(name: string, count: number): Steps {
    for (let at = 0; at < count; at++) {
      if (at > 0) yield
      work(name, 1)()
    }
  }
  /** Runs turns until nothing is due, and returns the duration of the longest. */
  function drain(): number {
    let longestMs = 0
    while (due.length > 0) {
      const fromMs = nowMs
      for (const run of due.splice(0)) run()
      longestMs = Math.max(longestMs, nowMs - fromMs)
    }
    return longestMs
  }
  return { shares, done, work, steps, drain }
}

describe('time shares', () => {
  test('a long computation takes at most 10 ms of each turn', () => {
    const { shares, done, steps, drain } = createLoop()
    shares.begin(heavy, steps('heavy', 500), rethrow)
    expect(done).toHaveLength(10)
    expect(drain()).toBe(10)
    expect(done).toHaveLength(500)
  })

  test('tasks that one event resumes are spread over several turns', () => {
    const { shares, done, work, drain } = createLoop()
    const read = new Signal()
    function* request(): Task {
      yield* read.wait()
      yield* shares.turnOf(heavy)
      work('heavy', 1)()
    }
    const host = { monotonicMs: () => 0, after: () => {} }
    for (let at = 0; at < 500; at++) runTask({ host, failed: rethrow }, request())
    read.fire()
    expect(drain()).toBe(10)
    expect(done).toHaveLength(500)
  })

  test("a user does not wait for another user's backlog", () => {
    const { shares, done, work, drain } = createLoop()
    for (let at = 0; at < 500; at++) shares.run(heavy, work('heavy', 1))
    shares.run(shop, work('shop', 1))
    drain()
    expect(done.indexOf('shop')).toBe(12)
    expect(done).toHaveLength(501)
  })

  test("a user's later work waits until its earlier steps have ended", () => {
    const { shares, done, work, steps, drain } = createLoop()
    shares.measure(work('other', 10))
    shares.run(heavy, () => shares.begin(heavy, steps('first', 30), rethrow))
    shares.run(heavy, work('second', 1))
    drain()
    expect(done).toEqual(['other', ...Array(30).fill('first'), 'second'])
  })

  test('steps that throw in a later turn report their error', () => {
    const { shares, steps, drain } = createLoop()
    const errors: unknown[] = []
    function* failing(): Steps {
      yield* steps('heavy', 30)
      throw new Error('late')
    }
    shares.begin(heavy, failing(), (error) => errors.push(error))
    drain()
    expect(errors).toEqual([new Error('late')])
  })

  test('work that throws neither loses nor reorders the work after it', () => {
    const { shares, done, work, drain } = createLoop()
    shares.measure(work('other', 10))
    shares.run(heavy, () => rethrow(new Error('defect')))
    shares.run(heavy, work('first', 1))
    expect(drain).toThrow('defect')
    shares.run(heavy, work('second', 1))
    drain()
    expect(done).toEqual(['other', 'first', 'second'])
  })
})

test('a user who has used up an allowance leaves a reserve for modest users', () => {
  const allowance = new Allowance(16)
  expect(allowance.take(heavy.login, 16)).toBe(true)
  expect(allowance.take(heavy.login, 1)).toBe(false)
  const admitted = ['a', 'a', 'b', 'c', 'd', 'e'].filter((user) => allowance.take(loginOf(user), 1))
  expect(admitted).toEqual(['a', 'b', 'c', 'd'])
  allowance.release(heavy.login, 16)
  expect(allowance.take(heavy.login, 12)).toBe(true)
})
