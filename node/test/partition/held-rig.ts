// One partition's leader with what is said to it about held batches; other partitions answer when the test
// says so.
import {
  type BundledRecord,
  chunksOf,
  decodeBatch,
  encodeBatch,
  splitBatches,
  type TransactOperation,
  type TransactResult,
  transactionId,
  type WriteResult,
} from '@quorate/protocol'
import type { HeldOperation } from '../../src/partition/held/node-holds.ts'
import { shardKey } from '../../src/storage/log/log-entry.ts'
import { headerOf } from './log-builder.ts'
import { Rig, shard } from './partition-rig.ts'

export const other = { topicId: 10, partition: 0 }

export function batchWith(text: string, name?: string) {
  const key = name === undefined ? null : Buffer.from(name)
  const record = { key, value: Buffer.from(text), headers: [], timestampMs: 1 }
  return chunksOf(encodeBatch([record], { producerId: -1, producerEpoch: -1, baseSequence: -1 }))
}

export function hold(id: string, text: string, part = 0, parts = 1) {
  return { kind: 'hold', id, part, parts, home: other, batch: batchWith(text) } as const
}

export function half(id: string, text: string, keyHashes: number[] = []) {
  return { ...hold(id, text), kind: 'half', producerGroup: 'shop', sender: 's', keyHashes } as const
}

export function commit(id: string, text: string, others: (typeof other)[] = []) {
  return { kind: 'commit', id, others, batch: batchWith(text) } as const
}

export function keyed(key: number, payload = 0) {
  return { key: `${key}`.padStart(32, '0'), payload: `${payload}`.padStart(32, '0') }
}

export class HeldRig extends Rig {
  readonly asked: {
    operations: readonly TransactOperation[]
    answer(result: TransactResult): void
  }[] = []
  #draws = 0
  #sequence = 0

  constructor(...given: ConstructorParameters<typeof Rig>) {
    super(...given)
    this.holds.others.transact = (_shard, operations, done) => {
      const answer = (result: TransactResult) => {
        done(operations.map(() => result))
        this.settle()
      }
      this.asked.push({ operations, answer })
    }
  }

  get led() {
    return this.holds.led.get(shardKey(shard))!
  }

  id(timeoutMs = 10_000) {
    return transactionId(this.host.wallMs() + timeoutMs, () => ++this.#draws)
  }

  /** Empty until it is answered. */
  transact(...operations: HeldOperation[]) {
    const results: TransactResult[] = []
    this.led.transact(operations, (given) => results.push(...given))
    this.settle()
    return results
  }

  bundle(records: BundledRecord[], baseSequence = this.#sequence) {
    return this.writeBundle(records, baseSequence).bundle!.receipts
  }

  writeBundle(records: BundledRecord[], baseSequence = this.#sequence) {
    const answers: WriteResult[] = []
    const sequence = { producerId: 77, producerEpoch: 0, baseSequence }
    this.#sequence = Math.max(this.#sequence, baseSequence + records.length)
    const header = { ...headerOf({}), ...sequence, lastOffsetDelta: records.length - 1 }
    const bundle = { ...sequence, records }
    this.ref.send({
      type: 'write',
      header,
      bundle,
      batch: records[0]!.batch,
      respond: (result) => answers.push(result),
    })
    this.settle()
    return answers[0]!
  }

  run(forMs: number) {
    for (let leftMs = forMs; leftMs > 0; leftMs -= 100) {
      this.pass(Math.min(leftMs, 100))
      this.settle()
    }
  }

  read(offset = 0) {
    const records = splitBatches(this.fetch(offset)[0]!.batches).flatMap(({ bytes }) =>
      decodeBatch(bytes),
    )
    return records.map(({ value }) => Buffer.from(value!).toString())
  }
}
