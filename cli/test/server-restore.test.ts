// `server format --backup` on real files. The backups come from a simulated cluster.
import { cpSync, existsSync, mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { openBackup } from '@quorate/backup/files/reader'
import { reportIn } from '@quorate/backup/replay/report'
import { tokenVerifier } from '@quorate/node/access/verifiers'
import { createNodeDisk } from '@quorate/node/storage/disk/disk.io'
import { readIdentitySync } from '@quorate/node/storage/folder/identity'
import { verifyStorage } from '@quorate/node/storage/offline/verify'
import { afterAll, beforeAll, expect, onTestFinished, test, vi } from 'vitest'
import { salvageAll } from '../../backup/test/restore-rig.ts'
import { writerOf } from '../../backup/test/source-logs.ts'
import { takeBackup } from '../../backup/test/take-backup.ts'
import { TestCluster } from '../../node/test/node/cluster.ts'
import { runFormat } from '../src/server/server.ts'

const root = mkdtempSync(join(tmpdir(), 'quorate-restore-'))
const backup = join(root, 'my backups')
const nodes = '10.0.0.1:4222,10.0.0.2:4222'
let backupId: string
let oldClusterId: string

// The directory has an online backup, followed by a salvaged one.
beforeAll(() => {
  const cluster = TestCluster.ready('cli', 3)
  const client = cluster.client('n1')
  client.create('orders')
  client.produce('orders', 'one')
  const into = { disk: createNodeDisk(), folder: backup }
  client.call('user-set', undefined, {
    name: 'alice',
    create: true,
    credential: tokenVerifier('t'),
  })
  backupId = takeBackup(cluster, into).backup.manifest.id
  oldClusterId = cluster.plan.clusterId
  client.produce('orders', 'two')
  salvageAll(cluster, into)
})
afterAll(() => rmSync(root, { recursive: true, force: true }))

/** Runs the command, and returns what it has printed. */
async function format(options: Parameters<typeof runFormat>[0]): Promise<string> {
  const write = vi.spyOn(process.stderr, 'write').mockImplementation(() => true)
  onTestFinished(() => write.mockRestore())
  write.mockClear()
  await runFormat(options)
  return write.mock.calls.map(([text]) => text).join('')
}

test('the plan names the backup, the command says what to watch for, and a node needs that backup', async () => {
  const [plan, data] = [join(root, 'new.json'), join(root, 'n2')]
  const printed = await format({ newPlan: plan, nodes, backup, backupId, secure: true })
  for (const line of [
    `the plan restores backup ${backupId}: 1 topic of cluster ${oldClusterId}`,
    '! a cluster of 2 nodes cannot survive the failure of a node',
    '! orders had 3 replicas and gets 2',
    'restored users: alice\n',
    '! the old cluster was not locked, but the new one is',
    `! if the new cluster replaces cluster ${oldClusterId}, disable all the old nodes`,
    '! for a rehearsal or a temporary node, leave the old cluster',
    `--node n1 --backup '${backup}' --data DIR\n`,
  ])
    expect(printed).toContain(line)
  expect(printed).not.toContain('add the first user')

  await expect(format({ plan, node: 'n2', data })).rejects.toThrow('n2 needs --backup')
  await expect(
    format({ plan, node: 'n2', data, backup: join(root, 'none') }),
  ).rejects.toMatchObject({
    cause: { code: 'QUORATE_BACKUP_NOT_FOUND' },
    next: expect.stringContaining(`copy backup ${backupId}`),
  })
  expect([existsSync(data), existsSync(`${data}.tmp`)]).toEqual([false, false])
  await format({ plan, node: 'n2', data, backup })
  expect(verifyStorage(createNodeDisk(), data)).toMatchObject({ clean: true, shards: [{}, {}] })
  const { restore } = JSON.parse(readFileSync(plan, 'utf8'))
  expect(readIdentitySync(createNodeDisk(), data).plan).toMatchObject({ locked: true, restore })
  expect(existsSync(join(data, 'tls.pem'))).toBe(true)
})

test('formatting warns if the plan is old enough to have been used for a rehearsal', async () => {
  const plan = join(root, 'old.json')
  await format({ newPlan: plan, nodes, backup, backupId })
  const formatAs = (node: string) => format({ plan, node, data: join(root, `old-${node}`), backup })
  expect(await formatAs('n1')).not.toContain('warning')
  const now = vi.spyOn(Date, 'now').mockReturnValue(Date.now() + 3 * 86_400_000)
  onTestFinished(() => now.mockRestore())
  expect(await formatAs('n2')).toContain('warning: this plan was written 3d ago')
})

test('a salvaged backup is restored only after a confirmation', async () => {
  const plan = join(root, 'salvaged.json')
  await expect(format({ newPlan: plan, nodes, backup })).rejects.toThrow(/is salvaged.*add --yes/)
  expect(process.stderr.write).toHaveBeenCalledWith(expect.stringContaining('orders'))
  expect(existsSync(plan)).toBe(false)
  const three = `${nodes},10.0.0.3:4222`
  const printed = await format({ newPlan: plan, nodes: three, backup, yes: true })
  expect(printed).toContain('! the backup was salvaged')
  expect(printed).not.toContain('cannot survive')
  await format({ plan, node: 'n1', data: join(root, 'salvaged'), backup })
})

test('the report before the confirmation escapes control characters', async () => {
  const from = { disk: createNodeDisk(), folder: join(root, 'odd') }
  cpSync(backup, from.folder, { recursive: true })
  const { manifest } = openBackup(from)
  const report = reportIn(manifest)!
  // A reason contains the path of a data directory, which its owner has chosen.
  const metadata = { ...report.metadata, state: 'partial', reason: '/data/\x1b[2J' }
  const writer = writerOf(from, { clusterId: oldClusterId })
  writer.publish({ ...manifest, report: { ...report, metadata } })
  writer.close()
  const options = { newPlan: join(root, 'odd.json'), nodes, backup: from.folder }
  await expect(format(options)).rejects.toThrow('is salvaged')
  expect(process.stderr.write).toHaveBeenCalledWith(expect.stringContaining('/data/\\u001b[2J'))
})

test('the suggested commands quote paths, and a plan without a backup is called the wrong one', async () => {
  const [plan, data] = [join(mkdtempSync(join(root, 'my plans')), 'plan.json'), join(root, 'my n1')]
  const printed = await format({ newPlan: plan, nodes: '10.0.0.1:4222', secure: true })
  expect(printed).toContain(`server format --plan '${plan}' --node n1`)
  expect(printed).toContain(`--role admin --plan '${plan}' --out`)
  await expect(format({ plan, node: 'n1', data, backup })).rejects.toThrow(
    'use the plan that was written with --new-plan and --backup',
  )
  expect(await format({ plan, node: 'n1', data })).toContain(`server start --data '${data}'\n`)
})
