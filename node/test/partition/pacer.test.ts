// Runs long tasks on an event loop that the test turns. Time passes only while a step runs.
import { expect, test } from 'vitest'
import { Pacer } from '../../src/partition/leader/pacer.ts'

test('tasks take turns, and a turn of the event loop ends after the step that uses up its time', () => {
  let nowMs = 0
  const turns: (() => void)[] = []
  const mailbox: (() => void)[] = []
  const pacer = new Pacer({ monotonicMs: () => nowMs, nextTurn: (run) => turns.push(run) })
  const later = (run: () => void): void => void mailbox.push(run)
  const steps: string[][] = [[]]
  const task = (name: string, left: number): void =>
    pacer.run(() => {
      nowMs += 6
      steps.at(-1)!.push(name)
      if (left > 1) later(() => task(name, left - 1))
    }, later)
  for (const name of ['a', 'b', 'c']) later(() => task(name, 2))
  for (;;) {
    while (mailbox.length > 0) mailbox.shift()!()
    if (turns.length === 0) break
    steps.push([])
    for (const run of turns.splice(0)) run()
  }
  expect(steps.map((each) => each.join('')).filter(Boolean)).toEqual(['ab', 'ca', 'bc'])
})
