// Logins at a secure cluster of real processes. Stock NATS clients log in over TLS and are refused as by a
// stock server, and strangers can neither exhaust a node nor keep its users out.
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { nkeys } from '@nats-io/transport-node'
import { connect } from '@quorate/client'
import { NatsServer } from '@quorate/laboratory/self-test/processes/nats-server'
import { type LocalNode, PlannedCluster, quorate, runCommand } from 'quorate/laboratory'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { exchange } from '../../../src/stock-clients/exchange.ts'
import { natsServerCommand } from '../../../src/stock-clients/nats-server.ts'
import { languages, StockClient } from '../../../src/stock-clients/stock-client.ts'
import { stoppedAfterwards } from '../../process/support.ts'
import { has, natsCommand, needs } from '../../support/needs.ts'
import { type StrangerKind, Strangers } from '../../support/strangers.ts'

interface Login {
  readonly user?: string
  readonly password?: string
  readonly token?: string
  readonly seedFile?: string
}

const chosen = 'correct-horse-battery'
let cluster: PlannedCluster
let stock: NatsServer | undefined
let caFile: string
let right: Record<'chosen' | 'generated' | 'token' | 'nkey', Login>
let wrong: Login[]

const fileOf = (name: string): string => join(cluster.folder, name)

async function run(words: readonly string[], input = ''): Promise<void> {
  expect(await quorate(words, { input })).toMatchObject({ exitCode: 0 })
}

/** Writes a new NKey seed to a file, and returns that file and the public key. */
function newNkey(name: string): { seedFile: string; publicKey: string } {
  const pair = nkeys.createUser()
  writeFileSync(fileOf(name), pair.getSeed(), { mode: 0o600 })
  return { seedFile: fileOf(name), publicKey: pair.getPublicKey() }
}

async function startSecurely(): Promise<void> {
  // V8 enlarges the two halves of its young generation by the machine's speed and memory, up to 64 MiB each. They are
  // limited here, so that the bound on a node's memory measures the same on every machine.
  const environment = () => ({ NODE_OPTIONS: '--max-semi-space-size=32' })
  cluster = await PlannedCluster.start({ environment, secure: true })
  caFile = fileOf('ca.pem')
}

function startStock(publicKey: string): Promise<NatsServer> {
  const pem = JSON.stringify(join(cluster.node('n1').data, 'tls.pem'))
  const permissions = 'permissions: { publish: ["mine.>"], subscribe: ["mine.>", "_INBOX.>"] }'
  const configuration = `
    tls { cert_file: ${pem}, key_file: ${pem} }
    allow_non_tls: true
    authorization { users: [
      { user: ada, password: "${chosen}", ${permissions} }
      { nkey: ${publicKey}, ${permissions} }
    ] }`
  return NatsServer.start(fileOf('stock'), { program: natsServerCommand, configuration })
}

beforeAll(async () => {
  await startSecurely()
  const { seedFile, publicKey } = newNkey('device.nk')
  const grants = ['--publish', 'mine.>', '--subscribe', 'mine.>', '--plan', cluster.planFile]
  const add = (name: string, words: string[], input = '') =>
    run(['user', 'add', name, ...grants, ...words], input)
  await add('ada', ['--password-stdin'], chosen)
  await add('bob', ['--password-stdin'], chosen)
  await add('shop', ['--out', fileOf('shop.json')])
  await add('script', ['--token', '--out', fileOf('script.json')])
  await add('device', ['--nkey', publicKey])
  const read = (name: string) => JSON.parse(readFileSync(fileOf(name), 'utf8'))
  right = {
    chosen: { user: 'ada', password: chosen },
    generated: { user: 'shop', password: read('shop.json').password },
    token: { token: read('script.json').token },
    nkey: { seedFile },
  }
  // Each client tries the wrong password once, which stays below the five failures that are checked without delay.
  wrong = [
    {},
    { user: 'shop', password: 'wrong' },
    { token: 'wrong' },
    { seedFile: newNkey('other.nk').seedFile },
  ]
  if (has('nats-server')) stock = await startStock(publicKey)
}, 120_000)

afterAll(async () => {
  await stock?.stop()
  await cluster?.stop()
})

/** Returns what `look` finds at a node, after checking that it finds the same at the stock server. */
async function asWithStock<Found>(look: (address: string) => Promise<Found>): Promise<Found> {
  const ours = await look(cluster.node('n1').address)
  expect(ours).toEqual(await look(stock!.address))
  return ours
}

describe.each(languages)(
  'the stock client for %s',
  needs('nats-server', 'nats-clients'),
  (language) => {
    let client: StockClient
    beforeAll(() => {
      client = StockClient.start(language)
    })
    afterAll(() => client.stop())

    test.each(['chosen', 'generated', 'token', 'nkey'] as const)(
      'logs in over TLS: %s',
      async (kind) => {
        await client.connect(kind, [cluster.node('n1').address], { caFile, ...right[kind] })
        await client.subscribe(kind, kind, `mine.${kind}`, { respond: true })
        expect(await client.request(kind, `mine.${kind}`)).toMatchObject({ answered: 1 })
        await client.close(kind)
      },
    )

    test('reports a wrong login as it does with a stock server', async () => {
      for (const login of wrong) {
        const error = await asWithStock((address) =>
          client.connect('wrong', [address], { caFile, ...login }).catch(String),
        )
        expect(error).toMatch(/authorization violation/i)
      }
    })

    test('reports violations of its rights as it does with a stock server, and stays connected', async () => {
      const errors = await asWithStock(async (address) => {
        await client.connect(address, [address], { caFile, ...right.chosen })
        await client.publish(address, 'theirs.a')
        await client.subscribe(address, 'plain', 'theirs.*')
        await client.subscribe(address, 'queued', 'theirs.b', { queue: 'workers' })
        const texts = () =>
          client.events.flatMap(({ as, event, text }) =>
            as === address && event === 'error' ? [text] : [],
          )
        await expect.poll(texts).toHaveLength(3)
        expect(await client.state(address)).toMatchObject({ connected: true })
        return texts()
      })
      for (const text of errors) expect(text).toMatch(/permissions violation for .* "theirs\./i)
    })
  },
)

describe('the nats command', needs('nats-server', 'nats-command'), () => {
  async function nats(address: string, login: Login, ...words: string[]) {
    const { user, password, token, seedFile: nkey } = login
    const flags = Object.entries({ user, password, token, nkey, tlsca: caFile })
    const given = flags.flatMap(([name, value]) =>
      value === undefined ? [] : [`--${name}`, value],
    )
    const all = ['--server', `tls://${address}`, '--no-context', ...given, ...words]
    const { exitCode, stderr } = await runCommand(natsCommand, all, {
      environment: { HOME: cluster.folder },
    })
    // The command prints some errors twice, depending on how fast it exits.
    return { exitCode, text: /nats: [\w ]+ violation.*/i.exec(stderr)?.[0] }
  }

  test('logs in over TLS with each kind of credential', async () => {
    for (const login of Object.values(right)) {
      const result = await nats(cluster.node('n2').address, login, 'pub', 'mine.a', 'hello')
      expect(result).toMatchObject({ exitCode: 0 })
    }
  })

  test('prints the same refusals as with a stock server', async () => {
    const refusal = async (login: Login, ...words: string[]) =>
      (await asWithStock((address) => nats(address, login, ...words))).text
    for (const login of wrong) {
      expect(await refusal(login, 'pub', 'mine.a', 'hello')).toMatch(/Authorization Violation/)
    }
    expect(await refusal(right.chosen, 'pub', 'theirs.a', 'hello')).toMatch(/Violation for Publish/)
    expect(await refusal(right.chosen, 'sub', 'theirs.a', '--wait', '1s')).toMatch(
      /Violation for Subscription/,
    )
  })
})

test.each(['PING', 'SUB mine.a 1', 'PUB mine.a 0\r\n', 'GET / HTTP/1.1', 'CONNECT {}'])(
  'a node answers %j as the first line like a stock server',
  needs('nats-server'),
  async (line) => {
    const lines = await asWithStock((address) => exchange(address, [Buffer.from(`${line}\r\n`)]))
    expect(lines).toEqual(["-ERR 'Authorization Violation'", 'closed'])
  },
)

function residentMebibytes({ pid }: LocalNode, field: 'VmRSS' | 'VmHWM'): number {
  const status = readFileSync(`/proc/${pid}/status`, 'utf8')
  return Number(new RegExp(`${field}:\\s*(\\d+)`).exec(status)![1]) / 1024
}

test('1,000 silent or slow connections and a stream of wrong passwords do not disturb a node', async () => {
  const elections = () =>
    cluster.nodes.flatMap((node) =>
      node
        .events()
        .filter(({ event }) => event === 'raft.leader-elected')
        .map(({ term }) => ({ node, term: Number(term) })),
    )
  const before = elections()
  const { node: leader } = before.reduce((latest, each) =>
    each.term > latest.term ? each : latest,
  )
  const [linesBefore, memoryBefore] = [leader.events().length, residentMebibytes(leader, 'VmRSS')]
  const guess = (user: string) => `CONNECT {"user":"${user}","pass":"guess-#"}\r\n`
  const kinds: StrangerKind[] = [
    { count: 200, from: '127.0.0.1', says: '' },
    { count: 200, from: '127.0.0.2', says: '', usesTls: true },
    { count: 300, from: '127.0.0.1', says: guess('ada'), isSlow: true },
    { count: 300, from: '127.0.0.2', says: '\x16\x03\x01\x20\x00\x01' },
    { count: 1, from: '127.0.0.1', says: guess('shop') },
    { count: 15, from: '127.0.0.2', says: guess('user-#'), usesTls: true },
  ]
  const strangers = stoppedAfterwards(new Strangers(leader.address, kinds))
  const ca = readFileSync(caFile, 'utf8')
  const logIn = async (login: Login) =>
    (await connect(`tls://${leader.address}`, { ...login, tls: { ca } })).close()
  // The logins go on until the node has closed all connections twice, so they meet it in every phase.
  do {
    for (const login of [right.chosen, right.generated, right.token]) await logIn(login)
  } while (strangers.rounds < 2)
  // The node has never seen this user's password, so its hash competes with those of the guesses.
  await logIn({ user: 'bob', password: chosen })
  await strangers.stop()
  expect(strangers.refused).toBeGreaterThan(20)
  expect(elections()).toHaveLength(before.length)
  expect(residentMebibytes(leader, 'VmHWM') - memoryBefore).toBeLessThan(150)
  expect(leader.events().length - linesBefore).toBeLessThan(50)
  // A node that stops logs the repetitions that it has only counted so far.
  await leader.kill('SIGTERM')
  const failures = leader.events().filter(({ event }) => event === 'audit.login-failed')
  expect(failures.reduce((sum, { count }) => sum + Number(count), 0)).toBeGreaterThan(
    strangers.refused,
  )
  const logs = cluster.nodes.map(({ logFile }) => readFileSync(logFile, 'utf8')).join('')
  for (const secret of [chosen, right.generated.password, right.token.token, 'guess-', 'user-1']) {
    expect(logs).not.toContain(secret)
  }
})
