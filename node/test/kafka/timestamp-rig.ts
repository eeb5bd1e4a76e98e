// A simulated node with the topic `t`, to which tests write records with timestamps of their choice.
import { compressionsAlgorithms } from '@platformatic/kafka'
import { SimulatedContent } from '@quorate/laboratory/simulator/devices/simulated-content'
import {
  batchHeaderBytes,
  chunksOf,
  decodeBatch,
  encodeBatch,
  splitBatches,
} from '@quorate/protocol'
import type { StoredCompression } from '@quorate/protocol/private'
import { expect, vi } from 'vitest'
import type { NodeOptions } from '../../src/config/node-environment.ts'
import type { TestClient } from '../node/client.ts'
import type { TestCluster, TestClusterOptions } from '../node/cluster.ts'
import { checkedCluster } from '../node/per-test.ts'
import { withAttributes } from './batches.ts'
import { TopicsClient } from './topics-rig.ts'

export interface BatchWish {
  readonly timestamps: readonly number[]
  readonly compression?: StoredCompression
  /** What the header gives as the highest timestamp. The default is the truth. */
  readonly claimedMs?: number | undefined
  readonly valueBytes?: number
  readonly keyOf?: (at: number) => string
}

export function timestampedBatch(wish: BatchWish): Uint8Array {
  const { timestamps, compression = 'none', claimedMs, valueBytes = 100, keyOf } = wish
  const records = timestamps.map((timestampMs, at) => ({
    key: keyOf === undefined ? null : Buffer.from(keyOf(at)),
    value: Uint8Array.from({ length: valueBytes }, (_, byte) => (byte * byte) / (at + 3)),
    timestampMs,
  }))
  const plain = encodeBatch(records, { producerId: -1, producerEpoch: -1, baseSequence: -1 })
  const { bitmask, compressSync } = compressionsAlgorithms[compression]
  const body = compressSync(Buffer.from(plain.subarray(batchHeaderBytes)))
  const batch = Buffer.concat([plain.subarray(0, batchHeaderBytes), body])
  batch.writeInt32BE(batch.length - 12, 8)
  if (claimedMs !== undefined) batch.writeBigInt64BE(BigInt(claimedMs), 35)
  return withAttributes(new Uint8Array(batch), bitmask)
}

export interface Stamped {
  readonly offset: number
  readonly timestamp: number
}

export const nothing: Stamped = { offset: -1, timestamp: -1 }

/** The model: what ListOffsets must answer if these are the readable records. */
export function expectedAt(records: readonly Stamped[], at: number): Stamped {
  const wanted = at === -3 ? Math.max(0, ...records.map(({ timestamp }) => timestamp)) : at
  return records.find(({ timestamp }) => timestamp >= wanted) ?? nothing
}

interface RigOptions extends TestClusterOptions {
  readonly nodes?: number
  readonly indexRowsMax?: number
}

export class TimestampRig {
  readonly cluster: TestCluster
  readonly #options: Partial<NodeOptions>
  #kafka: TopicsClient | undefined

  constructor(topic: object = {}, { nodes = 1, indexRowsMax = 1e6, ...options }: RigOptions = {}) {
    this.cluster = checkedCluster('timestamps', nodes, { kafka: true, ...options })
    const sizes = { walFileBytes: 128 * 1024, cacheBytesMax: 8192, diskReserveBytes: 0 }
    this.#options = { storage: { ...sizes, indexIntervalBytes: 2048, indexRowsMax } }
    this.restart()
    this.native.create('t', { segmentBytes: 16_384, ...topic })
    this.cluster.pass(500)
  }

  get native(): TestClient {
    return this.cluster.client('n1')
  }

  get kafka(): TopicsClient {
    this.#kafka ??= new TopicsClient(this.cluster, this.leader)
    return this.#kafka
  }

  get leader(): string {
    return this.native.leaderOf('t')
  }

  /** Restarts all nodes, and runs `meanwhile` while they are down. */
  restart(options: Partial<NodeOptions> = {}, meanwhile = (): void => {}): void {
    for (const name of this.cluster.names) this.cluster.stop(name)
    meanwhile()
    for (const name of this.cluster.names)
      this.cluster.start(name, { ...this.#options, ...options })
    this.cluster.untilReady()
    this.cluster.pass(2000)
    this.#kafka = undefined
  }

  write(wish: BatchWish): void {
    expect(this.kafka.produce('t', chunksOf(timestampedBatch(wish))).errorCode).toBe(0)
  }

  at(timestamp: number): Stamped {
    const { errorCode, ...found } = this.kafka.offsetAt('t', timestamp)
    expect(errorCode).toBe(0)
    return { offset: found.offset, timestamp: found.timestamp }
  }

  /** Fetches all readable records. */
  records(): Stamped[] {
    const records: Stamped[] = []
    const end = this.at(-1).offset
    for (let from = this.at(-2).offset; from < end; from = records.at(-1)!.offset + 1) {
      const [fetched] = this.kafka.fetch('t', [from])
      for (const { bytes } of splitBatches(fetched!.records!))
        for (const { offset, timestampMs } of decodeBatch(bytes))
          if (offset >= from) records.push({ offset, timestamp: timestampMs })
    }
    return records
  }

  /** Returns the number of bytes that all nodes read from their disks during `run`. */
  bytesReadBy(run: () => void): number {
    const spy = vi.spyOn(SimulatedContent.prototype, 'read')
    run()
    const bytes = spy.mock.calls.reduce((sum, [into]) => sum + into.byteLength, 0)
    spy.mockRestore()
    return bytes
  }
}
