// What a running node does when another program deletes its files or changes their owner. These tests use the real
// disk, because only there does a deleted file live on behind its descriptor.
import * as fs from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { ActorSystem, keyedRandom } from '@quorate/actors'
import { QuorateError } from '@quorate/protocol'
import { expect, onTestFinished, test, vi } from 'vitest'
import { createNodeDisk } from '../../../src/storage/disk/disk.io.ts'
import { type Disk, DiskError, ofDisk } from '../../../src/storage/disk/disk.ts'
import { manifestPaths, readManifestSync } from '../../../src/storage/folder/manifest.ts'
import { formatNode } from '../../../src/storage/offline/format.ts'
import { openStorage, type StorageEvent } from '../../../src/storage/storage.ts'
import { makeRecords, metadata, smallOptions, testPlan } from '../../storage/harness.ts'

const host = {
  monotonicMs: () => Math.floor(performance.now()),
  wallMs: () => Date.now(),
  setTimer: (fire: () => void, delayMs: number) => setTimeout(fire, delayMs),
  clearTimer: (handle: unknown) => clearTimeout(handle as NodeJS.Timeout),
  nextTurn: (run: () => void) => void setImmediate(run),
}
/** The size of an entry that is large enough for a few of them to fill a WAL file. */
const largeBytes = smallOptions.walFileBytes! / 16
const until = (check: () => void) => vi.waitFor(check, { interval: 2, timeout: 5000 })

function formatted(): string {
  const root = fs.mkdtempSync(join(tmpdir(), 'quorate-watch-'))
  onTestFinished(() => fs.rmSync(root, { recursive: true, force: true }))
  formatNode(createNodeDisk(), testPlan(), 'n1', `${root}/n1`)
  return `${root}/n1`
}

async function start(data: string, checkEveryMs = 5, disk: Disk = createNodeDisk()) {
  const random = keyedRandom('watch')
  const events: StorageEvent[] = []
  const options = { ...smallOptions, random, diskRetryMs: checkEveryMs, diskReserveBytes: 0 }
  const opened = openStorage(disk, data, options)
  const retried: unknown[] = []
  const failures: Error[] = []
  onTestFinished(() => expect(failures).toEqual([]))
  const nextWalFile = () => readManifestSync(disk, data)!.manifest.nextWalFile
  const spare = nextWalFile()
  const system = new ActorSystem({ name: 'n1', host, random })
  onTestFinished(() => system.stop())
  const storage = opened.start(system, {
    failed: (error) => failures.push(error),
    workFailed: (_work, error) => retried.push(error),
    event: (event) => events.push(event),
  })
  const { log } = storage.shards.get(metadata)!
  const append = (bytes = 100) =>
    new Promise((done) => {
      const entries = makeRecords(log.pointAt(log.lastIndex)!, log.endOffset, [bytes], 1)
      storage.persist(metadata, { hardState: { term: 1, votedFor: 1 }, entries }, done)
    })
  await append()
  // The spare WAL file is ready once both manifests name it.
  await until(() => {
    expect(nextWalFile()).toBeGreaterThan(spare)
    const [first, second] = manifestPaths(data).map((path) => fs.readFileSync(path))
    expect(first).toEqual(second)
  })
  await append()
  const names = () => events.map(({ event }) => event)
  const close = () => new Promise((done) => storage.close(done))
  return { storage, log, append, names, close, failures, retried }
}

function walFiles(data: string): string[] {
  const names = fs.readdirSync(`${data}/wal`).filter((name) => name.startsWith('wal-'))
  return names.map((name) => `${data}/wal/${name}`)
}

async function expectWhole(data: string, entries: number): Promise<void> {
  const again = await start(data)
  expect(again.log.lastIndex).toBe(entries + 2)
  expect(again.storage.damage().filter(({ state }) => state !== 'repaired')).toEqual([])
  await again.close()
}

const mistakes: Record<string, (data: string) => void> = {
  'the WAL file is deleted': (data) => fs.rmSync(walFiles(data)[0]!),
  'the WAL file is replaced by a copy': (data) => {
    fs.copyFileSync(walFiles(data)[0]!, `${data}/copy`)
    fs.renameSync(`${data}/copy`, walFiles(data)[0]!)
  },
  'the hard state is deleted': (data) => {
    for (const name of ['hard.A', 'hard.B']) fs.rmSync(`${data}/${name}`)
  },
}

test.each(Object.keys(mistakes))('no write is lost if %s under load', async (mistake) => {
  const data = formatted()
  const node = await start(data)
  mistakes[mistake]!(data)
  while (!node.names().includes('storage.file-restored') && node.log.lastIndex < 500)
    await node.append()
  await node.append()
  expect(node.names()).toContain('storage.file-restored')
  expect(node.storage.fault).toBeUndefined()
  await node.close()
  await expectWhole(data, node.log.lastIndex)
})

test('a clean stop restores what was deleted since the last check', async () => {
  const data = formatted()
  const node = await start(data, 60_000)
  for (const name of ['hard.A', 'hard.B', 'manifest.A', 'manifest.B']) fs.rmSync(`${data}/${name}`)
  fs.rmSync(walFiles(data)[0]!)
  await node.append()
  await node.close()
  expect(fs.readdirSync(data)).toEqual(expect.arrayContaining(['manifest.A', 'manifest.B']))
  await expectWhole(data, node.log.lastIndex)
})

test('a node refuses records while its directory is gone, and leaves a replacement alone', async () => {
  const data = formatted()
  const node = await start(data)
  fs.renameSync(data, `${data}.moved`)
  fs.mkdirSync(data)
  await until(() => expect(node.storage.fault).toMatchObject({ kind: 'lost', file: data }))
  expect(node.storage.writable()).toBeDefined()
  expect(fs.readdirSync(data)).toEqual([])
  fs.renameSync(`${data}.moved`, data)
  await until(() => expect(node.storage.writable()).toBeUndefined())
  expect([...new Set(node.names())]).toEqual(['storage.unusable', 'storage.usable-again'])
  await node.close()
})

/** Moves the data directory away, and starts more writes than the current WAL file and its spare can hold. */
async function outgrowWithoutFolder(data: string) {
  const node = await start(data, 100)
  fs.renameSync(data, `${data}.moved`)
  const written = Promise.all(Array.from({ length: 48 }, () => node.append(largeBytes)))
  await until(() => {
    expect(node.storage.fault).toMatchObject({ kind: 'lost' })
    expect(node.storage.metrics().walFiles).toBe(2)
  })
  return { ...node, written }
}

/**
 * Creates another directory at the path of the moved data directory, and checks that three retries write nothing into it.
 * Then it moves the data directory back.
 */
async function expectReplacementUntouched(data: string, retried: unknown[]): Promise<void> {
  fs.mkdirSync(`${data}/wal`, { recursive: true })
  const before = retried.length
  await until(() => expect(retried.length).toBeGreaterThan(before + 2))
  expect(fs.readdirSync(data, { recursive: true })).toEqual(['wal'])
  fs.renameSync(data, `${data}.other`)
  fs.renameSync(`${data}.moved`, data)
}

test('a node that needs a new WAL file waits for its directory, and writes nothing into another', async () => {
  const data = formatted()
  const node = await outgrowWithoutFolder(data)
  expect(node.failures).toEqual([])
  await expectReplacementUntouched(data, node.retried)
  await node.written
  await node.close()
  await expectWhole(data, node.log.lastIndex)
})

test('a manifest is written only after the directory is back', async () => {
  const data = formatted()
  const disk = createNodeDisk()
  const node = await start(data, 5, disk)
  // The directory is moved just as the next spare WAL file is about to be added to the manifest.
  const open = disk.open.bind(disk)
  const spy = vi.spyOn(disk, 'open').mockImplementation((path, mode, done) => {
    if (path.endsWith('manifest.A.tmp')) {
      spy.mockRestore()
      fs.renameSync(data, `${data}.moved`)
    }
    open(path, mode, done)
  })
  const written = Promise.all(Array.from({ length: 48 }, () => node.append(largeBytes)))
  await until(() => expect(node.storage.fault).toMatchObject({ kind: 'lost' }))
  await expectReplacementUntouched(data, node.retried)
  await written
  await node.close()
  await expectWhole(data, node.log.lastIndex)
})

test('a node stops cleanly right after its directory has returned', async () => {
  const data = formatted()
  const node = await outgrowWithoutFolder(data)
  // Wait until a retry has just failed, so that none is in progress when the directory returns.
  const before = node.retried.length
  await until(() => expect(node.retried.length).toBeGreaterThan(before))
  fs.renameSync(`${data}.moved`, data)
  await node.close()
  await expectWhole(data, node.log.lastIndex)
})

test.each(['', '/groups'])('no entry moves into a copy that has replaced data%s', async (part) => {
  const data = formatted()
  const disk = createNodeDisk()
  const node = await start(data, 5, disk)
  const opens = vi.spyOn(disk, 'open')
  const moves = () => opens.mock.calls.filter(([opened]) => opened.includes('/seg-')).length
  const path = data + part
  const listed = () => fs.readdirSync(path, { recursive: true })
  fs.renameSync(path, `${path}.moved`)
  fs.cpSync(`${path}.moved`, path, { recursive: true })
  const copied = listed()
  // These entries fill the current WAL file, and fit in its spare.
  for (let count = 0; count < 6; count += 1) await node.append(largeBytes)
  node.log.commit(node.log.lastIndex)
  await until(() => expect(moves()).toBeGreaterThan(1))
  expect(listed()).toEqual(copied)
  fs.renameSync(path, `${path}.other`)
  fs.renameSync(`${path}.moved`, path)
  await until(() => expect(listed()).toContainEqual(expect.stringContaining('seg-')))
  await node.close()
  await expectWhole(data, node.log.lastIndex)
})

test('the WAL goes on if only the directory of the segments is deleted', async () => {
  const data = formatted()
  const node = await start(data)
  fs.rmSync(`${data}/groups`, { recursive: true })
  for (let count = 0; count < 48; count += 1) await node.append(largeBytes)
  expect(node.storage.metrics().walFiles).toBeGreaterThan(2)
  expect(await node.close()).toBeUndefined()
})

test('a node that is told to stop does not wait for its directory, and reports the failure', async () => {
  const node = await outgrowWithoutFolder(formatted())
  expect(node.failures).toEqual([])
  // As after any failure of storage, the node ends through the handler `failed`.
  void node.close()
  await until(() => expect(node.failures).not.toEqual([]))
  expect(node.failures.splice(0)[0]).toMatchObject({ code: 'QUORATE_STORAGE_FAILED' })
})

test('a node reports a directory that it may not use, until the owner is restored', async () => {
  const data = formatted()
  const disk = createNodeDisk()
  const node = await start(data, 5, disk)
  // The denial is injected, because permissions do not bind root, as which the tests may run.
  const denied = (path: string) => new DiskError('EACCES', path, 'permission denied')
  const spies = [
    vi.spyOn(disk.guard!, 'checkAccess').mockImplementation((path, done) => done(denied(path))),
    vi.spyOn(disk, 'open').mockImplementation((path, _mode, done) => {
      done(path.endsWith('check.tmp') ? denied(path) : new DiskError('EMFILE', path, ''), null!)
    }),
  ]
  await until(() => expect(node.storage.fault).toMatchObject({ kind: 'inaccessible' }))
  expect(node.storage.writable()).toBeUndefined()
  for (const spy of spies) spy.mockRestore()
  await until(() => expect(node.storage.fault).toBeUndefined())
  await node.close()
})

test('the message of a failed read says each part once', async () => {
  const path = `${formatted()}/absent`
  const error = await new Promise<DiskError | undefined>((done) =>
    createNodeDisk().open(path, 'read', done),
  )
  const { code, message } = ofDisk(error!)
  expect(new QuorateError(code, message).message).toBe(
    `the disk refused a read or write that the node depends on: ENOENT: no such file or directory, open (${path})`,
  )
})
