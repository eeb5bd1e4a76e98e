// The client's main calls wherever programs run: under Bun, Deno and the oldest Node that the package
// names, and under the fake timers of a test.
import { mkdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { stripTypeScriptTypes } from 'node:module'
import { join, resolve } from 'node:path'
import { PlannedCluster, quorate, runCommand, temporaryFolder } from 'quorate/laboratory'
import { afterAll, beforeAll, describe, expect, onTestFinished, test, vi } from 'vitest'
import { stageComplete } from '../../../../scripts/pack/complete.ts'
import { ClientCertificates } from '../../../src/process/client-certificates.ts'
import { TestIssuer } from '../../../src/process/test-issuer.ts'
import { startNats } from '../../../src/stock-clients/nats-server.ts'
import { mainCalls } from '../../support/main-calls.ts'
import { needs, runtimeCommands } from '../../support/needs.ts'

const repository = resolve(import.meta.dirname, '../../../..')
const expected = {
  duplicate: true,
  failures: ['retry', 'dead-letter'],
  looped: ['1ü', '2', '4', '5'],
  read: [1, 2, 3, 4, 5],
  dead: [2],
  result: 7,
}
/** This pair is the example in the documentation of NATS. */
const nkey = {
  seed: 'SUACSSL3UAHUDXKFSNVUZRF5UHPMWZ6BFDTJ7M6USDXIEDNPPQYYYCU3VY',
  user: 'UDXU4RCSJNZOIQHZNWXHXORDPRTGNJAHAHFRGZNEEJCPQTT2M7NLCNF4',
}
let cluster: PlannedCluster

/** Gives the node of `locked` a certificate, starts it, adds its users and locks it. */
async function secure(locked: PlannedCluster, credentials: string): Promise<void> {
  const node = locked.node('n1')
  const command = async (...words: string[]) => {
    const { exitCode, stderr } = await quorate([...words, '--plan', locked.planFile])
    expect(exitCode, stderr).toBe(0)
  }
  await command('cert', 'authority')
  await command('cert', 'issue', '--data', node.data)
  node.start()
  await locked.ready(node)
  await command('topic', 'create', 'orders', '--partitions', '1')
  await command('user', 'add', 'shop', '--role', 'admin', '--out', credentials)
  await command('user', 'add', 'keyed', '--produce', 'orders', '--nkey', nkey.user)
  await command('user', 'add', 'mesh', '--produce', 'orders', '--certificate', 'CN=client')
  await command('user', 'add', 'service', '--produce', 'orders', '--oidc', 'sub=service')
  await command('cluster', 'lock', '--yes', '--force')
}

beforeAll(async () => {
  cluster = await PlannedCluster.start({ nodes: 1 })
})
afterAll(() => cluster?.stop())

test('the main calls work under fake timers that nobody advances', async () => {
  vi.useFakeTimers()
  onTestFinished(() => void vi.useRealTimers())
  expect(await mainCalls(cluster.servers[0]!, 'fake')).toEqual(expected)
})

describe('the published package', needs('runtimes', 'nats-server'), () => {
  let project: string
  let locked: PlannedCluster
  let issuer: TestIssuer
  let certificates: ClientCertificates
  let nats: Awaited<ReturnType<typeof startNats>>

  beforeAll(async () => {
    project = temporaryFolder('runtimes')
    const compiler = join(repository, 'node_modules/.bin/tsc')
    const built = await runCommand(compiler, ['-b', 'client'], {
      folder: repository,
      timeoutMs: 120_000,
    })
    expect(built.exitCode, built.stdout).toBe(0)
    mkdirSync(join(project, 'node_modules'))
    stageComplete(repository, 'client', join(project, 'node_modules/@quorate/client'))
    for (const scope of ['node_modules/@node-rs', 'node_modules/@nats-io']) {
      symlinkSync(join(repository, scope), join(project, scope))
    }
    writeFileSync(join(project, 'package.json'), '{ "type": "module" }\n')
    for (const name of ['main', 'secure', 'fabric', 'login']) {
      const source = readFileSync(
        join(import.meta.dirname, `../../support/${name}-calls.ts`),
        'utf8',
      )
      const call = `console.log(JSON.stringify(await ${name}Calls(...process.argv.slice(2))))`
      writeFileSync(join(project, `${name}.js`), `${stripTypeScriptTypes(source)}\n${call}\n`)
    }
    nats = await startNats({ servers: 1 })
    issuer = await TestIssuer.start()
    certificates = await ClientCertificates.create(join(project, 'clients'))
    const flags = [
      `--fabric=${nats.urls[0]}`,
      `--client-ca=${certificates.caFile}`,
      `--oidc-issuer=${issuer.url}`,
      `--oidc-audience=${issuer.audience}`,
    ]
    locked = await PlannedCluster.format({ nodes: 1, arguments: flags })
    await secure(locked, join(project, 'shop.json'))
  }, 150_000)
  afterAll(async () => {
    await locked?.stop()
    await nats?.stop()
    await issuer?.stop()
    rmSync(project, { recursive: true, force: true })
  })

  describe.each([
    ['Bun', ['--no-install']],
    ['Deno', ['run', '--allow-all', '--cached-only']],
    ['Node 20.0', []],
  ] as const)('under %s', (runtime, flags) => {
    const run = async (...words: string[]): Promise<unknown> => {
      const environment = {
        DENO_DIR: join(project, 'deno'),
        DENO_NO_UPDATE_CHECK: '1',
        DO_NOT_TRACK: '1',
      }
      const { exitCode, stdout, stderr } = await runCommand(
        runtimeCommands[runtime],
        [...flags, ...words],
        {
          folder: project,
          environment,
          timeoutMs: 60_000,
        },
      )
      expect(exitCode, stderr).toBe(0)
      return JSON.parse(stdout)
    }

    test('makes its main calls, and lets the program end', async () => {
      expect(await run('main.js', cluster.servers[0]!, runtime.replace(/\W/g, ''))).toEqual(
        expected,
      )
    })

    test('logs in over TLS, and verifies the certificate', async () => {
      expect(await run('secure.js', locked.node('n1').address, 'shop.json', nkey.seed)).toEqual({
        file: 'sent',
        byName: 'sent',
        nkey: 'sent',
        wrongToken: 'does not accept',
        wrongName: 'not valid for',
        wrongAddress: 'not valid for',
        noAuthority: 'unknown authority',
      })
    })

    test('does so over a fabric too', async () => {
      expect(await run('fabric.js', nats.urls[0]!, 'shop.json')).toEqual({
        file: 'sent',
        wrongName: 'not valid for',
      })
    })

    test('logs in with a certificate, and renews a token, directly and over a fabric', async () => {
      const { clientId, clientSecret } = issuer.addClient('service', { lifetimeSeconds: 3 })
      const settings = JSON.stringify({
        ...(await certificates.issue({ viaIntermediate: true })),
        caFile: join(locked.folder, 'ca.pem'),
        tokenEndpoint: issuer.tokenEndpoint,
        authorization: `Basic ${btoa(`${clientId}:${clientSecret}`)}`,
      })
      const results = await run('login.js', locked.node('n1').address, nats.urls[0]!, settings)
      expect(results).toEqual(Array(4).fill('sent'))
    })
  })
})
