// The client's real clock, timers, event loop scheduling and randomness. A test runner may replace the global
// timers and `performance` with fake ones. The nodes still run in real time, so the client keeps using the
// real ones.
import { randomBytes, randomInt } from 'node:crypto'
import { hostname } from 'node:os'
import { performance } from 'node:perf_hooks'
import { clearTimeout, setImmediate, setTimeout } from 'node:timers'
import type { Host, Random, TimerHandle } from '@quorate/actors'

const longestTimerMs = 2 ** 31 - 1

export function nodeHost(): Host {
  return {
    monotonicMs: () => Math.floor(performance.now()),
    wallMs: () => Date.now(),
    // `setTimeout` fires immediately if the delay exceeds about 24 days, so cap it. Firing after 24 days
    // harms no caller.
    setTimer: (fire, delayMs) => setTimeout(fire, Math.min(delayMs, longestTimerMs)),
    clearTimer: (handle: TimerHandle) => clearTimeout(handle as NodeJS.Timeout),
    nextTurn: (run) => {
      setImmediate(run)
    },
  }
}

export function nodeProcessName(): string {
  return `${hostname()}:${process.pid}`
}

export function nodeRandom(): Random {
  return { integer: (_purpose, bound) => (bound === 1 ? 0 : randomInt(bound)) }
}

/** Returns 128 random bits. Any user who could guess a client's inbox could subscribe to it. */
export function nodeInboxToken(): string {
  return randomBytes(16).toString('base64url')
}
