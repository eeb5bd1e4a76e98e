import { Simulation } from '@quorate/actors/testing'
import { expect, test } from 'vitest'
import { SharedBeat } from '../../src/replication/shared-beat.ts'

test('all that are due at one time beat then, with one timer, and what they say leaves', () => {
  const simulation = new Simulation('shared-beat')
  const node = simulation.host('n1')
  const happened: string[] = []
  let timers = 0
  const host = {
    monotonicMs: () => node.monotonicMs(),
    setTimer: (fire: () => void, delayMs: number) => {
      timers += 1
      return node.setTimer(fire, delayMs)
    },
  }
  const beats = new SharedBeat(host, () => happened.push('sent'))
  const shard = (name: string) => {
    const beating = {
      beat: (dueMs: number) => {
        expect(simulation.nowMs).toBe(dueMs)
        happened.push(`${name} ${dueMs}`)
        if (dueMs < 200) beats.join(dueMs + 100, beating)
      },
    }
    return beating
  }
  beats.join(100, shard('a'))
  beats.join(100, shard('b'))
  beats.join(200, shard('c'))
  simulation.runUntil(1000)
  expect(happened).toEqual(['a 100', 'b 100', 'sent', 'c 200', 'a 200', 'b 200', 'sent'])
  expect(timers).toBe(2)
})
