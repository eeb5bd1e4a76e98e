// Real nodes over a stock NATS server that requires TLS and credentials, and takes messages of at most 64 KiB. The
// nodes' names in the cluster plan do not resolve, so a node that tried to listen or to dial would fail.
import { execFileSync } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync, writeFileSync } from 'node:fs'
import { get } from 'node:https'
import { join } from 'node:path'
import { json } from 'node:stream/consumers'
import { connect as connectNats, credsAuthenticator, nkeys } from '@nats-io/transport-node'
import { connect, topic } from '@quorate/client'
import { NatsServer } from '@quorate/laboratory/self-test/processes/nats-server'
import { freePorts } from '@quorate/node/mesh/free-ports.io'
import { LocalNode, quorate, quorateScript, waitUntil } from 'quorate/laboratory'
import { expect, onTestFinished, test } from 'vitest'
import { ClientCertificates } from '../../../src/process/client-certificates.ts'
import { natsServerCommand } from '../../../src/stock-clients/nats-server.ts'
import { NatsOperator } from '../../support/nats-operator.ts'
import { needs } from '../../support/needs.ts'
import { testFolder } from '../../support/small-servers.ts'

const options = { ...needs('nats-server', 'openssl'), timeout: 120_000 }
const orders = topic('orders', { codec: 'text' })
const nodeRights = [['$Q.>', '_INBOX.>'], ['$Q.>']] as const

/** A directory with a formatted cluster, and the NATS server for it. */
class Site {
  readonly folder = testFolder('fabric')
  readonly operator = new NatsOperator()
  nats!: NatsServer

  /** `otherConfiguration` replaces the server's demand for TLS and credentials. */
  static async create(ids: readonly string[], otherConfiguration?: string): Promise<Site> {
    const site = new Site()
    // The certificate names only an IP address, which the official client cannot verify by itself.
    const request = `req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=nats -addext subjectAltName=IP:127.0.0.1 -keyout nats.key -out nats.pem`
    execFileSync('openssl', request.split(' '), { cwd: site.folder, stdio: 'ignore' })
    const tls = `tls { cert_file: "${site.path('nats.pem')}", key_file: "${site.path('nats.key')}" }`
    const configuration =
      otherConfiguration ?? `max_payload: 65536\n${tls}\n${site.operator.configuration}`
    site.nats = await NatsServer.start(site.path('nats'), {
      program: natsServerCommand,
      configuration,
    })
    onTestFinished(() => site.nats.stop())
    const nodes = ids.map((id) => `${id}.invalid:4222`).join(',')
    await site.succeed(`server format --new-plan plan.json --secure --nodes ${nodes}`)
    // A single node has nobody to ask, and the server may not know these credentials.
    const flags =
      ids.length > 1
        ? site.flags(site.save('format.creds', site.operator.credentials(...nodeRights)))
        : []
    for (const id of ids)
      await site.succeed(`server format --plan plan.json --node ${id} --data ${id}`, flags)
    return site
  }

  path(name: string): string {
    return join(this.folder, name)
  }

  save(name: string, text: string): string {
    writeFileSync(this.path(name), text)
    return this.path(name)
  }

  flags(credsFile: string): string[] {
    const server = ['--fabric', `tls://${this.nats.address}`, '--fabric-ca', this.path('nats.pem')]
    return [...server, '--fabric-creds', credsFile]
  }

  async succeed(line: string, more: readonly string[] = []): Promise<string> {
    const { exitCode, stdout, stderr } = await quorate([...line.split(' '), ...more], {
      folder: this.folder,
    })
    expect(exitCode, stderr).toBe(0)
    return stdout
  }

  /** Formats a second directory for a node, and returns what the command has printed to standard error. */
  async formatAgain(id: string, credsFile: string): Promise<string> {
    const words = `server format --plan plan.json --node ${id} --data again`.split(' ')
    return (await quorate([...words, ...this.flags(credsFile)], { folder: this.folder })).stderr
  }

  /** Connects a program to NATS with these credentials, and to the cluster as the user ada. */
  async connect(natsCredentials: string) {
    const nats = await connectNats({
      servers: this.nats.address,
      authenticator: credsAuthenticator(Buffer.from(natsCredentials)),
      tls: { caFile: this.path('nats.pem'), ...{ host: '127.0.0.1' } },
      maxReconnectAttempts: -1,
      reconnectTimeWait: 100,
      reconnectJitterTLS: 0,
    })
    onTestFinished(() => nats.close())
    const client = await connect(nats, { credentials: this.path('ada.json') })
    onTestFinished(() => client.close())
    return { nats, client }
  }

  /** Returns a JSON page of a node's HTTP door, as the user ada. */
  async page(node: LocalNode, path: string): Promise<unknown> {
    const { user, password } = JSON.parse(readFileSync(this.path('ada.json'), 'utf8'))
    const login = {
      auth: `${user}:${password}`,
      ca: readFileSync(this.path('ca.pem')),
      agent: false,
    }
    const [response] = await once(get(`https://${node.http}${path}`, login), 'response')
    return json(response)
  }

  async start(id: string, flags: readonly string[], environment = {}): Promise<LocalNode> {
    const [port] = await freePorts(1)
    const [data, http] = [this.path(id), `127.0.0.1:${port}`]
    const start = ['server', 'start', '--data', data, '--http', http, ...flags]
    const command = [process.execPath, quorateScript, ...start]
    const logFile = this.path(`${id}-${port}.log`)
    const node = new LocalNode({ id, address: '', http, data, command, environment, logFile })
    onTestFinished(() => node.stop())
    node.start()
    return node
  }
}

const eventsOf = (node: LocalNode, name: string) =>
  node.events().filter(({ event }) => event === name)
const statusOf = async (node: LocalNode, path: string) =>
  (await fetch(`http://${node.http}${path}`)).status

function until(node: LocalNode, what: string, condition: () => boolean | Promise<boolean>) {
  const explain = (): string => readFileSync(node.logFile, 'utf8').slice(-4_000)
  return waitUntil(`${node.id} ${what}`, condition, { timeoutMs: 30_000, explain })
}

const untilReady = (node: LocalNode) => until(node, 'is ready', () => node.ready())

/** A node is ready with one of its two peers, but its cluster status lists the other as down until that is linked too. */
async function untilLinked(node: LocalNode): Promise<void> {
  await until(node, 'has all three channels to both peers', () => {
    const links = eventsOf(node, 'mesh.link-up').map(({ peer, channel }) => `${peer} ${channel}`)
    return new Set(links).size === 6
  })
  await untilReady(node)
}

async function untilLogged(node: LocalNode, name: string, count = 1) {
  await until(node, `logs ${name}`, () => eventsOf(node, name).length >= count)
  return eventsOf(node, name)[count - 1]
}

test(
  'a secure cluster carries a large record, unreadable to NATS, and outlasts its server',
  options,
  async () => {
    const ids = ['n1', 'n2', 'n3']
    const site = await Site.create(ids)
    const nodeCreds = site.operator.credentials(...nodeRights)
    const credsFile = site.save('node.creds', nodeCreds)

    // The nodes start while the server is down.
    await site.nats.stop()
    const nodes: LocalNode[] = []
    for (const id of ids) nodes.push(await site.start(id, site.flags(credsFile)))
    const n1 = nodes[0]!
    for (const node of nodes) await untilLogged(node, 'node.started')
    expect([await statusOf(n1, '/livez'), await statusOf(n1, '/readyz')]).toEqual([200, 503])
    await site.nats.restart()
    for (const node of nodes) await untilLinked(node)
    expect(await statusOf(n1, '/healthz')).toBe(200)
    expect(eventsOf(n1, 'fabric.connect-failed')).toMatchObject([
      {
        reason: `cannot connect to the NATS server at tls://${site.nats.address}: connection refused`,
      },
    ])

    const appCreds = site.operator.credentials(['$Q.>'], ['_INBOX.>', '$Q.end.>'])
    const app = site.flags(site.save('app.creds', appCreds))
    await site.succeed('user add ada --role admin --plan plan.json --out ada.json', app)
    const status = JSON.parse(
      await site.succeed('cluster status --credentials ada.json -o json', app),
    )
    expect(status.nodes).toMatchObject(
      ids.map((id) => ({ address: `${id}.invalid:4222`, ready: true, tls: { strict: true } })),
    )
    expect(await site.formatAgain('n2', credsFile)).toContain('n2 has run before')

    const { nats, client } = await site.connect(appCreds)
    await client.admin.createTopic(orders, { partitions: 1 })
    const seen: Uint8Array[] = []
    const onlooker = nats.subscribe('$Q.end.>', {
      callback: (_error, { data }) => void seen.push(data),
    })
    const producer = client.producer()
    const large = 'a readable text '.repeat(50_000)
    await producer.send(orders, large)
    await nats.flush()
    onlooker.unsubscribe()
    expect(Buffer.concat(seen).byteLength).toBeGreaterThan(2 * large.length)
    expect(Buffer.concat(seen).includes('a readable text')).toBe(false)
    expect(await site.page(n1, '/api/v1/topics/orders')).toMatchObject({ partitionStates: [{}] })
    const pages = await Promise.all(nodes.map((node) => site.page(node, '/connz')))
    expect(JSON.stringify(pages)).toContain('"ip":"fabric"')

    // The official client gives up after two refusals, and the nodes must not.
    site.save('node.creds', new NatsOperator().credentials(...nodeRights))
    await site.nats.stop()
    await site.nats.restart()
    expect(await untilLogged(n1, 'fabric.connect-failed', 2)).toMatchObject({
      code: 'QUORATE_PERMISSION',
    })
    site.save('node.creds', nodeCreds)
    for (const node of nodes) await untilReady(node)
    await producer.send(orders, 'after')
    const values: unknown[] = []
    for await (const { value } of client.stream(orders, { until: 'end' })) values.push(value)
    expect(values).toEqual([large, 'after'])

    await client.close()
    await n1.kill('SIGTERM')
    expect(n1.events().at(-1)).toMatchObject({ event: 'node.stopped' })
    expect(nodes.map((node) => node.lastWords())).toEqual(['', '', ''])
  },
)

test('a wrong URL, refused credentials and a missing permission are named', options, async () => {
  const site = await Site.create(['n1'])
  const { address } = site.nats
  const refusal = async (flags: readonly string[], environment = {}): Promise<string> => {
    const node = await site.start('n1', flags, environment)
    await node.ended()
    return readFileSync(node.logFile, 'utf8')
  }
  expect(await refusal(['--fabric', `http://${address}`])).toContain(
    `http://${address} is not the URL of a NATS server`,
  )
  const stranger = site.save('stranger.creds', new NatsOperator().credentials(...nodeRights))
  expect(await refusal(site.flags(stranger))).toContain(
    `the NATS server at tls://${address} refused the credentials in ${stranger}`,
  )
  const QUORATE_FABRIC = `tls://ada:s3cret@${address}`
  const output = await refusal(['--fabric-ca', site.path('nats.pem')], { QUORATE_FABRIC })
  expect(output).toContain(`the NATS server at tls://${address} refused the credentials in the URL`)
  expect(output).toContain('these log in to NATS, not to quorate')
  expect(output).not.toContain('s3cret')

  const untrusting = await site.start('n1', ['--fabric', `tls://${address}`])
  expect(await untilLogged(untrusting, 'fabric.connect-failed')).toMatchObject({
    reason: expect.stringContaining('give that authority with --fabric-ca'),
  })
  await untrusting.stop()

  const narrow = site.operator.credentials(['$Q.>'], ['$Q.who', '$Q.end.>', '$Q.1.>'])
  const denied = await site.start('n1', site.flags(site.save('narrow.creds', narrow)))
  expect(await untilLogged(denied, 'fabric.permission-denied')).toMatchObject({
    action: 'subscribe',
    subject: expect.stringMatching(/^\$Q\.open\.\w+\.n1_invalid_4222$/),
  })
  await untilLogged(denied, 'raft.leader-elected')
  expect(await statusOf(denied, '/readyz')).toBe(503)
})

test(
  'a node logs in with a password or an NKey, notices a frozen server, and insists on tls://',
  options,
  async () => {
    const key = nkeys.createUser()
    const users = `{ user: ada, password: "p,w" }, { nkey: ${key.getPublicKey()} }`
    const site = await Site.create(['n1'], `authorization { users: [${users}] }`)
    const { address, url } = site.nats
    const withPassword = await site.start('n1', [], {
      QUORATE_FABRIC: `nats://ada:p%2Cw@${address}`,
    })
    await untilReady(withPassword)
    site.nats.signal('SIGSTOP')
    await untilLogged(withPassword, 'fabric.disconnected')
    await withPassword.kill('SIGTERM')
    expect(eventsOf(withPassword, 'node.stopped')).toHaveLength(1)
    site.nats.signal('SIGCONT')

    const creds = ['--fabric-creds', site.save('seed', Buffer.from(key.getSeed()).toString())]
    const withKey = await site.start('n1', ['--fabric', url, ...creds])
    await untilReady(withKey)
    await withKey.stop()

    // A node with a port of its own is ready without the fabric.
    const both = ['--fabric', `tls://${address}`, '--listen', '127.0.0.1:0']
    const insisting = await site.start('n1', [...both, ...creds])
    await untilReady(insisting)
    expect(eventsOf(insisting, 'fabric.connected')).toEqual([])
    expect(eventsOf(insisting, 'fabric.connect-failed')).toMatchObject([
      { reason: expect.stringContaining("server does not support 'tls'") },
    ])
  },
)

test(
  'a client certificate logs in over the fabric, and carries a large record',
  options,
  async () => {
    const site = await Site.create(['n1'])
    const certificates = await ClientCertificates.create(site.path('clients'))
    const natsCredentials = site.operator.credentials(...nodeRights)
    const flags = site.flags(site.save('node.creds', natsCredentials))
    const node = await site.start('n1', [...flags, '--client-ca', certificates.caFile])
    await untilReady(node)
    const userCredentials = site.operator.credentials(['$Q.>'], ['_INBOX.>'])
    const userFlags = site.flags(site.save('user.creds', userCredentials))
    await site.succeed('user add ada --role admin --certificate CN=ada --plan plan.json', userFlags)
    const { certFile, keyFile } = await certificates.issue({ subject: 'CN=ada' })
    const ca = readFileSync(site.path('ca.pem'), 'utf8')
    site.save('ada.json', JSON.stringify({ certFile, keyFile, ca }))
    const { client } = await site.connect(userCredentials)
    await client.admin.createTopic(orders)
    await client.producer().send(orders, 'large'.repeat(100_000))
    expect(eventsOf(node, 'audit.login')).toContainEqual(
      expect.objectContaining({ user: 'ada', subject: 'CN=ada' }),
    )
  },
)
