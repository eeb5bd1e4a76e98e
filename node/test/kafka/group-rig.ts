// Runs the directory of Kafka groups on a real partition machine, without a cluster. Each change is encoded into a log
// entry and applied from it, and a failover passes through a checkpoint.

import type {
  KafkaJoin,
  KafkaJoinReply,
  KafkaMembership,
  KafkaSyncReply,
} from '@quorate/protocol/private'
import { CompoundDraft } from '../../src/partition/held/compound-draft.ts'
import { GroupDirectory } from '../../src/partition/kafka/group-directory.ts'
import { BatchAdmission } from '../../src/partition/machine/admission.ts'
import { PartitionMachine } from '../../src/partition/machine/machine.ts'
import type { Generation } from '../../src/partition/parts/kafka-change.ts'
import { kafkaGroups } from '../../src/partition/parts/kafka-groups.ts'
import { restoreEntries } from '../../src/partition/restore/restore-entries.ts'
import { EntryRun } from '../../src/replication/entry-run.ts'

const rule = { segmentBytes: 2 ** 30, segmentMs: 2 ** 40 }
const level = { has: () => true }

export const bytesOf = (text: string): Uint8Array => new TextEncoder().encode(text)
export const protocolsOf = (...names: string[]) =>
  names.map((name) => ({ name, metadata: bytesOf(name) }))

export class GroupRig {
  nowMs = 1_000_000
  machine = new PartitionMachine(rule)
  groups = this.#lead()
  ids = 0
  /** The number of changes that still reach the log. Later ones are lost, and the test must then call `failOver`. */
  changesLeft = Infinity

  /** The generation of the group `g` in the applied state. */
  get logged(): Generation | undefined {
    return [...this.machine.part(kafkaGroups).groups()].find(({ group }) => group === 'g')
      ?.generation
  }
  get state(): string | undefined {
    return this.groups.describe('g')?.groupState
  }

  pass(forMs: number): void {
    const endMs = this.nowMs + forMs
    while (this.groups.dueMs <= endMs) {
      this.nowMs = this.groups.dueMs
      this.groups.tick()
      if (this.groups.dueMs <= this.nowMs) throw new Error('a timeout is still due after its tick')
    }
    this.nowMs = endMs
  }

  failOver(): void {
    this.changesLeft = Infinity
    const frozen = this.machine.freeze(level)
    const reader = PartitionMachine.reader(rule)
    let byteLength = 0
    for (const piece of frozen.pieces) {
      reader.read(piece)
      byteLength += piece.byteLength
    }
    if (byteLength !== frozen.byteLength)
      throw new Error('the checkpoint does not have the size that it announces')
    this.machine = reader.finish()
    this.machine.part(kafkaGroups).checkInvariants()
    this.groups = this.#lead()
  }

  restore(): void {
    this.nowMs += 1
    const topic = { id: 1, name: '$kafka', createdAtMs: 0 }
    const restore = { topic, partition: 0, restoreTimeMs: this.nowMs, cutTimeMs: this.nowMs }
    for (const entry of restoreEntries(this.machine, restore)) this.machine.apply(entry)
    this.failOver()
  }

  /** Returns a member that has not joined yet. With the default version it needs no round trip for its id. */
  member(settings: Partial<KafkaJoin> = {}, group = 'g'): RigMember {
    return new RigMember(this, group, settings)
  }

  /** Makes the members join an empty group, and receive their own ids as assignments. The first one leads. */
  form(...members: RigMember[]): void {
    for (const member of members) member.join()
    this.pass(500)
    for (const member of members) member.sync()
  }

  #lead(): GroupDirectory {
    const { machine } = this
    const admission = new BatchAdmission(machine, [], level)
    return new GroupDirectory({
      stored: admission.part(kafkaGroups),
      nowMs: () => this.nowMs,
      logTimeMs: () => this.nowMs,
      evicted: () => {},
      log: (change) => {
        this.changesLeft -= 1
        if (this.changesLeft < 0) return
        const run = new EntryRun(machine.applied, machine.applied.term + 1, this.nowMs)
        const draft = new CompoundDraft(run, admission)
        draft.reserve(0)
        draft.add({ kind: 'kafka', change })
        draft.seal()
        for (const entry of run.entries) machine.apply(entry)
      },
    })
  }
}

export class RigMember implements KafkaMembership {
  memberId = ''
  generationId = -1
  readonly groupInstanceId: string | null
  /** The answers to the latest requests. They are undefined while the request waits. */
  joined: KafkaJoinReply | undefined
  synced: KafkaSyncReply | undefined
  /** The number of requests less the number of answers. */
  waiting = 0
  onAssigned: ((reply: KafkaSyncReply) => void) | undefined
  readonly #rig: GroupRig
  readonly #group: string
  readonly #settings: Partial<KafkaJoin>

  constructor(rig: GroupRig, group: string, settings: Partial<KafkaJoin>) {
    this.#rig = rig
    this.#group = group
    this.#settings = settings
    this.groupInstanceId = settings.groupInstanceId ?? null
  }

  /** Returns the error code, or undefined if the request waits. */
  join(changes: Partial<KafkaJoin> = {}): number | undefined {
    const request = {
      version: 3,
      memberId: this.memberId,
      groupInstanceId: null,
      clientId: 'clïent',
      clientHost: '/10.0.0.9',
      sessionTimeoutMs: 10_000,
      rebalanceTimeoutMs: 30_000,
      protocolType: 'consumer',
      protocols: protocolsOf('range'),
      ...this.#settings,
      ...changes,
    }
    this.#begin()
    this.#rig.ids += 1
    this.#rig.groups.join(this.#group, request, `m${this.#rig.ids}`, (reply) => {
      this.waiting -= 1
      this.joined = reply
      this.memberId = reply.memberId
      if (reply.errorCode === 0) this.generationId = reply.generationId
    })
    return this.joined?.errorCode
  }

  sync(
    assign: (memberId: string) => Uint8Array = bytesOf,
    protocolName: string | null = null,
  ): number | undefined {
    const assignments = (this.joined?.members ?? []).map(({ memberId }) => ({
      memberId,
      assignment: assign(memberId),
    }))
    this.#begin()
    this.#rig.groups.sync(
      this.#group,
      { ...this, protocolType: null, protocolName, assignments },
      (reply) => {
        this.waiting -= 1
        this.synced = reply
        if (reply.errorCode === 0) this.onAssigned?.(reply)
      },
    )
    return this.synced?.errorCode
  }

  heartbeat(): number {
    return this.#rig.groups.heartbeat(this.#group, this)
  }

  commit(offset: number): number {
    return this.#rig.groups.commit(this.#group, this, [offsetOf(offset)])
  }

  leave(): number | undefined {
    return this.#rig.groups.leave(this.#group, [this]).members[0]?.errorCode
  }

  #begin(): void {
    this.waiting += 1
    this.joined = undefined
    this.synced = undefined
  }
}

export function offsetOf(offset: number, topicId = 7, partition = 0, metadata = 'é') {
  return { topicId, partition, offset, leaderEpoch: -1, metadata }
}
