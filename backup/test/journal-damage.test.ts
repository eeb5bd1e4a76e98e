// Damaged, missing and foreign journal objects are named, and never lead to a restore of another moment.

import { runTask } from '@quorate/node/scheduling/task'
import { replaceFileSync } from '@quorate/node/storage/folder/checked-text'
import { makeEntry } from '@quorate/node/storage/log/entry-format'
import { EntryType } from '@quorate/node/storage/log/log-entry'
import { emptyChunks } from '@quorate/protocol'
import { beforeAll, expect, onTestFinished, test } from 'vitest'
import { TestCluster } from '../../node/test/node/cluster.ts'
import { JournalWriter } from '../src/continuous/journal-writer.ts'
import { readWhole } from '../src/files/catalog.ts'
import { encodeHeader, readHeader, readHeaderBytes } from '../src/journal/header.ts'
import { lastPointName, objectPath, timeOfName } from '../src/journal/names.ts'
import { choosePoint, readPoint } from '../src/journal/points.ts'
import { verifyPoint } from '../src/replay/verify.ts'
import { fill } from './online-rig.ts'
import { formatAll, restorePlan, scratchOf } from './restore-rig.ts'
import { startJournal, type TestJournal, verifiedPoint } from './take-journal.ts'

let cluster: TestCluster
let journal: TestJournal
/** The last three points, each of which has a new record. */
let [first, middle, last] = ['', '', '']

beforeAll(() => {
  cluster = TestCluster.ready('journal-damage', 1)
  const client = cluster.client('n1')
  client.create('orders')
  journal = startJournal(cluster)
  journal.nextPoint()
  for (let point = 0; point < 3; point += 1) {
    fill(client, 'orders', 1, 10)
    journal.nextPoint()
  }
  journal.stop()
  ;[first, middle, last] = journal.objects.slice(-3) as [string, string, string]
})

const bytesOf = (name: string): Uint8Array => readWhole(journal, objectPath(journal, name))

/** Replaces or removes an object until the test ends. */
function change(name: string, bytes: Uint8Array | undefined): void {
  const [path, original] = [objectPath(journal, name), bytesOf(name)]
  onTestFinished(() => replaceFileSync(journal.disk, path, original))
  if (bytes === undefined) journal.disk.removeSync(path)
  else replaceFileSync(journal.disk, path, bytes)
}

const problems = () => verifyPoint(journal, lastPointName(journal)!, scratchOf(cluster)).problems
const timeOf = (name: string): string => new Date(timeOfName(name)).toISOString()

function withHeader(name: string, fields: object): Uint8Array {
  const { sha256: _, ...header } = readHeader(journal, name)
  const bodyBytes = header.sections.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0)
  const body = bytesOf(name).subarray(0, bodyBytes)
  return Buffer.concat([body, encodeHeader({ ...header, ...fields })])
}

test('a change of any byte of an object is found, and the error names the last point that is left', () => {
  const original = bytesOf(middle)
  for (let at = 0; at < original.byteLength; at += 1) {
    change(middle, original.with(at, original[at]! ^ 0x10))
    const message = expect.stringContaining(`the last restore point before it is ${timeOf(first)}`)
    expect(problems(), `byte ${at}`).toEqual([{ file: objectPath(journal, middle), message }])
  }
  verifiedPoint(cluster, journal, timeOfName(first))
})

test.each([
  ['is missing', () => undefined],
  ['is truncated', () => bytesOf(middle).subarray(0, -1)],
  ['is truncated', () => new Uint8Array(0)],
  ['it belongs to', () => bytesOf(first)],
  ['it follows a later object', () => withHeader(middle, { previous: last })],
  ['from a backup that is missing', () => withHeader(middle, { previous: undefined })],
])('the error for an object says that it %s', (problem, bytes) => {
  change(middle, bytes())
  expect(problems()).toMatchObject([{ message: expect.stringContaining(problem) }])
})

test('a damaged newest object is an error, and no earlier point is chosen instead', () => {
  change(last, bytesOf(last).subarray(0, 100))
  expect(() => choosePoint(journal)).toThrow(
    `the last restore point before it is ${timeOf(middle)}`,
  )
})

test('a missing object at the chosen time is an error, and no earlier point is chosen instead', () => {
  change(middle, undefined)
  expect(() => choosePoint(journal, { atMs: timeOfName(middle) })).toThrow(
    `${middle} is missing; the last restore point before it is ${timeOf(first)}`,
  )
  expect(choosePoint(journal, { atMs: timeOfName(first) }).journal?.name).toBe(first)
})

test('the header that a reader of the chain fetches does not grow with the idle partitions', () => {
  const cut = readHeader(journal, middle).cut!
  const idle = Array.from({ length: 10_000 }, (_, partition) => ({
    shard: { topicId: 999, partition },
    end: { ...cut.logs[0]!.end, index: partition },
  }))
  change(middle, withHeader(middle, { cut: { ...cut, logs: [...cut.logs, ...idle] } }))
  expect(readHeaderBytes(journal, middle).byteLength).toBeLessThan(1000)
  expect(readPoint(journal, middle).logs).toHaveLength(cut.logs.length + idle.length)
})

test('an object of a newer feature level is refused as such', () => {
  change(last, withHeader(last, { cut: { ...readHeader(journal, last).cut, level: 99 } }))
  expect(() => choosePoint(journal)).toThrow(
    expect.objectContaining({ code: 'QUORATE_FORMAT_VERSION' }),
  )
})

test('a node refuses a point that differs from the one in the cluster plan', () => {
  const { plan } = restorePlan(cluster, journal, 1)
  change(last, withHeader(last, { cut: { ...readHeader(journal, last).cut, timeMs: 5 } }))
  expect(() => formatAll(cluster, journal, plan)).toThrow('differs from the one for which')
})

test('intact entries of another history do not continue a log', () => {
  const point = readPoint(journal, last)
  const [metadata, orders] = [point.logs[0]!, point.logs[1]!]
  const other = { ...orders, end: { ...orders.end, chain: { high: 1, low: 2 } } }
  const end = { ...point, previous: last, timeMs: timeOfName(last), logs: [metadata, other] }
  const writer = new JournalWriter(
    { ...journal, clusterId: point.clusterId, runId: '00000000' },
    end,
  )
  const { term, appendTimeMs } = other.end
  const log = writer.log(other.shard)
  log.append([
    makeEntry(other.end, { term, type: EntryType.termStart, appendTimeMs, payload: emptyChunks }),
  ])
  let name = ''
  const scope = { host: { monotonicMs: () => 0, after() {} }, failed: expect.unreachable }
  runTask(
    scope as never,
    writer.store({ ...point, logs: [metadata, { ...other, end: log.last }] }),
    (stored) => {
      name = stored.name
    },
  )
  cluster.until('the object is stored', () => name !== '')
  onTestFinished(() => journal.disk.removeSync(objectPath(journal, name)))
  expect(problems()).toMatchObject([
    { file: objectPath(journal, name), message: expect.stringContaining('(chain at index') },
  ])
})
