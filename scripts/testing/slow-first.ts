// Starts the slowest test files first, so that no core is idle while one long file ends a run. Vitest
// orders files by their durations in the previous run. A fresh checkout has none, so Vitest orders
// by size there, and the slowest files are among the smallest.
import { relative } from 'node:path'
import { BaseSequencer, type TestSpecification } from 'vitest/node'

/** The files that take much longer than their size suggests. The first one starts first. */
const slowFiles: readonly string[] = [
  'cluster-tests/test/plan-sample.test.ts',
  'cluster-tests/test/held-model.test.ts',

  'cluster-tests/test/full/mutants.test.ts',
  'cluster-tests/test/full/regressions.test.ts',
  'cluster-tests/test/full/determinism-processes.test.ts',
  'raft/test/full/mutants.test.ts',
  'cluster-tests/test/full/limits.test.ts',

  // This file must start before the tests with real processes, because it runs beside them.
  'cluster-tests/test/full/plans/plans.test.ts',
  'cluster-tests/test/full/process/released-data.test.ts',
  'cluster-tests/test/full/process/console.test.ts',
  'cluster-tests/test/full/process/securing.test.ts',
  'cluster-tests/test/full/process/damage.test.ts',
  'cluster-tests/test/full/process/power-cut.test.ts',
  'cluster-tests/test/full/process/kafka-clients.test.ts',
  'cluster-tests/test/full/process/python-client.test.ts',
  'cluster-tests/test/full/process/released-upgrade.test.ts',
  'cluster-tests/test/full/process/backlog.test.ts',
]

export class SlowFirst extends BaseSequencer {
  override async sort(files: TestSpecification[]): Promise<TestSpecification[]> {
    const rank = ({ moduleId }: TestSpecification): number => {
      const position = slowFiles.indexOf(relative(this.ctx.config.root, moduleId))
      return position === -1 ? slowFiles.length : position
    }
    return (await super.sort(files)).sort((a, b) => rank(a) - rank(b))
  }
}
