import { spawn } from 'node:child_process'
import { expect, onTestFinished, test, vi } from 'vitest'
import { devNodeEnvironment } from '../src/common/dev-channel.ts'

const source = new URL('../src/common/dev-channel.ts', import.meta.url)
const program = `const { networkControlledByDev } = await import('${source}')
  console.log((await networkControlledByDev()) !== undefined, process.listenerCount('message'))
  process.disconnect?.()`

const ofAnotherDev = { ...devNodeEnvironment(), DEV_CLUSTER_PARENT_PID: String(process.ppid) }

test("a node of dev inherits the shell's options, but no fabric and no client port", () => {
  onTestFinished(() => void vi.unstubAllEnvs())
  const names = ['QUORATE_FABRIC', 'QUORATE_FABRIC_NAME', 'QUORATE_LISTEN', 'QUORATE_LOG_LEVEL']
  for (const name of names) vi.stubEnv(name, 'set')
  expect(names.filter((name) => name in devNodeEnvironment())).toEqual(['QUORATE_LOG_LEVEL'])
})

test.each([
  ['can be isolated if dev started it', devNodeEnvironment(), 'ipc', 'true 1'],
  ['cannot be isolated by another parent with a channel', process.env, 'ipc', 'false 0'],
  ['cannot be isolated if it only inherited the variable', ofAnotherDev, 'ipc', 'false 0'],
  ['cannot be isolated without a channel', devNodeEnvironment(), 'ignore', 'false 0'],
] as const)('a node %s', async (_, env, channel, expected) => {
  const child = spawn(process.execPath, ['--input-type=module', '-e', program], {
    env: { ...env, FORCE_COLOR: '0' },
    stdio: ['ignore', 'pipe', 'ignore', channel],
  })
  expect((await child.stdout!.toArray()).join('').trim()).toBe(expected)
})
