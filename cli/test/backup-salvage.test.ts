// `backup create --data` on the real file system: its lock, its flags and what it prints.
import * as fs from 'node:fs'
import { tmpdir } from 'node:os'
import { basename, join } from 'node:path'
import { objectPath } from '@quorate/backup/journal/names'
import { dataFolder } from '@quorate/laboratory/simulator/cluster/simulated-node'
import { readFileSync } from '@quorate/node/storage/folder/checked-text'
import { lockDataFolder } from '@quorate/node/storage/folder/lock.io'
import { afterAll, beforeAll, expect, test } from 'vitest'
import { filesIn } from '../../backup/test/data-files.ts'
import { startJournal } from '../../backup/test/take-journal.ts'
import { TestCluster } from '../../node/test/node/cluster.ts'
import { backup } from './backup-command.ts'

const root = fs.mkdtempSync(join(tmpdir(), 'quorate-backup-salvage-'))
const data = join(root, 'n1')
afterAll(() => fs.rmSync(root, { recursive: true, force: true }))

// The data directory is that of a simulated node, which has two of the three partitions.
beforeAll(() => {
  const cluster = TestCluster.ready('salvage-command', 3)
  const client = cluster.client('n1')
  client.create('orders')
  client.create('spread', { partitions: 3, replicas: 2 })
  client.produce('orders', 'a')
  cluster.pass(500)
  stopAndCopy(cluster, 'n1', data)
})

function stopAndCopy(cluster: TestCluster, node: string, to: string): string {
  cluster.crash(node)
  const disk = cluster.node(node).disk.process()
  for (const path of filesIn(disk)) {
    const copy = join(to, path.slice(dataFolder.length))
    fs.mkdirSync(join(copy, '..'), { recursive: true })
    fs.writeFileSync(copy, readFileSync(disk, path)!)
  }
  return to
}

test('it exits with 1 if the node has another history or no partition, because it then copies no record', async () => {
  const cluster = TestCluster.ready('salvage-nothing', 3)
  const client = cluster.client('n1')
  client.create('orders', { replicas: 1 })
  const { leader } = client.call('route', 'orders').partitions[0]
  const [one, other] = cluster.names.filter((name) => name !== leader) as [string, string]
  cluster.pass(500)
  const [empty, original] = [one, leader].map((node) =>
    stopAndCopy(cluster, node, join(root, `old-${node}`)),
  )
  cluster.crash(other)
  for (const node of [one, other]) cluster.form(node)
  cluster.until('the pair is ready', () => cluster.isReady(one) && cluster.isReady(other))
  cluster.pass(500)
  const forked = stopAndCopy(cluster, one, join(root, 'forked'))
  const create = (from: string) =>
    backup('create', join(root, 'nothing'), '--data', from, '--partial')
  expect(await create(empty!)).toMatchObject({
    exitCode: 1,
    err: expect.stringMatching(/^no records were copied from n\d, .*\nnext: /),
  })
  expect(await create(original!)).toMatchObject({ exitCode: 0, err: '' })
  expect(await create(forked)).toMatchObject({
    exitCode: 1,
    err: expect.stringMatching(/^nothing was copied from n\d, because it has another history/),
  })
})

test('it names a damaged manifest of an earlier backup, also without --keep', async () => {
  const folder = join(root, 'rotten')
  const create = () => backup('create', folder, '--data', data, '--partial')
  await create()
  await create()
  const oldest = join(folder, 'manifests', fs.readdirSync(join(folder, 'manifests')).sort()[0]!)
  fs.truncateSync(oldest, 10)
  const { err, exitCode } = await create()
  expect(err).toMatch(/^warning: \S+\/000001-.*; the new backup does not use it\nnext: /)
  expect(exitCode).toBe(0)
})

test('it says how to go on without a partition, and then prints the report, as verify does', async () => {
  const folder = join(root, 'backup')
  const refused = await backup('create', folder, '--data', data)
  expect(refused.exitCode).toBe(1)
  expect(refused.err).toMatch(/n1 has no replica of 1 partition.*of spread \(on n2, n3\)/)
  expect(refused.err).toMatch(/next: add --partial .* on each surviving node of n2, n3 /)
  const { out } = await backup('create', folder, '--data', data, '--partial')
  const [created, ...report] = out.split('\n')
  expect(created).toMatch(/^created 000001-\w+: salvaged, 4 partitions, /)
  expect(out).toMatch(
    /\nTOPIC +PARTITION +LAST-OFFSET +LAST-TIME +STATE +SOURCE\norders +0 +0 +\d{4}-\S+ +whole +node n1\n/,
  )
  expect(out).toMatch(/\n! spread\/\d is missing, and would be restored empty/)
  expect(out).toContain('No transaction was found to be torn or repeated.')
  expect((await backup('verify', folder)).out.split('\n').slice(1)).toEqual(report)
  const json = await backup(
    'create',
    folder,
    '--data',
    data,
    '--partial',
    '--keep',
    '1',
    '-o',
    'json',
  )
  expect(JSON.parse(json.out)).toMatchObject({
    kind: 'salvaged',
    removed: [expect.stringMatching(/^000001-/)],
    report: { nodes: ['n1'], partitions: { length: 4 } },
  })
})

test('it refuses a node that runs', async () => {
  const held = await lockDataFolder(data)
  const { err } = await backup('create', join(root, 'unused'), '--data', data).finally(held.release)
  expect(err).toMatch(/^QUORATE_DATA_IN_USE.*\nnext: stop and disable the node first/)
})

test('it reads a directory in which it cannot write its process id', async () => {
  fs.mkdirSync(join(data, 'pid'))
  const { exitCode } = await backup('create', join(root, 'read-only'), '--data', data, '--partial')
  fs.rmdirSync(join(data, 'pid'))
  expect(exitCode).toBe(0)
})

test('--keep says how to go on when a damaged manifest keeps it from removing backups', async () => {
  const folder = join(root, 'blocked')
  const create = () => backup('create', folder, '--data', data, '--partial', '--keep', '1')
  await create()
  await backup('create', folder, '--data', data, '--partial')
  const manifests = () => fs.readdirSync(join(folder, 'manifests')).sort()
  const oldest = join(folder, 'manifests', manifests()[0]!)
  fs.truncateSync(oldest, 10)
  const blocked = await create()
  expect(blocked.err).toMatch(/removed nothing.*\nnext: .* or delete it /)
  expect(blocked.exitCode).toBe(1)
  expect(manifests()).toHaveLength(3)
  fs.rmSync(oldest)
  expect((await create()).err).toBe('')
  expect(manifests()).toHaveLength(1)
})

test('the advice for an unusable backup directory is about that directory, and not about a node', async () => {
  fs.symlinkSync(join(root, 'not-mounted'), join(root, 'dangling'))
  const { err } = await backup('create', join(root, 'dangling/prod'), '--data', data)
  expect(err).toMatch(/dangling\/prod.*\nnext: check that path and its disk/s)
})

test('no backup is written into a data directory, whether it reads a cluster or a stopped node', async () => {
  fs.symlinkSync(join(data, 'wal'), join(root, 'link'))
  const before = fs.readdirSync(data, { recursive: true })
  for (const source of [`--data=${data}`, '--server=127.0.0.1:1']) {
    for (const folder of [data, join(data, 'backups/prod'), join(root, 'link/prod')]) {
      const { err, exitCode } = await backup('create', folder, source)
      expect(err).toContain(`must not be inside the data directory ${fs.realpathSync(data)},`)
      expect(exitCode).toBe(2)
    }
  }
  expect(fs.readdirSync(data, { recursive: true })).toEqual(before)
})

test.each([
  [['unused', '--data', 'n1', '--server', '127.0.0.1:1'], '--server is for a running cluster'],
  [['unused', '--data', 'n1', '--rate', '1MiB'], '--rate is for a running cluster'],
  [['unused', '--data', '.'], 'give --data the data directory of a node that has survived'],
])('it refuses %j, and creates nothing', async ([folder, flag, from, ...more], words) => {
  const target = from === '.' ? `${root}-unused` : join(root, folder!)
  expect((await backup('create', target, flag!, join(root, from!), ...more)).err).toContain(words)
  expect(fs.existsSync(target)).toBe(false)
})

test('it takes records from the journal, and warns if the newest point is damaged', async () => {
  const cluster = TestCluster.ready('salvage-journal', 3)
  const client = cluster.client('n1')
  client.create('orders')
  const journal = startJournal(cluster, { folder: '/with-journal' })
  journal.nextPoint()
  const behind = stopAndCopy(cluster, 'n3', join(root, 'behind'))
  for (const value of ['a', 'b']) {
    cluster.until('a record is stored', () => client.produce('orders', value).error === undefined)
    journal.nextPoint()
  }
  journal.stop()
  const copy = (path: string): void => {
    const isFile =
      ['catalog', ...journal.objects].includes(basename(path)) || /(data|manifests)\/./.test(path)
    if (isFile) fs.writeFileSync(join(root, path), readFileSync(journal.disk, path)!)
    else {
      fs.mkdirSync(join(root, path))
      for (const name of journal.disk.listSync(path)) copy(`${path}/${name}`)
    }
  }
  copy(journal.folder)
  const newest = join(root, objectPath(journal, journal.objects.at(-1)!))
  fs.truncateSync(newest, 10)
  const { exitCode, out, err } = await backup(
    'create',
    join(root, journal.folder),
    '--data',
    behind,
  )
  expect(exitCode).toBe(0)
  expect(out).toMatch(/orders +0 +0 .*restore point 20/)
  expect(err).toContain(`warning: the journal cannot be read completely: ${newest} is truncated`)
  expect(err).toMatch(/uses what is readable of restore point 20\S+Z, and may lack later records/)
})
