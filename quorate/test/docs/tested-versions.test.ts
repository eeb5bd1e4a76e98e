import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'

const read = (path: string): string =>
  readFileSync(join(import.meta.dirname, '../../..', path), 'utf8')

test('the reference of stores lists the versions that the tests install', () => {
  const installed: Record<string, string> = {
    ...JSON.parse(read('cluster-tests/package.json')).devDependencies,
    ...JSON.parse(read('cluster-tests/package.json')).optionalDependencies,
    ...JSON.parse(read('cluster-tests/frameworks/package.json')).devDependencies,
    '@electric-sql/pglite': /^pglite_version=(.*)/m.exec(read('.ci/install'))?.[1],
  }
  const rows = [...read('docs/reference/stores.md').matchAll(/^\| `(\S+)` \| ([\d.]+) \|$/gm)]
  expect(rows.map(([, name]) => name)).toContain('@prisma/client')
  for (const [, name, version] of rows)
    expect(/^(0\.)?\d+/.exec(installed[name!] ?? '')?.[0], name).toBe(version)
})
