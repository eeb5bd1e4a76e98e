import { execFileSync } from 'node:child_process'
import { getPriority } from 'node:os'
import { expect, test } from 'vitest'

const source = new URL('../../../src/runtime/helper-priority.io.ts', import.meta.url)

/** Prints the nice values of the event loop and of the other threads. `status` replaces the status file of the process. */
const script = (status: string) => `
  import fs from 'node:fs'
  import { syncBuiltinESMExports } from 'node:module'
  import { getPriority } from 'node:os'
  import { lowerHelperPriority } from '${source}'
  const { readFileSync } = fs
  fs.readFileSync = (path, ...rest) =>
    path === '/proc/self/status' ? ${JSON.stringify(status)} : readFileSync(path, ...rest)
  syncBuiltinESMExports()
  lowerHelperPriority()
  const others = fs.readdirSync('/proc/self/task').map((thread) => getPriority(Number(thread)))
  console.log(JSON.stringify({ main: getPriority(), lowered: others.filter((nice) => nice !== getPriority()) }))
`

function prioritiesIn(env: Record<string, string>, seccomp: number) {
  const args = ['--input-type=module', '-e', script(`Name:\tnode\nSeccomp:\t${seccomp}\n`)]
  return JSON.parse(execFileSync(process.execPath, args, { env }).toString())
}

const main = getPriority()
const service = { INVOCATION_ID: '1' }

test.runIf(process.platform === 'linux').each([
  ['a container', {}, 2],
  ['a systemd service without a filter', service, 0],
])('in %s, only the four helper threads get a lower priority', (_name, env, seccomp) => {
  const lowered = Array(4).fill(Math.min(main + 10, 19))
  expect(prioritiesIn(env, seccomp)).toEqual({ main, lowered })
})

test.runIf(process.platform === 'linux')(
  'a systemd service that filters system calls keeps its priorities',
  () => expect(prioritiesIn(service, 2)).toEqual({ main, lowered: [] }),
)
