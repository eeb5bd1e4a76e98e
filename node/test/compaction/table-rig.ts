// A simulated cluster with the compacted topic `table`, and a model of everything that was written to it.

import {
  type Compression,
  decodeBatch,
  encodeBatch,
  type ReplicaState,
  splitBatches,
  type Verb,
} from '@quorate/protocol'
import { expect, onTestFinished } from 'vitest'
import type { TestClient } from '../node/client.ts'
import type { TestCluster, TestClusterOptions } from '../node/cluster.ts'
import { checkedCluster } from '../node/per-test.ts'

export interface Row {
  readonly offset: number
  readonly key: string | null
  readonly value: string | null
  readonly timestampMs: number
  readonly header: string
}

export type Write = readonly [key: string | null, value: string | null]

const bytesOf = (text: string | null) => (text === null ? null : Buffer.from(text))
const textOf = (bytes: Uint8Array | null) => (bytes === null ? null : Buffer.from(bytes).toString())

export class TableRig {
  readonly cluster: TestCluster
  readonly topicId: number
  /** Every record that was acknowledged, by offset. */
  readonly written: Row[] = []
  #leader: TestClient | undefined

  constructor(nodes = 1, options: object = {}, seed = 'table', cluster: TestClusterOptions = {}) {
    this.cluster = checkedCluster(seed, nodes, { kafka: true, ...cluster })
    onTestFinished(() => expect(this.events('compaction.failed')).toEqual([]))
    this.topicId = this.cluster
      .client('n1')
      .create('table', { cleanupPolicy: 'compact', segmentBytes: 16_384, ...options })
  }

  events(name: string) {
    return this.cluster.names.flatMap((node) => this.cluster.events(node, name))
  }

  replicas(): ReplicaState[] {
    return this.cluster.client().call('describe', 'table').partitionStates[0].replicas
  }

  state(): ReplicaState {
    let leader: ReplicaState | undefined
    this.cluster.until('the topic has a leader', () => {
      leader = this.replicas().find(({ role }) => role === 'leader')
      return leader !== undefined
    })
    return leader!
  }

  /** A client of the partition's leader. */
  get client(): TestClient {
    if (this.#leader?.closed !== false || this.cluster.names.length > 1)
      this.#leader = this.cluster.client(this.state().node)
    return this.#leader
  }

  /** Writes one batch. Each record gets a timestamp and a header of its own. */
  write(writes: readonly Write[], compression: Compression = 'none'): void {
    const rows = writes.map(([key, value], at) => {
      const offset = this.written.length + at
      return {
        offset,
        key,
        value,
        timestampMs: 1000 + ((offset * 7919) % 5000),
        header: `h${offset}`,
      }
    })
    const records = rows.map(({ key, value, timestampMs, header }) => ({
      ...{ key: bytesOf(key), value: bytesOf(value), timestampMs },
      headers: [{ key: 'h', value: bytesOf(header) }],
    }))
    const fields = { producerId: -1, producerEpoch: -1, baseSequence: -1, compression }
    expect(this.writeBatch(encodeBatch(records, fields))).toBe(rows[0]!.offset)
    this.written.push(...rows)
  }

  writeBatch(batch: Uint8Array): number {
    const { error, offset } = this.client.writeBatch(this.topicId, batch)
    expect(error).toBeUndefined()
    return offset
  }

  /** Overwrites the keys `hot0` to `hot9` in each of `rounds` batches of about 5 KB. */
  churn(rounds: number): void {
    for (let round = 0; round < rounds; round += 1)
      this.write(Array.from({ length: 10 }, (_, key) => [`hot${key}`, `${round}`.padEnd(500, '.')]))
    this.cluster.pass(6000)
  }

  /** Fetches all records, as a stream does. */
  read(from = this.state().startOffset, maxBytes = 65_536): Row[] {
    const { client } = this
    const rows: Row[] = []
    for (let position = from; ;) {
      const reply = client.fetch(this.topicId, 0, position, { maxBytes })
      expect(reply.error).toBeUndefined()
      if (position >= reply.highWatermark) return rows
      const records = splitBatches(reply.batches).flatMap(({ bytes }) => decodeBatch(bytes))
      expect(records.at(-1)!.offset).toBeGreaterThanOrEqual(position)
      for (const { offset, key, value, timestampMs, headers } of records) {
        const header = textOf(headers[0]!.value)!
        if (offset >= position)
          rows.push({ offset, key: textOf(key), value: textOf(value), timestampMs, header })
      }
      position = records.at(-1)!.offset + 1
    }
  }

  /** Returns the offsets that the operation `read` gives, page by page. */
  browse(query: object): number[] {
    const { client } = this
    const offsets: number[] = []
    for (let after: string | undefined; ;) {
      const page = client.call('read', 'table', { limit: 37, maxValueBytes: 1, ...query, after })
      expect(page.error).toBeUndefined()
      offsets.push(...page.records.map(({ offset }: Row) => offset))
      if (page.ended) return offsets
      after = page.next
    }
  }

  /** Returns the records that compaction must never remove, apart from expired tombstones. */
  latest(): Row[] {
    const last = new Map(this.written.map(({ key, offset }) => [key, offset]))
    return this.written.filter(({ key, offset }) => key === null || last.get(key) === offset)
  }

  group(verb: Verb, group: string, body: object = {}, topic?: string) {
    return this.client.callGroup(verb, group, body, topic)
  }
}
