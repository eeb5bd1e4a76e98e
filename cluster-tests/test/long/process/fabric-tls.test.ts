// Nodes and commands against stock NATS servers that begin with TLS or require a client certificate. Each error must
// name the option that then makes the same command work.
import { appendFileSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { freePorts } from '@quorate/node/mesh/free-ports.io'
import { LocalNode, quorate, quorateScript, waitUntil } from 'quorate/laboratory'
import { describe, expect, onTestFinished, test } from 'vitest'
import { startNats } from '../../../src/stock-clients/nats-server.ts'
import { tlsBlock, writeCertificate } from '../../support/nats-certificates.ts'
import { needs } from '../../support/needs.ts'
import { testFolder } from '../../support/small-servers.ts'

const certificate = '--fabric-cert app.pem --fabric-key app.key'
/** A command that has reached NATS says this, because no node runs. */
const connected = 'no node answers on $Q.who'

/** Starts a server. Its authority `nats-ca` is an intermediate one, whose root nobody is given. */
async function site(settings: string, more = '') {
  const folder = testFolder('fabric-tls')
  writeCertificate(folder, 'root')
  writeCertificate(folder, 'nats-ca', 'root')
  for (const name of ['nats', 'app']) writeCertificate(folder, name, 'nats-ca')
  const configuration = `${tlsBlock(folder, settings)}\n${more}`
  const nats = await startNats({ servers: 1, configuration })
  onTestFinished(() => nats.stop())
  const server = nats.servers[0]!
  const way = `--fabric tls://${server.address} --fabric-ca ${join(folder, 'nats-ca.pem')}`
  const run = (line: string) => quorate(line.trim().split(' '), { folder })
  const failure = async (flags = ''): Promise<string> => {
    const { exitCode, stderr } = await run(`topic ls ${way} ${flags}`)
    expect(exitCode).not.toBe(0)
    return stderr
  }
  return { folder, server, way, run, failure }
}

describe('a NATS server', { ...needs('nats-server', 'openssl'), timeout: 120_000 }, () => {
  test('with verify is named as the cause, and accepts a command with a certificate', async () => {
    const { folder, failure } = await site('verify: true')
    writeCertificate(folder, 'stranger')
    const [without, stranger, first] = await Promise.all([
      failure(),
      failure('--fabric-cert stranger.pem --fabric-key stranger.key'),
      failure(`${certificate} --fabric-tls-first`),
    ])
    expect(without).toContain('requires a client certificate; give one with --fabric-cert')
    expect(stranger).toContain('did not accept the client certificate stranger.pem')
    expect(first).toContain('leave out --fabric-tls-first')
    expect(await failure(certificate)).toContain(connected)
  })

  test('with handshake_first and verify_and_map carries a node, which follows a renewed certificate', async () => {
    const { folder, server, way, run, failure } = await site(
      'handshake_first: true, verify_and_map: true',
      'authorization { users: [{ user: "CN=app" }] }',
    )
    writeCertificate(folder, 'guest', 'nats-ca')
    const [waiting, without, guest] = await Promise.all([
      failure(certificate),
      failure('--fabric-tls-first'),
      failure('--fabric-tls-first --fabric-cert guest.pem --fabric-key guest.key'),
    ])
    expect(waiting).toContain('has handshake_first, add --fabric-tls-first')
    expect(without).toContain('requires a client certificate')
    expect(guest).toContain('refused the credentials in guest.pem')

    await run('server format --new-plan plan.json --secure --nodes n1:4222')
    await run('server format --plan plan.json --node n1 --data n1')
    const [data, both] = [join(folder, 'n1'), join(folder, 'both.pem')]
    const install = (name: string): void => {
      const parts = ['key', 'pem'].map((kind) => readFileSync(join(folder, `${name}.${kind}`)))
      writeFileSync(both, parts.join(''), 'utf16le')
    }
    install('app')
    appendFileSync(join(folder, 'nats-ca.pem'), '-----BEGIN CERTIFICATE-----\n')
    const http = `127.0.0.1:${(await freePorts(1))[0]}`
    const start = `server start --data ${data} --http ${http} ${way} --fabric-cert ${both}`
    const command = [process.execPath, quorateScript, ...start.split(' ')]
    const environment = { QUORATE_FABRIC_TLS_FIRST: 'true' }
    const node = new LocalNode({ id: 'n1', address: '', http, data, command, environment })
    onTestFinished(() => node.stop())
    node.start()
    const logged = (name: string) => node.events().filter(({ event }) => event === name)
    const until = (what: string, condition: () => boolean | Promise<boolean>) =>
      waitUntil(what, condition, { timeoutMs: 60_000, explain: () => node.lastWords() })
    await until('the node is ready', () => node.ready())
    const status = `cluster status --plan plan.json ${way} ${certificate} --fabric-tls-first`
    expect(await run(status)).toMatchObject({
      exitCode: 0,
      stderr: expect.stringMatching(/warning: --fabric-ca \S+ is incomplete/),
    })
    expect(logged('tls.certificate-skipped')).toHaveLength(1)

    install('guest')
    await server.stop()
    await server.restart()
    await until('NATS has refused the new certificate', () =>
      logged('fabric.connect-failed').some(({ code }) => code === 'QUORATE_PERMISSION'),
    )
    install('app')
    await until('the node is ready again', () => node.ready())
  })

  test('that wants a login gets advice that the command can follow', async () => {
    const { folder, server, way, run, failure } = await site(
      '',
      'authorization { user: ada, password: secret }',
    )
    expect(await failure()).toContain('a login in QUORATE_FABRIC and no --fabric')
    const environment = { QUORATE_FABRIC: `tls://ada:secret@${server.address}` }
    const words = ['topic', 'ls', '--fabric-ca', 'nats-ca.pem']
    expect((await quorate(words, { folder, environment })).stderr).toContain(connected)
    for (const flags of [way, `--fabric ${environment.QUORATE_FABRIC}`]) {
      const { stderr } = await run(`dev --ephemeral ${flags}`)
      expect(stderr).toContain('logs in to NATS only with --fabric-creds')
      expect(stderr).not.toMatch(/QUORATE_FABRIC|secret/)
    }
  })
})
