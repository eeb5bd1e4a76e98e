// A backup often shares a machine with a node, so its command should spend little time on loading code and on garbage.
import { execFileSync } from 'node:child_process'
import { expect, test } from 'vitest'

const repository = new URL('../../../', import.meta.url)

function outputOf(script: string, ...flags: string[]): string {
  return execFileSync(process.execPath, [...flags, '--input-type=module', '-e', script]).toString()
}

test('only a partial backup loads the state machines', () => {
  const loadedBy = (file: string): string =>
    outputOf(`
      import { registerHooks } from 'node:module'
      registerHooks({ load: (url, context, next) => (console.log(url), next(url, context)) })
      await import('${repository}backup/src/online/${file}')
    `)
  expect(loadedBy('online-backup.ts')).not.toContain('/machine.ts')
  expect(loadedBy('partial-steps.ts')).toContain('/machine.ts')
})

test('copying needs less than half as many full collections as with the default flags', () => {
  const fullCollections = (isTuned: boolean): number => {
    const script = `
      import { setImmediate } from 'node:timers/promises'
      import { tuneForCopying } from '${repository}node/src/runtime/v8-flags.io.ts'
      if (${isTuned}) tuneForCopying()
      globalThis.heap = Array.from({ length: 200_000 }, (_unused, number) => ({ number }))
      const inFlight = []
      for (let piece = 0; piece < 4000; piece += 1) {
        inFlight[piece % 24] = Buffer.allocUnsafeSlow(256 * 1024)
        await setImmediate()
      }
    `
    return outputOf(script, '--trace-gc').split('Mark-Compact').length - 1
  }
  expect(fullCollections(true)).toBeLessThan(fullCollections(false) / 2)
})
