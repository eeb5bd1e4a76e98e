// Finds test files that neither tier would run. vitest.config.ts takes `<package>/test/**/*.test.ts`.
// The tests of the examples are written for Node's own test runner, and other tests start them.
import { type Finding, finding } from './finding.ts'
import type { Repository } from './repository.ts'

const looksLikeTest = /\.(?:test|spec)\.[jt]s$/
const isRun = /^(?:[\w-]+\/test\/.*|examples\/[\w-]+\/[\w-]+)\.test\.ts$/

export function checkTestFiles(repository: Repository): Finding[] {
  const advice = 'no tier runs this file; name it *.test.ts and put it below <package>/test/'
  return [...repository.files.keys()]
    .filter((path) => looksLikeTest.test(path) && !isRun.test(path))
    .map((path) => finding('test-file', path, advice))
}
