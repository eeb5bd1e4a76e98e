// Generates clients for Python and Go from the OpenAPI document that a real node serves, and runs the programs of
// cluster-tests/generated-clients with them.
import { cpSync, mkdirSync, writeFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { PlannedCluster, runCommand } from 'quorate/laboratory'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { generators, needs } from '../../support/needs.ts'
import { testFolder } from '../../support/small-servers.ts'

/** This many control characters do not fit into the JSON reply to `receive`, so the program must ask for the value. */
const largeBytes = 200_000
/** Go compiles its standard library first if its cache is empty. */
const timeoutMs = 240_000
const seen = {
  offset: 0,
  deliveries: ['k größe 1', 'k größe 2'],
  acknowledged: true,
  large: true,
  largeBytes,
  nodes: ['n1'],
  partitions: 1,
  refusal: 'QUORATE_UNKNOWN_TOPIC',
}

describe('a generated client', { ...needs('generators'), timeout: timeoutMs }, () => {
  let cluster: PlannedCluster
  let url: string

  beforeAll(async () => {
    cluster = await PlannedCluster.start({ nodes: 1 })
    url = `http://${cluster.node('n1').http}`
  })
  afterAll(() => cluster.stop())

  /** Copies a language's program and the document into a new directory. `run` returns a command's output there. */
  async function project(language: string, environment: Record<string, string> = {}) {
    const folder = testFolder(language)
    cpSync(resolve(import.meta.dirname, '../../../generated-clients', language), folder, {
      recursive: true,
    })
    writeFileSync(
      join(folder, 'openapi.json'),
      await (await fetch(`${url}/api/v1/openapi.json`)).text(),
    )
    const run = async (program: string, line: string): Promise<string> => {
      const { exitCode, stdout, stderr } = await runCommand(program, line.split(' '), {
        folder,
        environment,
        timeoutMs,
      })
      expect(exitCode, stdout + stderr).toBe(0)
      return stdout
    }
    return { folder, run }
  }

  test('for Python has every reply, and sends, receives and acknowledges', async () => {
    const { folder, run } = await project('python')
    // The default hooks only format the code.
    writeFileSync(join(folder, 'config.yml'), 'post_hooks: []\n')
    const flags =
      '--path openapi.json --config config.yml --meta none --output-path api --fail-on-warning'
    await run(generators.python, `-m openapi_python_client generate ${flags}`)
    expect(JSON.parse(await run(generators.python, `main.py ${url} python ${largeBytes}`))).toEqual(
      seen,
    )
  })

  test('for Go compiles, and sends, receives and acknowledges', async () => {
    const { folder, run } = await project('go', {
      GOMODCACHE: generators.goModules,
      GOPROXY: 'off',
    })
    mkdirSync(join(folder, 'api'))
    await run(generators.go, '-generate types,client -package api -o api/api.go openapi.json')
    expect(JSON.parse(await run('go', `run . ${url} go ${largeBytes}`))).toEqual(seen)
  })
})
