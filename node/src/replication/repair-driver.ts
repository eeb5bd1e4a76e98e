// Repairs the holes in a replica's log, one at a time. A *hole* is a range of entries that cannot be read from disk.
// The Raft core decides what a replica with holes is allowed to do in the meantime.
//
// The driver first rereads the local disk, because a read error may be transient. It then asks each peer in turn,
// leader or not, and fetches the entries in pieces. It writes them once all have arrived and the last one has the
// expected hash. A peer that lacks the entries or sends different ones is skipped. If no peer has them all and the hole
// allows a partial repair, the driver writes the longest prefix that it received. Otherwise it waits and starts again.

import type { LogPoint, ReplicaId } from '@quorate/raft'
import { limits } from '../limits/limits.ts'
import type { LogFields } from '../observe/log.ts'
import { sameChain } from '../storage/log/chain.ts'
import { takesPart } from '../storage/log/damage.ts'
import { verifyEntry, verifyPayload } from '../storage/log/entry-format.ts'
import type { LogEntry, ShardKey } from '../storage/log/log-entry.ts'
import type { LogHole, ShardLog, Storage } from '../storage/storage.ts'
import type { EntriesFound, EntriesWanted } from './repair-codec.ts'
import type { PeerFetch } from './repair-methods.ts'

export interface RepairOptions {
  readonly key: ShardKey
  readonly log: ShardLog
  readonly storage: Pick<Storage, 'repair' | 'reread'>
  readonly fetch: PeerFetch<EntriesWanted, EntriesFound>
  /** Returns the nodes of the shard's other replicas, as far as they are known. */
  peers(): readonly string[]
  /** Runs the callback inside the replica's actor, unless the replica has stopped or restarted by then. */
  inTurn(run: () => void): void
  /** Schedules a call of `waited`. */
  tickAfter(delayMs: number): void
  /** Called with the entries that are readable again. */
  repaired(entries: readonly LogEntry[]): void
  /** Called when a peer replies that it has deleted its log up to this index. This replica may then do the same. */
  retired(throughIndex: number): void
  event(name: string, fields: LogFields): void
}

interface Work {
  readonly hole: LogHole
  /** The peer that is being asked, or undefined while the local disk is reread. */
  readonly node: string | undefined
  readonly entries: LogEntry[]
  /**
   * The entry that the next received one must follow: the last one received so far, or initially the one before the
   * hole. Undefined if that entry is unknown.
   */
  previous: LogPoint | undefined
}

export class RepairDriver {
  readonly #options: RepairOptions
  #work: Work | undefined
  #isWaiting = false
  /** The number of requests for repairs made so far. It is used to pick the peers in round-robin order. */
  #asked = 0
  /**
   * The number of failed attempts to fill the current hole. The first attempt rereads the local disk, and the
   * others ask peers.
   */
  #failures = 0
  /** The longest prefix of the current hole that a peer has sent. */
  #part: readonly LogEntry[] = []
  /**
   * The first index of each hole that was repaired by rereading the local disk. If such a hole reappears, the peers are
   * asked first. Otherwise a disk that fails on every second read would be reread forever.
   */
  readonly #closedByReading = new Set<number>()
  /** The repair of holes before this index has failed. They are skipped until all later holes have been tried. */
  #fromIndex = 0

  constructor(options: RepairOptions) {
    this.#options = options
  }

  /**
   * Starts repairing the next hole (a range of unreadable entries), unless a repair is running or waiting to be
   * retried.
   */
  tick(): void {
    if (this.#work !== undefined || this.#isWaiting) return
    // A lost checkpoint cannot be repaired with entries. state-fetch.ts restores it.
    const holes = this.#options.log.holes().filter(({ where }) => where !== 'checkpoint')
    const hole = holes.find(({ firstIndex }) => firstIndex >= this.#fromIndex)
    if (hole === undefined) {
      this.#fromIndex = 0
      if (holes.length > 0) this.#wait()
      return
    }
    if (this.#closedByReading.delete(hole.firstIndex)) {
      this.#passOver(hole)
      return
    }
    const isOwnTurn = this.#failures === 0
    const node = isOwnTurn ? undefined : this.#nextPeer()
    const work = { hole, node, entries: [], previous: hole.before }
    this.#work = work
    if (node === undefined) this.#readOwn(work)
    else this.#ask(work, node)
  }

  /** Called when the delay passed to `tickAfter` has elapsed. Resumes the repair. */
  waited(): void {
    this.#isWaiting = false
    this.tick()
  }

  #wait(): void {
    this.#isWaiting = true
    this.#options.tickAfter(limits.repairRetryMs)
  }

  /** Returns undefined if the last peer has left the shard since the previous attempt. */
  #nextPeer(): string | undefined {
    const nodes = this.#options.peers()
    return nodes[this.#asked++ % nodes.length]
  }

  #readOwn(work: Work): void {
    const { key, storage, inTurn } = this.#options
    storage.reread(key, work.hole, (entries) => inTurn(() => this.#read(work, entries)))
  }

  #read(work: Work, entries: readonly LogEntry[] | undefined): void {
    if (work !== this.#work) return
    if (entries === undefined) {
      this.#passOver(work.hole)
      return
    }
    const { firstIndex, lastIndex, file, from, to } = work.hole
    this.#closedByReading.add(firstIndex)
    this.#options.event('storage.readable-again', { file, from, to, firstIndex, lastIndex })
    this.#options.repaired(entries)
    this.#next()
  }

  #ask(work: Work, node: string): void {
    const { key, fetch, inTurn } = this.#options
    const { firstIndex, lastIndex } = work.hole
    const wanted = { group: key, fromIndex: firstIndex + work.entries.length, lastIndex }
    fetch(node, wanted, (found) => inTurn(() => this.#found(work, node, found)))
  }

  #found(work: Work, node: string, found: EntriesFound | undefined): void {
    if (found !== undefined && found.retiredThrough > 0) this.#options.retired(found.retiredThrough)
    this.#came(work, node, found?.entries ?? [])
  }

  #came(work: Work, node: string, entries: readonly LogEntry[]): void {
    if (work !== this.#work) return
    const { hole } = work
    for (const entry of entries) {
      if (!follows(work, entry)) break
      work.entries.push(entry)
      work.previous = entry
      if (entry.index === hole.lastIndex) {
        this.#fill(work, entry)
        return
      }
    }
    const isWhole = entries.length > 0 && work.entries.at(-1) === entries.at(-1)
    if (isWhole) this.#ask(work, node)
    else this.#end(work)
  }

  /** Handles a peer that could not supply the whole hole. */
  #end(work: Work): void {
    const { hole, entries } = work
    const other = entries.findIndex(({ term }) => term !== hole.term)
    const part = other < 0 ? entries : entries.slice(0, other)
    if (takesPart(hole) && part.length > this.#part.length) this.#part = part
    const isLast = this.#failures >= this.#options.peers().length
    if (isLast && this.#part.length > 0) this.#write({ ...work, entries: [...this.#part] })
    else this.#passOver(hole)
  }

  #fill(work: Work, last: LogEntry): void {
    const { log } = this.#options
    const { hole } = work
    const isThere = log
      .holes()
      .some((each) => each.firstIndex === hole.firstIndex && sameEnd(each, hole))
    const isIt = last.term === hole.last.term && sameChain(last.chain, hole.last.chain)
    if (!isThere) this.#next()
    else if (!isIt) this.#passOver(work.hole)
    else this.#write(work)
  }

  #write(work: Work): void {
    const { key, storage, inTurn } = this.#options
    this.#work = work
    this.#part = []
    const written = (error?: Error) => inTurn(() => this.#filled(work, error))
    storage.repair(key, work.hole, work.entries, written)
  }

  #filled(work: Work, error: Error | undefined): void {
    if (work !== this.#work) return
    const { firstIndex, file, from, to } = work.hole
    const lastIndex = firstIndex + work.entries.length - 1
    const { event, repaired } = this.#options
    if (error !== undefined) {
      event('storage.repair-failed', {
        file,
        from,
        to,
        firstIndex,
        lastIndex,
        error: error.message,
      })
      this.#passOver(work.hole)
      return
    }
    event('storage.repaired', { file, from, to, firstIndex, lastIndex, peer: work.node })
    repaired(work.entries)
    this.#next()
  }

  #next(): void {
    this.#work = undefined
    this.#part = []
    this.#failures = 0
    this.tick()
  }

  /**
   * Counts a failed attempt to fill the hole and tries the next peer. After the last peer, moves on to the next
   * hole.
   */
  #passOver(hole: LogHole): void {
    this.#work = undefined
    this.#failures += 1
    if (this.#failures > this.#options.peers().length) {
      this.#part = []
      this.#failures = 0
      this.#fromIndex = hole.lastIndex + 1
    }
    this.tick()
  }
}

function sameEnd(one: LogHole, other: LogHole): boolean {
  return one.lastIndex === other.lastIndex && sameChain(one.last.chain, other.last.chain)
}

/** Returns true if the entry has the next missing index in the hole and passes verification. */
function follows({ hole, entries, previous }: Work, entry: LogEntry): boolean {
  if (entry.index !== hole.firstIndex + entries.length) return false
  const fault = previous === undefined ? verifyPayload(entry) : verifyEntry(previous, entry)
  return fault === undefined
}

/** Returns the distinct nodes of the other replicas in a configuration. */
export function peerNodes(
  {
    voters,
    outgoing = [],
    learners = [],
  }: {
    readonly voters: readonly ReplicaId[]
    readonly outgoing?: readonly ReplicaId[]
    readonly learners?: readonly ReplicaId[]
  },
  self: ReplicaId,
  nodeOf: (replica: ReplicaId) => string | undefined,
): readonly string[] {
  const others = [...voters, ...outgoing, ...learners].filter((replica) => replica !== self)
  const own = nodeOf(self)
  const nodes = new Set(others.map(nodeOf))
  return [...nodes].filter((node): node is string => node !== undefined && node !== own)
}
