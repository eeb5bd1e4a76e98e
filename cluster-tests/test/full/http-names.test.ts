// A program that uses the HTTP API of any release finds its routes and their fields.
import { resolve } from 'node:path'
import { beforeAll, describe, expect, test } from 'vitest'
import { type HttpNames, httpNamesOf } from '../../src/released/http-names.ts'
import { releasedProgram } from '../../src/released/released-program.ts'
import { levelOf, releases } from '../../src/released/releases.ts'
import { needs } from '../support/needs.ts'

const current = httpNamesOf(resolve(import.meta.dirname, '../../..'))
const withHttpApi = releases.filter(({ level }) => level >= levelOf.httpApi)
const routeOf = (name: string) => name.slice(0, name.indexOf(')'))

describe.each(withHttpApi)('the HTTP API of $commit', needs('git-history'), (release) => {
  let released: HttpNames

  beforeAll(() => {
    released = httpNamesOf(releasedProgram(release))
  }, 120_000)

  test('every route still has its parameters, and the fields of its request and its replies', () => {
    expect(released.offered).toContain('GET /api/v1/topics (listTopics) 200.topics[].topic')
    const kept = new Set(current.offered)
    expect(released.offered.filter((name) => !kept.has(name))).toEqual([])
  })

  test('no route demands more than it did', () => {
    const routes = new Set(released.offered.map(routeOf))
    const demanded = current.demanded.filter((name) => routes.has(routeOf(name)))
    expect(demanded).not.toEqual([])
    expect(demanded.filter((name) => !released.demanded.includes(name))).toEqual([])
  })
})
