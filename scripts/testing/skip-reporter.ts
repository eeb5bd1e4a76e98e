// A Vitest reporter that ends a run by listing the skipped tests and how to make them run.
// In CI it also fails a run that skipped anything, because a skipped test proves nothing.
import type { Reporter, TestCase, TestModule, Vitest } from 'vitest/node'

declare module 'vitest' {
  interface TaskMeta {
    /** One entry for each prerequisite that the test lacks, which says how to get it. */
    skipAdvice?: readonly string[]
  }
}

export class SkipReporter implements Reporter {
  #vitest!: Vitest

  onInit(vitest: Vitest): void {
    this.#vitest = vitest
  }

  onTestRunEnd(modules: readonly TestModule[], _errors: unknown, reason: string): void {
    const { config, logger } = this.#vitest
    // Vitest also marks tests as skipped when a title filter or an interruption leaves them out.
    if (config.testNamePattern !== undefined || reason === 'interrupted') return
    const skipped = modules.flatMap((module) => [...module.children.allTests('skipped')])
    logger.log(skipReport(skipped))
    if (skipped.length > 0 && process.env['CI']) {
      logger.error('\nThe run fails, because CI is set and tests were skipped.')
      process.exitCode = 1
    }
  }
}

/** Groups the tests by the reason why they were skipped, and counts them by file. */
function skipReport(skipped: readonly TestCase[]): string {
  if (skipped.length === 0) return 'No test was skipped.'
  const rows = skipped.flatMap((test) =>
    reasonsOf(test).map((reason) => ({ reason, file: test.module.relativeModuleId })),
  )
  const sections = [...Map.groupBy(rows, ({ reason }) => reason)].map(([reason, own]) => {
    const files = [...Map.groupBy(own, ({ file }) => file)]
    const lines = files.map(([file, { length }]) => `  ${file} (${testCount(length)})`)
    return [reason, ...lines.sort()].join('\n')
  })
  return [
    `Skipped ${testCount(skipped.length)}. A test is listed under each thing that it lacks.`,
    ...sections.sort(),
  ].join('\n\n')
}

function reasonsOf(test: TestCase): readonly string[] {
  const result = test.result()
  const note = result.state === 'skipped' ? result.note : undefined
  const fallback = 'No reason was given. Look for `.skip`, `.only` or a failed `beforeAll` hook.'
  return test.meta().skipAdvice ?? [note ?? fallback]
}

function testCount(count: number): string {
  return count === 1 ? '1 test' : `${count} tests`
}
