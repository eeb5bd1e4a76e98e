// A bucket as the disk of a backup directory, on the simulated object store.
import { Simulation } from '@quorate/actors/testing'
import {
  type BucketFaults,
  BucketUserKilled,
  SimulatedBucket,
} from '@quorate/laboratory/simulator/devices/simulated-bucket'
import { type DiskError, type Done, quorateErrorOf } from '@quorate/node/storage/disk/disk'
import { writeNewFileSync } from '@quorate/node/storage/folder/checked-text'
import { describe, expect, test } from 'vitest'
import { parseBucketUrl } from '../src/bucket/bucket-url.ts'
import { readWhole } from '../src/files/catalog.ts'
import type { BackupFolder } from '../src/files/layout.ts'
import { backupIds, openBackup } from '../src/files/reader.ts'
import { verifyBackup } from '../src/replay/verify.ts'
import { damagedFiles, failureOf, indexesIn, range, SourceCluster } from './source-logs.ts'

const mib = 1024 * 1024

function newBucket(seed = 'bucket', faults: BucketFaults = {}) {
  const simulation = new Simulation(seed)
  const { random } = simulation
  const bucket = new SimulatedBucket({ name: 'acme', scheduler: simulation, random })
  bucket.faults = faults
  const store = (key: string, bytes: Uint8Array): void =>
    void bucket.objects.set(key, { bytes, storedAtMs: bucket.nowMs })
  /** Runs an asynchronous method of the disk, and lets simulated time pass until it has ended. */
  const finish = (start: (done: Done) => void): unknown => {
    let ended: { readonly error: DiskError | undefined } | undefined
    start((error) => {
      ended = { error }
    })
    expect(ended).toBeUndefined()
    expect(simulation.runUntilTrue(() => ended !== undefined, Infinity)).toBe(true)
    return quorateErrorOf(ended?.error)
  }
  return { simulation, bucket, store, finish }
}

function pattern(sizeBytes: number): Uint8Array {
  const words = new Uint32Array(Math.ceil(sizeBytes / 4))
  for (let at = 0; at < words.length; at += 1) words[at] = at
  return new Uint8Array(words.buffer, 0, sizeBytes)
}

function put({ disk, folder }: BackupFolder, name: string, bytes: Uint8Array): void {
  writeNewFileSync(disk, `${folder}/tmp/new`, bytes)
  disk.renameSync(`${folder}/tmp/new`, `${folder}/${name}`)
}

describe('backups in a bucket', () => {
  const faults = { failShare: 0.1, lostReplyShare: 0.1, stallShare: 0.1, shufflesListings: true }

  test.each(range(1, 5))('are whole and incremental although requests fail (seed %i)', (seed) => {
    const { bucket } = newBucket(`faults-${seed}`, faults)
    const source = new SourceCluster().add(30)
    source.backUp(bucket.process('prod'))
    const to = bucket.process('prod')
    source.add(2).backUp(to)
    expect(source.read[0]).toEqual([31, 32])
    expect(to.store.spool.size).toBe(0)
    const from = bucket.process('prod')
    expect(indexesIn(openBackup(from))).toEqual(range(1, 32))
    expect(damagedFiles(from)).toEqual([])
    expect(bucket.counters.faults).toBeGreaterThan(10)
    expect([...bucket.objects.keys()].filter((key) => key.includes('tmp'))).toEqual([])
  })

  test('stay intact if the writer is killed at any request', () => {
    let kills = 0
    for (let isKilled = true; isKilled; kills += 1) {
      const { bucket } = newBucket(`kill-${kills}`)
      const source = new SourceCluster().add(8)
      source.backUp(bucket.process('prod'))
      const to = bucket.process('prod')
      to.store.killAtRequest(kills + 1)
      try {
        source.add(8).backUp(to)
      } catch (error) {
        expect(error).toBeInstanceOf(BucketUserKilled)
      }
      isKilled = to.store.isKilled
      expect(damagedFiles(bucket.process('prod'))).toEqual([])
      expect(indexesIn(source.backUp(bucket.process('prod')))).toEqual(range(1, 16))
    }
    expect(kills).toBeGreaterThan(15)
  })

  test.each(['unreachable', 'refused'] as const)(
    'never seem damaged or absent if the bucket becomes %s at any request',
    (outage) => {
      const { bucket } = newBucket()
      const { id } = new SourceCluster().add(12).backUp(bucket.process('prod')).manifest
      let failures = 0
      for (; ; failures += 1) {
        let left = failures
        bucket.faults = { outage, only: () => left-- <= 0 }
        const from = bucket.process('prod')
        const failure = failureOf(() => {
          expect(openBackup(from).manifest.id).toBe(id)
          expect(verifyBackup(from, id).problems).toEqual([])
        })
        if (failure === 'no error') break
        expect(failure).toMatch(/^QUORATE_BUCKET_FAILED: .*cannot (read|list) s3:\/\/acme\/prod\//)
      }
      expect(failures).toBeGreaterThan(8)
    },
  )

  test('are verified with concurrent requests, one for each small file', () => {
    const { bucket } = newBucket()
    const { id } = new SourceCluster(20).add(40).backUp(bucket.process('prod')).manifest
    const from = bucket.process('prod')
    expect(verifyBackup(from, id).problems).toEqual([])
    expect(bucket.objects.size).toBeGreaterThan(100)
    expect(from.store.requests).toBeLessThanOrEqual(bucket.objects.size)
    expect(from.store.blockedMs).toBeLessThan((from.store.requests * 30) / 5)
  })

  test('are named in a hint if the prefix is too short or too long', () => {
    const { bucket } = newBucket()
    new SourceCluster().add(1).backUp(bucket.process('site/prod'))
    const hint = (prefix: string): string => failureOf(() => openBackup(bucket.process(prefix)))
    expect(hint('site')).toMatch(/site contains no backup; did you mean s3:\/\/acme\/site\/prod\?$/)
    expect(hint('site/prod/data')).toMatch(/did you mean s3:\/\/acme\/site\/prod\?$/)
    expect(hint('site/pro')).toMatch(/s3:\/\/acme\/site\/pro does not exist$/)
    expect(hint('')).toMatch(/s3:\/\/acme contains no backup$/)
    // A policy often allows only one prefix.
    bucket.faults = { outage: 'refused', only: ({ key }) => !key.startsWith('site/new') }
    expect(hint('site/new')).toMatch(/^QUORATE_BACKUP_NOT_FOUND/)
  })
})

describe('requests', () => {
  test('a transient failure is retried for a minute and reported, and a refusal is not retried', () => {
    const { bucket } = newBucket('retry', { outage: 'unreachable' })
    const obstacles = new Set<string>()
    const from = bucket.process('prod', { waiting: (obstacle) => obstacles.add(obstacle) })
    expect(failureOf(() => backupIds(from))).toMatch(/catalog in \d+ attempts: the connection was/)
    expect(from.store.blockedMs).toBeGreaterThanOrEqual(60_000)
    expect(from.store.blockedMs).toBeLessThan(66_000)
    expect([...obstacles]).toEqual(['s3://acme: the connection was refused'])
    bucket.faults = { outage: 'refused' }
    const refused = bucket.process('prod')
    expect(failureOf(() => backupIds(refused))).toMatch(/catalog: access is denied$/)
    expect(refused.store.requests).toBe(1)
  })

  test('an upload that fails after a long time is still retried for a minute', () => {
    const { bucket } = newBucket('long', { outage: 'unreachable' })
    const to = bucket.process('prod')
    put(to, 'large', new Uint8Array(1))
    to.store.blockedMs = 300_000
    expect(failureOf(() => to.disk.syncFolderSync(to.folder))).toMatch(/cannot write/)
    expect(to.store.blockedMs).toBeGreaterThanOrEqual(360_000)
  })

  test('a listing is sorted and complete, and has the times of the store', () => {
    const { bucket, store } = newBucket('list', { shufflesListings: true })
    const names = range(1, 1500).map(String).sort()
    for (const name of ['', ...names, 'deeper/1']) store(`prod/${name}`, new Uint8Array(3))
    store('prod-2/1', new Uint8Array(1))
    const storedAtMs = bucket.nowMs
    bucket.clockOffsetMs += 5000
    const { disk, folder } = bucket.process('prod')
    expect(disk.listSync(folder)).toEqual([...names, 'deeper'])
    expect(disk.bucket.listObjects(folder)).toEqual({
      nowMs: storedAtMs + 5000,
      objects: names.map((name) => ({ name, sizeBytes: 3, storedAtMs })),
    })
  })
})

describe('changes', () => {
  test('a process reads its own changes, and those of one key keep their order', () => {
    const { bucket } = newBucket('order', { stallShare: 0.5, stallMsMax: 1000 })
    const to = bucket.process('prod')
    for (const round of range(1, 20)) {
      put(to, 'file', Uint8Array.of(0))
      to.disk.bucket.readAhead([{ path: `${to.folder}/file` }])
      to.disk.removeSync(`${to.folder}/file`)
      if (round % 2 === 0) expect(to.disk.existsSync(`${to.folder}/file`)).toBe(false)
      put(to, 'file', Uint8Array.of(round))
      if (round % 3 === 0) expect(to.disk.listSync(to.folder)).toEqual(['file'])
      expect(readWhole(to, `${to.folder}/file`)).toEqual(Uint8Array.of(round))
      to.disk.bucket.readAhead([{ path: `${to.folder}/file` }])
    }
  })

  test('uploads run concurrently, and a writer waits while too many are pending', () => {
    const { bucket } = newBucket()
    const to = bucket.process('prod')
    for (const name of range(1, 200)) {
      put(to, `data/${name}`, new Uint8Array(1))
      expect(to.store.spool.size).toBeLessThan(32)
      expect(to.store.runningRequests).toBeLessThanOrEqual(8)
    }
    to.disk.syncFolderSync(`${to.folder}/data`)
    expect(bucket.objects.size).toBe(200)
    expect(to.store.blockedMs).toBeLessThan((200 * 30) / 4)
  })

  test('a wait for uploads reports how many bytes have been stored', () => {
    const reports: number[][] = []
    const to = newBucket().bucket.process('prod', { uploading: (...bytes) => reports.push(bytes) })
    for (const name of range(1, 3)) put(to, `data/${name}`, new Uint8Array(10))
    to.disk.syncFolderSync(`${to.folder}/data`)
    expect(reports).toEqual([0, 10, 20].map((doneBytes) => [doneBytes, 30]))
  })

  test('the asynchronous methods never block, and no sync succeeds while an upload is missing', () => {
    const { bucket, simulation, finish } = newBucket('async', { outage: 'unreachable' })
    const { disk, folder, store } = bucket.process('prod')
    const file = disk.openSync(`${folder}/tmp/1`, 'create')
    file.writeSync(Uint8Array.of(7), 0)
    expect(finish((done) => file.sync(done))).toBeUndefined()
    file.close()
    expect(finish((done) => disk.rename(file.path, `${folder}/journal/1`, done))).toBeUndefined()
    for (const minutes of [1, 2]) {
      const error = finish((done) => disk.syncFolder(`${folder}/journal`, done))
      expect(error).toMatchObject({ code: 'QUORATE_BUCKET_FAILED' })
      expect(Math.floor(simulation.nowMs / 60_000)).toBe(minutes)
    }
    bucket.faults = {}
    expect(finish((done) => disk.syncFolder(`${folder}/journal`, done))).toBeUndefined()
    expect(bucket.objects.get('prod/journal/1')?.bytes).toEqual(Uint8Array.of(7))
    expect([store.blockedMs, store.spool.size]).toEqual([0, 0])
  })

  test('a refused deletion fails one sync, and does not prevent later uploads', () => {
    const { bucket } = newBucket('delete', {
      outage: 'refused',
      only: (each) => each.kind === 'delete',
    })
    const to = bucket.process('prod')
    to.disk.removeSync(`${to.folder}/old`)
    expect(failureOf(() => to.disk.syncFolderSync(to.folder))).toMatch(/cannot delete s3:.*\/old: /)
    put(to, 'new', new Uint8Array(1))
    to.disk.syncFolderSync(to.folder)
    expect([...bucket.objects.keys()]).toEqual(['prod/new'])
  })
})

describe('reads', () => {
  test.each([
    ['not announced', undefined],
    ['announced whole', {}],
    ['announced by its tail', { tailBytes: 1000 }],
  ])('any reads of an object that is %s return its bytes', (name, planned) => {
    const { bucket, store, simulation } = newBucket(name, { failShare: 0.1, stallShare: 0.1 })
    const { disk, folder } = bucket.process('prod')
    const draw = (bound: number): number => simulation.random.integer('read', bound)
    for (const sizeBytes of [0, 1, 65_537, 2 * mib, 7 * mib + 3]) {
      const bytes = pattern(sizeBytes)
      store('prod/file', bytes)
      if (planned) disk.bucket.readAhead([{ path: `${folder}/file`, ...planned }])
      const file = disk.openSync(`${folder}/file`, 'read')
      expect(file.sizeSync()).toBe(sizeBytes)
      for (let reads = 0, position = 0; reads < 30; reads += 1) {
        if (draw(3) === 0) position = draw(sizeBytes + 2)
        const into = new Uint8Array(draw(2) === 0 ? draw(100) : draw(3 * mib))
        const read = into.subarray(0, file.readSync(into, position))
        expect(Buffer.compare(read, bytes.subarray(position, position + into.byteLength))).toBe(0)
        position += read.byteLength
      }
      file.close()
    }
  })

  test('the tail of each announced object costs one request, and the requests are concurrent', () => {
    const { bucket, store } = newBucket()
    for (const name of range(1, 1000)) store(`prod/${name}`, pattern(400))
    const from = bucket.process('prod')
    const paths = range(1, 1000).map((name) => `${from.folder}/${name}`)
    from.disk.bucket.readAhead(paths.map((path) => ({ path, tailBytes: 100 })))
    // The reader skips some objects that have been requested, and many that have not.
    for (const path of [...paths.slice(0, 300), ...paths.slice(305, 400), ...paths.slice(900)]) {
      const file = from.disk.openSync(path, 'read')
      expect(file.readSync(new Uint8Array(100), file.sizeSync() - 100)).toBe(100)
      file.close()
      expect(from.store.runningRequests).toBeLessThanOrEqual(33)
    }
    expect(from.store.requests).toBeLessThanOrEqual(400 + 256 + 100)
    expect(from.store.blockedMs).toBeLessThan((500 * 30) / 10)
  })

  test('large objects are downloaded once, at most 32 MiB ahead of the reader', () => {
    const { bucket, store } = newBucket()
    const bytes = new Uint8Array(24 * mib)
    for (const name of range(1, 10)) store(`prod/${name}`, bytes)
    let aheadBytes = 0
    bucket.beforeEffect = (request) => {
      if (request.kind === 'get') aheadBytes += request.range.length
    }
    const from = bucket.process('prod')
    const paths = range(1, 10).map((name) => `${from.folder}/${name}`)
    from.disk.bucket.readAhead(paths.map((path) => ({ path })))
    const block = new Uint8Array(mib)
    for (const path of paths) {
      const file = from.disk.openSync(path, 'read')
      for (let position = 0; position < bytes.byteLength; position += mib) {
        const readBytes = file.readSync(block, position)
        aheadBytes -= readBytes
        expect(aheadBytes + from.store.runningRequests * 2 * mib).toBeLessThanOrEqual(34 * mib)
      }
      file.close()
    }
    expect(aheadBytes).toBe(0)
    expect(from.store.blockedMs).toBeLessThan((from.store.requests * 30) / 3)
  })

  test('an object that is replaced while it is open does not seem damaged', () => {
    const { bucket, store } = newBucket()
    store('prod/catalog', pattern(100_000))
    const from = bucket.process('prod')
    bucket.beforeEffect = () => {
      if (bucket.counters.get === 2) store('prod/catalog', pattern(100_030))
    }
    expect(failureOf(() => backupIds(from))).toMatch(/^QUORATE_BUCKET_FAILED.*was replaced/)
  })
})

describe('the URL', () => {
  test.each([
    ['s3://acme', 's3://acme'],
    ['s3://acme/', 's3://acme'],
    ['S3://acme//Site//prod/', 's3://acme/Site/prod'],
    ['s3://acme/größe 100%25/a@b', 's3://acme/größe 100%25/a@b'],
  ])('%s means %s', (given, folder) => {
    expect(parseBucketUrl(given)).toEqual({ bucket: 'acme', folder })
  })

  test.each([
    ['s3://', 'must have the form s3://BUCKET/PREFIX'],
    ['s3:/acme/prod', 'must have the form'],
    ['s3:///prod', 'must have the form'],
    ['s3://my bucket/prod', 'the name of a bucket'],
    ['s3://localhost:9000/acme', 'AWS_ENDPOINT_URL'],
    ['s3://acme/../other', 'must not contain'],
    ['s3://acme/prod?region=eu-west-1', 'takes no query'],
    ['s3://key:hunter2@acme/prod', 'takes no credentials'],
    ['s3://key:hunter2/x@acme/prod', 'takes no credentials'],
    [`s3://acme/${'x'.repeat(901)}`, 'longer than 900 bytes'],
  ])('mistake %# is refused with its cause', (given, message) => {
    const failure = failureOf(() => parseBucketUrl(given))
    expect(failure).toContain(message)
    expect(failure).not.toContain('hunter2')
  })
})
