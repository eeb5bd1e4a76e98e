// Delivery to clients without the quorate library. Each `next` or `receive` request joins the group's roster as a
// member until it has its records. A plain client has no session, so each record has its own lease, which ends after a
// timeout. That counts as a failed attempt, just as the end of a session does.

import {
  type DeliveryFields,
  type GroupMember,
  QuorateError,
  type RunName,
  type WalkedBatch,
} from '@quorate/protocol'
import type { CallResult } from '../../api/request.ts'
import { limits } from '../../limits/limits.ts'
import type { GroupRecord } from '../../metadata/group-record.ts'
import { oldestKey, required } from '../../observe/invariants.ts'
import { boundedRecord } from '../decoding/batch-decoder.ts'
import { type LargeRecord, largeRecordError } from '../leases/large-records.ts'
import type { Leases, Run } from '../leases/leases.ts'
import { Member, type Recipient } from '../leases/member.ts'
import type { Dispatcher } from './dispatcher.ts'
import type { GroupDelivery } from './group-delivery.ts'
import type {
  PlainConsumers,
  PlainDelivery,
  PlainSettled,
  PlainSettlement,
  PlainWanted,
} from './local-groups.ts'

interface Lease {
  readonly run: Run
  readonly of: RunName & { readonly offset: number }
  readonly attempt: number
  /** When the lease expires, on the dispatcher's `awakeMs` clock. */
  endMs: number
}

/** The time allowed for reading a batch from disk, even if the client asked not to wait. */
const readingMs = 50
/**
 * Plain consumers stay listed as a member for this long after their last request, to bridge the gap between
 * two polls.
 */
const betweenRequestsMs = 3000

/** The name under which plain consumers are listed together, unless they give their own. */
const unnamed = 'nats'
/** The approximate size of a message's JSON without the record's key, headers and value. */
const messageBytes = 512

/** Returns the group id with which the id of a lease begins. */
export function groupOfLease(lease: string): number {
  return Number(lease.split('-', 1)[0])
}

export class PlainLeases implements PlainConsumers {
  readonly #dispatcher: Dispatcher
  /** The leases by id. Invariant: they are ordered by `endMs`. */
  readonly #leases = new Map<string, Lease>()
  /** The requests that wait for so long that the dispatcher's timer must run, to wake their group. */
  readonly #longPolls = new Set<PlainRequest>()

  constructor(dispatcher: Dispatcher) {
    this.#dispatcher = dispatcher
  }

  next(
    groupId: number,
    waitMs: number,
    done: (taken: PlainDelivery | QuorateError | undefined) => void,
  ): void {
    const [led] = this.#dispatcher.rosters.get(groupId)?.led.values() ?? []
    if (led === undefined) {
      this.#dispatcher.after(waitMs, () => done(undefined))
      return
    }
    let refusal: QuorateError | undefined
    const refuseLarge = (record: LargeRecord): void => {
      refusal = largeRecordError(record, 'receive it with the client library or over HTTP')
    }
    const wanted = { max: 1, bytesMax: 0, waitMs, refuseLarge }
    this.take(led.group, wanted, ([taken]) => done(taken ?? refusal))
  }

  take(
    group: GroupRecord,
    wanted: PlainWanted,
    done: (taken: readonly PlainDelivery[]) => void,
  ): () => void {
    const dispatcher = this.#dispatcher
    const roster = dispatcher.rosterOf(group.id)
    const all: PlainDelivery[] = []
    const end = (): void => {
      if (!roster.members.delete(member)) return
      request.close()
      this.#longPolls.delete(request)
      // The next tick removes a roster that only this request has used.
      if (roster.led.size === 0) dispatcher.keepTicking()
      done(all.splice(0))
    }
    const request = new PlainRequest(group, wanted, dispatcher.nowMs(), (lease, taken) => {
      this.#keep(taken.lease, lease)
      // The batch ends with the round of delivery that has begun it.
      if (all.push(taken) === 1) dispatcher.soon(end)
    })
    const { member } = request
    roster.members.add(member)
    roster.leftMs = request.askedMs
    this.#heardOf(member)
    roster.wake()
    dispatcher.soon(() => {
      if (all.length > 0 || !request.asks) return
      const waitMs = Math.max(wanted.waitMs, roster.offersWithin(readingMs) ? readingMs : 0)
      dispatcher.after(waitMs, end)
      if (waitMs <= limits.plainWaitMs) return
      this.#longPolls.add(request)
      dispatcher.keepTicking()
    })
    return end
  }

  read(name: string, done: (outcome: CallResult<PlainDelivery> | 'lost') => void): void {
    const lease = this.#leases.get(name)
    const delivery = this.#deliveryOf(lease)
    if (lease === undefined || delivery === undefined || lease.run.leased === 0) {
      done('lost')
      return
    }
    const { attempt, of } = lease
    delivery.read(of.offset, (error, record) => {
      const taken = { lease: name, partition: of.partition, attempt, isIsolated: false }
      if (record !== undefined) done({ value: { ...taken, record } })
      else done({ error: error ?? new QuorateError('QUORATE_CORRUPT_BATCH') })
    })
  }

  #deliveryOf(lease: Lease | undefined): GroupDelivery | undefined {
    return (
      lease && this.#dispatcher.rosters.get(lease.run.member.groupId)?.led.get(lease.of.partition)
    )
  }

  settle(name: string, how: PlainSettlement, done: (result: PlainSettled) => void): void {
    this.settleAll([name], how, ([result]) => done(required(result, 'each lease has a result')))
  }

  settleAll(
    names: readonly string[],
    how: PlainSettlement,
    done: (results: PlainSettled[]) => void,
  ): void {
    /** For each partition, the positions of its leases in `names`. */
    const positions = new Map<GroupDelivery, number[]>()
    const nowMs = this.#dispatcher.nowMs()
    let heard: Member | undefined
    const results = names.map((name, at): PlainSettled => {
      const lease = this.#leases.get(name)
      const delivery = this.#deliveryOf(lease)
      if (lease === undefined || delivery === undefined) return 'lost'
      const { member } = lease.run
      if (member !== heard) this.#heardOf(member)
      heard = member
      const { member: number, partition, term, token, offset } = lease.of
      const settlement = { member: number, partition, term, token, offset, ...how }
      const result = delivery.settle(member, settlement, nowMs)
      if (result !== 'retry') this.#leases.delete(name)
      if (positions.get(delivery)?.push(at) === undefined) positions.set(delivery, [at])
      return result
    })
    let uncommitted = positions.size
    if (uncommitted === 0) done(results)
    for (const [delivery, own] of positions) {
      delivery.writer.afterCommit((isCommitted) => {
        if (!isCommitted)
          for (const at of own) results[at] = results[at] === 'done' ? 'unknown' : 'lost'
        uncommitted -= 1
        if (uncommitted === 0) this.#dispatcher.soon(() => done(results))
      })
    }
  }

  renew(name: string): boolean {
    const lease = this.#leases.get(name)
    if (lease === undefined || lease.run.leased === 0) return false
    this.#keep(name, lease)
    return true
  }

  /**
   * Lists the plain consumers of a group that have a lease or have recently been active. Those without a name of their
   * own are one member.
   */
  membersOf(groupId: number): GroupMember[] {
    const roster = this.#dispatcher.rosters.get(groupId)
    if (roster?.plainMs === undefined) return []
    const counts = new Map<string, number>()
    const count = (name: string, records: number): void => {
      const listed = counts.has(name) || counts.size < limits.plainLabelsMax ? name : unnamed
      counts.set(listed, (counts.get(listed) ?? 0) + records)
    }
    for (const { member, leased } of [...roster.led.values()].flatMap((each) => each.runs())) {
      if (leased > 0 && member.recipient.process === undefined) count(member.told.name, 1)
    }
    for (const [name, heardMs] of roster.plainNames) {
      if (this.#dispatcher.nowMs() - heardMs <= betweenRequestsMs) count(name, 0)
    }
    return [...counts].map(([member, working]) => ({
      member,
      process: member === unnamed ? 'plain NATS clients' : 'plain client',
      working,
      concurrency: Math.max(1, working),
    }))
  }

  #heardOf({ groupId, told }: Member): void {
    const roster = this.#dispatcher.rosterOf(groupId)
    const { plainNames } = roster
    roster.plainMs = this.#dispatcher.nowMs()
    plainNames.delete(told.name)
    plainNames.set(told.name, roster.plainMs)
    if (plainNames.size > limits.plainLabelsMax + 1) plainNames.delete(oldestKey(plainNames))
  }

  /** Fails the leases that have expired. Returns true if any leases or long polls remain. */
  tick(awakeMs: number): boolean {
    for (const [name, { run, endMs }] of this.#leases) {
      if (endMs > awakeMs) break
      this.#leases.delete(name)
      if (run.leased > 0) run.leases.crashed(run, name)
    }
    return this.#leases.size + this.#longPolls.size > 0
  }

  #keep(name: string, lease: Lease): void {
    lease.endMs = this.#dispatcher.awakeMs() + limits.plainLeaseMs
    this.#leases.delete(name)
    this.#leases.set(name, lease)
    this.#dispatcher.keepTicking()
  }
}

class PlainRequest implements Recipient {
  readonly process = undefined
  readonly askedMs: number
  readonly member: Member
  readonly takesLarge: boolean
  readonly refuseLarge: (record: LargeRecord) => void
  readonly #isConnected: (() => boolean) | undefined
  /**
   * Receives each leased record. It is cleared when the request ends, so that a lease does not keep the client's
   * request in memory.
   */
  #taken: ((lease: Lease, taken: PlainDelivery) => void) | undefined
  #roomRecords: number
  #roomBytes: number
  #isEmpty = true

  constructor(
    group: GroupRecord,
    { max, bytesMax, member: name = unnamed, isConnected, refuseLarge }: PlainWanted,
    nowMs: number,
    taken: (lease: Lease, taken: PlainDelivery) => void,
  ) {
    const { id: groupId, topicId, revision, orderBy } = group
    this.askedMs = nowMs
    this.#taken = taken
    this.#isConnected = isConnected
    this.takesLarge = refuseLarge === undefined
    this.refuseLarge = refuseLarge ?? (() => {})
    this.#roomRecords = max
    this.#roomBytes = bytesMax
    const ofGroup = { groupId, topicId, revision, orderBy }
    this.member = new Member(this, {
      ...ofGroup,
      member: 0,
      name,
      concurrency: max,
      working: 0,
      replays: true,
    })
    this.member.credit = { records: max, bytes: Number.POSITIVE_INFINITY, run: 1 }
  }

  get connected(): boolean {
    return this.#isConnected?.() ?? true
  }

  get asks(): boolean {
    return this.#roomRecords > 0
  }

  close(): void {
    this.#roomRecords = 0
    this.#taken = undefined
  }

  /** Always true, because the node that received the request has authorized it. */
  admits(): boolean {
    return true
  }

  makeRoom(byteLength: number): boolean {
    // Base64 takes a third more than the bytes themselves.
    this.#roomBytes -= (4 * byteLength) / 3 + messageBytes
    if (this.#roomBytes < 0 && !this.#isEmpty) this.#roomRecords = 0
    return this.asks
  }

  deliver(leases: Leases, fields: DeliveryFields, records: WalkedBatch, offset: number): void {
    const { member, partition, term, token, attempt, isolated: isIsolated } = fields
    const taken = required(this.#taken, 'a request gets no record after it has ended')
    this.#roomRecords = isIsolated ? 0 : this.#roomRecords - 1
    this.#isEmpty = false
    const run = required(leases.runOf(token), 'a delivered record is leased')
    leases.end(run)
    const lease = [this.member.groupId, partition, term, token, offset].join('-')
    taken(
      { run, of: { member, partition, term, token, offset }, attempt, endMs: 0 },
      { lease, partition, attempt, isIsolated, record: boundedRecord(records, offset) },
    )
  }

  /** Does nothing, because a plain client cannot be notified. It learns that its lease has ended when it settles. */
  runsEnded(): void {}
}
