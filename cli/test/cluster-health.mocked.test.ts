// Runs `cluster status` and `replace-node` against a simulated cluster in which partitions have lost their quorum.
import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { Client, ClusterStatus } from '@quorate/client'
import { sizeLevel } from '@quorate/node/limits/level'
import { QuorateError, type Verb } from '@quorate/protocol'
import { operationSender } from '@quorate/protocol/private'
import { afterEach, beforeEach, expect, test, vi } from 'vitest'
import { TestCluster } from '../../node/test/node/cluster.ts'
import { define } from '../src/cluster/cluster.ts'
import { leaderlessLines } from '../src/cluster/partition-quorums.ts'
import { CliCommand } from '../src/common/command.ts'
import { writePlanFile } from '../src/common/plan-file.ts'
import { describeFailure } from '../src/failure.ts'

const mocks = vi.hoisted(() => ({ withClient: vi.fn(), unreachableLines: vi.fn() }))
vi.mock('../src/common/connection.ts', () => mocks)
vi.mock('../src/cluster/reach.ts', () => mocks)

let cluster: TestCluster
let folder: string
let plan: string

const call = (verb: Verb, body?: object) => cluster.client('n1').call(verb, undefined, body)
const adminWith = (send: (request: { verb: Verb; body?: object }) => unknown) =>
  ({
    [operationSender]: async (request: { verb: Verb }) => send(request),
    clusterStatus: async () => call('status'),
    replaceNode: async (body: { force?: boolean }) => {
      // Nodes of earlier versions check nothing.
      const { error, ...reply } = call('node-replace', { ...body, force: body.force ?? true })
      if (error !== undefined) throw new QuorateError(error.code, error.message)
      return reply
    },
    giveUpNode: async (node: string) => ({ node, by: [], unreached: [] }),
  }) as unknown as Client['admin']

beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'quorate-health-'))
  plan = join(folder, 'plan.json')
  const admin = adminWith(({ verb, body }) => call(verb, body))
  mocks.withClient.mockImplementation((_options, use) => use({ admin }))
  mocks.unreachableLines.mockResolvedValue([])
})
afterEach(() => {
  rmSync(folder, { recursive: true, force: true })
})

/** Starts five nodes, creates one partition with replicas on the given nodes, and then kills the nodes in `down`. */
function startWith(replicas: string[], down: string[], level: number = sizeLevel): void {
  cluster = TestCluster.ready('health', 5, { level, levelMax: level })
  writePlanFile(plan, cluster.plan)
  const client = cluster.client('n1')
  client.create('orders', { partitions: 1, replicas: replicas.length })
  client.call('move', 'orders', { partition: 0, replicas })
  cluster.until('the move has ended', () => call('status').movesCount === 0)
  for (const name of down) cluster.crash(name)
  cluster.pass(3000)
}

async function run(line: string): Promise<{ text: string; exitCode: number }> {
  let text = ''
  const write = (chunk: unknown): boolean => {
    text += chunk
    return true
  }
  const spies = [process.stdout, process.stderr].map((each) =>
    vi.spyOn(each, 'write').mockImplementation(write),
  )
  const command = new CliCommand('cluster', {})
  define(command)
  try {
    await command.parseAsync(line.replace('PLAN', plan).split(' '), { from: 'user' })
    return { text, exitCode: Number(process.exitCode ?? 0) }
  } catch (error) {
    return describeFailure(error, { command: 'quorate cluster', verbose: false })
  } finally {
    process.exitCode = undefined
    for (const spy of spies) spy.mockRestore()
  }
}

test.each([sizeLevel, sizeLevel - 1])(
  'replace-node refuses a node that a partition needs for its quorum, unless it is forced (level %i)',
  async (level: number) => {
    startWith(['n1', 'n2', 'n3'], ['n2', 'n3'], level)
    const before = readFileSync(plan, 'utf8')
    const { text, exitCode } = await run('replace-node n3 --plan PLAN')
    expect(text).toMatch(
      /n3 was not replaced: .*orders\/0 .*: n2, n3\nnext: check .*\nthen: .*--force/,
    )
    expect(exitCode).toBe(1)
    expect(readFileSync(plan, 'utf8')).toBe(before)
    expect((await run('give-up-node n3 --yes')).text).toMatch(/^warning: orders\/0 would have no/)
    expect((await run('replace-node n3 --plan PLAN --force')).exitCode).toBe(0)
  },
)

test.each([[['n1', 'n3', 'n4']], [['n3']]])(
  'replace-node replaces one of two lost nodes if the partition is on %j',
  async (replicas) => {
    startWith(replicas, ['n2', 'n3'])
    expect(await run('replace-node n3 --plan PLAN')).toMatchObject({ exitCode: 0 })
  },
)

test('empty replacements count for no quorum, and the status names the partition without a leader', async () => {
  startWith(['n1', 'n2', 'n3'], ['n2', 'n3'])
  cluster.join('node-replace', 'n2', cluster.client('n1'))
  cluster.pass(2000)
  expect((await run('replace-node n3 --plan PLAN')).text).toContain('n3 was not replaced')
  cluster.join('node-replace', 'n3', cluster.client('n1'))
  cluster.pass(3000)
  // Each reading of the clock is a second later, so the wait for an election ends at once.
  let nowMs = 0
  const clock = vi.spyOn(performance, 'now').mockImplementation(() => (nowMs += 1000))
  const { text, exitCode } = await run('status --check')
  clock.mockRestore()
  expect(text).toContain('! orders/0 has no leader; its replicas are on n1, n2, n3\n')
  expect(text.match(/^! /gm)).toHaveLength(2)
  expect(exitCode).toBe(1)
})

test('the status fails for a node that clients cannot reach, and gives the address of one that is down', async () => {
  cluster = TestCluster.ready('reach', 3)
  mocks.unreachableLines.mockResolvedValue(['~ a note'])
  expect((await run('status --check')).exitCode).toBe(0)
  mocks.unreachableLines.mockResolvedValue(['! n3 is up, but'])
  const json = await run('status --check -o json')
  expect(json).toEqual({ exitCode: 1, text: expect.stringContaining('! n3 is up, but') })
  cluster.crash('n3')
  cluster.pass(3000)
  expect((await run('status')).text).toContain(
    '! n3 does not answer; its last recorded address is 10.0.0.3:4222\n',
  )
})

test('a replaced node that returns with its old disk logs that the directory must be kept', () => {
  cluster = TestCluster.ready('returns', 3)
  cluster.crash('n3')
  cluster.pass(3000)
  cluster.agree('node-replace', 'n3', cluster.client('n1'))
  cluster.start('n3')
  cluster.until('n3 knows', () => cluster.events('n3', 'node.out-of-date').length > 0)
  expect(cluster.events('n3', 'node.out-of-date')[0]?.fields['advice']).toMatch(
    /^keep this node's data directory too, until/,
  )
})

const still = { moves: [] } as unknown as ClusterStatus
const leaderless = (partition: number, topic = 'orders') => ({ topic, partition, replicas: [] })

test('a partition that elects a leader during the wait is not reported', async () => {
  const answers = [[leaderless(0)], [{ ...leaderless(0), leader: 'n1' }, leaderless(1)]]
  const admin = adminWith(() => ({ partitions: answers.shift() }))
  expect(await leaderlessLines(admin, still)).toEqual([])
})

test('partitions without a leader are counted over all pages and moving dead-letter queues', async () => {
  const admin = adminWith(({ body = {} }) => {
    if ('topic' in body) return { partitions: [leaderless(0, '$dlq.g')] }
    if ('after' in body) return { partitions: [leaderless(10)] }
    return { partitions: Array.from({ length: 10 }, (_, at) => leaderless(at)), next: 'orders/9' }
  })
  const status = { moves: [{ topic: '$dlq.g' }] } as unknown as ClusterStatus
  expect((await leaderlessLines(admin, status, 0))[10]).toBe(
    '! and 2 more partitions without a leader',
  )
})

test('a version that cannot list partitions is not reported as a problem', async () => {
  const admin = adminWith(() => Promise.reject(new QuorateError('QUORATE_UNKNOWN_SUBJECT')))
  expect(await leaderlessLines(admin, still)).toEqual([])
})
