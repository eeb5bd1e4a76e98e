// `quorate/testing` runs the broker's code in users' tests, also on Node 20. That code is compiled against the library
// of Node 26, so the compiler does not notice a function that Node 20 lacks.
import { globSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'

const sources = join(import.meta.dirname, '../../..')
/** The folders and files that only a real node or the command line runs. */
const onBrokerNode =
  /^(node\/src\/doors\/http|laboratory\/src\/self-test\/(processes|runs))\/|^backup\/src\/bucket\/s3-|^node\/src\/access\/issuer\/[\w-]+\.io\.ts$/
const newerFunctions = /\b(Map|Object)\.groupBy\b|\bPromise\.withResolvers\b/

test('the code that a test cluster runs uses no function of ES2024 that Node 20 lacks', () => {
  const files = globSync('{node,backup,laboratory}/src/**/*.ts', { cwd: sources }).filter(
    (file) => !onBrokerNode.test(file),
  )
  expect(files).toContain('laboratory/src/testing/test-cluster.ts')
  const using = files.filter((file) =>
    newerFunctions.test(readFileSync(join(sources, file), 'utf8')),
  )
  expect(using).toEqual([])
})
