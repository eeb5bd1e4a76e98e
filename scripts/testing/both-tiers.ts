// Finds the files of the full tier that leave some of their cases to the long tier. They are recognized by their
// import of scripts/testing/tier.ts, because a list could miss a file, whose other cases would never run.
import { globSync, readFileSync } from 'node:fs'
import { join } from 'node:path'

/** Returns the test files that run in both tiers, relative to the repository. */
export function filesOfBothTiers(repository: string): string[] {
  return globSync('*/test/full/**/*.test.ts', { cwd: repository }).filter((file) =>
    readFileSync(join(repository, file), 'utf8').includes("/scripts/testing/tier.ts'"),
  )
}
