// The backup directory on a simulated disk: what a run writes, reuses, refuses and prunes.

import { latestLevel } from '@quorate/node/limits/level'
import {
  decodeCheckedText,
  encodeCheckedText,
  readFileSync,
  replaceFileSync,
  writeNewFileSync,
} from '@quorate/node/storage/folder/checked-text'
import { metadataShard } from '@quorate/node/storage/log/log-entry'
import { chunksOf, joinChunks } from '@quorate/protocol'
import { describe, expect, test } from 'vitest'
import { readCatalog } from '../src/files/catalog.ts'
import { readEntries, readState } from '../src/files/data-file.ts'
import { dataPath, manifestPath } from '../src/files/layout.ts'
import { encodeManifest, filesOf } from '../src/files/manifest.ts'
import { backupIds, openBackup } from '../src/files/reader.ts'
import { JournalPruning } from '../src/journal/pruning.ts'
import { partitionsOf, replayMetadata, replayPartition } from '../src/replay/replay.ts'
import { verifyBackup } from '../src/replay/verify.ts'
import {
  damagedFiles,
  failureOf,
  filesIn,
  folder,
  indexesIn,
  newDisk,
  on,
  plan,
  range,
  SourceCluster,
  SourceLog,
  writerOf,
} from './source-logs.ts'

const shard = { topicId: 1, partition: 0 }

describe('writing and reading', () => {
  test('a backup replays to the state of its source, from index 0 and from a later log start', () => {
    const to = on(newDisk())
    const source = new SourceCluster().add(12)
    source.first.startAt(5, source.rule)
    source.metadataLog.start = source.metadataLog.markAt(1)
    source.metadataLog.state = [source.metadata.machine.snapshot()]
    source.metadata.raiseTo(2)
    const { manifest } = source.backUp(to)
    const backup = openBackup(to)
    expect(backup.manifest).toEqual(manifest)
    expect([indexesIn(backup, 0), indexesIn(backup, 1)]).toEqual([range(6, 12), range(1, 12)])
    const metadata = replayMetadata(backup)
    expect(metadata.snapshot()).toEqual(source.metadata.machine.snapshot())
    const machines = partitionsOf(backup, metadata).map((each) => replayPartition(backup, each))
    expect(machines.map(({ nextOffset }) => nextOffset)).toEqual([12, 12])
  })

  test('states and entries that cross the blocks of a read come back byte for byte', () => {
    const writer = writerOf(on(newDisk()), { fileBytesMax: 8 * 1024 * 1024 })
    const source = new SourceLog(shard).add(2).add(2, 900_000).add(9, 40_000)
    // With this size, the trailer lies partly in each of two blocks.
    const state = new Uint8Array(1024 * 1024 - 50).fill(7)
    const log = writer.shard(shard)
    log.begin(source.markAt(1))
    log.writeState(state.subarray(0, 10))
    log.writeState(state.subarray(10))
    log.endState()
    log.append(source.entries.slice(1))
    const stored = log.finish()
    expect(Buffer.compare(joinChunks(chunksOf(...readState(writer, stored))), state)).toBe(0)
    const differences = [...readEntries(writer, stored)].map(({ index, payload }) =>
      Buffer.compare(joinChunks(payload), joinChunks(source.entries[index - 1]!.payload)),
    )
    expect(differences).toEqual(new Array(12).fill(0))
  })

  test('files end at segment boundaries and at the size limit', () => {
    const log = writerOf(on(newDisk())).shard(shard)
    log.append(new SourceLog(shard).add(12).entries, [2, 99])
    expect(log.finish().files.map(({ last }) => last.index)).toEqual([2, 7, 12])
  })

  test('entries that are damaged or of another log are refused, and none of them is written', () => {
    const log = writerOf(on(newDisk())).shard(shard)
    const [first, second] = new SourceLog(shard).add(2).entries
    const foreign = new SourceLog(shard).add(2, 7).entries[1]!
    const bytes = joinChunks(second!.payload).slice().fill(1, -5)
    for (const bad of [foreign, { ...second!, payload: chunksOf(bytes) }]) {
      expect(failureOf(() => log.append([first!, bad]))).toMatch(/^QUORATE_STORAGE_DAMAGED/)
      expect(log.last.index).toBe(0)
    }
  })

  test('a log can end at any earlier index, and continue with other entries', () => {
    const source = new SourceLog(shard).add(12)
    for (const index of range(0, 12)) {
      const writer = writerOf(on(newDisk()))
      const log = writer.shard(shard)
      log.append(source.entries)
      log.endAt(index)
      expect(log.finish().end).toEqual(source.markAt(index))
      const other = new SourceLog(shard).add(index).add(2, 9)
      log.append(other.entries.slice(index))
      const chains = [...readEntries(writer, log.finish())].map(({ chain }) => chain)
      expect(chains).toEqual(other.entries.map(({ chain }) => chain))
    }
  })

  test('hundreds of logs can be in progress with a bounded number of open files', () => {
    const disk = newDisk()
    const writer = writerOf(on(disk))
    const logs = range(0, 199).map((partition) => writer.shard({ topicId: 1, partition }))
    for (const entry of new SourceLog(shard).add(2).entries) {
      for (const log of logs) log.append([entry])
      expect(disk.open.size).toBeLessThanOrEqual(64)
    }
    expect(logs.map((log) => [...readEntries(writer, log.finish())].length)).toEqual(
      logs.map(() => 2),
    )
    expect(disk.open.size).toBe(0)
  })

  test('the manifest holds no secret, even if it is given the whole cluster plan', () => {
    const to = on(newDisk())
    const writer = writerOf(to)
    const whole = { ...plan, secret: 'hidden', authority: { certificates: [], key: 'hidden' } }
    const { manifest } = writer.publish({ ...new SourceCluster().contents(writer), plan: whole })
    const text = new TextDecoder().decode(readFileSync(to.disk, manifestPath(to, manifest.id)))
    expect(text).toContain(plan.clusterId)
    expect(text).not.toContain('hidden')
  })

  test('the latest backup is the last one written, even if the clock went back', () => {
    const to = on(newDisk())
    const source = new SourceCluster()
    source.backUp(to)
    source.backUp(to, { timeMs: 0 })
    expect(backupIds(to)).toEqual(['000001-20260131T120000Z', '000002-19700101T000000Z'])
    expect(openBackup(to).manifest.timeMs).toBe(0)
    expect(failureOf(() => openBackup(to, '../catalog'))).toMatch(
      /^QUORATE_BACKUP_NOT_FOUND.*no backup "..\/catalog"; its latest is 000002/,
    )
  })

  test('the bytes of format 1 do not change', () => {
    const log = writerOf(on(newDisk())).shard(metadataShard)
    log.append(new SourceLog(shard).add(2).entries)
    const contents = {
      level: 1,
      timeMs: 5,
      kind: 'consistent',
      plan,
      shards: [log.finish()],
    } as const
    const bytes = encodeManifest({
      ...contents,
      id: '000001-19700101T000000Z',
      clusterId: plan.clusterId,
    })
    expect(
      JSON.stringify({ ...(decodeCheckedText(bytes) as object), plan: 0 }),
    ).toMatchInlineSnapshot(
      `"{"magic":"quorate-backup","formatVersion":1,"id":"000001-19700101T000000Z","clusterId":"00112233445566aa","level":1,"timeMs":5,"kind":"consistent","plan":0,"shards":[{"topicId":0,"partition":0,"start":[0,0,"0000000000000000",0,0],"files":[["11dfaae27fe71f8f9c7412e4b2dc0dd48f464f51476760e8fd20991348010996",580,2,1,"6039421dc8b6fe9b",2,1000000]],"end":[2,1,"6039421dc8b6fe9b",2,1000000]}]}"`,
    )
  })
})

describe('reuse', () => {
  test('a second backup reads only what is new', () => {
    const to = on(newDisk())
    const source = new SourceCluster().add(7)
    source.backUp(to)
    source.first.add(3)
    expect(indexesIn(source.backUp(to))).toEqual(range(1, 10))
    expect(source.read).toEqual([[8, 9, 10], []])
  })

  test('after retention, the files that follow the new log start are reused', () => {
    const to = on(newDisk())
    const source = new SourceCluster(1).add(12)
    source.first.segmentEnds.push(3)
    source.backUp(to)
    source.first.startAt(3, source.rule)
    expect(indexesIn(source.backUp(to, { keep: 1 }))).toEqual(range(4, 12))
    expect(source.read).toEqual([[]])
    expect(damagedFiles(to)).toEqual([])
  })

  test('files with the same indexes but another chain are not reused', () => {
    const to = on(newDisk())
    new SourceCluster(1).add(12).backUp(to, { kind: 'salvaged' })
    const source = new SourceCluster(1).add(7)
    source.first.add(6, 9)
    const { manifest } = source.backUp(to)
    expect(source.read).toEqual([range(6, 13)])
    expect(manifest.shards[1]!.end).toEqual(source.first.markAt(13))
    expect(damagedFiles(to)).toEqual([])
  })

  test('a stored state or file is offered only at the chain hash that it belongs to', () => {
    const to = on(newDisk())
    const source = new SourceCluster(1).add(12)
    source.first.startAt(5, source.rule)
    source.backUp(to)
    const log = writerOf(to).shard(source.first.shard)
    expect(log.begin(new SourceLog(shard).add(5, 9).markAt(5))).toBe(false)
    expect(log.storedMarks()).toEqual([])
    expect(log.begin(source.first.start)).toBe(true)
    expect(log.storedMarks().map(({ index }) => index)).toEqual([12, 10])
  })

  test('the files of an interrupted run are reused, including its state', () => {
    const disk = newDisk()
    const source = new SourceCluster(1).add(14)
    source.first.startAt(2, source.rule)
    source.first.copyTo(writerOf(on(disk)).shard(source.first.shard))
    disk.crash('kill')
    source.first.state = []
    expect(indexesIn(source.backUp(on(disk)))).toEqual(range(3, 14))
    expect(source.read).toEqual([[13, 14]])
    expect([damagedFiles(on(disk)), filesIn(on(disk), 'tmp')]).toEqual([[], []])
  })

  test.each(['delete', 'truncate', 'flip'] as const)(
    'after a %s, only that file is read again, which repairs the earlier backup',
    (kind) => {
      const disk = newDisk()
      const source = new SourceCluster(1).add(7)
      source.backUp(on(disk))
      const { manifest } = source.add(6).backUp(on(disk))
      disk.damage.apply({ kind, path: dataPath(on(disk), manifest.shards[1]!.files[1]!.sha256) })
      source.backUp(on(disk))
      expect(source.read).toEqual([[6, 7]])
      expect(damagedFiles(on(disk))).toEqual([])
    },
  )
})

describe('what is refused', () => {
  test("another cluster's directory, also without its catalog or before its first backup", () => {
    const other = { clusterId: 'ffffffffffffffff' }
    const refusal =
      /^QUORATE_BACKUP_FOREIGN.*of cluster 00112233445566aa, but this is cluster f{16}/
    const disk = newDisk()
    writerOf(on(disk)).close()
    expect(failureOf(() => writerOf(on(disk), other))).toMatch(refusal)
    new SourceCluster().add(3).backUp(on(disk))
    disk.damage.apply({ kind: 'delete', path: `${folder}/catalog` })
    const changes = disk.crashPoints.count
    expect(failureOf(() => writerOf(on(disk), other))).toMatch(refusal)
    expect(disk.crashPoints.count).toBe(changes)
  })

  test.each(['notes.txt', 'data', 'catalog', 'tmp'])('a directory that holds %s', (name) => {
    const to = on(newDisk())
    to.disk.makeFolderSync(folder)
    if (name === 'data' || name === 'tmp') to.disk.makeFolderSync(`${folder}/${name}`)
    else writeNewFileSync(to.disk, `${folder}/${name}`, Uint8Array.of(1))
    expect(failureOf(() => writerOf(to))).toMatch(`has no backups; it holds "${name}"`)
    expect(to.disk.listSync(folder)).toEqual([name])
  })

  test.each([
    [{ formatVersion: 2 }, 'backup format 2'],
    [{ level: latestLevel + 1 }, `feature level ${latestLevel + 1}`],
  ])('a backup of a newer version, for reading and writing: %o', (change, words) => {
    const to = on(newDisk())
    const path = manifestPath(to, new SourceCluster().backUp(to).manifest.id)
    const fields = decodeCheckedText(readFileSync(to.disk, path)!) as object
    replaceFileSync(to.disk, path, encodeCheckedText({ ...fields, ...change }))
    for (const run of [openBackup, writerOf, damagedFiles]) {
      expect(failureOf(() => run(to))).toMatch(
        new RegExp(`^QUORATE_FORMAT_VERSION.*${path} has ${words}`),
      )
    }
  })

  test('a run that has lost its lock neither publishes nor prunes', () => {
    for (const step of ['publish', 'prune']) {
      const to = on(newDisk())
      const source = new SourceCluster().add(3)
      source.backUp(to)
      source.backUp(to)
      let isHeld = true
      const writer = writerOf(to, { lock: { isHeld: () => isHeld } })
      const contents = source.contents(writer)
      isHeld = false
      const run = () =>
        step === 'publish' ? writer.publish(contents) : writer.prune(1, new JournalPruning(to))
      expect(failureOf(run)).toMatch(/^QUORATE_BACKUP_IN_USE/)
      expect(backupIds(to)).toHaveLength(2)
    }
  })
})

describe('the mark of a journal', () => {
  const versionOf = ({ disk }: ReturnType<typeof on>, path = `${folder}/catalog`): unknown =>
    (decodeCheckedText(readFileSync(disk, path)!) as { formatVersion: number }).formatVersion

  test('only the catalog gets format version 2, and later runs keep it', () => {
    const to = on(newDisk())
    const source = new SourceCluster().add(2)
    const { id } = source.backUp(to).manifest
    expect(versionOf(to)).toBe(1)
    writerOf(to, { hasJournal: true }).close()
    expect(readCatalog(to)).toEqual({ clusterId: plan.clusterId, backups: [id], hasJournal: true })
    const { manifest } = source.backUp(to, { keep: 1 })
    expect([versionOf(to), versionOf(to, manifestPath(to, manifest.id))]).toEqual([2, 1])
  })

  test('a run that began before the mark was set keeps it', () => {
    const to = on(newDisk())
    const earlier = writerOf(to)
    writerOf(to, { hasJournal: true }).close()
    earlier.publish(new SourceCluster().contents(earlier))
    expect(versionOf(to)).toBe(2)
  })

  test.each(['flip', 'delete'] as const)('it is set again after a %s of the catalog', (kind) => {
    const disk = newDisk()
    const to = on(disk)
    new SourceCluster().backUp(to)
    to.disk.makeFolderSync(`${folder}/journal`)
    to.disk.makeFolderSync(`${folder}/journal/20260131T12`)
    disk.damage.apply({ kind, path: `${folder}/catalog` })
    writerOf(to).close()
    expect(versionOf(to)).toBe(2)
  })

  test('a catalog of a later version is refused', () => {
    const to = on(newDisk())
    const catalog = { magic: 'quorate-backup-catalog', formatVersion: 3 }
    new SourceCluster().backUp(to)
    replaceFileSync(to.disk, `${folder}/catalog`, encodeCheckedText(catalog))
    expect(failureOf(() => writerOf(to))).toMatch(/^QUORATE_FORMAT_VERSION.*format 3.*up to 2/)
  })
})

describe('pruning', () => {
  test('keeps the newest backups and exactly their files', () => {
    const to = on(newDisk())
    const source = new SourceCluster()
    const backups = range(1, 4).map((round) => {
      source.add(4).first.startAt(round * 4 - 2, source.rule)
      return source.backUp(to, { keep: 2 }).manifest
    })
    const kept = backups.slice(2)
    expect(backupIds(to)).toEqual(kept.map(({ id }) => id))
    const needed = kept.flatMap(({ shards }) => shards.flatMap(filesOf))
    expect(new Set(filesIn(to, 'data'))).toEqual(
      new Set(needed.map(({ sha256 }) => dataPath(to, sha256))),
    )
    expect(damagedFiles(to)).toEqual([])
  })

  test('salvaged backups never displace the newest consistent one', () => {
    const to = on(newDisk())
    const source = new SourceCluster()
    for (const kind of ['consistent', 'consistent', 'salvaged', 'salvaged'] as const) {
      source.add(1).backUp(to, { kind, keep: 1 })
    }
    expect(backupIds(to).map((id) => Number.parseInt(id, 10))).toEqual([2, 4])
  })

  test('nothing is removed while a manifest is damaged', () => {
    const disk = newDisk()
    const source = new SourceCluster().add(4)
    const path = manifestPath(on(disk), source.backUp(on(disk)).manifest.id)
    source.backUp(on(disk))
    source.first.startAt(4, source.rule)
    source.backUp(on(disk))
    disk.damage.apply({ kind: 'flip', path })
    const before = [filesIn(on(disk), 'data'), filesIn(on(disk), 'manifests')]
    const pruned = writerOf(on(disk)).prune(1, new JournalPruning(on(disk)))
    expect(pruned).toMatchObject({ removedBackups: [], removedFiles: 0, blockedBy: [{ path }] })
    expect([filesIn(on(disk), 'data'), filesIn(on(disk), 'manifests')]).toEqual(before)
  })

  test('a backup that is pruned while it is verified is not reported as damaged', () => {
    const to = on(newDisk())
    const source = new SourceCluster().add(4)
    const { id } = source.backUp(to).manifest
    source.first.startAt(4, source.rule)
    const verify = () => verifyBackup(to, id, () => void source.backUp(to, { keep: 1 }))
    expect(failureOf(verify)).toMatch(/^QUORATE_BACKUP_NOT_FOUND.*another process removed/)
  })
})

describe('logs that have the right hashes but cannot be restored', () => {
  test('a manifest that lacks a partition is named', () => {
    const to = on(newDisk())
    const writer = writerOf(to)
    const contents = new SourceCluster().add(2).contents(writer)
    const { id } = writer.publish({ ...contents, shards: contents.shards.slice(0, 2) }).manifest
    expect(verifyBackup(to, id).problems).toEqual([
      { file: manifestPath(to, id), message: expect.stringContaining('partition 1 of orders') },
    ])
  })

  test('an entry that the state machine refuses is named', () => {
    const to = on(newDisk())
    const source = new SourceCluster(1).add(2)
    source.first.builder.records({}, 77)
    const { id, shards } = source.backUp(to).manifest
    expect(verifyBackup(to, id).problems).toMatchObject([
      {
        file: dataPath(to, shards[1]!.files[0]!.sha256),
        message: expect.stringContaining('base offset 77 should be 2'),
      },
    ])
  })

  test('a state that belongs to another index is named', () => {
    const to = on(newDisk())
    const source = new SourceCluster(1).add(4)
    source.first.startAt(2, source.rule)
    source.first.start = source.first.markAt(4)
    const { shards } = source.backUp(to).manifest
    expect(damagedFiles(to)).toEqual([dataPath(to, shards[1]!.state!.sha256)])
  })
})
