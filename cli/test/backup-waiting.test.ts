import { afterEach, beforeEach, expect, test, vi } from 'vitest'
import { WaitingNotes } from '../src/backup/waiting.ts'

let lines: unknown[]

beforeEach(() => {
  lines = []
  vi.useFakeTimers({ toFake: ['performance'] })
  vi.spyOn(process.stderr, 'write').mockImplementation((line) => lines.push(line) > 0)
})
afterEach(() => {
  vi.useRealTimers()
  vi.restoreAllMocks()
})

test('only a wait that lasts is printed, and its end is reported once', () => {
  const notes = new WaitingNotes()
  const waitFor = (seconds: number): boolean => {
    for (let second = 0; second < seconds; second += 1) {
      notes.waiting('no leader')
      vi.advanceTimersByTime(1000)
    }
    return notes.endWait()
  }
  expect([waitFor(3), waitFor(3), lines]).toEqual([false, false, []])
  expect([waitFor(40), notes.endWait()]).toEqual([true, false])
  expect(lines).toEqual(['waiting: no leader\n', 'waiting: no leader\n'])
})

test('a server that words each error differently causes three lines in 30 seconds', () => {
  const notes = new WaitingNotes()
  for (let second = 0; second < 30; second += 1) {
    notes.waiting(`error ${second}`, second * 1000)
    vi.advanceTimersByTime(1000)
  }
  expect(lines).toEqual([3, 4, 5].map((second) => `waiting: error ${second}\n`))
})
