// A session with one member that says exactly what a test tells it to, also what the client library
// never would; and a topic with one partition and a group for it.
import {
  apiSubject,
  chunksOf,
  decodeSettleReply,
  decodeTakeReply,
  encodeBatch,
  encodeSettleRequest,
  encodeTakeRequest,
  type GroupPartition,
  type JoinedTopic,
  type JoinRequest,
  type RecordInput,
  type RunName,
  type SessionMember,
  type Settlement,
  type TakenRecord,
  type Verb,
} from '@quorate/protocol'
import type { Pending, TestClient } from './client.ts'
import { TestCluster, type TestClusterOptions } from './cluster.ts'

export const utf8 = (text: string) => new TextEncoder().encode(text)
export const noProducer = { producerId: -1, producerEpoch: -1, baseSequence: -1 }
export const offsetsOf = (taken: readonly TakenRecord[]) => taken.map(({ record }) => record.offset)

interface RigOptions extends TestClusterOptions {
  readonly nodes?: number
  readonly topic?: object
}

export class GroupRig {
  readonly cluster: TestCluster
  readonly topicId: number
  readonly joined: JoinedTopic
  #members = 0

  constructor(settings: Partial<JoinRequest> = {}, options: RigOptions = {}) {
    this.cluster = TestCluster.ready('groups', options.nodes ?? 1, options)
    this.topicId = this.any().create('jobs', options.topic)
    this.joined = this.call('join', { topic: 'jobs', ...settings }).topics[0]
  }

  any(): TestClient {
    return this.cluster.client()
  }

  call(verb: Verb, body: object = {}, group = 'g') {
    return this.any().callGroup(verb, group, body)
  }

  get leader(): string {
    return this.any().leaderOf('jobs')
  }

  get state(): GroupPartition {
    return this.call('group-describe').topics[0].partitions[0]
  }

  /** One record for each key, in one batch. */
  send(keys: Iterable<string | null>, more: Partial<RecordInput> = {}) {
    const records = [...keys].map((key) => ({
      key: key === null ? null : utf8(key),
      value: null,
      timestampMs: 1,
      ...more,
    }))
    return this.write(encodeBatch(records, noProducer))
  }

  write(batch: Uint8Array) {
    return this.cluster.client(this.leader).writeBatch(this.topicId, batch)
  }

  member(told: Partial<SessionMember> = {}): RawMember {
    this.#members += 1
    const member = new RawMember(this, {
      ...this.joined,
      member: 1,
      name: `m${this.#members}`,
      concurrency: 8,
      working: 0,
      ...told,
    })
    member.renew({ begins: true })
    return member
  }

  /** Kills the leader, and waits for the next one. */
  failOver(): void {
    const { cluster, leader } = this
    cluster.crash(leader)
    cluster.start(leader)
    cluster.untilReady()
    cluster.pass(1500)
  }
}

export class RawMember {
  client: TestClient
  credit = { member: 1, records: 100, bytes: 1 << 24, run: 100 }
  received = 0
  readonly ended: RunName[] = []
  readonly #rig: GroupRig
  readonly #told: SessionMember
  #sequence = 0

  constructor(rig: GroupRig, told: SessionMember) {
    this.#rig = rig
    this.#told = told
    this.client = rig.cluster.client(rig.leader)
  }

  #head() {
    this.#sequence += 1
    return {
      session: this.#told.name,
      sequence: this.#sequence,
      credits: [this.credit],
      received: this.received,
    }
  }

  renew(more: object = {}) {
    return this.client.call('session', undefined, {
      ...this.#head(),
      process: 'test',
      members: [this.#told],
      ...more,
    })
  }

  reconnect(): void {
    this.client = this.#rig.cluster.client(this.#rig.leader)
    this.received = this.renew().answers
  }

  askTake(waitMs = 100): Pending {
    return this.client.ask(
      apiSubject('take'),
      chunksOf(encodeTakeRequest({ ...this.#head(), waitMs })),
    )
  }

  take(pending = this.askTake()): readonly TakenRecord[] {
    const { answer, ended, records } = decodeTakeReply(this.#answerTo(pending))
    this.received = answer
    this.ended.push(...ended)
    return records
  }

  askSettle(taken: readonly TakenRecord[], how: Partial<Settlement> = {}): Pending {
    const settlements = taken.map(({ member, partition, term, token, record }) => ({
      member,
      partition,
      term,
      token,
      offset: record.offset,
      kind: 'ack' as const,
      ...how,
    }))
    return this.client.ask(
      apiSubject('settle'),
      chunksOf(encodeSettleRequest(this.#head(), settlements)),
    )
  }

  settle(taken: readonly TakenRecord[], how: Partial<Settlement> = {}) {
    return decodeSettleReply(this.#answerTo(this.askSettle(taken, how))).results
  }

  /** Acknowledges whatever comes, until nothing does. */
  drain(): TakenRecord[] {
    let all: TakenRecord[] = []
    for (let taken = this.take(); taken.length > 0; taken = this.take()) {
      all = all.concat(taken)
      this.settle(taken)
    }
    return all
  }

  #answerTo(pending: Pending): Uint8Array {
    const { error, payload } = this.client.wait(pending)
    if (error !== undefined) throw new Error(error)
    return payload
  }
}
