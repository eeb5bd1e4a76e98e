// The example that the how-to shows is what these run, as users do.
import { readFileSync } from 'node:fs'
import { resolve } from 'node:path'
import { runCommand } from 'quorate/laboratory'
import { expect, test } from 'vitest'
import { repository } from '../../docs/reference.ts'

const folder = resolve(repository, 'examples/chaos-handlers')

/** As the README of the example has it. */
function npm(script: string, ...more: string[]) {
  const words = [script, '-w', 'examples/chaos-handlers']
  expect(readFileSync(resolve(folder, 'README.md'), 'utf8')).toContain(`npm ${words.join(' ')}`)
  return runCommand('npm', [...words, '--silent', '--', ...more], {
    folder: repository,
    timeoutMs: 120_000,
    environment: { VITEST: '', npm_config_update_notifier: 'false' },
  })
}

test('naive billing is caught charging twice by one or two faults, idempotent billing holds', async () => {
  const { exitCode, stdout, stderr } = await npm('start', '--runs', '20')
  expect({ exitCode, stderr }).toEqual({ exitCode: 0, stderr: '' })
  expect(stdout).toMatch(/^Error: order-\d was charged 2 times$/m)
  expect(stdout).toMatch(/; [12] of \d+ faults (?:is|are) enough/)
  expect(stdout).toMatch(/^ +\d+ ms {2}billing is killed$/m)
  expect(stdout).toMatch(/^idempotent billing: 20 runs hold/m)
}, 120_000)

test('its tests pass under the test runner of Node, chaosTest among them', async () => {
  const { exitCode, stdout } = await npm('test', '--test-reporter=tap')
  expect(stdout).toMatch(/^ *ok \d - each order is charged once$/m)
  expect(stdout).toMatch(/^ *ok \d - a group with a store charges each order once$/m)
  expect(stdout).toMatch(
    /^ *ok \d - billing goes on after its machine and the leader were killed$/m,
  )
  expect(stdout).toMatch(/^ *ok \d - an unpaid order is cancelled after 30 minutes/m)
  expect(exitCode).toBe(0)
}, 120_000)

test('code in the how-to is code of the example', () => {
  const text = readFileSync(resolve(repository, 'docs/guides/testing-handlers.md'), 'utf8')
  const blocks = [...text.matchAll(/^```ts\n\/\/ (\S+)\n([\s\S]*?)^```$/gm)]
  expect(blocks.length).toBeGreaterThanOrEqual(4)
  for (const [, name, code] of blocks) {
    expect(readFileSync(resolve(folder, name!), 'utf8'), name).toContain(code!.trim())
  }
  expect([...text.matchAll(/^```ts$/gm)].length).toBe(blocks.length)
})
