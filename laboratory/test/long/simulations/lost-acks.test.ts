import { runChaos } from 'quorate/testing'
import { describe, expect, test } from 'vitest'
import { mailShapes, mailsOnce } from '../../testing/support/mail-scenarios.ts'

describe.each(Object.entries(mailShapes))('chaos with %s', (name, shape) => {
  test('finds a second mail within five runs', async () => {
    for (const seed of [100, 201, 302]) {
      const options = { seed, runs: 5, shrinkFor: 0 }
      await expect(runChaos(name, mailsOnce(shape, false), options)).rejects.toThrow('mailed twice')
    }
  }, 120_000)

  test('passes when the handler is idempotent', async () => {
    const report = await runChaos(name, mailsOnce(shape, true), { seed: 100, runs: 2 })
    expect(report.runs).toBe(2)
  }, 120_000)
})
