// Runs the commands, programs and NATS settings of docs/operating/fabric.md against a real NATS server. Its URL, the
// ports and the paths are replaced, and the NATS users log in with NKeys.
import { existsSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { connect as connectNats, nkeyAuthenticator, nkeys } from '@nats-io/transport-node'
import { connect, topic } from '@quorate/client'
import { NatsServer } from '@quorate/laboratory/self-test/processes/nats-server'
import { freePorts } from '@quorate/node/mesh/free-ports.io'
import { LocalNode, quorateScript, runCommand, waitUntil } from 'quorate/laboratory'
import { describe, expect, onTestFinished, test } from 'vitest'
import { natsServerCommand, startNats } from '../../../src/stock-clients/nats-server.ts'
import { tlsBlock, writeCertificate } from '../../support/nats-certificates.ts'
import { needs } from '../../support/needs.ts'
import { block, blocks } from '../../support/page-blocks.ts'
import { testFolder } from '../../support/small-servers.ts'

const path = 'docs/operating/fabric.md'
const page = (words: string): string => block(path, words)
const startMs = 60_000
const modules = resolve(import.meta.dirname, '../../../../node_modules')

/** The words by which the tests find the blocks that have `quorate` commands. */
const pasted = {
  dev: 'quorate dev',
  produce: 'quorate produce',
  plan: '--new-plan',
  node: 'server start',
  users: 'user add ada',
}

const libraryProgram = (): string => page('credsAuthenticator').replaceAll('credsAuth', 'nkeyAuth')

/** Somebody who pastes from the page into a shell. */
class Reader {
  readonly folder: string = testFolder('fabric')
  readonly #url: string
  readonly #environment: Record<string, string>

  /** `caFile` takes the place of a public authority. */
  constructor(url: string, caFile?: string) {
    this.#url = url
    this.#environment = caFile === undefined ? {} : { NODE_EXTRA_CA_CERTS: caFile }
    symlinkSync(modules, join(this.folder, 'node_modules'))
  }

  local(text: string): string {
    return text
      .replaceAll(/nats:\/\/127\.0\.0\.1:4222|tls:\/\/nats\.example:4222/g, this.#url)
      .replaceAll('/var/lib/quorate', this.folder)
      .replaceAll(/\w+\.creds/g, `${this.folder}/$&`)
      .replaceAll(/(?:npx )?\bquorate (?=[a-z])/g, `${process.execPath} ${quorateScript} `)
  }

  /** Runs a script, demands its exit code, and returns all that it has printed. */
  async paste(script: string, expected = 0): Promise<string> {
    const words = ['-ec', this.local(script)]
    const { exitCode, stdout, stderr } = await runCommand('sh', words, {
      folder: this.folder,
      environment: this.#environment,
    })
    expect(exitCode, `${script}\n${stdout}\n${stderr}`).toBe(expected)
    return stdout + stderr
  }

  run(program: string, expected = 0): Promise<string> {
    writeFileSync(join(this.folder, 'program.mjs'), this.local(program))
    return this.paste(`${process.execPath} program.mjs`, expected)
  }

  /** Starts a command that runs until the test ends. */
  start(id: string, line: string, http = ''): LocalNode {
    const command = this.local(line).trim().split(/\s+/)
    const started = new LocalNode({
      id,
      address: '',
      http,
      data: join(this.folder, id),
      command,
      environment: this.#environment,
    })
    started.start()
    onTestFinished(() => started.stop())
    return started
  }
}

test('the tests below paste every block of the page that has a command', () => {
  const all = blocks(path).filter((text) => /^(?:.*\| )?(?:npx )?quorate /m.test(text))
  expect(all).toEqual(Object.values(pasted).map(page))
})

describe('the page on the fabric', needs('nats-server', 'openssl'), () => {
  test('a local cluster serves commands, the library and standard clients, also after NATS has restarted', async () => {
    const nats = await startNats({ servers: 1, configuration: 'max_payload: 64KB' })
    onTestFinished(() => nats.stop())
    const [url, server] = [nats.urls[0]!, nats.servers[0]!]
    const reader = new Reader(url)
    const data = join(reader.folder, 'dev')
    const dev = reader.start('dev', `${page(pasted.dev)} --data ${data} --http-port 0`)
    await waitUntil('dev is ready', () => /is ready[\s\S]*Ctrl-C/.test(dev.lastWords()), {
      timeoutMs: startMs,
      explain: () => dev.lastWords(),
    })
    expect(dev.lastWords()).toContain(`topic describe orders --fabric ${url}\n`)
    expect(await reader.paste(page(pasted.produce))).toContain('orders')
    expect(await reader.run(page('$Q.1.send.orders'))).toBe('hello\n')
    expect(await reader.paste(`quorate dev isolate n1 --data ${data}`, 2)).toContain('on a fabric')
    const second = await reader.paste(`${page(pasted.dev).trim()} --data second --http-port 0`, 1)
    expect(second).toMatch(/already uses this fabric\nnext: .* --fabric-name/)
    expect(existsSync(join(reader.folder, 'second'))).toBe(false)

    const connection = await connectNats({
      servers: url,
      reconnectTimeWait: 200,
      maxReconnectAttempts: -1,
    })
    onTestFinished(() => connection.close())
    const client = await connect(connection)
    const [left, right] = [topic<string>('left'), topic<string>('right')]
    for (const each of [left, right]) await client.admin.createTopic(each, { partitions: 1 })
    const handled = new Set<string>()
    await client.consume(left, { group: 'g' }, ({ value }) => void handled.add(value))
    const producer = client.producer()
    const large = 'large'.repeat(100_000)
    await producer.send(left, large)
    await server.kill()
    const sending = producer.send(left, 'during')
    await server.restart()
    await sending
    await producer.transaction((send) => {
      send(left, 'after')
      send(right, 'after')
    })
    const valuesOf = async (each: typeof left): Promise<string[]> => {
      const values: string[] = []
      for await (const { value } of client.stream(each, { until: 'end' })) values.push(value)
      return values
    }
    expect(await valuesOf(left)).toEqual([large, 'during', 'after'])
    expect(await valuesOf(right)).toEqual(['after'])
    await waitUntil('the group has handled all three', () => handled.size === 3)

    await client.close()
    await connection.flush()
    const { connections } = await server.monitor<{ connections: object[] }>(
      `connz?cid=${connection.info!.client_id}`,
    )
    expect(connections).toMatchObject([{ subscriptions: 0 }])
  })

  test('a secure cluster works with exactly the NATS permissions of the page', async () => {
    const [node, app, guest] = [nkeys.createUser(), nkeys.createUser(), nkeys.createUser()]
    const certificates = testFolder('certificates')
    writeCertificate(certificates, 'nats-ca')
    writeCertificate(certificates, 'nats', 'nats-ca')
    const caFile = join(certificates, 'nats-ca.pem')
    const plainRights =
      'permissions: { publish: ["$Q.1.send.orders"], subscribe: ["_INBOX.shop.>"] }'
    const configuration = `${block('docs/reference/fabric.md', 'NODE_PERMISSIONS =')}
      ${tlsBlock(certificates)}
      accounts { OTHER: {
        users: [{ user: far, password: far }]
        imports: [{ service: { account: OWN, subject: "$Q.1.>" } }]
      }, OWN: { exports: [{ service: "$Q.1.>" }], users: [
        { user: near, password: near, ${plainRights} }
        { nkey: ${node.getPublicKey()}, permissions: $NODE_PERMISSIONS }
        { nkey: ${app.getPublicKey()}, permissions: $CLIENT_PERMISSIONS }
        { nkey: ${guest.getPublicKey()}, permissions: { publish: ["$Q.who", "$Q.open.>"] } }
      ] } }`
    const nats = await startNats({ servers: 1, configuration })
    onTestFinished(() => nats.stop())
    const servers = nats.urls[0]!.replace('nats://127.0.0.1', 'tls://localhost')
    const reader = new Reader(servers, caFile)
    writeFileSync(join(reader.folder, 'node.creds'), node.getSeed())
    writeFileSync(join(reader.folder, 'app.creds'), app.getSeed())

    await reader.paste(page(pasted.plan))
    const nodes: LocalNode[] = []
    for (const [index, port] of (await freePorts(3)).entries()) {
      const [id, http] = [`n${index + 1}`, `127.0.0.1:${port}`]
      const [format, start] = page(pasted.node).replaceAll('n1', id).split('\n')
      await reader.paste(format!)
      nodes.push(reader.start(id, `${start} --http ${http} --fabric-user shop`, http))
    }
    for (const each of nodes) {
      await waitUntil(`${each.id} is ready`, () => each.ready(), {
        timeoutMs: startMs,
        explain: () => readFileSync(each.logFile, 'utf8'),
      })
    }
    expect(await reader.paste(page(pasted.users))).not.toContain('warning')
    expect(await reader.run(libraryProgram())).toContain('offset: 0')
    await waitUntil('the nodes serve standard clients', () =>
      nodes.every((each) => each.events().some(({ event }) => event === 'fabric.plain-started')),
    )
    for (const user of ['near', 'far']) {
      const login = { user, pass: user, inboxPrefix: '_INBOX.shop' }
      const standard = await connectNats({ servers, tls: { caFile }, ...login })
      onTestFinished(() => standard.close())
      const reply = await standard.request('$Q.1.send.orders', user, { timeout: 10_000 })
      expect(reply.json()).toHaveProperty('offset')
    }

    const [variables] = page(pasted.users).split('\n')
    const changes = `${variables}
      quorate cluster add-node n4 --address n4:4222 --plan plan.json
      quorate cluster remove-node n4 --plan plan.json
      quorate cluster rotate-secret --plan plan.json`
    expect(await reader.paste(changes)).toMatch(/rotated the cluster secret on 3 nodes/)

    const authenticator = nkeyAuthenticator(guest.getSeed())
    const limited = await connectNats({ servers, tls: { caFile }, authenticator })
    onTestFinished(() => limited.close())
    await expect(
      connect(limited, { credentials: join(reader.folder, 'shop.json') }),
    ).rejects.toThrow(/lacks the permission to publish to \$Q\.end\./)
    const events = nodes.flatMap((each) => each.events().map(({ event }) => event))
    expect(events).toContain('fabric.connected')
    expect(events).not.toContain('fabric.permission-denied')
  })

  test('the example of the library sends no login to a server without TLS', async () => {
    const nats = await startNats({ servers: 1 })
    onTestFinished(() => nats.stop())
    const reader = new Reader(nats.urls[0]!.replace('nats:', 'tls:'))
    writeFileSync(join(reader.folder, 'app.creds'), nkeys.createUser().getSeed())
    expect(await reader.run(libraryProgram(), 1)).toContain("server does not support 'tls'")
  })

  test('the gateways of the sites connect, and refuse a server of another authority', async () => {
    const folder = testFolder('sites')
    const names = ['east', 'west', 'north']
    const ports = await freePorts(names.length)
    writeCertificate(folder, 'gateway-ca')
    const start = async (name: string, issuer?: string): Promise<NatsServer> => {
      writeCertificate(folder, name, issuer)
      const portOf = (site: string): number => ports[names.indexOf(site)]!
      const configuration = page('gateway {')
        .replaceAll(new RegExp(`\\b(?:east|${name})\\b`, 'g'), (site) =>
          site === name ? 'east' : name,
        )
        .replaceAll('/etc/nats', folder)
        .replace('port: 7222', `listen: "127.0.0.1:${portOf(name)}"`)
        .replaceAll(/nats\.(\w+)\.example:7222/g, (_all, site) => `127.0.0.1:${portOf(site)}`)
      const options = {
        program: natsServerCommand,
        configuration: `server_name: ${name}\n${configuration}`,
      }
      const server = await NatsServer.start(join(folder, name), options)
      onTestFinished(() => server.stop())
      return server
    }
    const east = await start('east', 'gateway-ca')
    await start('west', 'gateway-ca')
    const north = await start('north')
    const admitted = async (): Promise<string[]> =>
      Object.keys((await east.monitor<{ inbound_gateways: object }>('gatewayz')).inbound_gateways)
    await waitUntil('west is admitted', async () => (await admitted()).includes('west'), {
      explain: () => east.lastWords(),
    })
    await waitUntil('north has failed', () => /TLS.* error|tls: /.test(north.lastWords()))
    expect(await admitted()).toEqual(['west'])
  })
})
