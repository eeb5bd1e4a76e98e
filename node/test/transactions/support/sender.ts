// A client without promises whose operations can be kept back and delivered late, and whose answers can be
// lost. Its transactions go to the partitions of `jobs`; the first one named is the home.
import {
  apiSubject,
  chunksOf,
  decodeBatch,
  decodeTransactReply,
  decodeTransactRequest,
  encodeTransactRequest,
  joinChunks,
  type TransactOperation,
  type TransactResult,
} from '@quorate/protocol'
import { expect, onTestFinished } from 'vitest'
import { type Request, TappedClient, Wire } from '../../consuming/support/wire.ts'

type Kind = TransactOperation['kind']

export const recordOf = (value: string, partition: number, topic = 'jobs') => ({
  topic,
  partition,
  key: null,
  value: Buffer.from(value),
  headers: [],
  timestampMs: 0,
})

export const carries = ({ verb, payload }: Request, kind: Kind): boolean =>
  verb === 'transact' &&
  decodeTransactRequest(chunksOf(payload)).operations.some((each) => each.kind === kind)

export class Sender extends TappedClient {
  readonly wire: Wire
  /** By value: `committed`, `releasing`, or code and outcome. */
  readonly ends = new Map<string, string>()

  constructor(wire: Wire, name: string) {
    super(wire, name)
    this.wire = wire
  }

  begin(value: string, timeoutMs = 10_000, records = [recordOf(value, 0), recordOf(value, 1)]) {
    const untilMs = this.core.environment.host.monotonicMs() + timeoutMs
    return this.core.transaction({ records, compression: 'none', untilMs }, (error, readable) => {
      const success = readable ? 'committed' : 'releasing'
      this.ends.set(value, error ? `${error.code} ${error.outcome}` : success)
    })
  }

  end(value: string): string {
    this.wire.until(() => this.ends.has(value))
    return this.ends.get(value)!
  }

  commit(value: string): void {
    this.begin(value)
    expect(this.end(value)).toBe('committed')
  }

  /** The next request with such an operation, which does not leave. */
  keep(kind: Kind): Request {
    const before = this.sent(kind).length
    this.passes = (request) => !carries(request, kind)
    this.wire.until(() => this.sent(kind).length > before)
    this.passes = () => true
    return this.sent(kind).at(-1)!
  }

  sent(kind: Kind): Request[] {
    return this.requests.filter((request) => carries(request, kind))
  }

  /** As it was, or another operation for each of its ids. */
  deliver({ link, payload: kept }: Request, kind?: 'drop'): readonly TransactResult[] {
    const request = decodeTransactRequest(chunksOf(kept))
    const operations = request.operations.map((each) =>
      kind && 'id' in each ? { kind, id: each.id } : each,
    )
    const payload = joinChunks(encodeTransactRequest({ ...request, operations }))
    return this.wait((done) =>
      link.request(apiSubject('transact'), payload, 5_000, (_failure, reply) =>
        done(decodeTransactReply(reply!.payload).results),
      ),
    )
  }

  call(verb: 'create' | 'delete', topic: string, body?: object): void {
    const options = { deadlineMs: 10_000, repeatable: false }
    expect(
      this.wait((done) => this.core.call(apiSubject(verb, topic), body, options, done)),
    ).toBeUndefined()
  }

  wait<Result>(start: (done: (result: Result) => void) => void): Result {
    const results: Result[] = []
    start((result) => results.push(result))
    this.wire.until(() => results.length > 0)
    return results[0]!
  }

  /** The node that was sent the last such operation. */
  leaderOf(kind: Kind) {
    const { nodes, addresses } = this.wire.world.cluster
    return nodes[addresses.indexOf(this.sent(kind).at(-1)!.link.address)]!
  }

  read(partition: number, offset = 0, topic = 'jobs'): string[] {
    const values: string[] = []
    const reader = this.#reader({ topic, partition, offset }, true, values)
    this.wire.until(() => reader.ended)
    reader.close()
    return values
  }

  readBoth(): string[][] {
    return [this.read(0), this.read(1)]
  }

  /** Gives a function that sends a plain record, and tells after how many ms a reader had it. */
  plainTimer(partition: number): () => number {
    const { world } = this.wire
    const values: string[] = []
    this.#reader({ topic: 'jobs', partition, offset: 1 }, false, values)
    const bytes = { maxBatchBytes: 1024, maxBufferedBytes: 1024 }
    const producer = this.core.producer({
      lingerMs: 0,
      deliveryTimeoutMs: 5_000,
      compression: 'none',
      ...bytes,
    })
    return () => {
      const sinceMs = world.nowMs
      producer.send({ ...recordOf('plain', partition), settled: () => {} })
      this.wire.until(() => values.length > 0)
      expect(values.splice(0)).toEqual(['plain'])
      return world.nowMs - sinceMs
    }
  }

  #reader(
    { topic, partition, offset }: { topic: string; partition: number; offset: number },
    untilEnd: boolean,
    values: string[],
  ) {
    const from = { kind: 'offsets', offsets: new Map([[partition, offset]]) } as const
    const ready = () => {
      for (let batch = reader.take(); batch; batch = reader.take()) {
        for (const { value } of decodeBatch(batch.bytes))
          values.push(Buffer.from(value!).toString())
      }
    }
    const reader = this.core.reader(
      { topic, from, untilEnd, partitions: [partition], maxBufferedBytes: 2 ** 20 },
      { started: () => {}, ready, failed: (error) => expect.fail(error.message) },
    )
    return reader
  }
}

/** After a transaction `first`, so that it knows clock and route. */
export function senderOf(nodes: 1 | 3 = 1): Sender {
  const wire = new Wire(nodes, 2)
  onTestFinished(() => expect(wire.world.violations()).toEqual([]))
  const sender = new Sender(wire, 'sender')
  sender.commit('first')
  return sender
}
