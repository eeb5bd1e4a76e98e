import { existsSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { Command } from 'commander'
import { afterAll, describe, expect, test, vi } from 'vitest'
import { commandPath } from '../../src/common/command.ts'
import { describeFailure } from '../../src/failure.ts'
import { createProgram } from '../../src/program.ts'
import { runFormat } from '../../src/server/server.ts'
import { accepted, beside, everywhere, oddInput } from '../odd-input.ts'
import { runnableCommands } from '../runnable.ts'

const root = mkdtempSync(join(tmpdir(), 'quorate-odd-input-'))
afterAll(() => rmSync(root, { recursive: true, force: true }))
const files = {
  PLAN: join(root, 'plan.json'),
  TEXT: join(root, 'text'),
  NEW: join(root, 'new'),
  NODE: join(root, 'n1'),
}
vi.spyOn(process.stderr, 'write').mockReturnValue(true)
// A node that cannot start closes its channel to `dev`, which is the runner's here.
if (process.disconnect !== undefined) vi.spyOn(process, 'disconnect').mockReturnValue()
await runFormat({ newPlan: files.PLAN, nodes: '10.0.0.1:1,10.0.0.2:1,10.0.0.3:1' })
await runFormat({ plan: files.PLAN, node: 'n1', data: files.NODE })
writeFileSync(files.TEXT, 'no JSON, no plan\n')

const runnable = runnableCommands(await createProgram({}))

interface Place {
  readonly command: Command
  /** `--file`, or the name of an argument. */
  readonly name: string
  readonly id: string
}

const places: Place[] = runnable.flatMap((command) => {
  const options = command.options
    .filter(({ required, optional }) => required || optional)
    .map(({ long }) => long ?? '')
  const names = [...command.registeredArguments.map((argument) => argument.name()), ...options]
  return names.map((name) => ({ command, name, id: `${commandPath(command)} ${name}` }))
})

/** What a person reads; the command never gets to a cluster, as its server is none. */
async function answer({ command, name }: Place, value: string): Promise<string> {
  const path = commandPath(command)
  const words = [...(beside[path] ?? [])]
  const position = command.registeredArguments.findIndex((argument) => argument.name() === name)
  if (position === -1) words.push(name, value)
  else words[position] = value
  const takesServer = command.options.some(({ long }) => long === '--server')
  const isClient = takesServer || path === 'quorate dev'
  if (isClient && name.startsWith('--fabric-')) words.push('--fabric', 'nats://127.0.0.1:1')
  else if (takesServer && !['--server', '--fabric'].includes(name))
    words.push('--server', 'http://nowhere')
  const line = [...path.split(' ').slice(1), ...words].map((word) =>
    Object.hasOwn(files, word) ? files[word as keyof typeof files] : word,
  )
  const error = await (await createProgram({})).parseAsync(line, { from: 'user' }).then(
    () => new Error('it ran'),
    (thrown: unknown) => thrown,
  )
  return describeFailure(error, { command: path, verbose: false }).text
}

test('every option and argument has odd values with their right result', () => {
  const known = new Set([...Object.keys(oddInput)])
  const missing = places.filter(({ id, name }) => !known.has(id) && !(name in everywhere))
  expect(missing.map(({ id }) => id)).toEqual([])
  expect([...known].filter((id) => !places.some((place) => place.id === id))).toEqual([])
})

const rowsOf = ({ id, name }: Place) => oddInput[id] ?? everywhere[name] ?? []
/** All commands share the code that logs in and that reaches a fabric, so a few of them stand for the rest. */
const repeatsLogin = ({ id, name }: Place) =>
  (['--credentials', '--plan', '--data'].includes(name) || name.startsWith('--fabric')) &&
  !(id in oddInput) &&
  !/^quorate (produce|consume|topic ls|user add|cluster lock|dev(?= --fabric)) /.test(id)
const covered = places.filter((place) => rowsOf(place).length > 0 && !repeatsLogin(place))

describe.each(covered.map((place) => [place.id, place] as const))('%s', (_id, place) => {
  test.each(rowsOf(place))('%j: %s', async (value, words) => {
    const text = await answer(place, value)
    expect(text).toContain(words)
    if (words !== accepted) expect(text).toMatch(/^QUORATE_(?!INTERNAL)/)
    expect(existsSync(files.NEW), 'a refused command begins nothing').toBe(false)
  })
})
