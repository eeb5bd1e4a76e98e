// Scripts, dashboards and NATS clients that were written against any release find the names they use.
import { resolve } from 'node:path'
import { beforeAll, describe, expect, test } from 'vitest'
import { documentedNames, referenceOf } from '../../src/released/documented-names.ts'
import { releasedProgram } from '../../src/released/released-program.ts'
import { releases } from '../../src/released/releases.ts'
import { needs } from '../support/needs.ts'

const current = referenceOf(resolve(import.meta.dirname, '../../..'))

describe.each(releases)('reference of $commit', needs('git-history'), (release) => {
  let released: string

  beforeAll(() => {
    released = referenceOf(releasedProgram(release))
  }, 120_000)

  test.each(Object.entries(documentedNames))('all %s still exist', (_kind, namesIn) => {
    const promised = namesIn(released)
    expect(promised).not.toEqual([])
    const kept = new Set(namesIn(current))
    expect(promised.filter((name) => !kept.has(name))).toEqual([])
  })
})
