// Makes backups from the disks of stopped nodes in simulated clusters, with and without damage and earlier backups.
import { createHash } from 'node:crypto'
import { reportLines } from '@quorate/cli/backup/report-text'
import { dataFolder } from '@quorate/laboratory/simulator/cluster/simulated-node'
import type { Disk } from '@quorate/node/storage/disk/disk'
import { readFileSync } from '@quorate/node/storage/folder/checked-text'
import { describe, expect, test } from 'vitest'
import { TestCluster } from '../../../node/test/node/cluster.ts'
import { GroupRig, offsetsOf } from '../../../node/test/node/raw-member.ts'
import type { Backup, BackupFolder } from '../../src/files/reader.ts'
import { backupIds, openBackup } from '../../src/files/reader.ts'
import { BackupWriter } from '../../src/files/writer.ts'
import { buildReport } from '../../src/replay/build-report.ts'
import { reportIn, type SalvageReport } from '../../src/replay/report.ts'
import { verifyBackup } from '../../src/replay/verify.ts'
import { type SalvageResult, salvageNode } from '../../src/salvage/salvage.ts'
import { filesIn } from '../data-files.ts'
import { recordsOf, restore } from '../restore-rig.ts'
import { failureOf } from '../source-logs.ts'
import { backupDisk, takeBackup } from '../take-backup.ts'

const kib = 1024
const lock = { isHeld: () => true }

const newFolder = (cluster: TestCluster): BackupFolder => ({
  disk: backupDisk(cluster),
  folder: '/backup',
})

/** Stops a node if it runs, salvages it, and verifies the backup. */
function salvage(
  cluster: TestCluster,
  name: string,
  into: BackupFolder,
  partial = false,
): SalvageResult {
  cluster.crash(name)
  const data = { disk: cluster.node(name).disk.process(), folder: dataFolder }
  const result = salvageNode({ disk: into.disk, folder: into.folder, data, lock, partial })
  expect(verifyBackup(into, result.backup.manifest.id).problems).toEqual([])
  expect(result.backup.manifest.kind).toBe('salvaged')
  expect(reportIn(result.backup.manifest)).toEqual(result.report)
  return result
}

function send(cluster: TestCluster, name: string, count: number, sizeBytes = 10): void {
  const client = cluster.client(name)
  for (let at = 0; at < count; at += 1)
    expect(client.produce('orders', `${at}`.padEnd(sizeBytes, '.')).error).toBeUndefined()
}

function hashesOf(disk: Disk): string[] {
  const hashOf = (path: string) =>
    createHash('sha1').update(readFileSync(disk, path)!).digest('hex')
  return filesIn(disk).map((path) => `${path} ${hashOf(path)}`)
}

test('a node that took part in every commit has lost nothing, and its files stay as they were', () => {
  const cluster = TestCluster.ready('salvage-sequential', 3)
  cluster.client('n1').create('orders', { segmentBytes: 16 * kib })
  send(cluster, 'n1', 10, 4 * kib)
  cluster.crash('n3')
  cluster.pass(2000)
  send(cluster, 'n1', 3)
  cluster.crash('n2')
  cluster.crash('n1', 'power')
  // A start would repair this copy.
  const { disk } = cluster.node('n1')
  disk.damage.apply({ kind: 'flip', path: `${dataFolder}/manifest.B` })
  const before = hashesOf(disk.process())
  const { backup, report } = salvage(cluster, 'n1', newFolder(cluster))
  expect(hashesOf(disk.process())).toEqual(before)
  const { appendTimeMs } = backup.manifest.shards[1]!.end
  expect(report.partitions).toMatchObject([
    { topic: 'orders', lastOffset: 12, lastTimeMs: appendTimeMs, state: 'whole', node: 'n1' },
  ])
  expect(reportLines(report).join('\n')).toContain('Not read: n2, n3.')
})

test('the logs of two histories are not merged, and the report asks for a separate directory', () => {
  const cluster = TestCluster.ready('salvage-histories', 3)
  cluster.client('n1').create('orders')
  send(cluster, 'n1', 1)
  cluster.pass(500)
  for (const name of cluster.names) cluster.crash(name)
  for (const name of ['n2', 'n3']) cluster.form(name)
  cluster.until('the pair is ready', () => cluster.isReady('n2') && cluster.isReady('n3'))
  cluster.client('n2').create('orders')
  send(cluster, 'n2', 3)
  cluster.pass(500)
  const textOf = ({ report }: SalvageResult): string => reportLines(report).join('\n')

  // The two sides have not met yet, so only their ages show the difference.
  const folder = newFolder(cluster)
  const first = salvage(cluster, 'n1', folder)
  expect(textOf(first)).toContain('formatted again or started from a copy needs a separate')
  const second = salvage(cluster, 'n2', folder)
  expect(second.backup.manifest.shards).toEqual(first.backup.manifest.shards)
  expect(second.report.nodes).toEqual(['n1'])
  expect([first.nothingCopied, second.nothingCopied]).toEqual([undefined, 'other-history'])
  expect(textOf(second)).toMatch(/! The records of n2 are NOT in this backup.* separate backup/)
  expect(textOf(second)).not.toContain('with this backup directory')

  cluster.start('n1')
  cluster.pass(2000)
  const other = { ...newFolder(cluster), folder: '/other' }
  expect(textOf(salvage(cluster, 'n3', other))).toMatch(/for n3 and for n1,.*\nNot read: n2\. /)
  expect(salvage(cluster, 'n2', other).report.partitions).toMatchObject([{ lastOffset: 2 }])
  expect(textOf(salvage(cluster, 'n1', other))).toContain('records of n1 are NOT in this backup')
})

test('a node that is behind the latest backup in every log is said to add nothing', () => {
  const cluster = TestCluster.ready('salvage-behind', 3)
  cluster.client('n1').create('orders')
  cluster.pass(500)
  cluster.crash('n3')
  cluster.pass(2000)
  cluster.client('n1').create('later')
  send(cluster, 'n1', 1)
  expect(salvage(cluster, 'n3', takeBackup(cluster).backup).nothingCopied).toBe('behind')
})

test('an uncommitted tail is kept, unless another survivor or the latest backup has a later term', () => {
  const cluster = TestCluster.ready('salvage-terms', 3)
  cluster.client('n1').create('orders')
  const { leader } = cluster.client('n1').call('route', 'orders').partitions[0]
  const [other, third] = cluster.names.filter((name) => name !== leader) as [string, string]
  const client = cluster.client(leader)
  send(cluster, leader, 2)
  for (const name of [other, third]) cluster.crash(name)
  for (let at = 0; at < 5; at += 1) {
    client.askProduce('orders', 'never committed')
    cluster.pass(20)
  }
  const lastOf = (names: readonly string[], into = newFolder(cluster)) => {
    const results = names.map((name) => salvage(cluster, name, into))
    const { lastOffset, node, backupId } = results.at(-1)!.report.partitions[0]!
    return `${lastOffset} from ${node ?? backupId}`
  }
  expect(lastOf([leader])).toBe(`6 from ${leader}`)
  for (const name of [other, third]) cluster.start(name)
  cluster.pass(3000)
  send(cluster, other, 1)
  const { backup } = takeBackup(cluster)
  expect(lastOf([leader], backup)).toBe(`2 from ${backup.manifest.id}`)
  expect(lastOf([leader, other])).toBe(`2 from ${other}`)
  expect(lastOf([other, leader])).toBe(`2 from ${other}`)
})

test('survivors that each have some partitions are merged, and the error names the nodes to try', () => {
  const cluster = TestCluster.ready('salvage-merge', 5)
  const client = cluster.client('n1')
  client.create('orders', { partitions: 5 })
  for (const partition of '01234') client.produce('orders', 'a', { 'q-partition': partition })
  cluster.pass(500)
  const into = newFolder(cluster)
  const refusal = failureOf(() => salvage(cluster, 'n1', into))
  expect(backupIds(into)).toEqual([])
  const { report } = salvage(cluster, 'n1', into, true)
  const missing = report.partitions.filter(({ state }) => state === 'missing')
  const named = missing.map(
    (each) => `partition ${each.partition} of orders (on ${each.replicas.join(', ')})`,
  )
  expect(refusal).toMatch(/^QUORATE_BACKUP_INCOMPLETE: /)
  expect(refusal).toContain(
    `n1 has no replica of 2 partitions, and no earlier backup has one: ${named.join(', ')}`,
  )
  // What a run found missing is still missing in the next.
  expect(failureOf(() => salvage(cluster, 'n1', into))).toBe(refusal)
  salvage(cluster, missing[0]!.replicas[0]!, into, true)
  const merged = salvage(cluster, missing[1]!.replicas[0]!, into).report
  expect(merged.partitions).toMatchObject(Array(5).fill({ lastOffset: 0, state: 'whole' }))
})

describe('no order of the survivors hides a loss', () => {
  /** Salvages the nodes in turn, and returns the last report. */
  const merge = (cluster: TestCluster, names: readonly string[], into = newFolder(cluster)) =>
    names.map((name) => salvage(cluster, name, into, true)).at(-1)!.report
  const endsOf = ({ partitions }: SalvageReport) =>
    partitions.map((each) => `${each.topic}/${each.partition} ${each.state} ${each.lastOffset}`)
  const textOf = (report: SalvageReport) => reportLines(report).join('\n')
  const segmentsOf = (cluster: TestCluster, name: string) =>
    filesIn(cluster.node(name).disk.process()).filter((path) => /groups\/[1-9].*\/seg-/.test(path))

  test('if an intact replica ends before a damaged one', () => {
    const cluster = TestCluster.ready('salvage-order-damage', 3)
    cluster.client('n1').create('orders', { segmentBytes: 16 * kib })
    send(cluster, 'n1', 10, 4 * kib)
    cluster.crash('n2')
    cluster.pass(2000)
    send(cluster, 'n1', 10, 4 * kib)
    cluster.pass(5000)
    cluster.stop('n1')
    const path = segmentsOf(cluster, 'n1')[1]!
    cluster.node('n1').disk.damage.apply({ kind: 'flip', path, at: 10 * kib })
    expect(endsOf(merge(cluster, ['n2', 'n1']))).toEqual(['orders/0 whole 19'])

    const into = newFolder(cluster)
    const report = merge(cluster, ['n1', 'n2'], into)
    expect(endsOf(report)).toEqual(['orders/0 partial 9'])
    expect(textOf(report)).toContain('! orders/0 is incomplete: on n1, entry')
    expect(textOf(report)).toContain('once more on n1')
    expect(failureOf(() => salvage(cluster, 'n2', into))).toContain(path)
    const repeated = salvage(cluster, 'n1', into).report
    expect(endsOf(repeated)).toEqual(['orders/0 whole 19'])
    expect(textOf(repeated)).not.toContain('once more')
  })

  test('if one has logged the deletion of a topic without a quorum', () => {
    const cluster = TestCluster.ready('salvage-order-deletion', 3)
    const leader = cluster.client('n1').call('status', undefined).metadataLeader
    const others = cluster.names.filter((name) => name !== leader)
    const client = cluster.client(leader)
    client.create('orders', { partitions: 3, replicas: 1 })
    const { partitions } = client.call('route', 'orders')
    const own = partitions.findIndex((each: { leader: string }) => each.leader === leader)
    const produce = () => client.produce('orders', 'a', { 'q-partition': `${own}` })
    produce()
    const { backup } = takeBackup(cluster)
    produce()
    for (const name of others) cluster.crash(name)
    client.askJson('delete', 'orders')
    cluster.pass(100)
    expect(endsOf(merge(cluster, [leader], backup))).toEqual([])
    for (const name of others) cluster.start(name)
    cluster.pass(3000)
    // The online backup has the first record, and only the old leader has the second.
    const report = merge(cluster, others, backup)
    expect(endsOf(report)[own]).toBe(`orders/${own} partial 0`)
    expect(textOf(report)).toContain(`once more on ${leader}`)
    expect(endsOf(merge(cluster, [leader], backup))[own]).toBe(`orders/${own} whole 1`)
  })

  test('if one never heard of a topic that it was to store', () => {
    const cluster = TestCluster.ready('salvage-order-unheard', 3)
    const leader = cluster.client('n1').call('status', undefined).metadataLeader
    const slow = cluster.names.find((name) => name !== leader)!
    cluster.node(slow).disk.stall(60_000)
    cluster.client(leader).askJson('create', 'orders', { partitions: 3, replicas: 2 })
    cluster.pass(200)
    cluster.crash(slow, 'power')
    const ends = endsOf(merge(cluster, [slow, leader]))
    expect(ends.join()).toContain('missing')
    expect(endsOf(merge(cluster, [leader, slow]))).toEqual(ends)
  })

  test('if retention has deleted more evidence of transactions on one of them', () => {
    const cluster = TestCluster.ready('salvage-order-retention', 3)
    const client = cluster.client('n1')
    client.create('orders', { segmentBytes: 16 * kib, retentionBytes: 64 * kib })
    send(cluster, 'n1', 15, 4 * kib)
    for (let at = 0; at < 6; at += 1) client.askProduce('orders', '.'.repeat(4 * kib))
    const hasFirst = (name: string) => /seg-0*1$/.test(segmentsOf(cluster, name)[0]!)
    cluster.until('one node has deleted a segment', () => !cluster.names.every(hasFirst))
    const names = [true, false].map((has) => cluster.names.find((name) => hasFirst(name) === has)!)
    for (const order of [names, names.toReversed()]) {
      const into = newFolder(cluster)
      merge(cluster, order, into)
      expect(openBackup(into).manifest.shards[1]!.start.index).toBe(0)
    }
  })
})

describe('a damaged survivor', () => {
  /** Returns a stopped node whose log starts after a checkpoint, and a backup that lacks its last 6 records. */
  function stopped(): { cluster: TestCluster; earlier: Backup; files: (kind: RegExp) => string[] } {
    const cluster = TestCluster.ready('salvage-damage', 1)
    cluster.client('n1').create('orders', { segmentBytes: 16 * kib, retentionBytes: 64 * kib })
    send(cluster, 'n1', 24, 4 * kib)
    cluster.pass(5000)
    const earlier = takeBackup(cluster).backup
    send(cluster, 'n1', 6, 4 * kib)
    cluster.pass(5000)
    cluster.stop('n1')
    const all = filesIn(cluster.node('n1').disk.process())
    return { cluster, earlier, files: (kind) => all.filter((path) => kind.test(path)) }
  }
  const [segments, checkpoints] = [/groups\/[1-9].*\/seg-/, /groups\/[1-9].*\/checkpoint-/]

  test('is an error that names the file, and with --partial gives a prefix that can be restored', () => {
    const { cluster, earlier, files } = stopped()
    const path = files(segments)[1]!
    cluster.node('n1').disk.damage.apply({ kind: 'flip', path, at: 10 * kib })
    const into = newFolder(cluster)
    expect(failureOf(() => salvage(cluster, 'n1', into))).toMatch(
      new RegExp(
        `^QUORATE_BACKUP_INCOMPLETE: .*partition 0 of orders: on n1, entry .* \\(${path}\\)`,
      ),
    )
    const { backup, report } = salvage(cluster, 'n1', into, true)
    const first = backup.manifest.shards[1]!.start.endOffset
    // The first segment has four records, and the damage is in the second record of the next.
    expect(report.partitions).toMatchObject([{ state: 'partial', lastOffset: first + 4 }])
    const bridged = salvage(cluster, 'n1', earlier).report
    expect(bridged.partitions).toMatchObject([{ state: 'whole', lastOffset: 29 }])

    restore(cluster, into, 1)
    const offsets = recordsOf(cluster, 'orders').map(({ offset }) => offset - first)
    expect(offsets).toEqual([0, 1, 2, 3, 4])
    expect(cluster.defects).toEqual([])
  })

  test('that has lost the state at its log start continues the latest backup', () => {
    const { cluster, earlier, files } = stopped()
    cluster.node('n1').disk.damage.apply({ kind: 'delete', path: files(checkpoints)[0]! })
    const alone = salvage(cluster, 'n1', newFolder(cluster), true).report
    expect(alone.partitions).toMatchObject([{ state: 'missing', lastOffset: -1 }])
    const { report } = salvage(cluster, 'n1', earlier)
    expect(report.partitions).toMatchObject([{ state: 'whole', lastOffset: 29 }])
  })

  test('that has lost its WAL may lack its last entries, and needs the metadata from a backup', () => {
    const { cluster, earlier, files } = stopped()
    for (const path of files(/wal-\d+$|groups\/0-0.*\/seg-/))
      cluster.node('n1').disk.damage.apply({ kind: 'delete', path })
    expect(failureOf(() => salvage(cluster, 'n1', newFolder(cluster), true))).toContain(
      'the metadata is required',
    )
    expect(failureOf(() => salvage(cluster, 'n1', earlier))).toContain('a part of the WAL is lost')
    const { report } = salvage(cluster, 'n1', earlier, true)
    expect(report.metadata).toMatchObject({ state: 'partial', backupId: earlier.manifest.id })
    expect(report.partitions[0]!.lastOffset).toBeGreaterThan(23)
  })

  test('that has lost every term and vote still gives its segments', () => {
    const { cluster, earlier, files } = stopped()
    for (const path of files(/hard\.[AB]$/))
      cluster
        .node('n1')
        .disk.damage.apply({ kind: 'zero', path, from: 5 * kib, byteLength: 2 * kib })
    const [partition] = salvage(cluster, 'n1', earlier, true).report.partitions
    expect(partition).toMatchObject({
      state: 'partial',
      reason: expect.stringContaining('term and vote'),
    })
    expect(partition!.lastOffset).toBeGreaterThan(23)
  })
})

test('a move of dead letters is reported if either side is lost, and does not spoil later backups', () => {
  const rig = new GroupRig()
  const { cluster } = rig
  const member = rig.member()
  const disk = backupDisk(cluster)
  const backups = ['a', 'b'].map((key) => {
    rig.send(key)
    member.settle(member.take(), { kind: 'terminal', error: 'no' })
    cluster.pass(2000)
    return takeBackup(cluster, { disk }).backup
  })
  const [before, after] = backups as [Backup, Backup]
  /** Returns the later backup, with one log of the earlier one. */
  const withOld = (topic: string) => {
    const shards = after.manifest.shards.map((each, at) =>
      each.topic === topic ? before.manifest.shards[at]! : each,
    )
    const source = { ...after, manifest: { ...after.manifest, shards } }
    return { ...source.manifest, report: buildReport(source, () => ({ state: 'whole' })) }
  }
  expect(withOld('jobs').report).toMatchObject({
    transactions: [{ kind: 'dead-letter-move', problem: 'repeated', lacking: [{ topic: 'jobs' }] }],
    deadLetters: [{ group: 'g', topic: 'jobs', lost: 0, repeated: 1 }],
  })
  const torn = withOld('$dlq.g')
  expect(torn.report).toMatchObject({
    transactions: [{ kind: 'dead-letter-move', problem: 'torn', lacking: [{ topic: '$dlq.g' }] }],
    deadLetters: [{ group: 'g', topic: 'jobs', lost: 1, repeated: 0 }],
  })

  const writer = new BackupWriter({ ...after, clusterId: torn.clusterId, lock })
  writer.publish({ ...torn, kind: 'salvaged' })
  writer.close()
  restore(cluster, after, 1)
  const { backup } = takeBackup(cluster)
  expect(verifyBackup(backup, backup.manifest.id).problems).toEqual([])
  expect(salvage(cluster, 'n1', backup).report.transactions).toEqual([])
})

test('a group skips the records that retention deleted before the end of a partial log', () => {
  const rig = new GroupRig({}, { topic: { segmentBytes: 16 * kib, retentionBytes: 64 * kib } })
  const { cluster } = rig
  const member = rig.member()
  member.take()
  for (let at = 0; at < 24; at += 1) rig.send([null], { value: new Uint8Array(4 * kib) })
  member.drain()
  cluster.pass(5000)
  cluster.stop('n1')
  const { disk } = cluster.node('n1')
  const [, path] = filesIn(disk.process()).filter((each) => /groups\/[1-9].*\/seg-/.test(each))
  disk.damage.apply({ kind: 'delete', path: path! })
  const { backup } = salvage(cluster, 'n1', newFolder(cluster), true)
  const { start, end } = backup.manifest.shards[1]!
  expect([start.endOffset, end.endOffset]).toEqual([8, 12])
  restore(cluster, backup, 1)
  expect(offsetsOf(rig.member().drain())).toEqual([8, 9, 10, 11])
  expect(cluster.defects).toEqual([])
})
