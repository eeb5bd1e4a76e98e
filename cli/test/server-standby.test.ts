// `server format --standby` on real files, with a clock that the test advances. The backups come from a simulated cluster.
import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  renameSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { createNodeDisk } from '@quorate/node/storage/disk/disk.io'
import { verifyStorage } from '@quorate/node/storage/offline/verify'
import { QuorateError } from '@quorate/protocol'
import { afterEach, beforeEach, expect, onTestFinished, test, vi } from 'vitest'
import { takeBackup } from '../../backup/test/take-backup.ts'
import { TestCluster } from '../../node/test/node/cluster.ts'
import { createProgram } from '../src/program.ts'
import { runFormat } from '../src/server/server.ts'
import { runStandby } from '../src/server/standby.ts'
import { explainStandby } from '../src/server/standby-lock.ts'

let root: string
let backup: string
let data: string
let cluster: TestCluster
let printed: string

const backUp = () => takeBackup(cluster, { disk: createNodeDisk(), folder: backup }).backup.manifest
const count = (text: string): number => printed.split(text).length - 1

beforeEach(() => {
  root = mkdtempSync(join(tmpdir(), 'quorate-standby-'))
  ;[backup, data] = [join(root, 'backup'), join(root, 'volume', 'n1')]
  cluster = TestCluster.ready('cli', 1)
  cluster.client('n1').create('orders', { partitions: 2 })
  cluster.client('n1').produce('orders', 'one')
  printed = ''
  vi.spyOn(process.stderr, 'write').mockImplementation((text) => {
    printed += text
    return true
  })
  vi.useFakeTimers({
    toFake: ['setTimeout', 'clearTimeout', 'performance', 'Date'],
    now: backUp().timeMs,
  })
})
afterEach(() => {
  vi.useRealTimers()
  vi.restoreAllMocks()
  rmSync(root, { recursive: true, force: true })
})

function start(source = backup) {
  const controller = new AbortController()
  const standby = {
    outcome: undefined as unknown,
    async stop() {
      controller.abort()
      await until(() => standby.outcome !== undefined)
    },
  }
  const end = (outcome: unknown): void => {
    standby.outcome = outcome ?? 'stopped'
  }
  runStandby(source, data, controller.signal).then(end, end)
  onTestFinished(() => controller.abort())
  return standby
}

/** Runs each timer as soon as the standby waits for it, until the condition holds. */
async function until(condition: () => boolean): Promise<void> {
  for (await sleep(1); !condition(); await sleep(1)) vi.advanceTimersToNextTimer()
}

test('a standby prints the age of its point every minute, also when no new one comes, and a takeover uses its files', async () => {
  const standby = start()
  await until(() => count('prepared 2 partitions') === 8)
  expect(printed).toContain(`of cluster ${cluster.plan.clusterId} as of 2023-`)
  expect([count('(7m ago)'), standby.outcome]).toEqual([1, undefined])
  cluster.client('n1').create('later')
  backUp()
  await until(() => count('prepared 3 partitions') === 1)
  const names = readdirSync(`${data}.standby`, { recursive: true, encoding: 'utf8' })
  const files = ['', ...names].map((name) => statSync(join(`${data}.standby`, name)))
  const isPrivate = (at: number) => (files[at + 1]!.mode & 0o077) === 0
  expect(names.filter((name, at) => !isPrivate(at) && !/^(pid|lock)/.test(name))).toEqual([])
  expect([isPrivate(-1), existsSync(data)]).toEqual([true, false])

  const plan = join(root, 'plan.json')
  await runFormat({ newPlan: plan, nodes: '10.0.0.1:4222', backup })
  const headline = expect.stringMatching(`a standby is preparing .*n1.*pid ${process.pid}`)
  await expect(runFormat({ plan, node: 'n1', data, backup })).rejects.toMatchObject({ headline })
  const second = start()
  await until(() => second.outcome !== undefined)
  expect(second.outcome).toMatchObject({ headline })
  for (const [code, given] of [
    ['QUORATE_DATA_NOT_FORMATTED', data],
    ['QUORATE_DATA_FOREIGN', `${data}.standby`],
  ] as const) {
    expect(explainStandby(new QuorateError(code, given), given)).toMatchObject({
      headline: expect.stringContaining('holds the files of a standby'),
      next: expect.stringContaining(`--data ${data}`),
    })
  }

  await standby.stop()
  expect([standby.outcome, count('the prepared files stay')]).toEqual(['stopped', 1])
  await runFormat({ plan, node: 'n1', data, backup })
  expect(printed).toContain('used the files that the standby had prepared')
  expect(readdirSync(join(root, 'volume'))).toEqual(['n1'])
  expect(verifyStorage(createNodeDisk(), data)).toMatchObject({
    clean: true,
    shards: { length: 4 },
  })
  const late = start()
  await until(() => late.outcome !== undefined)
  expect(late.outcome).toMatchObject({ headline: expect.stringContaining('n1 is not empty') })
  expect(readdirSync(join(root, 'volume'))).toEqual(['n1'])
})

test('a standby retries while its source is away, and fails after five minutes with its files in place', async () => {
  const standby = start()
  await until(() => count('prepared 2') === 1)
  renameSync(backup, `${backup}-away`)
  await until(() => count('does not exist') === 3)
  renameSync(`${backup}-away`, backup)
  await until(() => count('prepared 2') === 2)
  const sinceMs = Date.now()
  rmSync(backup, { recursive: true })
  await until(() => standby.outcome !== undefined)
  expect(Math.round((Date.now() - sinceMs) / 10_000)).toBe(30)
  expect(standby.outcome).toMatchObject({
    headline: expect.stringMatching(/no progress for 5m: .*backup does not exist/),
    later: [
      expect.stringMatching(/the prepared files stay in .*, and are complete as of 2023-.* ago/),
    ],
  })
  expect(readdirSync(join(`${data}.standby`, 'progress'))).toHaveLength(2)
})

test('a standby that finds no backup points to --backup, and does not claim to have prepared files', async () => {
  const standby = start(`${backup}-mistyped`)
  await until(() => count('check --backup') === 2)
  await standby.stop()
  expect([count('stopped; nothing was prepared'), count('the prepared files stay')]).toEqual([1, 0])
})

test('a standby that cannot begin says why at once, and leaves nothing behind', async () => {
  const url = start('ftp://127.0.0.1/backup')
  await until(() => url.outcome !== undefined)
  expect([String(url.outcome), readdirSync(join(root, 'volume'))]).toEqual([
    expect.stringContaining('UsageError'),
    [],
  ])
  writeFileSync(data, '')
  const file = start()
  await until(() => file.outcome !== undefined)
  expect(String(file.outcome)).toContain(`cannot use --data ${data}`)
  rmSync(data)
  mkdirSync(data)
  const empty = start()
  await until(() => count('prepared 2') === 1)
  await empty.stop()
})

test.each([
  [['--backup', 'b'], 'give --standby with --backup and --data'],
  [['--data', 'd'], 'give --standby with --backup and --data'],
  ...[
    ['--plan', 'p'],
    ['--node', 'n1'],
    ['--new-plan', 'p'],
    ['--at', '-1h'],
    ['--backup-id', '1'],
    ['--tls-name', 'a'],
    ['--secure'],
    ['--yes'],
  ].map((flag): [string[], string] => [
    ['--backup', 'b', '--data', 'd', ...flag],
    `give ${flag[0]} later`,
  ]),
])('--standby %j is refused', async (flags, text) => {
  const line = ['server', 'format', '--standby', ...flags]
  await expect((await createProgram({})).parseAsync(line, { from: 'user' })).rejects.toThrow(text)
})
