import { PassThrough } from 'node:stream'
import { expect, test } from 'vitest'
import { confirmByName } from '../src/common/confirm.ts'
import { describeFailure } from '../src/failure.ts'

const undone = 'topic orders was not removed'

function terminal() {
  const input = Object.assign(new PassThrough(), { isTTY: true, setRawMode: () => {} })
  const output = Object.assign(new PassThrough(), { isTTY: true })
  return { input, answer: confirmByName('remove it?', 'orders', undone, { input, output }) }
}

test('a name is asked for before something is done for good', async () => {
  const right = terminal()
  right.input.write('orders\n')
  await expect(right.answer).resolves.toBeUndefined()
  const wrong = terminal()
  wrong.input.write('order\n')
  await expect(wrong.answer).rejects.toThrow(`${undone}: the answer was not orders`)
})

test.each([
  ['Ctrl-C', '\u0003'],
  ['Ctrl-D', '\u0004'],
])('%s instead of an answer is no error of the command', async (_name, key) => {
  const { input, answer } = terminal()
  input.write(key)
  const error = await answer.catch((thrown: unknown) => thrown)
  const context = { command: 'quorate topic rm', verbose: false }
  expect(describeFailure(error, context)).toEqual({
    text: `\ninterrupted; ${undone}\n`,
    exitCode: 1,
  })
})
