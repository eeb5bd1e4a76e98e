// Handlers that do not end, in real processes: `group stacks` and standard error point to their line.
import { spawn } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { topic } from '@quorate/client'
import { PlannedCluster, quorate, waitUntil } from 'quorate/laboratory'
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest'
import { PostgresServer } from '../../../src/process/postgres-server.ts'
import { stoppedAfterwards } from '../../process/support.ts'
import { needs } from '../../support/needs.ts'

const program = join(import.meta.dirname, '../../support/stuck-main.ts')
const lines = readFileSync(program, 'utf8').split('\n')
const lineOf = (mark: string) =>
  `stuck-main.ts:${lines.findIndex((line) => line.endsWith(`// ${mark}`)) + 1}:`
const patience = { timeoutMs: 60_000, everyMs: 500 }
let cluster: PlannedCluster

beforeAll(async () => {
  cluster = await PlannedCluster.start({ nodes: 1 })
  const client = await cluster.connect()
  await client.admin.createTopic('jobs', { partitions: 1 })
  for (const key of 'abc') await client.producer().send(topic('jobs'), key, { key })
})
afterAll(() => cluster.stop())

function start(group: string, env = {}) {
  const child = spawn(process.execPath, [program, cluster.servers[0]!, group], { env })
  onTestFinished(() => void child.kill('SIGKILL'))
  const printed = { stderr: '' }
  child.stderr.on('data', (text) => {
    printed.stderr += text
  })
  return printed
}

async function printed(command: string, wanted: RegExp): Promise<string> {
  let last = ''
  const look = async () => {
    last = (await quorate([...command.split(' '), '--server', cluster.servers[0]!])).stdout
    return wanted.test(last) && last
  }
  return waitUntil(`${command} prints ${wanted}`, look, { ...patience, explain: () => last })
}

test('a busy loop is named by function, file and line', async () => {
  const program = start('busy')
  const frame = new RegExp(`at priceOf \\(\\S+${lineOf('busy')}`)
  expect(await printed('group stacks busy', /event loop was blocked/)).toMatch(frame)
  expect(program.stderr).toMatch(frame)
})

test('one that never ends is named on standard error, and doctor says where to look', async () => {
  const program = start('endless')
  await printed('doctor endless', /event-loop-blocked.*\n.*has been silent.*\n.*standard error/)
  expect(program.stderr).toMatch(
    new RegExp(`QUORATE_EVENT_LOOP_BLOCKED.*\\n +at priceOf \\(\\S+${lineOf('busy')}`),
  )
})

test('a promise that never resolves is named by step and line', async () => {
  start('never')
  expect(await printed('group stacks never', /3 of 8 handlers at work\n.*started/)).toMatch(
    new RegExp(`jobs/0/0, attempt 1: .* in step "ask the bank" .*\\n.*${lineOf('never')}`),
  )
})

test(
  'an exhausted pool is named by step and line; that of a store without any step',
  needs('postgres'),
  async () => {
    const { environment } = stoppedAfterwards(await PostgresServer.start())
    for (const group of ['pool', 'store']) start(group, environment)
    expect(await printed('group stacks pool', /1 of 8 handlers at work\n.*started/)).toMatch(
      new RegExp(`in step "wait for a connection" .*\\n.*${lineOf('pool')}`),
    )
    await printed('group stacks store', /in step "waiting for a connection or a lock of its store"/)
  },
)
