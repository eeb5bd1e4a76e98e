// Runs Java's client, librdkafka and kafkajs against a real node, with client certificates, with tokens from a real
// issuer, and with quotas. The settings are those of docs/guides/kafka.md. The long tier adds tokens that expire.
import { readFileSync } from 'node:fs'
import { setTimeout as pause } from 'node:timers/promises'
import { waitUntil } from 'quorate/laboratory'
import { afterAll, beforeAll, type TestContext, test } from 'vitest'
import { casesOfTier } from '../../../../scripts/testing/tier.ts'
import { LoginCluster } from '../../../src/process/login-cluster.ts'
import { brokersOf } from '../../support/kafka/admin.ts'
import { ClientProgram } from '../../support/kafka/client-program.ts'
import { javaTimeoutMs } from '../../support/kafka/java-program.ts'
import { kcat, numbered, writeTopic } from '../../support/kafka/kcat.ts'
import { has, needs } from '../../support/needs.ts'

const libraries = ['java', 'confluent-python', 'kafkajs'] as const
type Library = (typeof libraries)[number]

const recordBytes = 10_000
const bytesPerSecond = 256 * 1024
const rates = ['--produce-rate', '256KiB/s', '--consume-rate', '256KiB/s']
const lifetimeSeconds = 10

let site: LoginCluster

beforeAll(async () => {
  if (has('kafka-clients')) site = await LoginCluster.start({ kafka: true })
}, 120_000)
afterAll(() => site?.stop())

const javaTrust = () => ({ 'ssl.truststore.type': 'PEM', 'ssl.truststore.location': site.caFile })

async function certificateSettings(library: Library, uri: string): Promise<object> {
  const { certFile, keyFile, pemFile, cert, key } = await site.certificates.issue({ uris: [uri] })
  if (library === 'kafkajs') return { ssl: { ca: readFileSync(site.caFile, 'utf8'), cert, key } }
  const files =
    library === 'java'
      ? { ...javaTrust(), 'ssl.keystore.type': 'PEM', 'ssl.keystore.location': pemFile }
      : {
          'ssl.ca.location': site.caFile,
          'ssl.certificate.location': certFile,
          'ssl.key.location': keyFile,
        }
  return { 'security.protocol': 'SSL', ...files }
}

function tokenSettings(library: Library, name: string, lifetimeSeconds: number): object {
  const { tokenEndpoint } = site.issuer
  const { clientId, clientSecret } = site.issuer.addClient(name, { lifetimeSeconds })
  if (library === 'kafkajs') {
    const ssl = { ca: readFileSync(site.caFile, 'utf8') }
    return { ssl, issuer: { tokenEndpoint, clientId, clientSecret } }
  }
  const oauthPackage = 'org.apache.kafka.common.security.oauthbearer'
  return {
    'security.protocol': 'SASL_SSL',
    'sasl.mechanism': 'OAUTHBEARER',
    'sasl.oauthbearer.token.endpoint.url': tokenEndpoint,
    ...(library === 'java'
      ? {
          ...javaTrust(),
          'sasl.login.callback.handler.class': `${oauthPackage}.OAuthBearerLoginCallbackHandler`,
          'sasl.jaas.config': `${oauthPackage}.OAuthBearerLoginModule required;`,
          'sasl.oauthbearer.client.credentials.client.id': clientId,
          'sasl.oauthbearer.client.credentials.client.secret': clientSecret,
          // Without idempotence, a request that is stored but not answered shows as a repeated record.
          'enable.idempotence': 'false',
        }
      : {
          'ssl.ca.location': site.caFile,
          'sasl.oauthbearer.method': 'oidc',
          'sasl.oauthbearer.client.id': clientId,
          'sasl.oauthbearer.client.secret': clientSecret,
        }),
  }
}

interface Run {
  readonly library: Library
  /** The name of the user, its topic and its group. */
  readonly name: string
  /** The credential and the quotas for `quorate user add`. */
  readonly flags: readonly string[]
  readonly settings: object
}

/** Starts a client, and returns when its first record is acknowledged. */
async function start(context: TestContext, run: Run): Promise<ClientProgram> {
  const { library, name, flags, settings } = run
  await site.command('topic', 'create', name, '--partitions', '1')
  await site.addUser(name, ...flags, '--produce', name, '--consume', name, '--group', name)
  const target = { brokers: brokersOf(site.cluster), topic: name, settings }
  const program = new ClientProgram(library, 'round-trip', target)
  context.onTestFinished(() => program.stop())
  // librdkafka reports an acknowledgement only during a later send.
  const isAcknowledged = () => send(program, 1) && program.acknowledged.size > 0
  const waiting = { timeoutMs: javaTimeoutMs, everyMs: 500, explain: () => program.log }
  await waitUntil('a record is acknowledged', isAcknowledged, waiting)
  return program
}

function send(program: ClientProgram, count: number): true {
  for (let index = 0; index < count; index++) program.send(`key-${program.sent.length}`)
  return true
}

async function expectEachRecordOnce({ expect }: TestContext, program: ClientProgram) {
  await program.finish()
  expect(program.log).not.toMatch(/^(failed|repeated) /m)
  expect([...program.acknowledged].sort()).toEqual(program.sent.toSorted())
  expect([...program.received.keys()].sort()).toEqual(program.sent.toSorted())
}

const options = { ...needs('kafka-clients'), timeout: 300_000 }
const quickCases = casesOfTier(libraries, () => true)
const slowCases = casesOfTier(libraries, () => false)

test.concurrent.for(quickCases)(
  '%s logs in with a certificate, and sees the throttle time of both rates',
  options,
  async (library, context) => {
    const name = `${library}-certificate`
    const uri = `spiffe://example.org/${name}`
    const settings = await certificateSettings(library, uri)
    const flags = ['--certificate', uri, ...rates]
    const program = await start(context, { library, name, flags, settings })
    send(program, 75)
    await expectEachRecordOnce(context, program)
    context.expect(program.log).toMatch(/^throttled produce$.*^throttled fetch$/ms)
  },
)

test.concurrent.for(quickCases)('%s logs in with a token', options, async (library, context) => {
  const name = `${library}-token`
  const settings = tokenSettings(library, name, 600)
  const flags = ['--oidc', `sub=${name}`]
  const program = await start(context, { library, name, flags, settings })
  await expectEachRecordOnce(context, program)
  context.expect(program.log).not.toContain('throttled')
})

/** Starts a client whose tokens expire after `lifetimeSeconds`. */
function startAs(context: TestContext, library: Library, name: string, more: Partial<Run> = {}) {
  const settings = { ...tokenSettings(library, name, lifetimeSeconds), ...more.settings }
  const flags = ['--oidc', `sub=${name}`, ...(more.flags ?? [])]
  return start(context, { library, name, flags, settings })
}

test.concurrent.for(slowCases)(
  '%s sends across the expiry of its tokens, also after a pause, and no send fails or is repeated',
  options,
  async (library, context) => {
    const program = await startAs(context, library, `${library}-steady`)
    const endMs = performance.now() + 2500 * lifetimeSeconds
    while (performance.now() < endMs) {
      send(program, 1)
      await pause(50)
    }
    await pause(1000 * (lifetimeSeconds + 3))
    send(program, 5)
    await expectEachRecordOnce(context, program)
  },
)

test.for(slowCases)(
  '%s floods within 10 % of its rate while its tokens expire, and no send fails or is repeated',
  options,
  async (library, context) => {
    const settings = {
      java: {},
      // The last request is acknowledged before it is paid for, so one of 1 MB would distort the measured rate.
      'confluent-python': { 'batch.size': 100_000 },
      // By default, kafkajs logs in before every request once its token has less than 10 seconds left.
      kafkajs: { reauthenticationThreshold: 2000 },
    }[library]
    const program = await startAs(context, library, `${library}-flood`, { flags: rates, settings })
    const [startMs, count] = [performance.now(), 600]
    send(program, count)
    const isDone = () => program.acknowledged.size === program.sent.length && performance.now()
    const waiting = { timeoutMs: 120_000, explain: () => program.log }
    const [endMs] = await Promise.all([
      waitUntil('all records are acknowledged', isDone, waiting),
      expectEachRecordOnce(context, program),
    ])
    const share = (count * recordBytes * 1000) / (endMs - startMs) / bytesPerSecond
    context.expect(Math.abs(share - 1)).toBeLessThan(0.1)
  },
)

test.for(casesOfTier(['kcat'], () => false))(
  '%s loses no record if it floods with acks=0 and exits while it is throttled',
  options,
  async (name, { expect }) => {
    const uri = `spiffe://example.org/${name}`
    await site.command('topic', 'create', name, '--partitions', '1')
    const grants = ['--produce', name, '--consume', name]
    await site.addUser(name, '--certificate', uri, '--produce-rate', '256KiB/s', ...grants)
    const settings = await certificateSettings('confluent-python', uri)
    const login = Object.entries(settings).flatMap(([key, value]) => ['-X', `${key}=${value}`])
    const flood = ['-Xacks=0', '-Xenable.idempotence=false', '-Xbatch.size=100000']
    const brokers = brokersOf(site.cluster)
    // Each value is also its record's key.
    const values = numbered('x'.repeat(recordBytes / 2), 200)
    const startMs = performance.now()
    await writeTopic(brokers, name, values, [...login, ...flood])
    const read = ['-C', '-e', '-t', name, '-f', '%o\n', ...login]
    const hasAll = async () => (await kcat(brokers, read)).length === values.length
    await waitUntil('all records are stored', hasAll, { timeoutMs: 60_000, everyMs: 500 })
    const paidMs = (1000 * values.length * recordBytes) / bytesPerSecond
    // The user has saved up one second, and the last request is stored before it is paid for.
    expect(performance.now() - startMs).toBeGreaterThan(paidMs - 1500)
  },
)
