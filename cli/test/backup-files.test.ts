// `backup ls`, `backup verify` and the lock of a backup directory, on the real file system.
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import * as fs from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { dataPath, manifestPath } from '@quorate/backup/files/layout'
import { lockBackupFolder } from '@quorate/backup/files/lock.io'
import { createNodeDisk } from '@quorate/node/storage/disk/disk.io'
import { QuorateError } from '@quorate/protocol'
import { afterAll, describe, expect, test, vi } from 'vitest'
import { SourceCluster } from '../../backup/test/source-logs.ts'
import { progressBar } from '../src/backup/progress.ts'
import { describeFailure } from '../src/failure.ts'
import { backup } from './backup-command.ts'

const root = fs.mkdtempSync(join(tmpdir(), 'quorate-backup-files-'))
afterAll(() => fs.rmSync(root, { recursive: true, force: true }))

function twoBackups(name: string) {
  const to = { disk: createNodeDisk(), folder: join(root, name) }
  const source = new SourceCluster().add(2)
  return { to, first: source.backUp(to).manifest, second: source.add(2).backUp(to).manifest }
}

describe('ls and verify', () => {
  test('list and verify intact backups, which only their owner can read', async () => {
    const { to, first, second } = twoBackups('intact')
    const listed = await backup('ls', to.folder)
    expect(listed.out.split('\n')).toEqual([
      expect.stringMatching(/^ID +TIME +KIND +TOPICS +PARTITIONS +SIZE$/),
      expect.stringMatching(
        /^000001-20260131T120000Z +2026-01-31T12:00:00.000Z +consistent +1 +2 /,
      ),
      expect.stringMatching(/^000002-/),
      '',
    ])
    expect(await backup('verify', to.folder)).toEqual({
      out: expect.stringMatching(
        `^${second.id} is intact: consistent, 2 partitions, [\\d.]+KiB\n$`,
      ),
      err: '',
      exitCode: 0,
    })
    const all = JSON.parse((await backup('verify', to.folder, '--all', '-o', 'json')).out)
    expect(all).toMatchObject({ ok: true, backups: [{ id: first.id }, { id: second.id }] })
    for (const name of ['', ...fs.readdirSync(to.folder, { recursive: true, encoding: 'utf8' })]) {
      const stats = fs.statSync(join(to.folder, name))
      expect(stats.mode & 0o777, name).toBe(stats.isDirectory() ? 0o700 : 0o600)
    }
  })

  test('verify names each bad file and exits with 1, while an earlier backup stays intact', async () => {
    const { to, first, second } = twoBackups('damaged')
    const [gone, short] = [1, 2].map((at) => dataPath(to, second.shards[at]!.files[1]!.sha256))
    fs.rmSync(gone!)
    fs.truncateSync(short!, 10)
    const { out, err, exitCode } = await backup('verify', to.folder)
    expect(out).toContain(`${gone} is missing; it holds partition 0 of orders`)
    expect(out).toContain(`${short} is truncated: it has 10 of`)
    expect([err, exitCode]).toEqual([
      expect.stringMatching(/^QUORATE_BACKUP_DAMAGED.* 1 other file\n/),
      1,
    ])
    expect((await backup('verify', to.folder, '--backup-id', first.id)).exitCode).toBe(0)
  })

  test('ls shows the other backups beside an unreadable one, and exits with 1', async () => {
    const { to, first } = twoBackups('unreadable')
    fs.writeFileSync(manifestPath(to, first.id), '')
    const { out, err, exitCode } = await backup('ls', to.folder, '-o', 'json')
    expect(JSON.parse(out)).toMatchObject([{ kind: 'unreadable' }, { kind: 'consistent' }])
    expect([err, exitCode]).toEqual([expect.stringContaining(manifestPath(to, first.id)), 1])
  })

  test('a path just above or inside a backup directory is answered with that directory', async () => {
    fs.mkdirSync(join(root, 'near'))
    const { to, first } = twoBackups('near/prod')
    fs.writeFileSync(join(root, 'near', 'notes.txt'), '')
    const paths = [join(root, 'near'), join(to.folder, first.id), manifestPath(to, first.id)]
    for (const path of paths)
      expect((await backup('verify', path)).err).toContain(`; did you mean ${to.folder}?\n`)
    expect((await backup('ls', join(root, 'near', 'other'))).err).toContain('does not exist\n')
  })

  test('ls does not advise to run ls when it finds no backup', () => {
    const error = new QuorateError('QUORATE_BACKUP_NOT_FOUND', '/backups contains no backup')
    const { text } = describeFailure(error, { command: 'quorate backup ls', verbose: false })
    expect(text).toContain(
      'next: give the directory or bucket URL that you gave to quorate backup create',
    )
  })

  test('create does not advise --backup-id, which it does not have', () => {
    const error = new QuorateError('QUORATE_BACKUP_DAMAGED', '/backups/catalog is missing')
    const { text } = describeFailure(error, { command: 'quorate backup create', verbose: false })
    expect(text).toMatch(/next: copy the named file back .* a new, empty one\n/)
  })

  test('--all and --backup-id exclude each other', async () => {
    expect(await backup('verify', root, '--all', '--backup-id', '1')).toMatchObject({ exitCode: 2 })
  })

  test('the progress bar is drawn only on a terminal, within one line', () => {
    for (const isTTY of [true, false]) {
      const written: string[] = []
      const bar = progressBar({ isTTY, columns: 35, write: (text) => written.push(text) })
      bar.show('copying', 1024, 4096)
      bar.clear()
      const drawn = ['\r\x1b[Kcopying [#####---------------] 25%', '\r\x1b[K']
      expect(written).toEqual(isTTY ? drawn : [])
    }
  })

  test('a log gets a line of progress after 10 seconds, and then every 30 seconds', () => {
    const written: string[] = []
    const bar = progressBar({ isTTY: false, columns: 0, write: (text) => written.push(text) })
    const now = vi.spyOn(performance, 'now')
    for (let second = 0; second <= 50; second += 1) {
      now.mockReturnValue(second * 1000)
      bar.show('copying', second * 1024, 100 * 1024)
    }
    now.mockRestore()
    expect(written).toEqual(['copying: 10% 10KiB of 100KiB\n', 'copying: 40% 40KiB of 100KiB\n'])
  })
})

describe('the lock', () => {
  const inUse = { code: 'QUORATE_BACKUP_IN_USE' }

  test('admits at most one of several runs at once, however long the path is', async () => {
    const folder = join(root, 'long'.repeat(40), 'new')
    const tries = await Promise.allSettled([1, 2, 3].map(() => lockBackupFolder(folder)))
    const locks = tries.flatMap((each) => (each.status === 'fulfilled' ? [each.value] : []))
    expect(locks.length).toBeLessThanOrEqual(1)
    const lock = locks[0] ?? (await lockBackupFolder(folder))
    await expect(lockBackupFolder(folder)).rejects.toMatchObject(inUse)
    expect(lock.isHeld()).toBe(true)
    lock.release()
    expect(fs.readdirSync(folder)).toEqual([])
  })

  test('ends when its process is killed', async () => {
    const folder = join(root, 'killed')
    fs.mkdirSync(folder)
    const listen = `require('net').createServer().listen('lock-0123456789abcdef', () => console.log())`
    const holder = spawn(process.execPath, ['-e', listen], { cwd: folder })
    try {
      await once(holder.stdout, 'data')
      await expect(lockBackupFolder(folder)).rejects.toMatchObject(inUse)
    } finally {
      holder.kill('SIGKILL')
    }
    await once(holder, 'exit')
    const lock = await lockBackupFolder(folder)
    expect(fs.readdirSync(folder)).toEqual([lock.name])
    lock.release()
  })

  test('is lost when a run on another machine removes its file', async () => {
    const lock = await lockBackupFolder(join(root, 'shared'))
    fs.rmSync(join(root, 'shared', lock.name))
    expect(lock.isHeld()).toBe(false)
    lock.release()
  })

  test('is refused for a file', async () => {
    fs.writeFileSync(join(root, 'file'), '')
    await expect(lockBackupFolder(join(root, 'file'))).rejects.toThrow(/file is not a directory/)
  })
})
