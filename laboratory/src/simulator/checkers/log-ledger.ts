// Records every entry that is fsynced to any disk, and checks four rules while the cluster runs:
// - Entries with the same index and term have the same content on all disks.
// - An acknowledged record was fsynced by a quorum, with that content and at that offset.
// - A new leader has every entry that was acknowledged before, as the hash chain shows.
// - A membership change begins only after the previous one is committed.
// The ledger trusts only the bytes on the disks, never the nodes. An entry counts as stored once it is
// fsynced, even if a fault damages it later.

import { sameChain } from '@quorate/node/storage/log/chain'
import {
  type DecodedConfiguration,
  decodeConfiguration,
} from '@quorate/node/storage/log/configuration-entry'
import { EntryType, parseShardKey, type ShardKey } from '@quorate/node/storage/log/log-entry'
import { chunksOf } from '@quorate/protocol'
import type { SimulatedDisk } from '../devices/simulated-disk.ts'
import { SyncedEntries, type SyncedEntry, type SyncedLog } from '../devices/synced-entries.ts'
import { type AckedRecord, valueMark, valueMarks } from '../history/values.ts'

interface Change extends DecodedConfiguration {
  readonly header: Header
  /**
   * Whether a quorum of both the old and the new voters has ever stored this membership change. It stays true
   * when the copies disappear because the topic is deleted.
   */
  wasHeld: boolean
}

type Header = SyncedEntry['header']

interface Place {
  readonly shard: ShardKey
  readonly partition: number
  readonly header: Header
}

/** The first content that was seen for an index and term, and the disk that had it. */
interface Content {
  readonly term: number
  readonly chain: Header['chain']
  readonly disk: string
}

export class LogLedger {
  readonly violations: string[] = []
  /** The node and incarnation that own each replica. A replica id must never be reused. */
  readonly #owners = new Map<string, string>()
  readonly #folder: string
  readonly #quorum: number
  readonly #disks = new Map<string, SyncedEntries>()
  /** The entries seen on any disk, by shard and index. An index has one entry for each term that wrote to it. */
  readonly #contents = new Map<ShardKey, Map<number, Content[]>>()
  /** The entries that contain each record, by the unique mark in its value. Retries can write several. */
  readonly #records = new Map<string, Place[]>()
  /** The membership changes of each shard, in the order in which they were first fsynced. */
  readonly #changes = new Map<ShardKey, readonly Change[]>()
  /** The highest acked entry of each shard. */
  readonly #acked = new Map<ShardKey, Header>()
  /** For each shard, the highest term in which a leader was elected. */
  readonly #newestTerms = new Map<ShardKey, number>()

  constructor(folder: string, replicas: number) {
    this.#folder = folder
    this.#quorum = Math.floor(replicas / 2) + 1
  }

  watch(disk: SimulatedDisk): void {
    const entries = new SyncedEntries(disk, this.#folder)
    entries.synced = (entry) => this.#synced(disk.name, entry)
    this.#disks.set(disk.name, entries)
  }

  /** Returns the entries that a disk has fsynced. */
  on(disk: string): SyncedEntries {
    return this.#disks.get(disk)!
  }

  /**
   * Rereads a disk after its node has started, because starting fsyncs whatever the killed process had left
   * in the page cache.
   */
  opened(disk: SimulatedDisk): void {
    const { incarnation, replicas } = this.#disks.get(disk.name)!.reload()
    for (const name of replicas.keys()) {
      const owner = `${disk.name} ${incarnation}`
      const known = this.#owners.get(name) ?? owner
      this.#owners.set(name, known)
      if (known !== owner) this.violations.push(`replica ${name} of ${known} is on ${owner} too`)
    }
  }

  acked({ value, partition, offset }: AckedRecord): void {
    if (offset < 0) return
    const mark = valueMark(value)
    const written = this.#records.get(mark)
    // The ledger saw no write of this record, because the record stayed in the page cache until its node
    // restarted. synced-quorum.ts checks such records.
    if (written === undefined) return
    const places = written.filter(
      (place) =>
        place.partition === partition &&
        place.header.baseOffset <= offset &&
        offset < place.header.nextOffset,
    )
    const place = places.find((each) => this.#isHeldByQuorum(each))
    if (place === undefined) {
      const copies = places.map(({ shard, header }) => this.#holders(shard, header).length)
      this.violations.push(
        `${mark} was acked at ${partition}@${offset}; the entries synced there, on ` +
          `[${copies.join()}] disks, are on no quorum of voters`,
      )
      return
    }
    const highest = this.#acked.get(place.shard)
    if (highest === undefined || place.header.index > highest.index) {
      this.#acked.set(place.shard, place.header)
    }
  }

  /**
   * Checks that a new leader has every acknowledged entry. A leader of an outdated term is exempt, because it
   * can commit nothing. Such a leader arises when a candidate is paused just as it wins.
   */
  elected(node: string, shard: ShardKey, term: number): void {
    if (term < (this.#newestTerms.get(shard) ?? 0)) return
    this.#newestTerms.set(shard, term)
    const acked = this.#acked.get(shard)
    const entries = this.#disks.get(node)
    if (acked === undefined || entries === undefined) return
    if (entries.holds(shard, acked.index, acked.chain)) return
    // Retention may have removed the entry before this replica received it.
    for (const log of entries.replicas(shard).values()) if (log.snapshotIndex > acked.index) return
    const { index, term: ackedTerm } = acked
    this.violations.push(
      `${node} leads ${shard} in term ${term} without entry ${index} of term ${ackedTerm}, which was acked`,
    )
  }

  #synced(disk: string, entry: SyncedEntry): void {
    const { group: shard, header, payload } = entry
    const known = this.#contentsOf(shard, header.index)
    const same = known.find(({ term }) => term === header.term)
    if (header.type === EntryType.configuration) this.#holdChanges(shard)
    if (same === undefined) known.push({ term: header.term, chain: header.chain, disk })
    else if (sameChain(same.chain, header.chain)) return
    else {
      const place = `${shard}/${header.index}/${header.term}`
      this.violations.push(`${same.disk} and ${disk} have different entries at ${place}`)
    }
    if (header.type === EntryType.configuration) this.#membersChange(disk, entry)
    const { partition } = parseShardKey(shard)
    for (const mark of valueMarks(payload)) {
      const places = this.#records.get(mark)
      if (places === undefined) this.#records.set(mark, [{ shard, partition, header }])
      else places.push({ shard, partition, header })
    }
  }

  #contentsOf(shard: ShardKey, index: number): Content[] {
    let indexes = this.#contents.get(shard)
    if (indexes === undefined) {
      indexes = new Map()
      this.#contents.set(shard, indexes)
    }
    let contents = indexes.get(index)
    if (contents === undefined) {
      contents = []
      indexes.set(index, contents)
    }
    return contents
  }

  /**
   * Records a membership change, and checks that the previous change was committed: a quorum of
   * both its old and its new voters must have stored it.
   */
  #membersChange(disk: string, { group: shard, replicaId, header, payload }: SyncedEntry): void {
    const decoded = decodeConfiguration(chunksOf(payload))
    if (decoded === undefined) {
      this.violations.push(`${disk} has an unreadable configuration at ${shard}/${header.index}`)
      return
    }
    const changes = this.#changes.get(shard) ?? []
    this.#changes.set(shard, [...changes, { header, ...decoded, wasHeld: false }])
    const own = this.#disks.get(disk)!.of(shard, replicaId)
    const before = changes
      .filter((each) => own?.holds(each.header.index, each.header.chain) === true)
      .filter((each) => each.header.index < header.index)
      .reduce<Change | undefined>(
        (last, each) => (last === undefined || each.header.index > last.header.index ? each : last),
        undefined,
      )
    if (before === undefined) return
    if (before.wasHeld || this.#isHeldBy(before, shard, before.header)) return
    this.violations.push(
      `${disk} changes members of ${shard} at ${header.index} while no quorum holds the change at ` +
        `${before.header.index}`,
    )
  }

  /** Marks the membership changes that a quorum has now stored. It is called whenever a node fsyncs one. */
  #holdChanges(shard: ShardKey): void {
    for (const change of this.#changes.get(shard) ?? []) {
      change.wasHeld ||= this.#isHeldBy(change, shard, change.header)
    }
  }

  /** Whether a quorum has fsynced the entry, under the membership at the entry's index or any later membership. */
  #isHeldByQuorum({ shard, header }: Place): boolean {
    const changes = this.#changes.get(shard)
    if (changes === undefined) return this.#holders(shard, header).length >= this.#quorum
    // Ignore membership changes that were truncated away: no log that has the entry contains them.
    const logs = this.#logsWith(shard, header)
    const before = changes.filter(
      (each) =>
        each.header.index <= header.index &&
        logs.some((log) => log.holds(each.header.index, each.header.chain)),
    )
    const isFirst = before.length === 0
    if (isFirst && this.#holders(shard, header).length >= this.#quorum) return true
    const from = Math.max(0, ...before.map((each) => each.header.index))
    return changes.some(
      (each) =>
        each.header.index >= from &&
        (this.#isHeldBy(each, shard, header) || this.#isHeldByNewHalf(each, shard, header)),
    )
  }

  /**
   * Whether a quorum of the new voters has the entry. That is enough once the joint configuration
   * is committed, because the leader then counts only the new voters.
   */
  #isHeldByNewHalf(change: Change, shard: ShardKey, header: Header): boolean {
    const { voters } = change.configuration
    const isCommitted = this.#isHeldBy(change, shard, change.header)
    return isCommitted && this.#isHeldBy({ ...change, configuration: { voters } }, shard, header)
  }

  /** Whether a majority of the old voters and a majority of the new voters have the entry. */
  #isHeldBy({ nodes, configuration }: Change, shard: ShardKey, { index, chain }: Header): boolean {
    const { voters, outgoing = [] } = configuration
    return [voters, outgoing].every((half) => {
      const holders = half.filter((voter) => {
        const entries = this.#disks.get(nodes.get(voter) ?? '')?.of(shard, voter)
        return entries?.holds(index, chain) === true
      })
      return half.length === 0 || holders.length > half.length / 2
    })
  }

  #logsWith(shard: ShardKey, { index, chain }: Header): SyncedLog[] {
    return [...this.#disks.values()]
      .flatMap((entries) => [...entries.replicas(shard).values()])
      .filter((log) => log.holds(index, chain))
  }

  #holders(shard: ShardKey, { index, chain }: Header): string[] {
    const holders: string[] = []
    for (const [disk, entries] of this.#disks) {
      if (entries.holds(shard, index, chain)) holders.push(disk)
    }
    return holders
  }
}
