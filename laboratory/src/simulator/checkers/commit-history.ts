// Records what one cluster has committed and which ids it has issued, and checks backups against that. A consistent
// backup must show one real instant. An entry takes effect when its partition's leader applies it, so each partition
// stands at an index from that moment until the leader applies the next. Guarantee 72.

import { shardName } from '@quorate/backup/files/manifest'
import type { PointLog } from '@quorate/backup/journal/header'
import { changesOf } from '@quorate/node/partition/parts/change-codec'
import { sameChain } from '@quorate/node/storage/log/chain'
import { batchesOf } from '@quorate/node/storage/log/compound-entry'
import {
  EntryType,
  type LogEntry,
  metadataKey,
  type ShardKey,
  shardKey,
} from '@quorate/node/storage/log/log-entry'
import { readBatchHeader } from '@quorate/protocol'

/** What an entry does to a transaction or half message. `commits` and `drops` are the outcomes at a participant. */
export type TransactionStep = { readonly id: string } & (
  | { readonly kind: 'commit'; readonly others: readonly ShardKey[] }
  | { readonly kind: 'hold'; readonly coordinator: ShardKey | undefined }
  | { readonly kind: 'commits' | 'drops' }
)

/** What the checkers remember of an entry. */
export interface EntryFacts extends Pick<LogEntry, 'index' | 'chain'> {
  readonly steps: readonly TransactionStep[]
}

/** The lowest and the highest value that a cluster has issued from one counter. */
export interface Issued {
  readonly first: number
  readonly last: number
}

/** A topic or a group, with the id by which clients and their databases know it. */
export interface NamedResource {
  readonly id: number
  readonly publicId: string
}

/** A point in the order of all events that the history has seen. */
export interface HistoryPoint {
  readonly number: number
  /** The highest metadata index that any node had applied. */
  readonly metadataIndex: number
}

export class CommitHistory {
  /** The committed entries of each partition, by index. */
  readonly logs = new Map<ShardKey, Map<number, EntryFacts>>()
  /** The values of each counter, by a name such as `offsets of 4-0`. */
  readonly issued = new Map<string, Issued>()
  /** The ids that Kafka producers got before a restore. They appear in batches, but this cluster did not issue them. */
  readonly keptProducerIds = new Set<number>()
  /** The topics and groups that have existed, by a description that is unique across all histories. */
  readonly named = new Map<string, NamedResource>()
  /** The highest metadata index that any node has applied. */
  metadataIndex = 0
  /** The latest append time of any entry. A wrong clock may have put it ahead of the true time. */
  latestMs = 0
  /** If set, it is called once for each committed entry of a partition. */
  onCommitted: ((shard: ShardKey, entry: LogEntry) => void) | undefined
  /** For each partition, the rising indexes that its leaders have applied. */
  readonly #effects = new Map<ShardKey, { readonly index: number; readonly at: HistoryPoint }[]>()
  #moments = 0

  now(): HistoryPoint {
    this.#moments += 1
    return { number: this.#moments, metadataIndex: this.metadataIndex }
  }

  issue(counter: string, first: number, last: number = first): void {
    const known = this.issued.get(counter) ?? { first, last }
    this.issued.set(counter, {
      first: Math.min(first, known.first),
      last: Math.max(last, known.last),
    })
  }

  applied(shard: ShardKey, entry: LogEntry, isLeader: boolean): void {
    const { index } = entry
    const effects = this.#effects.get(shard) ?? []
    this.#effects.set(shard, effects)
    if (isLeader && index > (effects.at(-1)?.index ?? 0)) effects.push({ index, at: this.now() })
    const log = this.logs.get(shard) ?? new Map<number, EntryFacts>()
    this.logs.set(shard, log)
    if (log.has(index)) return
    log.set(index, factsOf(entry))
    this.onCommitted?.(shard, entry)
    this.latestMs = Math.max(this.latestMs, entry.appendTimeMs)
    for (const { baseOffset, nextOffset } of batchesOf(entry))
      this.issue(`offsets of ${shard}`, baseOffset, nextOffset - 1)
    const producerId = entry.type === EntryType.records && readBatchHeader(entry.payload).producerId
    if (producerId !== false && producerId > 0 && !this.keptProducerIds.has(producerId))
      this.issue('producer ids', producerId)
    for (const change of entry.type === EntryType.compound ? changesOf(entry) : []) {
      if (change.kind === 'delay' || change.kind === 'activate')
        this.issue(`delayed numbers of ${shard}`, change.number)
    }
  }

  /** Checks that a consistent backup shows the cluster as it was at one instant after `started`. */
  checkCut(
    { id, shards }: { readonly id: string; readonly shards: readonly PointLog[] },
    started: HistoryPoint,
  ): string[] {
    const wrong: string[] = []
    let latest = { at: started, what: 'the backup began' }
    let firstLeftOut: { readonly at: HistoryPoint; readonly what: string } | undefined
    for (const log of shards.filter(({ shard }) => shardKey(shard) !== metadataKey)) {
      const { index } = log.end
      const effects = this.#effects.get(shardKey(log.shard)) ?? []
      const reached = effects.find((effect) => effect.index >= index)
      const left = effects.find((effect) => effect.index > index)
      if (reached === undefined || !this.#isCommitted(log))
        wrong.push(`ends with entry ${index} of ${shardName(log)}, which was never committed`)
      else if (reached.at.number > latest.at.number)
        latest = { at: reached.at, what: `entry ${index} of ${shardName(log)}, which it has` }
      if (left !== undefined && left.at.number < (firstLeftOut?.at.number ?? Infinity))
        firstLeftOut = { at: left.at, what: `entry ${index + 1} of ${shardName(log)}` }
    }
    if (firstLeftOut !== undefined && firstLeftOut.at.number < latest.at.number)
      wrong.push(`shows no instant: it lacks ${firstLeftOut.what}, applied before ${latest.what}`)
    const ofMetadata = shards.find(({ shard }) => shardKey(shard) === metadataKey)
    if ((ofMetadata?.end.index ?? 0) < latest.at.metadataIndex)
      wrong.push(`lacks metadata entry ${latest.at.metadataIndex}, applied before ${latest.what}`)
    return wrong.map((text) => `backup ${id} ${text}`)
  }

  #isCommitted({ shard, end }: PointLog): boolean {
    const entry = this.logs.get(shardKey(shard))?.get(end.index)
    return entry !== undefined && sameChain(entry.chain, end.chain)
  }
}

export function factsOf(entry: LogEntry): EntryFacts {
  const changes = entry.type === EntryType.compound ? changesOf(entry) : []
  const steps = changes.flatMap((change): TransactionStep | [] => {
    if (change.kind === 'commit') return { ...change, others: change.others.map(shardKey) }
    if (change.kind === 'decide')
      return { id: change.id, kind: change.commits ? 'commits' : 'drops' }
    if (change.kind === 'kafka-hold')
      return { id: change.id, kind: 'hold', coordinator: shardKey(change.home) }
    if (change.kind === 'kafka-empty') return { id: change.id, kind: 'commits' }
    if (change.kind !== 'hold') return []
    const { id, kind, owner } = change
    return { id, kind, coordinator: 'topicId' in owner ? shardKey(owner) : undefined }
  })
  return { index: entry.index, chain: entry.chain, steps }
}
