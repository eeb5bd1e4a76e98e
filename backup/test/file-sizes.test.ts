// The sizes of data files, and how a writer treats files that span segments.
import { expect, test } from 'vitest'
import { readEntries } from '../src/files/data-file.ts'
import { filesOfRun, largeFileBytes } from '../src/files/file-sizes.ts'
import { dataPath } from '../src/files/layout.ts'
import type { BackupShard } from '../src/files/manifest.ts'
import type { BackupWriter } from '../src/files/writer.ts'
import { filesIn, newDisk, on, range, SourceLog, writerOf } from './source-logs.ts'

const shard = { topicId: 1, partition: 0 }
const endsOf = ({ files }: BackupShard): number[] => files.map(({ last }) => last.index)

/** Stores a log in files of `entries` entries each, although a segment ends with every second entry. */
function storeLarge(writer: BackupWriter, source: SourceLog, entries: number): BackupShard {
  const log = writer.shard(shard)
  log.largeFileBytes = entries * source.entries[0]!.sizeBytes
  log.append(
    source.entries,
    range(1, source.entries.length / 2).map((each) => 2 * each),
  )
  return log.finish()
}

test('files are large only for a busy log in a large run, and fit into one upload', () => {
  expect(largeFileBytes(50e9, 50e9)).toBeUndefined()
  expect(largeFileBytes(3e12, 100e6)).toBeUndefined()
  expect(largeFileBytes(3e12, 30e9)).toBe(2e9)
  expect(largeFileBytes(3e12, 1e9)).toBe(250e6)
  expect(largeFileBytes(1e15, 1e15)).toBe(4e9)
})

test('a day of 100 partitions at 45 MB/s leaves room for the journal within 20,000 uploads', () => {
  expect(filesOfRun(45e6 * 86_400, 100)).toBe(2100)
})

test('a lost large file is recreated by a run with small files, and an intact one is not stored twice', () => {
  const to = on(newDisk())
  const source = new SourceLog(shard).add(40)
  const first = storeLarge(writerOf(to), source, 20)
  expect(endsOf(first)).toEqual([20, 40])
  const writer = writerOf(to)
  to.disk.removeSync(dataPath(to, first.files[0]!.sha256))
  writer.shard(shard).append(source.entries, range(1, 40))
  expect(writer.shard(shard).finish()).toEqual(first)
  expect(filesIn(to, 'data')).toHaveLength(2)
})

test('entries that are in several files count once as stored', () => {
  const writer = writerOf(on(newDisk()))
  const source = new SourceLog(shard).add(40)
  const bytes = storeLarge(writer, source, 20).files[0]!.sizeBytes
  const log = writer.shard(shard)
  log.endAt(30)
  log.finish()
  expect([0, 10, 40].map((index) => Math.round((4 * log.storedBytesAfter(index)) / bytes))).toEqual(
    [8, 6, 0],
  )
})

test('a large file stays open while hundreds of other logs are written', () => {
  const writer = writerOf(on(newDisk()))
  const { entries } = new SourceLog(shard).add(2)
  const log = writer.shard(shard)
  log.largeFileBytes = 1e6
  log.append(entries.slice(0, 1))
  for (const partition of range(1, 100)) writer.shard({ topicId: 1, partition }).append(entries)
  log.append(entries.slice(1))
  expect(endsOf(log.finish())).toEqual([2])
})

test('a file reaches the disk in steps of 4 MiB, and not in one burst when it ends', () => {
  const writer = writerOf(on(newDisk()))
  const syncedAtMib: number[] = []
  const open = writer.disk.openSync.bind(writer.disk)
  writer.disk.openSync = (path, mode) => {
    const file = open(path, mode)
    const sync = file.syncSync.bind(file)
    file.syncSync = () => {
      syncedAtMib.push(Math.floor(file.sizeSync() / 1024 ** 2))
      sync()
    }
    return file
  }
  const log = writer.shard(shard)
  log.largeFileBytes = 1e9
  for (const entry of new SourceLog(shard).add(20, 512 * 1024).entries) log.append([entry])
  log.finish()
  expect(syncedAtMib).toEqual([4, 8, 10])
})

test('ending a log inside a large file writes while it reads, and so keeps little in memory', () => {
  const writer = writerOf(on(newDisk()))
  const log = writer.shard(shard)
  log.largeFileBytes = 1e9
  log.append(new SourceLog(shard).add(16, 256 * 1024).entries)
  const { sha256 } = log.finish().files[0]!
  const before = writer.writtenBytes
  const writtenAtReads: number[] = []
  const open = writer.disk.openSync.bind(writer.disk)
  writer.disk.openSync = (path, mode) => {
    const file = open(path, mode)
    const read = file.readSync.bind(file)
    if (path.endsWith(sha256)) {
      file.readSync = (into, position) => {
        writtenAtReads.push(writer.writtenBytes - before)
        return read(into, position)
      }
    }
    return file
  }
  log.endAt(15)
  expect(writtenAtReads.at(-1)).toBeGreaterThan(2 * 1024 * 1024)
  expect([...readEntries(writer, log.finish())].map(({ index }) => index)).toEqual(range(1, 15))
})

test('the check of a stored large file yields within it', () => {
  const to = on(newDisk())
  storeLarge(writerOf(to), new SourceLog(shard).add(16, 256 * 1024), 100)
  expect([...writerOf(to).checkRecentFiles()].length).toBeGreaterThan(3)
})
