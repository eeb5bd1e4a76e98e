import { afterEach, expect, test, vi } from 'vitest'
import { shownFaults } from '../src/chaos/summary.ts'
import { isVerbose } from '../src/common/command.ts'

afterEach(() => vi.unstubAllEnvs())

const counters = { 'fault crash': 2, 'met network cut': 40, 'damage refused': 1 }

test('a chaos summary names the injected faults and hides the internal counters', () => {
  expect(shownFaults(counters, false)).toEqual([['crash', 2]])
})

test('a verbose chaos summary has every counter', () => {
  expect(shownFaults(counters, true)).toEqual(Object.entries(counters))
})

test('verbose output is chosen by the flag or by its variable', () => {
  vi.stubEnv('QUORATE_VERBOSE', '')
  expect(isVerbose(['chaos', 'sim'])).toBe(false)
  expect(isVerbose(['chaos', 'sim', '--verbose'])).toBe(true)
  vi.stubEnv('QUORATE_VERBOSE', '1')
  expect(isVerbose(['chaos', 'sim'])).toBe(true)
})
