// Observes each node under a combined plan, without changing anything. A combined plan is a fault plan that
// uses many features of groups at once. The observer tells checkers/end-ledger.ts what the partitions commit,
// and notes when records are delivered. It uses the metadata only to map ids to names and to track each
// node's progress.

import { simulatedEpochMs } from '@quorate/actors/testing'
import type { NodeOptions, Witness } from '@quorate/node/config/node-environment'
import type { WireReply, WireRequest } from '@quorate/node/doors/nats/wire'
import type { NodeContext } from '@quorate/node/handlers/common/context'
import { backlogLevel } from '@quorate/node/limits/level'
import type { MetadataMachine } from '@quorate/node/metadata/machine'
import { offsetsOf } from '@quorate/node/partition/cursors/offset-set'
import type { CursorChange } from '@quorate/node/partition/parts/cursor-entry'
import {
  EntryType,
  type LogEntry,
  type ShardId,
  shardKey,
} from '@quorate/node/storage/log/log-entry'
import {
  type DecodedRecord,
  decodeBatch,
  decodeLetterCopy,
  decodeTakeReply,
  decodeTakeRequest,
  expiryOf,
  headerNames,
  isLetterTopic,
  joinChunks,
  letterTopicName,
  type SessionRequest,
} from '@quorate/protocol'
import type { PlannedGroup } from '../checkers/end-account.ts'
import { type CommittedPartition, EndLedger } from '../checkers/end-ledger.ts'
import { MemberHistory } from '../checkers/member-history.ts'
import { topicName } from '../plan/plan.ts'
import { groupNameOf } from '../plan/plan-consumers.ts'
import { forwardTopicOf } from '../plan/plan-features.ts'
import type { ClusterWitness, SimulatedCluster } from './cluster.ts'
import { contentOf } from './group-witness.ts'
import { KafkaWitness } from './kafka-witness.ts'

/** The state of one send, which is identified by its value. */
export interface CombinedSend {
  readonly hasTtl: boolean
  outcome: 'unknown' | 'acked' | 'not-applied'
  isStored: boolean
}

/** A record in a dead-letter queue, which stays there until it is replayed or discarded. */
export interface WatchedDeadLetter {
  readonly groupId: number
  /** The partition and the offset of the original record. */
  readonly partition: number
  readonly offset: number
  isWaiting: boolean
}

interface WatchedLog extends CommittedPartition {
  /** The index of the last entry that the ledger has seen. */
  index: number
  /**
   * The append time of the last entry that changed a cursor. The leader must have decided the next cursor
   * changes after this time.
   */
  cursorMs: number
  /** The dead letters by offset, if this log is a dead-letter queue. */
  readonly deadLetters: WatchedDeadLetter[]
}

const decoder = new TextDecoder()

export class CombinedWitness implements ClusterWitness {
  readonly ledger: EndLedger
  readonly violations: readonly string[]
  /** Nodes that start before this time are limited to feature level 5, as if they ran an older version. */
  upgradeMs: number
  readonly groups: readonly PlannedGroup[]
  /** All sends, by value. */
  readonly sent = new Map<string, CombinedSend>()
  /** The watched logs, by shard key. */
  readonly logs = new Map<string, WatchedLog>()
  readonly #cluster: SimulatedCluster
  /** The context of each node's latest process. */
  readonly #nodes = new Map<string, NodeContext>()
  /**
   * The topic names by id. They are cached because, after a power failure, partitions may apply
   * entries before any node has read its metadata.
   */
  readonly #topicNames = new Map<number, string>()
  readonly #groupsById = new Map<number, PlannedGroup>()
  /** The group id of each member, by session and member number. */
  readonly #groupIds = new Map<string, number>()

  constructor(cluster: SimulatedCluster) {
    const { combined, unsettled } = cluster.plan
    this.#cluster = cluster
    this.ledger = new EndLedger(unsettled === 'expire')
    this.violations = this.ledger.violations
    this.upgradeMs = combined?.upgradeAtMs ? Infinity : 0
    this.groups = (combined?.groups ?? []).map((plan, number) => ({
      plan,
      name: groupNameOf(number),
      members: new MemberHistory(),
      asked: new Set(),
      deliveriesMs: [],
    }))
  }

  /** The options that limit the feature level of a node that starts now. */
  get levelOptions(): Pick<NodeOptions, 'levelMax'> {
    const isHeld = this.#cluster.simulation.nowMs < this.upgradeMs
    return isHeld ? { levelMax: backlogLevel } : {}
  }

  /** The metadata of the node that has applied the most entries. */
  get metadata(): MetadataMachine {
    const all = [...this.#nodes.values()].map((context) => context.metadata())
    return all.reduce((best, each) => (each.applied.index > best.applied.index ? each : best))
  }

  /** Whether every running node has the feature level, and has applied the metadata up to the index. */
  allHave(level: number, index = 0): boolean {
    for (const [name, context] of this.#nodes) {
      if (!this.#cluster.node(name).running) continue
      if (!context.cluster.level.has(level) || context.metadata().applied.index < index)
        return false
    }
    return this.#cluster.nodes.some(({ running }) => running)
  }

  /**
   * Whether the cluster has stored the group's topic pattern. It is always true for a group without a
   * pattern. After an upgrade, the cluster learns the pattern when a member next looks for matching topics.
   */
  hasPattern({ name, plan }: PlannedGroup): boolean {
    const records = this.metadata.state.groups.ofName(name)
    return plan.pattern === 0 || records.every(({ pattern }) => pattern !== undefined)
  }

  logOf(topic: string, partition: number): WatchedLog | undefined {
    const topicId = this.metadata.topicByName(topic)?.id
    return topicId === undefined ? undefined : this.logs.get(shardKey({ topicId, partition }))
  }

  /** Returns the observer that reports the requests and applied entries of one node process. */
  of(node: string): Witness {
    return {
      serving: (context, handler) => {
        this.#learnNames()
        this.#nodes.set(node, context)
        return (request) => handler(this.#seenThrough(request))
      },
      applied: (shard, entry) => {
        if (this.#cluster.witness(KafkaWitness).hasKafkaTransactions(shard)) return
        const log = this.logs.get(shardKey(shard)) ?? this.#newLog(shard)
        if (log !== undefined && entry.index > log.index) this.#committed(log, entry)
      },
    }
  }

  #seenThrough(request: WireRequest): WireRequest {
    if (request.verb === 'session') {
      const text = decoder.decode(joinChunks(request.payload))
      const { session, members } = JSON.parse(text) as SessionRequest
      for (const { member, groupId } of members) this.#groupIds.set(`${session} ${member}`, groupId)
    }
    if (request.verb !== 'take') return request
    const { session } = decodeTakeRequest(request.payload)
    const respond = (reply: WireReply): void => {
      const isRefused = reply.headers?.[headerNames.error] !== undefined
      const taken = isRefused ? [] : decodeTakeReply(joinChunks(reply.payload)).records
      for (const { member, partition, record } of taken) {
        const groupId = this.#groupIds.get(`${session} ${member}`)!
        this.#groupOf(groupId)?.deliveriesMs.push(this.#cluster.simulation.nowMs)
        this.#cluster.trace('call.take', { groupId, partition, offset: record.offset })
      }
      request.respond(reply)
    }
    return { ...request, respond }
  }

  #newLog(shard: ShardId): WatchedLog | undefined {
    if (shard.topicId === this.#cluster.topic?.id) return undefined
    this.#learnNames()
    const topic = this.#topicNames.get(shard.topicId)
    if (topic === undefined || topic === topicName) return undefined
    const empty = { records: [], accounts: new Map(), deadLetters: [], startOffset: 0 }
    const log = { topic, partition: shard.partition, index: 0, cursorMs: 0, ...empty }
    this.logs.set(shardKey(shard), log)
    return log
  }

  #committed(log: WatchedLog, entry: LogEntry): void {
    const { batches, changes, logStart } = contentOf(entry)
    const { nowMs } = this.#cluster.simulation
    const isTransaction = entry.type === EntryType.compound
    const commit = { term: entry.term, nowMs, decidedAfterMs: log.cursorMs, isTransaction }
    log.index = entry.index
    for (const record of batches.flatMap(({ bytes }) => decodeBatch(bytes)))
      this.#stored(log, record)
    for (const change of changes) {
      this.#cluster.trace('call.cursor', { topic: log.topic, partition: log.partition, ...change })
      const group = this.#groupOf(change.groupId)
      if (group !== undefined) this.ledger.changed(log, group, change, commit)
      if (change.kind === 'replay' || change.kind === 'discard') this.#deadLettersTaken(log, change)
      if (change.kind === 'reset' && group !== undefined) {
        const kept = this.logOf(letterTopicName(group.name), 0)?.deadLetters.filter(
          ({ isWaiting, groupId, partition, offset }) =>
            isWaiting &&
            groupId === change.groupId &&
            partition === log.partition &&
            offset < change.offset,
        )
        this.ledger.note('dead letters below a reset', kept?.length ?? 0)
      }
    }
    if (changes.length > 0) log.cursorMs = entry.appendTimeMs - simulatedEpochMs
    if (logStart !== undefined) this.ledger.logStarted(log, logStart)
  }

  #stored(log: WatchedLog, record: DecodedRecord): void {
    const value = decoder.decode(record.value!)
    const region = decoder.decode(record.headers.find(({ key }) => key === 'region')!.value!)
    const sent = this.sent.get(value)!
    const expiresMs = sent.hasTtl ? expiryOf(record.headers) - simulatedEpochMs : Infinity
    log.records.push({ value, region, expiresMs, storedMs: this.#cluster.simulation.nowMs })
    sent.isStored = true
    const forwarder = this.groups.find(({ name }) => forwardTopicOf(name) === log.topic)
    if (forwarder !== undefined) this.ledger.owe(forwarder.name, value, -1)
    if (!isLetterTopic(log.topic)) return
    const { groupId, partition, record: original } = decodeLetterCopy(record)
    log.deadLetters.push({ groupId, partition, offset: original.offset, isWaiting: true })
    this.ledger.owe(groupId, value, -1)
  }

  /**
   * Records that dead letters were replayed or discarded. A discarded one is counted as unhandled in the
   * partition of its original record.
   */
  #deadLettersTaken(log: WatchedLog, change: CursorChange & { kind: 'replay' | 'discard' }): void {
    for (const offset of offsetsOf(change.ranges)) {
      const deadLetter = log.deadLetters[offset]!
      deadLetter.isWaiting = false
      if (change.kind !== 'discard') continue
      const home = [...this.logs.values()].find(({ topic, partition, accounts }) => {
        return (
          !isLetterTopic(topic) &&
          partition === deadLetter.partition &&
          accounts.has(deadLetter.groupId)
        )
      })
      const account = home?.accounts.get(deadLetter.groupId)
      // The operator of these plans never deletes dead letters, so only a reset discards them.
      if (account !== undefined) this.ledger.deadLetterReset(account, deadLetter.offset)
      if (change.reason === undefined) continue
      account?.count(change.reason, 1)
      this.ledger.note(`dead letters ${change.reason}`)
    }
  }

  #groupOf(groupId: number): PlannedGroup | undefined {
    if (!this.#groupsById.has(groupId)) this.#learnNames()
    return this.#groupsById.get(groupId)
  }

  #learnNames(): void {
    for (const context of this.#nodes.values()) {
      const { topics, groups } = context.metadata().state
      for (const { id, name } of topics.values()) this.#topicNames.set(id, name)
      for (const group of this.groups) {
        for (const { id } of groups.ofName(group.name)) this.#groupsById.set(id, group)
      }
    }
  }
}
