import { isErrorCode, QuorateError } from '@quorate/protocol'
import { describe, expect, test } from 'vitest'
import { addressesOf, checkStrict, optionTable, parseServerConfig } from '../src/config/config.ts'
import { latestLevel } from '../src/limits/level.ts'
import { limits, limitTable } from '../src/limits/limits.ts'

type Flags = Record<string, unknown>

const parse = (flags: Flags = {}, environment: Record<string, string> = {}) =>
  parseServerConfig({ flags: { data: '/data', ...flags }, environment })

function errorOf(run: () => unknown): QuorateError {
  try {
    run()
  } catch (error) {
    if (error instanceof QuorateError) return error
    throw error
  }
  throw new Error('nothing was thrown')
}

describe('options of server start', () => {
  test('have the defaults their table states', () => {
    expect(parse()).toEqual({
      data: '/data',
      listen: undefined,
      levelMax: latestLevel,
      advertise: undefined,
      http: { host: '127.0.0.1', port: 8222 },
      autoCreateTopics: false,
      insecure: false,
      httpProxy: [],
      httpUrl: [],
      peers: new Map(),
      logLevel: 'info',
      heartbeatMs: 100,
      electionTimeoutMinMs: 600,
      electionTimeoutMaxMs: 900,
      isElectionTimeoutFixed: false,
      isHttpGiven: false,
      scrubBytesPerSecond: 4_194_304,
      scrubCycleMs: 86_400_000,
      diskReserveBytes: 268_435_456,
      degradeLagMs: 60_000,
    })
    const stated = Object.fromEntries(optionTable.map((row) => [row.name, row.default]))
    expect(stated).toMatchObject({
      http: expect.stringMatching(/ 127\.0\.0\.1:8222$/),
      heartbeatMs: '100',
      logLevel: 'info',
    })
    expect(stated).toMatchObject({ electionTimeoutMinMs: '600', electionTimeoutMaxMs: '900' })
  })

  test('fix the election timeout only if it is given, even with its default value', () => {
    const environment = { QUORATE_ELECTION_TIMEOUT_MIN_MS: '600' }
    const config = parseServerConfig({ flags: { data: '/data' }, environment })
    expect(config.isElectionTimeoutFixed).toBe(true)
    const flags = { data: '/data', electionTimeoutMaxMs: '5000' }
    expect(parseServerConfig({ flags, environment: {} }).isElectionTimeoutFixed).toBe(true)
  })

  test('come from flags, then from variables', () => {
    const environment = {
      QUORATE_LISTEN: '127.0.0.1:5000',
      QUORATE_AUTO_CREATE_TOPICS: 'true',
      QUORATE_HEARTBEAT_MS: '50',
      QUORATE_PEER: 'n2=127.0.0.1:1,n3=[::1]:2',
      QUORATE_LOG_LEVEL: '',
      QUORATE_SERVER: 'nats://elsewhere:1',
    }
    const config = parse({ listen: '127.0.0.1:6000', insecure: undefined }, environment)
    expect(config.listen).toEqual({ host: '127.0.0.1', port: 6000 })
    expect(config.autoCreateTopics).toBe(true)
    expect(config.heartbeatMs).toBe(50)
    expect([...config.peers]).toEqual([
      ['n2', '127.0.0.1:1'],
      ['n3', '[::1]:2'],
    ])
    expect(config.logLevel).toBe('info')
    expect(parse({ peer: ['n2=a:1', 'n3=b:2'], heartbeatMs: 20 })).toMatchObject({
      heartbeatMs: 20,
    })
    expect(parse({ http: 'off' }).http).toBeUndefined()
  })

  test.each([
    [{ data: undefined }, '--data'],
    [{ listen: 'nowhere' }, '--listen HOST:PORT (QUORATE_LISTEN): nowhere is not host:port'],
    [{ http: '127.0.0.1:70000' }, '--http'],
    [{ advertise: 'host:0' }, '--advertise'],
    [{ peer: ['n2'] }, '--peer ID=HOST:PORT (QUORATE_PEER): n2 is not ID=host:port'],
    [{ peer: ['n2=a:1', 'n2=b:1'] }, 'node n2 is given twice'],
    [{ autoCreateTopics: 'yes' }, '--auto-create-topics'],
    [{ logLevel: 'loud' }, '--log-level'],
    [{ heartbeatMs: '1.5' }, '--heartbeat-ms N (QUORATE_HEARTBEAT_MS): 1.5 is not a whole number'],
    [{ heartbeatMs: 5 }, 'allowed: 10 to 10000'],
    [{ heartbeatMs: 300 }, '--election-timeout-min-ms 600 must be at least 3 × --heartbeat-ms 300'],
    [{ electionTimeoutMinMs: 900 }, '--election-timeout-max-ms 900 must be greater than'],
    ...['127.1', '10.0.0.09', '256.0.0.1', '1::2::3', '::1%lo'].map((httpProxy) => [
      { httpProxy },
      `${httpProxy} is not an IP address`,
    ]),
    [{ kafkaListen: '[::]:9092', kafkaAdvertise: '[::]:9092' }, 'wildcard address [::]:9092'],
    [{ kafkaListen: 'PLAINTEXT://n1:9092' }, 'leave out PLAINTEXT://'],
    [{ kafkaListen: 'n1:9092', kafkaAdvertise: 'SASL_SSL://n1:9092' }, 'leave out SASL_SSL://'],
    [{ kafkaListen: '127.0.0.1:8222' }, "this node's HTTP port"],
    [{ colour: 'red' }, 'colour'],
  ] as [Flags, string][])('that are wrong are refused by name: %j', (flags, text) => {
    const error = errorOf(() => parse(flags))
    expect(error.code).toBe('QUORATE_INVALID_ARGUMENT')
    expect(error.message).toContain(text)
  })
})

test('--http-proxy takes addresses and ranges of both families', () => {
  expect(parse({}, { QUORATE_HTTP_PROXY: '10.0.0.9, 10.1.0.0/16,::1,fd00::/8' }).httpProxy).toEqual(
    [
      { address: '10.0.0.9', prefix: 32, family: 'ipv4' },
      { address: '10.1.0.0', prefix: 16, family: 'ipv4' },
      { address: '::1', prefix: 128, family: 'ipv6' },
      { address: 'fd00::', prefix: 8, family: 'ipv6' },
    ],
  )
})

describe('a bind beyond this machine', () => {
  const local = '127.0.0.1:4222'

  test.each(['listen', 'http'])('by --%s needs a certificate or --insecure', (option) => {
    for (const host of ['0.0.0.0', '192.168.1.5', '[::]', 'node1', '127.evil.example']) {
      const flags = { [option]: `${host}:4222` }
      const error = errorOf(() => checkStrict(parse(flags), local, false))
      expect(error.code).toBe('QUORATE_INSECURE_BIND')
      expect(error.message).toContain(`--${option} is ${host}:4222`)
      expect(checkStrict(parse(flags), local, true)).toBe(true)
      for (const hasCertificate of [false, true])
        expect(checkStrict(parse({ ...flags, insecure: true }), local, hasCertificate)).toBe(false)
    }
    for (const host of ['127.0.0.1', '127.1.2.3', '[::1]', 'localhost']) {
      for (const hasCertificate of [false, true])
        expect(checkStrict(parse({ [option]: `${host}:4222` }), local, hasCertificate)).toBe(false)
    }
  })

  test('by --kafka-listen alone makes the node strict', () => {
    const config = parse({ kafkaListen: '0.0.0.0:9092', kafkaAdvertise: 'n1:9092' })
    expect(() => checkStrict(config, local, false)).toThrow('--kafka-listen is 0.0.0.0:9092')
    expect(checkStrict(config, local, true)).toBe(true)
    expect(checkStrict(parse({ kafkaListen: '127.0.0.1:9092' }), local, true)).toBe(false)
  })

  test('also makes the node strict when it comes from the plan', () => {
    expect(errorOf(() => checkStrict(parse(), 'n1:4222', false)).code).toBe('QUORATE_INSECURE_BIND')
    expect(checkStrict(parse({ http: 'off' }), 'n1:4222', true)).toBe(true)
    expect(checkStrict(parse({ listen: local }), 'n1:4222', true)).toBe(false)
    expect(addressesOf(parse({ insecure: true }), 'n1:4222')).toEqual({
      listen: { host: 'n1', port: 4222 },
      advertise: 'n1:4222',
    })
  })

  test('through a fabric needs a certificate or --insecure, whatever the addresses are', () => {
    const flags = { fabric: ['nats://127.0.0.1:4333'] }
    const error = errorOf(() => checkStrict(parse(flags), local, false))
    expect(error.code).toBe('QUORATE_INSECURE_BIND')
    expect(error.message).toContain('--fabric')
    expect(checkStrict(parse(flags), local, true)).toBe(true)
    expect(checkStrict(parse({ ...flags, insecure: true }), local, true)).toBe(false)
  })

  test('on all interfaces needs an address that others can connect to', () => {
    const everywhere = { listen: '0.0.0.0:4222', insecure: true }
    expect(errorOf(() => addressesOf(parse(everywhere), 'n1:4222')).message).toContain(
      '--advertise',
    )
    const advertised = parse({ ...everywhere, advertise: 'n1:4222' })
    expect(addressesOf(advertised, 'n1:4222').advertise).toBe('n1:4222')
  })

  test('to any free port leaves the advertised one open', () => {
    expect(addressesOf(parse({ listen: '127.0.0.1:0' }), 'n1:4222').advertise).toBeUndefined()
  })
})

describe('limits', () => {
  test('have a positive whole value and name an error of the table or none', () => {
    for (const [name, { value, error }] of Object.entries(limitTable)) {
      expect(Number.isSafeInteger(value) && value > 0, name).toBe(true)
      expect(error === 'none' || isErrorCode(error), name).toBe(true)
      expect(limits[name as keyof typeof limits]).toBe(value)
    }
  })
})

test("--kafka-listen cannot take the node's own NATS port", () => {
  const beside = (flags: Flags) => () =>
    addressesOf(parse({ kafkaListen: '127.0.0.1:4222', ...flags }), '127.0.0.1:4222')
  expect(beside({})).toThrow("this node's NATS port")
  expect(beside({ listen: '0.0.0.0:4222', advertise: 'n1:4222' })).toThrow("this node's NATS port")
  expect(beside({ listen: '127.0.0.2:4222' })).not.toThrow()
  expect(beside({ listen: '127.0.0.1:0', kafkaListen: '127.0.0.1:0' })).not.toThrow()
})
