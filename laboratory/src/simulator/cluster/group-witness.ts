// Observes each node under a fault plan with groups, without changing anything. It tells the group ledger
// (checkers/group-ledger.ts) what the node commits, what it replies to members, and which counts it reports
// for a group after each of those events. lease-watch.ts decodes the traffic with members.

import { eventClass } from '@quorate/actors/testing'
import type { Witness } from '@quorate/node/config/node-environment'
import type { WireReply, WireRequest } from '@quorate/node/doors/nats/wire'
import type { NodeContext } from '@quorate/node/handlers/common/context'
import { groupsLevel, heldLevel } from '@quorate/node/limits/level'
import { changesOf } from '@quorate/node/partition/parts/change-codec'
import { type CursorChange, decodeCursorEntry } from '@quorate/node/partition/parts/cursor-entry'
import { decodeLogStart } from '@quorate/node/replication/log-start'
import {
  EntryType,
  type LogEntry,
  type ShardId,
  shardKey,
} from '@quorate/node/storage/log/log-entry'
import {
  type Chunks,
  chunksOf,
  decodeBatch,
  decodeLetterCopy,
  headerNames,
  holdsLetters,
  joinChunks,
  letterTopicName,
  readBatchHeader,
  replayPartition,
} from '@quorate/protocol'
import type { LeaseName, StoredRecord } from '../checkers/group-account.ts'
import { type GroupEntry, GroupLedger } from '../checkers/group-ledger.ts'
import { groupNameOf, passingValue } from '../plan/plan-consumers.ts'
import type { ClusterWitness, SimulatedCluster } from './cluster.ts'
import { KafkaWitness } from './kafka-witness.ts'
import { PlainWatch, SessionWatch, type WatchedNode } from './lease-watch.ts'

/** One process of a node. */
interface Watched {
  readonly context: NodeContext
  readonly watches: readonly [SessionWatch, PlainWatch]
  /** The index of the last entry that this process has applied, by partition. */
  readonly applied: Map<number, number>
  isCheckDue: boolean
}

export class GroupWitness implements ClusterWitness {
  readonly ledger = new GroupLedger()
  readonly violations = this.ledger.violations
  readonly #cluster: SimulatedCluster
  /** The latest process of each node. */
  readonly #watched = new Map<string, Watched>()
  /** The last entry that any node has applied, by partition. */
  readonly #applied = new Map<number, LogEntry>()
  /** The index of the last applied entry in each dead-letter queue, by topic id. */
  readonly #shelved = new Map<number, number>()
  /** The topic id of each group's dead-letter queue, by group id. */
  readonly #deadLetterTopicIds = new Map<number, number>()
  /** The topic names by id. A node may apply entries before it has read its metadata. */
  readonly #topicNames = new Map<number, string>()

  constructor(cluster: SimulatedCluster) {
    this.#cluster = cluster
    this.ledger.hasWaited = (lease) => this.#hasWaited(lease)
  }

  #hasWaited({ groupId, partition, term }: LeaseName): boolean {
    const { plan, roles, simulation, topic } = this.#cluster
    const { electionTimeoutMinMs, suspectAfterMs } = plan.settings
    const shard =
      partition === replayPartition
        ? { topicId: this.#deadLetterTopicIds.get(groupId)!, partition: 0 }
        : { topicId: topic!.id, partition }
    const election = roles.electionOf(shardKey(shard))
    const waitMs = suspectAfterMs ? electionTimeoutMinMs - suspectAfterMs : 0
    // Timers have a resolution of one millisecond.
    return election?.term !== term || simulation.nowMs - election.atMs > waitMs - 1
  }

  /**
   * Whether all nodes have the feature level that groups need. Below it, consumers are refused while any node
   * is down. The value is always true in a fault plan without groups.
   */
  get haveLevel(): boolean {
    for (const { context } of this.#watched.values())
      if (!context.cluster.level.has(groupsLevel)) return false
    return true
  }

  /** Whether any node has reached the feature level at which dead letters move to the dead-letter queue. */
  get canMoveDeadLetters(): boolean {
    return [...this.#watched.values()].some(({ context }) => context.cluster.level.has(heldLevel))
  }

  /** Returns the observer that reports the requests and applied entries of one node process. */
  of(node: string): Witness {
    let watched: Watched
    return {
      serving: (context, handler) => {
        watched = this.#watch(node, context)
        return (request) => handler(this.#seenThrough(watched, request))
      },
      applied: (shard, entry) => this.#entryApplied(watched, shard, entry),
    }
  }

  #watch(node: string, context: NodeContext): Watched {
    const cluster = this.#cluster
    const hasWrongClocks = cluster.plan.steps.some(({ fault }) => fault.endsWith('-clock'))
    const seen: WatchedNode = {
      ledger: this.ledger,
      hasSession: (session) => context.groups.sessions.has(session),
      wallMs: () => (hasWrongClocks ? undefined : context.host.wallMs()),
      trace: (event, fields) => cluster.trace(`call.${event}`, { node, ...fields }),
    }
    const watches = [new SessionWatch(seen), new PlainWatch(seen, context)] as const
    const watched = { context, watches, applied: new Map(), isCheckDue: false }
    this.#findEnded()
    this.#watched.set(node, watched)
    return watched
  }

  #seenThrough(watched: Watched, request: WireRequest): WireRequest {
    const [sessions, plain] = watched.watches
    sessions.findEnded()
    const answered = sessions.asked(request) ?? plain.asked(request)
    if (answered === undefined) return request
    const respond = (reply: WireReply): void => {
      if (reply.headers?.[headerNames.error] === undefined) {
        this.#learnGroups(watched)
        // A `session` request may close its own session. Look for expired sessions only on other requests, so
        // that such a close is not mistaken for an expiry.
        if (request.verb !== 'session') sessions.findEnded()
        answered(joinChunks(reply.payload), reply.headers)
        this.#checkSoon(watched)
      }
      request.respond(reply)
    }
    return { ...request, respond }
  }

  #entryApplied(watched: Watched, { topicId, partition }: ShardId, entry: LogEntry): void {
    if (topicId !== this.#cluster.topic?.id) {
      this.#otherApplied(watched, topicId, entry)
      return
    }
    watched.applied.set(partition, entry.index)
    if (entry.index <= (this.#applied.get(partition)?.index ?? 0)) return
    this.#applied.set(partition, entry)
    for (const each of this.#watched.values()) this.#learnGroups(each)
    this.#findEnded()
    const meaning = meaningOf(entry)
    for (const change of meaning.changes ?? []) {
      this.#cluster.trace('call.cursor', { partition, term: entry.term, ...change })
    }
    const kafka = this.#cluster.witness(KafkaWitness)
    const changes = meaning.changes?.filter(({ groupId }) => !kafka.isKafkaGroup(groupId)) ?? []
    this.ledger.committed(partition, { ...meaning, changes })
    this.#checkSoon(watched)
  }

  #otherApplied({ context }: Watched, topicId: number, entry: LogEntry): void {
    if (entry.index <= (this.#shelved.get(topicId) ?? 0)) return
    const topic = this.#topicNames.get(topicId) ?? context.metadata().topicById(topicId)?.name
    if (topic !== undefined) this.#topicNames.set(topicId, topic)
    for (const [groupId, { name }] of this.ledger.rules) {
      if (topic !== letterTopicName(name)) continue
      this.#shelved.set(topicId, entry.index)
      this.#deadLetterTopicIds.set(groupId, topicId)
      this.#findEnded()
      const meaning = meaningOf(entry)
      this.#cluster.trace('call.letters', { consumerGroup: name, ...meaning })
      this.ledger.shelved(groupId, meaning)
    }
  }

  #findEnded(): void {
    for (const { watches } of this.#watched.values()) for (const each of watches) each.findEnded()
  }

  /** Learns the ids of the groups from the node. Their settings come from the fault plan. */
  #learnGroups({ context }: Watched): void {
    const { plan, topic } = this.#cluster
    const { groups = [] } = plan
    if (topic === undefined || this.ledger.rules.size === groups.length) return
    for (const [number, { orderBy, attempts, filtered }] of groups.entries()) {
      const name = groupNameOf(number)
      const id = context.metadata().groupOf(name, topic.id)?.id
      const rules = { name, orderBy, attempts: attempts || Infinity, filtered: filtered === 1 }
      if (id !== undefined) this.ledger.rules.set(id, rules)
    }
  }

  /**
   * Schedules a check of the counts, such as the lag, of the groups in the partitions that the node leads. It
   * runs after the node has finished handling the current event.
   */
  #checkSoon(watched: Watched): void {
    if (watched.isCheckDue) return
    watched.isCheckDue = true
    const { simulation } = this.#cluster
    simulation.at(simulation.nowMs, eventClass.fault, () => {
      watched.isCheckDue = false
      for (const led of watched.context.groups.allLed()) {
        if (this.#cluster.witness(KafkaWitness).isKafkaGroup(led.group.id)) continue
        const last = this.#applied.get(led.partition)
        if (last?.term !== led.term || last.index !== watched.applied.get(led.partition)) continue
        this.ledger.described(led.group.id, led.state())
      }
    })
  }
}

const decoder = new TextDecoder()

/** The readable batches of an entry, its cursor changes, and the log start that it sets. */
export interface EntryContent {
  readonly batches: readonly { readonly bytes: Chunks; readonly wasHeld: boolean }[]
  readonly changes: readonly CursorChange[]
  readonly logStart?: number
}

export function contentOf({ type, payload }: LogEntry): EntryContent {
  const empty = { batches: [], changes: [] }
  if (type === EntryType.cursor) return { ...empty, changes: decodeCursorEntry(payload) }
  if (type === EntryType.logStart) return { ...empty, logStart: decodeLogStart(payload).offset }
  if (type === EntryType.records) return { ...empty, batches: [{ bytes: payload, wasHeld: false }] }
  if (type !== EntryType.compound) return empty
  const all = changesOf({ payload })
  return {
    batches: all.flatMap((change) => {
      if (change.kind !== 'records' && change.kind !== 'release') return []
      return { bytes: change.batch.bytes, wasHeld: change.kind === 'release' }
    }),
    changes: all.flatMap((change) => {
      return change.kind === 'cursor' ? decodeCursorEntry(chunksOf(change.payload)) : []
    }),
  }
}

function meaningOf(entry: LogEntry): GroupEntry {
  const { batches, ...content } = contentOf(entry)
  const records = batches.flatMap(({ bytes, wasHeld }) => recordsOf(bytes, wasHeld))
  return { term: entry.term, records, ...content }
}

function recordsOf(batch: Chunks, wasHeld: boolean): StoredRecord[] {
  const areCopies = holdsLetters(readBatchHeader(batch))
  return decodeBatch(batch).map((stored) => {
    const key = stored.key === null ? undefined : decoder.decode(stored.key)
    const marked = stored.headers.some(
      ({ value }) => value && decoder.decode(value) === passingValue,
    )
    if (!areCopies) return { key, marked }
    const { partition, record, attempts } = decodeLetterCopy(stored)
    return {
      key,
      marked,
      copy: { partition, offset: record.offset, attempts, hasDiedAgain: !wasHeld },
    }
  })
}
