// Runs long tasks in actors, on an event loop that the test turns. Time passes only while a step runs,
// and while the loop has nothing to do but wait for a timer.
import { expect, test } from 'vitest'
import { Pacer } from '../../src/scheduling/pacer.ts'

/**
 * Runs tasks that take three steps each. Each string in `actors` is one actor, and each of its letters is a task. Returns
 * one string for each turn of the event loop, with the letter of every step that ran in it. A wait
 * for a timer appears as its length in milliseconds.
 */
function turnsOf(actors: readonly string[], stepMs: number): string[] {
  let nowMs = 0
  const due: (() => void)[] = []
  const turns: string[] = []
  const pacer = new Pacer({
    monotonicMs: () => nowMs,
    nextTurn: (run) => due.push(run),
    setTimer: (run, delayMs) => {
      turns.push(String(delayMs))
      nowMs += delayMs
      return due.push(run) as never
    },
  })
  let steps = ''
  // Like the real scheduler, the actors ask for a turn when the first of them gets a message.
  let hasTurn = false
  const runActors = (): void => {
    for (const mailbox of mailboxes) while (mailbox.length > 0) mailbox.shift()!()
    hasTurn = false
  }
  const mailboxes = actors.map((names) => {
    const mailbox: (() => void)[] = []
    const later = (run: () => void): void => {
      mailbox.push(run)
      if (!hasTurn) due.push(runActors)
      hasTurn = true
    }
    const task = (name: string, left: number): void =>
      pacer.run(() => {
        nowMs += stepMs
        steps += name
        if (left > 1) later(() => task(name, left - 1))
      }, later)
    for (const name of names) later(() => task(name, 3))
    return mailbox
  })
  do {
    for (const run of due.splice(0)) run()
    if (steps !== '') turns.push(steps)
    steps = ''
  } while (due.length > 0)
  return turns
}

test('quick steps run in one turn of the event loop', () => {
  expect(turnsOf(['ab', 'c'], 1)).toEqual(['abababccc'])
})

test('slow steps get a turn each, and the tasks of one actor do not starve those of another', () => {
  expect(turnsOf(['ab', 'c'], 10)).toEqual([...'abacbacbc'])
})

test('a step that exceeds the time of a turn is followed by a pause of the excess, up to 100 ms', () => {
  expect(turnsOf(['a'], 35)).toEqual(['a', '25', 'a', '25', 'a'])
  expect(turnsOf(['a'], 5000)).toEqual(['a', '100', 'a', '100', 'a'])
})
