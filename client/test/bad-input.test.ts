import { readFileSync } from 'node:fs'
import { describe, expect, test, vi } from 'vitest'
import * as library from '../src/index.ts'
import { connect, QuorateError, topic } from '../src/index.ts'
import { World } from './support/world.ts'

// What people pass by mistake, for every public function and every option: the table says which of
// these are taken. All others are refused where the call is made, by an error that names the argument.
const values = {
  number: 2,
  zero: 0,
  negative: -1,
  fraction: 1.5,
  NaN: Number.NaN,
  Infinity: Number.POSITIVE_INFINITY,
  bigint: 2n,
  digits: '2',
  text: 'x',
  empty: '',
  null: null,
  true: true,
  list: [1],
  'empty-list': [],
  object: {},
  Date: new Date(5),
  bytes: new Uint8Array(2),
  function: () => 'x',
} as const

interface Rig {
  readonly client: library.Client
  readonly producer: library.Producer
  readonly stream: library.RecordStream<unknown>
}

interface Call {
  readonly run: (rig: Rig, given: readonly unknown[], options?: object) => unknown
  /** Name in errors, then what is taken. */
  readonly arguments?: readonly (readonly [name: string, taken: string])[]
  readonly options?: Readonly<Record<string, string>>
  readonly isStrict?: true
}

const orders = topic('orders', { codec: 'bytes' })
const bytes = new Uint8Array(1)
const aborted = { signal: AbortSignal.abort(new Error('taken')) }
const wholes = 'number bigint digits null'
const counts = `${wholes} zero`
const durations = 'number zero fraction null'
const settings = { timeout: durations, signal: 'null' }
const alterable = {
  unsettled: 'null',
  importance: 'null',
  maxBacklog: `${wholes} negative`,
  whenFull: 'null',
  cleanupPolicy: 'null',
  deleteRetention: durations,
  minCompactionLag: durations,
  maxMessageBytes: wholes,
  timestampType: 'null',
  replicas: wholes,
  // All numbers of the table are below the ranges of these options.
  retention: 'null',
  retentionBytes: 'null negative',
  segmentBytes: 'null',
  segmentTime: 'null',
  idempotencyWindow: 'null',
  ...settings,
}
const names: Call['arguments'] = [['name', 'digits text']]
const groups: NonNullable<Call['arguments']> = [['group', 'digits text']]
const nodes: Call['arguments'] = [['node', 'digits text']]

/** Calls the method with odd values in the place of its arguments. */
function method(
  part: (rig: Rig) => object,
  name: string,
  usual: readonly unknown[] = [],
): Call['run'] {
  return (rig, given, options) => {
    const words = [...usual]
    given.forEach((each, index) => {
      if (each !== undefined) words[index] = each
    })
    const run = Reflect.get(part(rig), name) as (...words: unknown[]) => unknown
    return run.apply(part(rig), options === undefined ? words : [...words, options])
  }
}
const admin = (name: string, usual: readonly unknown[] = []) =>
  method(({ client }) => client.admin, name, usual)

const node = { node: 'n9', incarnation: '0123456789abcdef', address: 'h:1' }
const nodeOptions = { node: 'digits text', incarnation: 'digits text', ...settings }

const selectors = {
  topic: 'digits text',
  partition: 'number bigint digits zero',
  offsets: '',
  ids: 'empty-list',
  since: 'Date number bigint digits zero',
  until: 'Date number bigint digits zero',
  byTimestamp: 'null',
  key: 'digits text empty empty-list',
  headers: '',
  ...settings,
}
const taking = { ...selectors, dryRun: 'null true', onProgress: 'null function' }
const attempts = 'number bigint digits'

/** An unknown name could be a selector, so these refuse it. */
function selecting(name: string, options: Call['options'], usual = {}): Call {
  const run: Call['run'] = (rig, given, more) =>
    admin(name, ['a'])(rig, given, { ...usual, ...more })
  return { run, arguments: groups, options: options!, isStrict: true }
}

const calls: Readonly<Record<string, Call>> = {
  connect: {
    // An aborted signal: nothing is dialled.
    run: (_rig, [server], options = {}) => {
      const all = 'signals' in options ? options : { ...aborted, ...options }
      return connect((server === undefined ? '127.0.0.1:1' : server) as string, all as object)
    },
    arguments: [['server', 'digits text']],
    options: {
      signal: 'null',
      credentials: 'null',
      // A user and a password are taken only together.
      user: 'null',
      password: 'null',
      token: 'digits text null function',
      tokenFile: 'null',
      nkeySeed: 'null',
      tls: 'null true object',
      // Released versions ignore this name, so a wrong value only turns tracing off, with a warning.
      openTelemetry: Object.keys(values).join(' '),
    },
  },
  topic: {
    run: (_rig, [name], options) => topic((name === undefined ? 'a' : name) as string, options),
    arguments: names,
    options: { schema: 'null', key: 'null function', codec: 'null' },
  },
  topics: {
    run: (_rig, [pattern = 'a.*'], options) => library.topics(pattern as string, options),
    arguments: [['pattern', 'digits text']],
    options: { schema: 'null', codec: 'null' },
  },
  withTombstones: {
    run: method(() => library, 'withTombstones', [library.topic('orders')]),
    arguments: [['topic', '']],
  },
  // The real `send` checks the other arguments, which node/test/transactions/delays.test.ts covers.
  cancelTimer: {
    run: method(() => library, 'cancelTimer', [() => {}, orders, { timer: 'a' }]),
    arguments: [['send', 'function']],
  },
  postgresStore: {
    run: method(() => library, 'postgresStore', [{ connect() {} }]),
    arguments: [['pool', '']],
    options: { table: 'text null', orm: 'null function', keep: 'number fraction null' },
  },
  sqliteStore: {
    run: method(() => library, 'sqliteStore', [{ exec() {}, prepare() {} }]),
    arguments: [['database', '']],
    options: { table: 'text null', keep: 'number fraction null' },
  },
  redisStore: {
    run: method(() => library, 'redisStore', [{ sendCommand() {} }]),
    arguments: [['client', '']],
    options: { prefix: 'digits text empty null', keep: 'number fraction null', lease: 'null' },
  },
  memoryStore: { run: library.memoryStore },
  runOnce: {
    run: (_rig, [store = library.memoryStore(), work = () => {}], options) =>
      library.runOnce(
        store as never,
        { operation: 'a', caller: null, input: 1, ...options },
        work as never,
      ),
    arguments: [
      ['store', ''],
      ['work', 'function'],
    ],
    options: {
      operation: 'digits text',
      caller: 'digits text null',
      key: 'digits text null',
      input: 'number zero negative fraction digits text empty null true list empty-list object',
      wait: durations,
    },
  },
  'Client.producer': {
    run: method(({ client }) => client, 'producer'),
    options: {
      linger: durations,
      deliveryTimeout: 'number fraction null',
      bufferTimeout: durations,
      compression: 'null',
      maxBatchBytes: 'null',
      store: 'null',
      maxBufferedBytes: 'null',
    },
  },
  'Client.stream': {
    run: method(({ client }) => client, 'stream', [orders]),
    arguments: [['topic', '']],
    options: {
      from: 'null',
      partitions: 'null list',
      key: 'digits text empty null bytes',
      until: 'null',
      overtaken: 'null',
      maxBufferedBytes: 'null',
      signal: 'null',
    },
  },
  'Client.halfMessages': {
    run: ({ client }, [given = orders], options) =>
      client.halfMessages(
        given as never,
        {
          producerGroup: 'g',
          ...('checks' in Object(options) ? {} : { check: () => 'unknown' }),
          ...options,
        } as never,
      ),
    arguments: [['topic', '']],
    options: { producerGroup: 'digits text', check: 'function' },
  },
  'Client.consume': {
    run: ({ client }, [given = orders, handler = () => {}], options) =>
      client.consume(given as never, { group: 'g', ...options }, handler as never),
    arguments: [
      ['topic', ''],
      ['handler', 'function'],
    ],
    options: {
      group: 'digits text',
      from: 'null',
      orderBy: 'null',
      concurrency: wholes,
      retry: 'null object',
      timeout: 'number fraction null',
      rate: 'null',
      filter: 'null object',
      batch: wholes,
      store: 'null',
      idempotencyKey: 'null',
      onError: 'null function',
      diagnostics: 'null true',
      signal: 'null',
    },
  },
  'Client.close': { run: method(({ client }) => client, 'close'), options: { signal: 'null' } },
  'Producer.send': {
    run: (rig, given, options = {}) =>
      method(({ producer }) => producer, 'send', [orders, bytes])(rig, given, {
        ...('timer' in options && { delay: '1h' }),
        ...options,
      }),
    arguments: [
      ['topic', ''],
      ['value', 'bytes'],
    ],
    options: {
      key: 'digits text empty null bytes',
      partition: counts,
      timestamp: `${counts} Date`,
      headers: 'null object',
      signal: 'null',
      delay: `${durations} Date`,
      timer: 'digits text null',
      idempotencyKey: 'digits text null',
      ttl: 'number fraction null',
    },
  },
  'Producer.schedule': {
    run: (rig, given, options = {}) =>
      method(({ producer }) => producer, 'schedule', [orders, bytes])(rig, given, {
        timer: 'report',
        ...('cron' in options || 'timeZone' in options ? { cron: '0 3 * * *' } : { every: '1h' }),
        ...options,
      }),
    arguments: [
      ['topic', ''],
      ['value', 'bytes'],
    ],
    options: {
      timer: 'digits text',
      cron: '',
      // The leader decides whether it knows a zone.
      timeZone: 'null text',
      every: '',
      ttl: 'number fraction null',
      headers: 'null object',
      signal: 'null',
    },
    isStrict: true,
  },
  'Producer.cancel': {
    run: method(({ producer }) => producer, 'cancel', ['orders/0/h1-1']),
    arguments: [['id', '']],
    options: settings,
  },
  'Producer.flush': {
    run: method(({ producer }) => producer, 'flush'),
    options: { signal: 'null' },
  },
  'Producer.transaction': {
    run: method(({ producer }) => producer, 'transaction', [() => {}]),
    arguments: [['function', 'function']],
    options: { timeout: 'number fraction null', signal: 'null' },
  },
  // This producer has no store. database-producer.test.ts has the invalid arguments for one that has.
  'Producer.runOnce': { run: method(({ producer }) => producer, 'runOnce') },
  'Producer.close': {
    run: method(({ producer }) => producer, 'close'),
    options: { signal: 'null' },
  },
  'RecordStream.ready': { run: method(({ stream }) => stream, 'ready') },
  'RecordStream.next': { run: method(({ stream }) => stream, 'next') },
  'RecordStream.fail': { run: method(({ stream }) => stream, 'fail') },
  'RecordStream.return': { run: method(({ stream }) => stream, 'return') },
  'RecordStream.close': { run: method(({ stream }) => stream, 'close') },
  'Admin.createTopic': {
    run: admin('createTopic', ['made']),
    arguments: names,
    options: {
      partitions: wholes,
      ifNotExists: 'null true',
      ...alterable,
    },
  },
  'Admin.declareTopic': {
    run: admin('declareTopic', ['made']),
    arguments: names,
    options: { partitions: wholes, allowDataLoss: 'null true', ...alterable },
  },
  'Admin.alterTopic': {
    run: (rig, given, options = {}) => {
      // Something is to change also when the odd value counts as left out.
      const change = 'replicas' in options ? { retention: 1000 } : { replicas: 1 }
      return admin('alterTopic', ['a'])(rig, given, { ...change, ...options })
    },
    arguments: names,
    options: { partitions: wholes, force: 'null true', ...alterable },
  },
  'Admin.deleteTopic': {
    run: admin('deleteTopic', ['a']),
    arguments: names,
    options: { force: 'null true', ...settings },
  },
  'Admin.listTopics': { run: admin('listTopics'), options: settings },
  'Admin.describeTopic': {
    run: admin('describeTopic', ['a']),
    arguments: names,
    options: settings,
  },
  'Admin.clusterStatus': { run: admin('clusterStatus'), options: settings },
  'Admin.addNode': {
    run: (rig, _given, options) => rig.client.admin.addNode({ ...node, ...options }),
    options: { ...nodeOptions, address: 'digits text' },
  },
  'Admin.replaceNode': {
    run: (rig, _given, options) => rig.client.admin.replaceNode({ ...node, ...options }),
    options: { ...nodeOptions, address: 'digits text null', force: 'null true' },
  },
  'Admin.removeNode': { run: admin('removeNode', ['n1']), arguments: nodes, options: settings },
  'Admin.giveUpNode': {
    run: admin('giveUpNode', ['n1']),
    arguments: nodes,
    options: { ...settings, incarnation: 'digits text null' },
  },
  'Admin.canStopZone': {
    run: admin('canStopZone', ['a']),
    arguments: [['zone', 'digits text']],
    options: settings,
  },
  'Admin.canStop': { run: admin('canStop', ['n1']), arguments: nodes, options: settings },
  'Admin.movePartition': {
    run: admin('movePartition', ['a', 0, ['n1']]),
    arguments: [
      ['name', 'digits text'],
      ['partition', 'number bigint digits zero'],
      ['replicas', ''],
    ],
    options: settings,
  },
  'Admin.listTransactions': {
    run: admin('listTransactions'),
    options: { state: 'null', ...settings },
  },
  'Admin.checkTransaction': {
    run: admin('checkTransaction', ['7f3a']),
    arguments: [['id', '']],
    options: settings,
  },
  'Admin.decideTransaction': {
    run: admin('decideTransaction', ['7f3a', 'commit']),
    arguments: [
      ['id', ''],
      ['decision', ''],
    ],
    options: settings,
  },
  'Admin.listGroups': { run: admin('listGroups'), options: settings },
  'Admin.describeGroup': {
    run: admin('describeGroup', ['a']),
    arguments: groups,
    options: settings,
  },
  'Admin.pauseGroup': { run: admin('pauseGroup', ['a']), arguments: groups, options: settings },
  'Admin.resumeGroup': { run: admin('resumeGroup', ['a']), arguments: groups, options: settings },
  'Admin.deleteGroup': { run: admin('deleteGroup', ['a']), arguments: groups, options: settings },
  'Admin.resetGroup': {
    run: (rig, given, options) =>
      admin('resetGroup', ['a', 'orders'])(rig, given, { to: 'latest', ...options }),
    arguments: [...groups, ...names],
    options: { to: '', orderBy: 'null', keepMarks: 'null true', dryRun: 'null true', ...settings },
  },
  'Admin.listDeadLetters': {
    run: admin('listDeadLetters', ['a']),
    arguments: groups,
    options: {
      ids: 'null empty-list',
      topic: 'null digits text',
      key: 'null digits text empty',
      error: 'null digits text empty',
      errorLine: 'null digits text empty',
      since: 'null Date number bigint digits zero',
      until: 'null Date number bigint digits zero',
      limit: wholes,
      ...settings,
    },
  },
  'Admin.replayDeadLetters': {
    run: admin('replayDeadLetters', ['a']),
    arguments: groups,
    options: {
      ids: 'null empty-list',
      topic: 'null digits text',
      key: 'null digits text empty',
      error: 'null digits text empty',
      errorLine: 'null digits text empty',
      since: 'null Date number bigint digits zero',
      until: 'null Date number bigint digits zero',
      dryRun: 'null true',
      ...settings,
    },
  },
  'Admin.deleteDeadLetters': {
    run: (rig, given, options = {}) => admin('deleteDeadLetters', ['a'])(rig, given, options),
    arguments: groups,
    options: {
      ids: 'empty-list',
      topic: 'digits text',
      key: 'digits text empty',
      error: 'digits text',
      errorLine: 'digits text empty',
      since: 'Date number bigint digits zero',
      until: 'Date number bigint digits zero',
      dryRun: 'null true',
      ...settings,
    },
  },
  'Admin.parkGroup': selecting('parkGroup', { ...taking, attempts }),
  'Admin.forwardGroup': selecting(
    'forwardGroup',
    { ...taking, attempts, to: 'digits text' },
    { to: 'b' },
  ),
  'Admin.replayParked': selecting('replayParked', { ...taking, rate: 'null' }),
  'Admin.dropParked': selecting('dropParked', taking),
  'Admin.listParked': selecting('listParked', { ...selectors, limit: wholes }),
  'Admin.degrade': {
    run: (rig, _given, options) => admin('degrade')(rig, [], { below: 'off', ...options }),
    options: { below: '', ...settings },
  },
  'Admin.diagnose': {
    run: admin('diagnose', ['a']),
    arguments: [['name', 'digits text null']],
    options: settings,
  },
  'Admin.describeMembers': {
    run: admin('describeMembers', ['a']),
    arguments: groups,
    options: settings,
  },
  'Admin.listInFlight': {
    run: admin('listInFlight', ['a']),
    arguments: groups,
    options: { sort: 'null', limit: wholes, ...settings },
  },
  'Admin.listDelayed': {
    run: admin('listDelayed', ['orders']),
    arguments: names,
    options: { id: 'null', timer: 'digits text null', limit: wholes, ...settings },
    isStrict: true,
  },
  'Admin.trace': {
    run: (rig, given, options = {}) => {
      const byKey =
        'key' in options || 'limit' in options ? { key: 'k' } : { partition: 0, offset: 0 }
      return admin('trace', ['orders'])(rig, given, {
        ...(['idempotencyKey', 'id', 'timer'].some((name) => name in options) ? {} : byKey),
        ...options,
      })
    },
    arguments: names,
    options: {
      partition: 'number bigint digits zero',
      offset: 'number bigint digits zero',
      key: 'digits text empty',
      limit: wholes,
      idempotencyKey: 'digits text',
      id: '',
      timer: 'digits text',
      ...settings,
    },
    isStrict: true,
  },
  'Admin.rebalance': { run: admin('rebalance'), options: { dryRun: 'null true', ...settings } },
  'Admin.offsets': {
    run: (rig, [name], options) =>
      rig.client.admin.offsets((name === undefined ? 'orders' : name) as string, {
        at: 'latest',
        ...options,
      }),
    arguments: names,
    options: { at: '', partitions: 'null list', ...settings },
  },
}

async function setUp() {
  const world = new World()
  world.cluster.createTopic('orders', 3)
  const client = await world.client()
  const rig: Rig = { client, producer: client.producer(), stream: client.stream(orders) }
  return { world, rig }
}

/** The message of a refusal; `undefined` for what is taken, whatever becomes of it then. */
async function refusal(world: World, run: () => unknown): Promise<string | undefined> {
  try {
    const result = run()
    // Only what is refused has an answer already: others wait for the cluster, some for ever.
    if (result instanceof Promise) await Promise.race([result, new Promise(setImmediate)])
    world.run(1)
    return undefined
  } catch (error) {
    if (error === aborted.signal.reason) return undefined
    expect(error).toBeInstanceOf(QuorateError)
    const { code, message } = error as QuorateError
    const isRefusal = code === 'QUORATE_INVALID_ARGUMENT' || code === 'QUORATE_INVALID_TOPIC'
    return isRefusal ? message : undefined
  }
}

async function takenOf(
  what: string,
  run: (value: unknown, rig: Rig) => unknown,
): Promise<string[]> {
  const taken: string[] = []
  for (const [name, value] of Object.entries(values)) {
    const { world, rig } = await setUp()
    const message = await refusal(world, () => run(value, rig))
    if (message === undefined) taken.push(name)
    else expect(message.toLowerCase()).toContain(what.toLowerCase().replace(/s$/, ''))
  }
  return taken.sort()
}

const sorted = (taken: string) => taken.split(' ').filter(Boolean).sort()

const withInput = Object.entries(calls).filter(([, call]) => call.arguments ?? call.options)

describe.each(withInput)('%s', (_name, { run, arguments: given = [], options }) => {
  test.each(given.map((each, index) => [...each, index] as const))(
    'takes as %s: %s',
    async (argument, taken, index) => {
      const words = (value: unknown) => [...Array<undefined>(index).fill(undefined), value]
      expect(await takenOf(argument, (value, rig) => run(rig, words(value)))).toEqual(sorted(taken))
    },
  )

  test.each(Object.entries(options ?? {}))('takes as option %s: %s', async (option, taken) => {
    expect(await takenOf(option, (value, rig) => run(rig, [], { [option]: value }))).toEqual(
      sorted(taken),
    )
  })
})

const withOptions = Object.entries(calls).filter(([, { options }]) => options !== undefined)

describe.each(withOptions)('%s', (_name, { run, options }) => {
  test('knows the options of the table, and a misspelt one is refused', async () => {
    const { world, rig } = await setUp()
    const option = 'signal' in options! ? 'signal' : Object.keys(options!).at(-1)!
    const message = await refusal(world, () => run(rig, [], { [`${option}s`]: 1 }))
    expect(message).toContain(`no option '${option}s' (did you mean '${option}'?); it takes `)
    const listed = message!.slice(message!.indexOf('it takes ') + 9).split(', ')
    expect(listed.sort()).toEqual(Object.keys(options!).sort())
  })
})

// `consume` refuses every name that it does not know.
const lenient = withOptions.filter(([name, { isStrict }]) => name !== 'Client.consume' && !isStrict)

describe.each(lenient)('%s', (_name, { run }) => {
  test('ignores a name that is nothing like an option, with one warning', async () => {
    const { world, rig } = await setUp()
    const warn = vi.spyOn(process, 'emitWarning').mockImplementation(() => {})
    const odd = () => refusal(world, () => run(rig, [], { quux: 1 }))
    expect([await odd(), await odd()]).toEqual([undefined, undefined])
    const told = warn.mock.calls.filter(([text]) => String(text).includes("no option 'quux'"))
    warn.mockRestore()
    expect(told).toHaveLength(1)
    expect(told[0]![1]).toMatchObject({ code: 'QUORATE_INVALID_ARGUMENT' })
  })
})

test.each([
  ['Admin.createTopic', 'partition', 'partitions'],
  ['Admin.createTopic', 'retentionMs', 'retention'],
  ['Admin.createTopic', 'segment_bytes', 'segmentBytes'],
  ['Admin.rebalance', 'dryrun', 'dryRun'],
  ['Client.producer', 'lingerMs', 'linger'],
  ['Client.stream', 'form', 'from'],
  ['Producer.send', 'Key', 'key'],
  // Nothing like an option, so ignored as ever.
  ['Client.producer', 'acks', undefined],
  ['Client.producer', 'compressionLevel', undefined],
  ['Producer.send', 'priority', undefined],
])('%s with %s means %s', async (call, option, meant) => {
  const { world, rig } = await setUp()
  const warn = vi.spyOn(process, 'emitWarning').mockImplementation(() => {})
  const message = await refusal(world, () => calls[call]!.run(rig, [], { [option]: 1 }))
  expect(warn).toHaveBeenCalledTimes(meant === undefined ? 1 : 0)
  warn.mockRestore()
  if (meant === undefined) expect(message).toBeUndefined()
  else expect(message).toContain(`no option '${option}' (did you mean '${meant}'?)`)
})

test('every public function is in the table', () => {
  const { Client, Producer, RecordStream, Admin } = library
  const methods = [Client, Producer, RecordStream, Admin].flatMap(({ name: owner, prototype }) => {
    const isMethod = (name: string) =>
      typeof Object.getOwnPropertyDescriptor(prototype, name)!.value === 'function'
    return Object.getOwnPropertyNames(prototype)
      .filter((name) => name !== 'constructor' && isMethod(name))
      .map((name) => `${owner}.${name}`)
  })
  const parentsOf = (child: object, parent = Object.getPrototypeOf(child)): object[] =>
    parent === Object.prototype ? [] : [parent, ...parentsOf(parent)]
  const inherited = parentsOf(Admin.prototype).flatMap(Object.getOwnPropertyNames)
  methods.push(...inherited.filter((name) => name !== 'constructor').map((name) => `Admin.${name}`))
  const isClass = (name: string) => /^[A-Z]/.test(name)
  const functions = Object.keys(library).filter((name) => !isClass(name))
  expect([...functions, ...methods].sort()).toEqual(Object.keys(calls).sort())
})

test('a name where a topic is wanted is answered with what to write', async () => {
  const { world, rig } = await setUp()
  for (const call of ['Client.stream', 'Producer.send', 'withTombstones']) {
    const message = await refusal(world, () => calls[call]!.run(rig, ['orders']))
    expect(message).toContain('pass topic("orders")')
  }
})

describe('the reference', () => {
  const page = readFileSync(new URL('../../docs/reference/client.md', import.meta.url), 'utf8')
  const below = (heading: string) => page.slice(page.indexOf(`# ${heading}`))
  /** Returns the names in the first column of all tables in the text. */
  const namesIn = (text: string): string[] =>
    text.split('\n').flatMap((row) => row.split('|')[1]?.match(/(?<= `)\w+/g) ?? [])
  /** Returns the names in the first table below a heading. */
  const namesBelow = (heading: string) => namesIn(/^(?:\|.*\n)+/m.exec(below(heading))![0])
  // The page says once for all calls that they take a signal.
  const withoutSignal = (all: string[]) => all.filter((name) => name !== 'signal').sort()

  test.each(['topic', 'Client.producer', 'Producer.send', 'Client.stream'])(
    'has every option of %s, and no other',
    (call) => {
      const taken = Object.keys(calls[call]!.options!)
      expect(withoutSignal(namesBelow(`${call.toLowerCase()}(`))).toEqual(withoutSignal(taken))
    },
  )

  test('has every call of admin, and no other', () => {
    const [section] = below('client.admin').split('\n## ')
    const described = namesIn(section!).map((name) => `Admin.${name}`)
    const there = Object.keys(calls).filter((call) => call.startsWith('Admin.'))
    expect(described.sort()).toEqual(there.sort())
  })
})

test('a timestamp is taken up to the last one that a Date can hold', async () => {
  const { world, rig } = await setUp()
  const send = (timestamp: number) =>
    refusal(world, () => calls['Producer.send']!.run(rig, [], { timestamp }))
  expect(await send(8.64e15)).toBeUndefined()
  expect(await send(8.64e15 + 1)).toContain('timestamp')
})
