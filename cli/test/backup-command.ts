// Runs `quorate backup` in this process, and returns what it printed.
import { vi } from 'vitest'
import { describeFailure } from '../src/failure.ts'
import { createProgram } from '../src/program.ts'

export async function backup(...words: string[]) {
  const printed = { out: '', err: '' }
  const spies = (['out', 'err'] as const).map((name) =>
    vi.spyOn(process[`std${name}`], 'write').mockImplementation((text) => {
      printed[name] += text
      return true
    }),
  )
  const line = ['backup', ...words]
  try {
    await (await createProgram({}, undefined, line)).parseAsync(line, { from: 'user' })
    return { ...printed, exitCode: process.exitCode ?? 0 }
  } catch (error) {
    const command = `quorate backup ${words[0]}`
    const { text, exitCode } = describeFailure(error, { command, verbose: false })
    return { out: printed.out, err: text, exitCode }
  } finally {
    process.exitCode = undefined
    for (const spy of spies) spy.mockRestore()
  }
}
