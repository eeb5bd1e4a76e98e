// Holds the members of one Kafka group. It keeps running totals, so that a join can be checked without a scan of all members.

import type { KafkaJoinReply, KafkaMemberName, KafkaSyncReply } from '@quorate/protocol/private'
import { kafkaErrors } from '../../api/kafka-errors.ts'
import { required } from '../../observe/invariants.ts'
import { type AssignedMember, memberBytes } from '../parts/kafka-change.ts'

export interface LiveMember {
  /** The member's durable fields, which are stored with each generation. Only `MemberSet.update` may replace them. */
  record: AssignedMember
  /** When the member's session was last extended. A session does not expire while a JoinGroup or SyncGroup waits. */
  heardMs: number
  /** True from the start of a generation until the member sends SyncGroup. */
  owesSync: boolean
  /** The callbacks of the member's waiting JoinGroup or SyncGroup request. Invariant: at most one is set. */
  answerJoin?: ((reply: KafkaJoinReply) => void) | undefined
  answerSync?: ((reply: KafkaSyncReply) => void) | undefined
}

export class MemberSet {
  readonly #byId = new Map<string, LiveMember>()
  readonly #byInstance = new Map<string | null, LiveMember>()
  /** The number of members that support each protocol. Invariant: some protocol is supported by all members. */
  readonly #supporters = new Map<string, number>()
  #byteLength = 0

  get size(): number {
    return this.#byId.size
  }
  /** The size of all members in a logged generation. */
  get byteLength(): number {
    return this.#byteLength
  }

  all(): LiveMember[] {
    return [...this.#byId.values()]
  }

  ofInstance(groupInstanceId: string | null): LiveMember | undefined {
    return this.#byInstance.get(groupInstanceId)
  }

  /** Returns the member that a request names, or the error code for that request. */
  identify({ memberId, groupInstanceId }: KafkaMemberName): LiveMember | number {
    const member =
      groupInstanceId === null ? this.#byId.get(memberId) : this.ofInstance(groupInstanceId)
    if (member === undefined) return kafkaErrors.UNKNOWN_MEMBER_ID
    return member.record.memberId === memberId ? member : kafkaErrors.FENCED_INSTANCE_ID
  }

  add(member: LiveMember): void {
    const { memberId, groupInstanceId } = member.record
    this.#byId.set(memberId, member)
    if (groupInstanceId !== null) this.#byInstance.set(groupInstanceId, member)
    this.#count(member.record, 1)
  }

  remove({ record }: LiveMember): void {
    this.#byId.delete(record.memberId)
    this.#byInstance.delete(record.groupInstanceId)
    this.#count(record, -1)
  }

  update(member: LiveMember, record: AssignedMember): void {
    this.remove(member)
    member.record = record
    this.add(member)
  }

  allSupport(protocol: string): boolean {
    return (this.#supporters.get(protocol) ?? 0) === this.size
  }

  /** Returns the protocol that most members prefer among those that all support. `current` wins a tie. */
  chooseProtocol(current: string): string {
    const votes = new Map([[current, 0]])
    for (const { record } of this.#byId.values()) {
      const best = record.protocols.find(({ name }) => this.allSupport(name))
      const { name } = required(best, 'the members have a protocol in common')
      votes.set(name, (votes.get(name) ?? 0) + 1)
    }
    return [...votes].reduce((best, each) => (each[1] > best[1] ? each : best))[0]
  }

  #count(record: AssignedMember, sign: 1 | -1): void {
    this.#byteLength += sign * memberBytes(record)
    for (const name of new Set(record.protocols.map((protocol) => protocol.name))) {
      const supporters = (this.#supporters.get(name) ?? 0) + sign
      if (supporters === 0) this.#supporters.delete(name)
      else this.#supporters.set(name, supporters)
    }
  }
}
