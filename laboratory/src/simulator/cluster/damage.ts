// Damages the disks of a cluster as a fault plan asks, at a randomly chosen file and position. atlas.ts
// predicts the effect. Damage must stay within the bound that a cluster survives, unless the plan is meant to
// exceed it, and damage that no disk would reveal is refused. fault-table.ts lists the kinds of damage.

import { agesFrom, readAgesSync } from '@quorate/node/storage/folder/age-file'
import { manifestPaths } from '@quorate/node/storage/folder/manifest'
import {
  type DamageableFile,
  type DamageableKind,
  damageableFiles,
  damageableKinds,
  entryPlaces,
  hasUnsyncedCopy,
} from '../devices/damageable-files.ts'
import { type FolderSnapshot, restoreSnapshot, snapshotOf } from '../devices/disk-snapshot.ts'
import { type DiskImage, intactCopies, syncedImage } from '../devices/intact-copies.ts'
import type { DiskDamage } from '../devices/simulated-damage.ts'
import type { SimulatedDisk } from '../devices/simulated-disk.ts'
import { FaultAtlas } from './atlas.ts'
import type { SimulatedCluster } from './cluster.ts'
import { dataFolder, type SimulatedNode } from './simulated-node.ts'

/** The faults in which a read goes wrong although the file is intact. */
export type ReadDamageName = 'flip-read' | 'misdirect-read' | 'fail-read'

/** The kinds of damage that a fault plan may name. */
export type DamageName =
  | 'flip'
  | 'zero'
  | 'truncate'
  | 'delete'
  | 'stale'
  | 'swap'
  | ReadDamageName
  | 'lose-disk'
  | 'restore-disk'
  | EntryDamageName

export interface Damaged {
  readonly node: string
  readonly kind: DamageName
  readonly path: string
  readonly atMs: number
}

/** The contents of an empty disk. */
const nothing = intactCopies({ bytes: () => undefined }, dataFolder)

const sectorBytes = 512
const walHeaderBytes = 4096
const zeroBytes: readonly number[] = [512, 4096, 16_384, 65_536]

export class Damages {
  readonly atlas: FaultAtlas
  readonly done: Damaged[] = []
  /** How many faults were skipped because their damage would have been too severe or undetectable. */
  refused = 0
  /** One explanation for each damage fault that exceeded what a cluster must survive. */
  readonly beyond: string[] = []
  /** The committed entries that `spoilEntry` has damaged on every disk. `bare` also finds other losses. */
  readonly lost: LostEntry[] = []
  readonly #cluster: SimulatedCluster
  readonly #profile: 'within' | 'beyond'
  /** Earlier contents of files, by node and path. The `stale` fault writes them back. */
  readonly #remembered = new Map<string, Uint8Array>()

  constructor(cluster: SimulatedCluster, profile: 'within' | 'beyond') {
    this.atlas = new FaultAtlas({ gainsShards: cluster.plan.workload.churnEveryMs > 0 })
    this.#cluster = cluster
    this.#profile = profile
    cluster.mayStop = (node) => this.mayStop(node)
    cluster.replicaLost = (shard, replicaId) => this.atlas.replicaLost(shard, replicaId)
    cluster.tailKnown = (node, shard) => this.atlas.recovered(node, shard)
  }

  /** Whether the damage so far allows the node to exit, or to halt one of its replicas. */
  mayStop(node: string): boolean {
    if (this.atlas.out.has(node)) return true
    return this.beyond.length > 0 && this.done.some((each) => each.node === node)
  }

  counts(): Partial<Record<DamageName | 'refused', number>> {
    const counts: Partial<Record<DamageName | 'refused', number>> = {}
    for (const { kind } of this.done) counts[kind] = (counts[kind] ?? 0) + 1
    if (this.refused > 0) counts.refused = this.refused
    return counts
  }

  /** Picks a file and saves its contents for a later `stale` fault. Returns the file's path. */
  remember(node: SimulatedNode, kind: string, purpose: string): string | undefined {
    const file = this.#pick(node.disk, kind, purpose)
    if (file === undefined) return undefined
    this.#remembered.set(`${node.name} ${file.path}`, syncedImage(node.disk).bytes(file.path)!)
    node.disk.damage.apply({ kind: 'remember', path: file.path })
    return file.path
  }

  /** Takes a snapshot of the node's data directory, as a snapshot of the machine would. */
  image(node: SimulatedNode): FolderSnapshot | undefined {
    const isGone = this.atlas.out.has(node.name)
    return isGone ? undefined : snapshotOf(node.disk, dataFolder)
  }

  /**
   * Restores the node's disk from a snapshot, and returns whether it was restored. A restore counts as losing
   * the disk. It is skipped if the other nodes might not detect it, because quorate does not promise to
   * survive an undetected restore.
   */
  restore(node: SimulatedNode, image: FolderSnapshot): boolean {
    this.scanDisks()
    const { name, disk } = node
    if (this.atlas.out.has(name) || !this.#isSeenOlder(node, image)) return false
    if (!this.#mayBe(name, this.atlas.judge(name, nothing))) return false
    restoreSnapshot(disk, dataFolder, image)
    this.atlas.accept(name, nothing)
    this.#note(name, 'restore-disk', dataFolder)
    return true
  }

  /**
   * Whether the other nodes will detect a restore of this snapshot. Each node that still has its data
   * directory must have stored a higher age counter for this node than the snapshot has.
   */
  #isSeenOlder({ name, disk }: SimulatedNode, image: FolderSnapshot): boolean {
    const { incarnation } = intactCopies(syncedImage(disk), dataFolder)
    const wal = image.get('wal') as FolderSnapshot
    const { age } = agesFrom([image.get('age'), wal.get('age')] as (Uint8Array | undefined)[])
    return this.#cluster.nodes
      .filter((other) => other.name !== name && !this.atlas.out.has(other.name))
      .every((other) =>
        readAgesSync(other.disk.syncedView(), dataFolder).peers.some(
          (seen) => seen.nodeId === name && seen.incarnation === incarnation && seen.age > age,
        ),
      )
  }

  /** Damages the node's disk, and returns whether any bytes changed. `path` names the file for the `stale` fault. */
  strike(
    node: SimulatedNode,
    name: Exclude<DamageName, 'restore-disk' | ReadDamageName | EntryDamageName>,
    kind: string,
    purpose: string,
    path?: string,
  ): boolean {
    this.scanDisks()
    if (name === 'lose-disk') return this.#loseAll(node)
    const damage = this.#draw(node, name, kind, purpose, path)
    if (damage === undefined || this.#isGrowing(node, damage)) return false
    if (isBeingNamed(node.disk, damage.path)) return false
    const after = intactCopies(this.#damagedImage(node, damage), dataFolder)
    if (!this.#mayBe(node.name, this.atlas.judge(node.name, after))) return false
    if (node.disk.damage.apply(damage) === undefined) return false
    this.atlas.accept(node.name, intactCopies(syncedImage(node.disk), dataFolder))
    this.#note(node.name, name, damage.path)
    return true
  }

  /**
   * Chooses a file whose next read will go wrong, and returns its path. This counts as losing the file, so
   * the result is undefined if that would be too much damage. A WAL file that is not in the manifest yet is
   * never chosen, because it is read only later, when it has contents that the atlas has not judged.
   */
  spoilRead(
    node: SimulatedNode,
    name: ReadDamageName,
    kind: string,
    purpose: string,
  ): string | undefined {
    this.scanDisks()
    const file = this.#pick(node.disk, kind, purpose)
    if (file === undefined) return undefined
    const { path } = file
    if (file.kind === 'wal') {
      const { walFiles } = intactCopies(syncedImage(node.disk), dataFolder)
      if (!walFiles.has(file.number!)) return undefined
    }
    const after = intactCopies(this.#damagedImage(node, { kind: 'delete', path }), dataFolder)
    if (!this.#mayBe(node.name, this.atlas.judge(node.name, after))) return undefined
    this.atlas.accept(node.name, after)
    this.#note(node.name, name, path)
    return path
  }

  /**
   * Damages every copy of one committed entry of a partition, on all disks or on a quorum of them.
   * No node may be running. Returns whether bytes changed.
   */
  spoilEntry(name: EntryDamageName, number: number, purpose: string): boolean {
    this.scanDisks()
    const { nodes, topic } = this.#cluster
    const shard = this.#cluster.keyOf(number)
    if (topic === undefined || shard === undefined || this.#profile !== 'beyond') return false
    const partition = number % topic.members.length
    const draw = (what: string, bound: number) => this.#integer(`${purpose}/${what}`, bound)
    const spoiled = pickEntry(this.atlas, nodes, { shard, partition, name }, draw)
    if (spoiled === undefined) return false
    for (const [node, damages] of spoiled.damages) {
      for (const damage of damages) {
        node.disk.damage.apply(damage)
        this.#note(node.name, name, damage.path)
      }
      const after = intactCopies(syncedImage(node.disk), dataFolder)
      const verdict = this.atlas.judge(node.name, after)
      if (verdict.kind !== 'within') this.beyond.push(verdict.why)
      this.atlas.accept(node.name, after)
    }
    const { entry, everywhere } = spoiled
    this.#cluster.trace('damage.entry', { name, ...entry })
    if (everywhere) this.lost.push(entry)
    return true
  }

  /** Returns the partitions' committed entries that have no intact copy on any disk, whatever the cause. */
  bare(): readonly Pick<LostEntry, 'group' | 'partition' | 'index'>[] {
    this.scanDisks()
    const { partitions } = this.#cluster.plan.workload
    return Array.from({ length: partitions }, (_, partition) => partition).flatMap((partition) => {
      const shard = this.#cluster.keyOf(partition)
      if (shard === undefined) return []
      return this.atlas.bareOf(shard).map((index) => ({ group: shard, partition, index }))
    })
  }

  /**
   * Describes the entries of leaderless shards that are torn on one disk, and whose only complete copy was damaged. The
   * replicas cannot tell that from a committed entry with two damaged copies, so they must not drop it. The atlas cannot
   * predict this, because the power cut may come after the damage.
   */
  undecidable(): string[] {
    const torn = this.#cluster.undecidedTornWrites()
    if (torn.length === 0 || this.done.length === 0) return []
    this.scanDisks()
    const damaged = this.done.map(({ node }) => node)
    return torn
      .filter(({ group = '', firstIndex = 0 }) =>
        this.atlas.hasLostOnlyCopy(group, firstIndex, damaged),
      )
      .map(
        ({ group, firstIndex }) =>
          `${group}: ${firstIndex} is torn, and its only complete copy is damaged`,
      )
  }

  /** Tells the atlas what the disks hold now. */
  scanDisks(): void {
    const { nodes } = this.#cluster
    this.atlas.look(
      new Map(nodes.map(({ name, disk }) => [name, intactCopies(syncedImage(disk), dataFolder)])),
    )
  }

  #mayBe(node: string, verdict: ReturnType<FaultAtlas['judge']>): boolean {
    if (verdict.kind === 'within') return true
    const wanted = verdict.kind === 'beyond' && this.#profile === 'beyond'
    this.#cluster.trace('damage.judged', { node, ...verdict, wanted })
    if (wanted) this.beyond.push(verdict.why)
    else this.refused += 1
    return wanted
  }

  #loseAll(node: SimulatedNode): boolean {
    if (!this.#mayBe(node.name, this.atlas.judge(node.name, nothing))) return false
    node.disk.tree.lose(dataFolder)
    this.atlas.accept(node.name, nothing)
    this.#note(node.name, 'lose-disk', dataFolder)
    return true
  }

  #note(node: string, kind: DamageName, path: string): void {
    this.done.push({ node, kind, path, atMs: this.#cluster.simulation.nowMs })
    this.#cluster.simulation.note(`damage ${node} ${kind} ${path}`)
    this.#cluster.trace('damage', { node, kind, path })
  }

  #pick(disk: SimulatedDisk, kind: string, purpose: string): DamageableFile | undefined {
    const wanted = isKind(kind) ? [kind] : undefined
    const files = damageableFiles(disk, dataFolder).filter((file) =>
      wanted === undefined ? file.kind !== 'secret' : wanted.includes(file.kind),
    )
    return files[this.#integer(`${purpose}/file`, Math.max(files.length, 1))]
  }

  #draw(
    { name: node, disk, running }: SimulatedNode,
    name: Exclude<DamageName, 'lose-disk' | 'restore-disk' | ReadDamageName | EntryDamageName>,
    kind: string,
    purpose: string,
    remembered: string | undefined,
  ): DiskDamage | undefined {
    if (name === 'stale') {
      const known = remembered !== undefined && this.#remembered.has(`${node} ${remembered}`)
      return known ? { kind: 'stale', path: remembered } : undefined
    }
    const file = this.#pick(disk, kind, purpose)
    if (file === undefined) return undefined
    const { path } = file
    const at = this.#place(disk, path, purpose)
    if (running && !isAccountable(name, file, at)) return undefined
    switch (name) {
      case 'flip':
        return { kind: 'flip', path, at, bits: 1 }
      case 'zero': {
        const from = Math.floor(at / sectorBytes) * sectorBytes
        const byteLength = zeroBytes[this.#integer(`${purpose}/zeros`, zeroBytes.length)]!
        return { kind: 'zero', path, from, byteLength }
      }
      case 'truncate':
        return { kind: 'truncate', path, to: at }
      case 'delete':
        return { kind: 'delete', path }
      case 'swap': {
        const others = damageableFiles(disk, dataFolder).filter(
          (each) => each.path !== path && each.kind.slice(0, 4) === file.kind.slice(0, 4),
        )
        const other = others[this.#integer(`${purpose}/other`, Math.max(others.length, 1))]
        return other === undefined ? undefined : { kind: 'swap', path, with: other.path }
      }
    }
  }

  /** Picks a byte in a sector that holds data, because most of a WAL file is preallocated space. */
  #place(disk: SimulatedDisk, path: string, purpose: string): number {
    const bytes = syncedImage(disk).bytes(path)!
    const written: number[] = []
    for (let from = 0; from < bytes.byteLength; from += sectorBytes) {
      if (bytes.subarray(from, from + sectorBytes).some((byte) => byte !== 0)) written.push(from)
    }
    const from = written[this.#integer(`${purpose}/sector`, Math.max(written.length, 1))] ?? 0
    const within = Math.min(sectorBytes, bytes.byteLength - from)
    return from + this.#integer(`${purpose}/byte`, Math.max(within, 1))
  }

  /**
   * Whether the damage hits a part of a segment that a running node is still writing. That part must not be damaged: the
   * node does not verify it before deleting the good copy in the WAL, so data would be lost later. The same holds for
   * a killed node whose newest manifest is not synced, because that manifest may already list the part.
   */
  #isGrowing({ disk, running }: SimulatedNode, damage: DiskDamage): boolean {
    if (!running && areManifestsSynced(disk)) return false
    const file = damageableFiles(disk, dataFolder).find((each) => each.path === damage.path)
    if (file?.kind !== 'segment') return false
    const { replicas } = intactCopies(syncedImage(disk), dataFolder)
    const replica = replicas.get(`${file.group}.${file.replicaId}`)
    if (replica === undefined) return false
    const listedBytes = replica.segments.get(file.number!) ?? 0
    return listedBytes === 0 || (file.sizeBytes > listedBytes && endOf(damage) > listedBytes)
  }

  #damagedImage({ name: node, disk }: SimulatedNode, damage: DiskDamage): DiskImage {
    const image = syncedImage(disk)
    const changed = (path: string): Uint8Array | undefined => {
      const bytes = image.bytes(path)
      if (bytes === undefined) return undefined
      switch (damage.kind) {
        case 'flip':
          bytes[damage.at!] = bytes[damage.at!]! ^ 1
          return bytes
        case 'zero':
          return bytes.fill(0, damage.from, damage.from! + damage.byteLength!)
        case 'truncate':
          return bytes.subarray(0, damage.to)
        case 'stale':
          return this.#remembered.get(`${node} ${path}`)
        case 'swap':
          return image.bytes(path === damage.path ? damage.with : damage.path)
        default:
          return undefined
      }
    }
    const others = damage.kind === 'swap' ? damage.with : damage.path
    return {
      bytes: (path) =>
        path === damage.path || path === others ? changed(path) : image.bytes(path),
    }
  }

  #integer(purpose: string, bound: number): number {
    return this.#cluster.simulation.random.integer(`damage/${purpose}`, bound)
  }
}

/**
 * Whether the effect of this damage on a running node is predictable. The damage must not affect later
 * writes, so files that are being written cannot be swapped, deleted or truncated, and the header of a WAL
 * file must stay intact.
 */
function isAccountable(name: DamageName, { kind }: DamageableFile, at: number): boolean {
  const isWritten = kind === 'wal' || kind === 'segment' || kind.startsWith('hard')
  if (name === 'swap' || name === 'delete' || name === 'truncate') return !isWritten
  return kind !== 'wal' || at >= walHeaderBytes
}

/** Returns the position after the last byte that the damage may change. */
function endOf(damage: DiskDamage): number {
  if (damage.kind === 'flip') return damage.at! + 1
  return damage.kind === 'zero' ? damage.from! + damage.byteLength! : Number.POSITIVE_INFINITY
}

function isKind(text: string): text is DamageableKind {
  return (damageableKinds as readonly string[]).includes(text)
}

/** The faults that damage one log entry. `spoil-all` damages it on all replicas, and `spoil-majority` on a majority. */
export type EntryDamageName = 'spoil-all' | 'spoil-majority'

/** A committed entry that is no longer intact on any disk. */
export interface LostEntry {
  /** The key of the entry's shard. */
  readonly group: string
  readonly partition: number
  readonly index: number
  /** The offset of the entry's first record. */
  readonly baseOffset: number
}

export interface SpoiledEntry {
  readonly entry: LostEntry
  /** Whether the entry is damaged on every disk that has it. */
  readonly everywhere: boolean
  /** The damage to each copy of the entry, by node. */
  readonly damages: ReadonlyMap<SimulatedNode, readonly DiskDamage[]>
}

/**
 * Picks one committed entry and the bytes to damage in it, on every disk or on a quorum of them.
 * That is more than a cluster must survive. If no intact copy is left, the shard must stop and
 * report what it lacks (harness/lost-entries.ts).
 *
 * The entry has records and comes from the older half of the log, so that no node can mistake the damage for
 * a torn last write. Returns undefined if a quorum has no such entry yet.
 */
function pickEntry(
  atlas: FaultAtlas,
  nodes: readonly SimulatedNode[],
  target: { readonly shard: string; readonly partition: number; readonly name: EntryDamageName },
  integer: (purpose: string, bound: number) => number,
): SpoiledEntry | undefined {
  const { shard, partition, name } = target
  const held = atlas.wholeOf(shard)
  const older = held.slice(0, Math.floor(held.length / 2))
  const turn = integer('entry', Math.max(older.length, 1))
  for (const [index, chain] of [...older.slice(turn), ...older.slice(0, turn)]) {
    const places = new Map(
      nodes.map((node) => [node, entryPlaces(node.disk, dataFolder, { index, chain })] as const),
    )
    const holders = [...places].filter(([, copies]) => copies.length > 0)
    const baseOffset = holders[0]?.[1][0]?.baseOffset ?? -1
    if (baseOffset === -1) continue
    const first = integer('holder', holders.length)
    const turned = [...holders.slice(first), ...holders.slice(0, first)]
    const quorum = Math.floor(holders.length / 2) + 1
    const hit = name === 'spoil-all' ? turned : turned.slice(0, quorum)
    const damages = hit.map(([node, copies]) => {
      const flips = copies.map(({ path, payloadAt, payloadBytes }) => {
        const at = payloadAt + integer(`byte/${node.name}`, payloadBytes)
        return { kind: 'flip', path, at, bits: 1 } as const
      })
      return [node, flips] as const
    })
    const everywhere =
      hit.length === holders.length && !nodes.some(({ disk }) => hasUnsyncedCopy(disk, chain))
    const entry = { group: shard, partition, index, baseOffset }
    return { entry, everywhere, damages: new Map(damages) }
  }
  return undefined
}

/**
 * Whether `path` is a WAL file that may be in a manifest whose renaming is not synced yet. The atlas reads the synced
 * manifest and ignores that file, but a node that was only killed reads the newer one.
 */
function isBeingNamed(disk: SimulatedDisk, path: string): boolean {
  if (areManifestsSynced(disk)) return false
  const file = damageableFiles(disk, dataFolder).find((each) => each.path === path)
  if (file?.kind !== 'wal') return false
  return !intactCopies(syncedImage(disk), dataFolder).walFiles.has(file.number!)
}

function areManifestsSynced({ tree }: SimulatedDisk): boolean {
  return manifestPaths(dataFolder).every((each) => tree.find(each) === tree.findSynced(each))
}
