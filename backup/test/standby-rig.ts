// The machine of a standby on a simulated disk, and the comparison of a takeover with a plain restore.
import { createHash } from 'node:crypto'
import { restoreSnapshot, snapshotOf } from '@quorate/laboratory/simulator/devices/disk-snapshot'
import { SimulatedDisk } from '@quorate/laboratory/simulator/devices/simulated-disk'
import type { PartitionMachine } from '@quorate/node/partition/machine/machine'
import type { Disk } from '@quorate/node/storage/disk/disk'
import { readFileSync, writeNewFileSync } from '@quorate/node/storage/folder/checked-text'
import { checkpointPath, replicaFolder, segmentPath } from '@quorate/node/storage/folder/layout'
import { type ManifestShard, readManifestSync } from '@quorate/node/storage/folder/manifest'
import type { ClusterPlan } from '@quorate/node/storage/folder/plan'
import { entryOf } from '@quorate/node/storage/log/entry-format'
import { EntryScanner } from '@quorate/node/storage/log/entry-scanner'
import { type LogEntry, shardKey } from '@quorate/node/storage/log/log-entry'
import { indexBlockType } from '@quorate/node/storage/log-files/segment-format'
import { blockBytes } from '@quorate/node/storage/log-files/wal-format'
import { verifyStorage } from '@quorate/node/storage/offline/verify'
import { joinChunks } from '@quorate/protocol'
import { expect } from 'vitest'
import type { TestCluster } from '../../node/test/node/cluster.ts'
import { type BackupFolder, openBackup } from '../src/files/reader.ts'
import { readPoint } from '../src/journal/points.ts'
import { unpackPoint } from '../src/journal/unpack.ts'
import { partitionsOf, replayMetadata, replayPartition } from '../src/replay/replay.ts'
import { type RestoreSource, restoreNode } from '../src/restore/restore-node.ts'
import { prepareStandby, type StandbyOptions } from '../src/standby/standby-pass.ts'
import { scratchOf } from './restore-rig.ts'

export const preparedGroups = '/data.standby/data/groups'

/** A machine at the second site, whose data directory is `/data`. */
export class Site {
  readonly device: SimulatedDisk
  readonly #cluster: TestCluster
  /** The paths that this machine has opened in the backup directory. */
  readonly reads: string[] = []

  constructor(cluster: TestCluster) {
    const { simulation } = cluster
    const { random } = simulation
    this.#cluster = cluster
    this.device = new SimulatedDisk({ name: 'site', scheduler: simulation, random })
  }

  get disk(): Disk {
    return this.device.process()
  }

  pass(from: BackupFolder, options: Partial<StandbyOptions> = {}) {
    const { disk } = this
    return prepareStandby({ disk, folder: '/data', from: this.#watched(from), ...options })
  }

  format(
    from: BackupFolder,
    plan: ClusterPlan,
    node = 'n1',
    more: Partial<RestoreSource> = {},
  ): this {
    restoreNode(this.disk, plan, node, '/data', { ...this.#watched(from), ...more })
    return this
  }

  /** Returns another machine with the prepared files that would survive a power cut. */
  copy(): Site {
    const copy = new Site(this.#cluster)
    const snapshot = snapshotOf(this.device, '/data.standby')
    if (snapshot !== undefined) restoreSnapshot(copy.device, '/data.standby', snapshot)
    return copy
  }

  /** Returns the sorted paths of all files below a directory. */
  files(folder: string): string[] {
    return filesBelow(this.disk, folder)
  }

  #watched({ disk, folder }: BackupFolder): BackupFolder {
    const openSync: Disk['openSync'] = (path, mode) => {
      this.reads.push(path)
      return disk.openSync(path, mode)
    }
    const get = (_: Disk, name: keyof Disk) => {
      const member = name === 'openSync' ? openSync : disk[name]
      return typeof member === 'function' ? member.bind(disk) : member
    }
    return { disk: new Proxy(disk, { get }), folder }
  }
}

function filesBelow(disk: Disk, path: string): string[] {
  if (!disk.existsSync(path)) return []
  let names: string[]
  try {
    names = disk.listSync(path)
  } catch {
    return [path]
  }
  return names.flatMap((name) => filesBelow(disk, `${path}/${name}`))
}

const hashOf = (bytes: Uint8Array): string => createHash('sha256').update(bytes).digest('hex')
const folderOfLog = ({ shard, replicaId }: ManifestShard): string =>
  replicaFolder('/data', shardKey(shard), replicaId)

export function logsOf({ device }: Site): readonly ManifestShard[] {
  return readManifestSync(device.syncedView(), '/data')!.manifest.shards
}

/**
 * Returns the hash of each durable file that the node uses. It leaves out what a node ignores or deletes when it
 * starts: the bytes after the end of a segment, and the directories of unknown replicas.
 */
export function contentsOf(site: Site): Record<string, string> {
  const disk = site.device.syncedView()
  const logs = logsOf(site)
  const sizes = new Map(
    logs.flatMap((log) =>
      log.segments.map((each) => [segmentPath(folderOfLog(log), each.firstIndex), each.sizeBytes]),
    ),
  )
  const paths = [
    ...filesBelow(disk, '/data').filter((path) => !path.startsWith('/data/groups/')),
    ...logs.flatMap((log) => filesBelow(disk, folderOfLog(log))),
  ]
  const hashes = paths.map((path) => hashOf(readFileSync(disk, path)!.subarray(0, sizes.get(path))))
  return Object.fromEntries(paths.map((path, at) => [path, hashes[at]!]))
}

function entriesOf(disk: Disk, log: ManifestShard): LogEntry[] {
  return log.segments.flatMap(({ firstIndex, sizeBytes }) => {
    const scanner = new EntryScanner(blockBytes)
    const bytes = readFileSync(disk, segmentPath(folderOfLog(log), firstIndex))!
    scanner.feed(bytes.subarray(blockBytes, sizeBytes))
    const entries = []
    for (let found = scanner.next(); typeof found === 'object'; found = scanner.next())
      if (found.header.type !== indexBlockType) entries.push(entryOf(found.header, found.payload))
    return entries
  })
}

/**
 * Compares a formatted node with one uninterrupted replay of the plan's point, which uses no prepared files. Each entry
 * and each checkpoint must agree, and the log must start where its entries or the backup say.
 */
function expectReplayed(cluster: TestCluster, site: Site, from: BackupFolder, plan: ClusterPlan) {
  const { backupId, point } = plan.restore!
  const journal = point && readPoint(from, point.name)
  const base = openBackup(from, backupId)
  const backup = unpackPoint({ base, journal }, { scratch: scratchOf(cluster) })
  const partitions = partitionsOf(backup, replayMetadata(backup))
  const disk = site.device.syncedView()
  const textOf = (entry?: LogEntry) =>
    entry && [entry.index, entry.term, entry.chain, hashOf(joinChunks(entry.payload))]
  for (const log of logsOf(site).slice(1)) {
    const partition = partitions.find(({ shard }) => shardKey(shard.shard) === shardKey(log.shard))!
    const entries = entriesOf(disk, log)
    const ends = new Set([log.start.index, ...log.segments.map(({ last }) => last.index)])
    const compareState = (machine: PartitionMachine): void => {
      const { index } = machine.applied
      if (index === 0 || !ends.delete(index)) return
      const state = Buffer.concat([...machine.freeze({ has: () => true }).pieces])
      const file = readFileSync(disk, checkpointPath(folderOfLog(log), index))!
      expect(hashOf(file.subarray(-state.byteLength))).toBe(hashOf(state))
    }
    const machine = replayPartition(backup, partition, {
      begun: compareState,
      entry(entry, _result, applied) {
        if (entry.index > log.start.index) expect(textOf(entries.shift())).toEqual(textOf(entry))
        compareState(applied)
      },
    })
    expect(log.start.index).toBe(Math.max(partition.shard.start.index, machine.logStart.index))
    for (const entry of entries) {
      expect(entry.term).toBe(partition.shard.end.term + 100_000)
      machine.apply(entry)
      compareState(machine)
    }
    expect([...ends].filter((index) => index > 0)).toEqual([])
  }
}

/** Returns the contents of a node that is formatted without prepared files, after checking them. */
export function plainContents(
  cluster: TestCluster,
  from: BackupFolder,
  plan: ClusterPlan,
  node = 'n1',
) {
  const site = new Site(cluster).format(from, plan, node)
  expect(verifyStorage(site.device.syncedView(), '/data').clean).toBe(true)
  expectReplayed(cluster, site, from, plan)
  return contentsOf(site)
}

/** Formats a copy of the standby, and expects the same files as from a plain restore. Returns that copy. */
export function expectSameTakeover(
  cluster: TestCluster,
  standby: Site,
  from: BackupFolder,
  plan: ClusterPlan,
  node = 'n1',
): Site {
  const site = standby.copy().format(from, plan, node)
  expect(contentsOf(site)).toEqual(plainContents(cluster, from, plan, node))
  expect(site.disk.listSync('/')).toEqual(['data'])
  expect(site.disk.listSync('/data/groups')).toHaveLength(logsOf(site).length)
  expect(site.device.open.size).toBe(0)
  return site
}

/** Replaces the cluster with that of `plan`. Its first nodes use copies of the standby, and the others restore plainly. */
export function takeOver(
  cluster: TestCluster,
  standby: Site,
  from: BackupFolder,
  plan: ClusterPlan,
  prepared = plan.nodes.length,
): void {
  const snapshot = snapshotOf(standby.device, '/data.standby')!
  for (const name of cluster.nodes.keys()) cluster.crash(name)
  cluster.refound(plan, (disk, each, id, folder) => {
    if (plan.nodes.findIndex((node) => node.id === id) < prepared) {
      const write = (path: string, content: typeof snapshot): void => {
        disk.makeFolderSync(path)
        for (const [name, node] of content) {
          if (node instanceof Uint8Array) writeNewFileSync(disk, `${path}/${name}`, node)
          else write(`${path}/${name}`, node)
        }
        disk.syncFolderSync(path)
      }
      write(`${folder}.standby`, snapshot)
    }
    restoreNode(disk, each, id, folder, from)
  })
}
