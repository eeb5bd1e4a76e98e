// Programs that know only HTTP or plain NATS use one real cluster: the example workers, and a fuzzer that reads the
// OpenAPI document.
import { spawn } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { resolve } from 'node:path'
import { PlannedCluster, runCommand } from 'quorate/laboratory'
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest'
import { needs, schemathesisPython } from '../../support/needs.ts'

const repository = resolve(import.meta.dirname, '../../../..')
/** The fuzzer takes about 100 seconds beside other tests. This limit only ends a run that hangs. */
const fuzzingMs = 400_000

let cluster: PlannedCluster

beforeAll(async () => {
  cluster = await PlannedCluster.start()
})
afterAll(() => cluster.stop())

const urlOf = (node: string): string => `http://${cluster.node(node).http}`

/** Sends a request to n3, which no test kills, and repeats it while its error is retriable. */
async function api(method: string, path: string, body?: object, key?: string) {
  const headers = { 'content-type': 'application/json', ...(key && { 'idempotency-key': key }) }
  let reply!: Record<string, unknown> & { error?: { retriable: boolean } }
  await cluster.waitUntil(`${method} ${path} is answered`, async () => {
    const sent = { method, headers, body: body === undefined ? null : JSON.stringify(body) }
    reply = (await (await fetch(`${urlOf('n3')}/api/v1/${path}`, sent)).json()) as typeof reply
    return reply.error?.retriable !== true
  })
  expect(reply.error).toBeUndefined()
  return reply
}

/** Starts a worker, and returns the set of addresses that it has welcomed so far. */
function startWorker(command: string, script: string, environment: Record<string, string>) {
  const env = { ...process.env, ...environment }
  const worker = spawn(command, [script], { cwd: repository, env, detached: true })
  onTestFinished(() => void process.kill(-worker.pid!, 'SIGKILL'))
  let output = ''
  worker.stderr.resume()
  worker.stdout.setEncoding('utf8').on('data', (text) => {
    output += text
  })
  return () => new Set(output.match(/(?<=^welcome, ).*(?=\n)/gm))
}

test(
  'the curl worker and the Python worker lose nothing when their node is killed',
  needs('curl', 'nats-clients'),
  async () => {
    await api('PUT', 'topics/signups', { partitions: 3 })
    const retry = { attempts: 'unlimited', backoffMs: [10] }
    await api('PUT', 'groups/mail/topics/signups', { from: 'earliest', orderBy: 'none', retry })
    const nodes = ['n1', 'n2', 'n3']
    // The Python client connects to the only address that it is given, and learns the others from that node.
    const workers = [
      startWorker('sh', 'examples/curl-worker/worker.sh', {
        QUORATE_HTTP_NODES: nodes.map(urlOf).join(' '),
      }),
      startWorker('python3', 'examples/python-worker/worker.py', {
        QUORATE_SERVER: `nats://${cluster.node('n1').address}`,
        PYTHONPATH: resolve(repository, '.cache/stock-clients/python'),
      }),
    ]
    const sent: string[] = []
    const send = async (count: number): Promise<void> => {
      const addresses = Array.from(
        { length: count },
        (_, at) => `user${sent.length + at}@example.org`,
      )
      const records = addresses.map((value) => ({ key: value, value }))
      await api('POST', 'topics/signups/records/batch', { records }, `batch-${sent.length}`)
      sent.push(...addresses)
    }
    const bothWork = async (what: string): Promise<void> => {
      const first = sent.length
      const haveWorked = async (): Promise<boolean[]> => {
        await send(3)
        return workers.map((welcomed) => {
          const done = welcomed()
          return sent.slice(first).some((address) => done.has(address))
        })
      }
      // A request that died with the node ends only at the worker's own timeout.
      const settings = { message: what, interval: 200, timeout: 30_000 }
      await expect.poll(haveWorked, settings).toEqual([true, true])
    }

    await bothWork('both workers have handled a message')
    await send(60)
    await cluster.node('n1').kill()
    await bothWork('both workers have handled a message that was sent after the kill')
    // A message whose reply died with the node comes back when its lease of 30 seconds has ended.
    await expect
      .poll(() => sent.filter((address) => !workers.some((welcomed) => welcomed().has(address))), {
        timeout: 60_000,
      })
      .toEqual([])
    const { topics } = await api('GET', 'usage')
    expect(topics).toMatchObject([{ topic: 'signups', records: sent.length }])
    await cluster.restart('n1')
  },
)

test('a timer with any name is set, replaced, looked up and cancelled over HTTP', async () => {
  await api('PUT', 'topics/timers', { partitions: 3 })
  for (const timer of ['a/b c+d%20&e=f?#', ' größe\n日本語 🛒', '..', '17']) {
    const query = `topics/timers/delayed?${new URLSearchParams({ timer })}`
    await api('POST', 'topics/timers/records', { timer, value: 'old', delay: '1h' })
    expect(await api('GET', query)).toMatchObject({ records: [{ timer, value: 'old' }] })
    const schedule = { cron: '0 9 1 1 *', timeZone: 'Asia/Tokyo' }
    const { id } = await api('POST', 'topics/timers/records', { timer, value: 'new', ...schedule })
    expect(await api('GET', query)).toMatchObject({ records: [{ id, timer, schedule }] })
    expect(await api('POST', 'topics/timers/delayed/cancel', { timer })).toEqual({
      cancelled: true,
    })
  }
  expect(await api('GET', 'topics/timers/delayed')).toEqual({ records: [] })
})

test('an open event stream gets a new record, and does not delay the shutdown of its node', async () => {
  await api('PUT', 'topics/tailed', { partitions: 2 })
  const response = await fetch(`${urlOf('n2')}/api/v1/topics/tailed/tail`)
  expect(response.status).toBe(200)
  const reader = response.body!.pipeThrough(new TextDecoderStream()).getReader()
  await api('POST', 'topics/tailed/records', { valueJson: { id: 7 } }, 'one')
  for (let text = ''; !text.includes('{\\"id\\":7}');) {
    const { value, done } = await reader.read()
    expect(done, text).toBe(false)
    text += value
  }
  reader.closed.catch(() => {})
  const startedMs = performance.now()
  await cluster.node('n2').stop()
  // The stream's long poll would last for 20 seconds.
  expect(performance.now() - startedMs).toBeLessThan(15_000)
  await cluster.restart('n2')
})

test('Schemathesis finds no 500, and no response that breaks the OpenAPI document', {
  ...needs('schemathesis'),
  timeout: fuzzingMs + 60_000,
}, async () => {
  await api('PUT', 'topics/fuzzed', { partitions: 2 })
  await api('PUT', 'groups/fuzzers/topics/fuzzed', { from: 'earliest', orderBy: 'none' })
  const records = [
    { value: 'text' },
    { valueBase64: '/w==', keyBase64: '/g==' },
    { value: 'later', delay: '1h' },
  ]
  await api(
    'POST',
    'topics/fuzzed/records/batch',
    { records: records.map((each) => ({ ...each, partition: 0 })) },
    'k',
  )
  await api('POST', 'topics/fuzzed/records', { value: 'tick', timer: 'a', cron: '0 0 1 1 *' })
  const checks =
    'not_500,status_code_conformance,content_type_conformance,response_headers_conformance,response_schema_conformance'
  const { exitCode, stdout, stderr } = await runCommand(
    schemathesisPython,
    [
      ...[
        '-m',
        'schemathesis.cli',
        'run',
        `${urlOf('n3')}/api/v1/openapi.json`,
        '--checks',
        checks,
      ],
      ...[
        '--phases',
        'fuzzing',
        '--max-examples',
        '8',
        '--seed',
        process.env['PROPERTY_SEED'] ?? '1',
      ],
      ...[
        '--generation-database',
        'none',
        '--suppress-health-check',
        'all',
        '--no-shrink',
        '--no-color',
      ],
      // A busy node may take 30 seconds to answer with 503 or 504, but the fuzzer's default is 10 seconds.
      ...['--request-timeout', '45'],
      // An event stream never ends.
      ...['--exclude-path-regex', '/(tail|stream)$'],
    ],
    {
      folder: cluster.folder,
      timeoutMs: fuzzingMs,
      environment: {
        SCHEMATHESIS_HOOKS: resolve(import.meta.dirname, '../../support/schemathesis_hooks.py'),
        PYTHONDONTWRITEBYTECODE: '1',
      },
    },
  )
  expect(exitCode, stdout + stderr).toBe(0)
  expect(Number(/(\d+) generated/.exec(stdout)?.[1]), stdout).toBeGreaterThan(400)
  for (const { logFile } of cluster.nodes) {
    expect(readFileSync(logFile, 'utf8')).not.toMatch(
      /"(?:http\.answer-failed|handler\.failed|node\.failed)"/,
    )
  }
})
