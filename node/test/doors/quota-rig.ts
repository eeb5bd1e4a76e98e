// A locked, simulated cluster whose users have quotas, and programs that use the core of the real client library.
import {
  byteLinkOpener,
  type ClientCore,
  clientCore,
  type LinkSecurity,
  type ProducerSettings,
} from '@quorate/client/testing'
import type { QuorateError } from '@quorate/protocol'
import type { Quota } from '@quorate/protocol/private'
import { expect, onTestFinished } from 'vitest'
import { RightsRig } from '../access/rights-rig.ts'
import type { TestClusterOptions } from '../node/cluster.ts'

export const kib = 1024
const allRights = ['produce >', 'consume >', 'group g*', 'publish >', 'subscribe >']

export function times<Value>(count: number, make: (index: number) => Value): Value[] {
  return Array.from({ length: count }, (_unused, index) => make(index))
}

export class QuotaRig extends RightsRig {
  constructor(nodes = 1, options: TestClusterOptions = {}) {
    super(nodes, options)
    this.lock()
    onTestFinished(() => {
      expect(this.cluster.defects).toEqual([])
    })
  }

  /** Adds a user that may send and read everything. Its token is its name. */
  user(quota: Quota = {}): string {
    const name = this.addUser(allRights)
    this.owner.call('user-set', { name, quota })
    return name
  }

  /** With `isReleased`, the client announces feature level 7, so that the node treats it as it does a released one. */
  program(user: string, isReleased = false): Program {
    const fields = () => ({ auth_token: user, ...(isReleased && { quorate_level: 7 }) })
    return new Program(this, () => ({ tls: false, login: { name: user, fields } }))
  }

  /** Writes records of 1 KiB to each partition as the owner, in batches of four. */
  fill(topicId: number, partitions: number, records: number): void {
    const values = times(4, () => 'x'.repeat(kib))
    for (let partition = 0; partition < partitions; partition += 1)
      this.owner.client.write(...times(records / 4, () => ({ topicId, partition, values })))
  }

  /** Returns by how much `bytes` grows each second, measured after the user's savings have been used. */
  rateOf(bytes: () => number, forMs = 5000): number {
    this.cluster.pass(2000)
    const before = bytes()
    this.cluster.pass(forMs)
    return ((bytes() - before) * 1000) / forMs
  }

  metric(name: string, node = 'n1'): number {
    const text = this.cluster.node(node).broker!.metrics.render()
    return Number(new RegExp(`^${name.replace(/[{}]/g, '\\$&')} (\\S+)$`, 'm').exec(text)![1])
  }
}

export function expectRate(measured: number, rate: number): void {
  expect(measured / rate).toBeGreaterThan(0.9)
  expect(measured / rate).toBeLessThan(1.1)
}

/** One process with a client. It counts what it has sent and read. */
export class Program {
  readonly core: ClientCore
  readonly warnings: string[] = []
  readonly errors: QuorateError[] = []
  /** The number of connections that it has opened, and the bytes that it has written to them and received. */
  readonly wire = { connections: 0, sentBytes: 0, receivedBytes: 0 }
  /** The time that the client's bytes take in addition to that of the network. */
  delayMs = 0
  storedBytes = 0
  readBytes = 0
  /** The attempt of each message that a handler has received. */
  readonly attempts: number[] = []

  constructor(rig: RightsRig, security: (program: Program) => LinkSecurity) {
    const { cluster } = rig
    const { host, network } = cluster.clientProcess()
    const { random } = cluster.simulation
    const { wire } = this
    const counted: Parameters<typeof byteLinkOpener>[0] = {
      connect: (address, handlers, open) => {
        wire.connections += 1
        const data = (chunk: Uint8Array): void => {
          wire.receivedBytes += chunk.byteLength
          handlers.data(chunk)
        }
        network.connect(address, { ...handlers, data }, (link) =>
          open({
            write: (bytes) => {
              wire.sentBytes += bytes.byteLength
              if (this.delayMs === 0) link.write(bytes)
              else host.setTimer(() => link.write(bytes), this.delayMs)
            },
            end: () => link.end(),
            destroy: () => link.destroy(),
          }),
        )
      },
    }
    this.core = clientCore({
      servers: cluster.node('n1').address,
      host,
      random,
      linkOpener: byteLinkOpener(counted, host, random, { security: () => security(this) }),
      warn: (_code, text) => this.warnings.push(text),
    })
    let isStarted = false
    this.core.start((error) => {
      isStarted = true
      if (error !== undefined) this.errors.push(error)
    })
    cluster.until('the client has connected', () => isStarted)
  }

  /** Sends records of `bytes` each to the partitions in turn, all at once. */
  send(
    topic: string,
    count: number,
    bytes = kib,
    more: Partial<ProducerSettings> & { partitions?: number } = {},
  ): this {
    const producer = this.core.producer({
      lingerMs: 0,
      deliveryTimeoutMs: 30_000,
      compression: 'none',
      maxBatchBytes: 16 * kib,
      maxBufferedBytes: 2 ** 25,
      ...more,
    })
    const settled = (error: QuorateError | undefined): void => {
      if (error === undefined) this.storedBytes += bytes
      else this.errors.push(error)
    }
    const value = new Uint8Array(bytes)
    for (let at = 0; at < count; at += 1)
      producer.send({ ...recordOf(topic, value), partition: at % (more.partitions ?? 1), settled })
    return this
  }

  /** Consumes a topic. With `relayTo`, each message is acknowledged in a transaction that copies it there. */
  consume(topic: string, group = 'g', relayTo?: string): this {
    const handle = (): void => {
      for (let work = consumer.start(); work !== undefined; work = consumer.start()) {
        for (const lease of work.leases) {
          const { value } = lease.taken.record
          this.readBytes += value?.byteLength ?? 0
          this.attempts.push(lease.taken.attempt)
          const sent = relayTo === undefined ? {} : { records: [recordOf(relayTo, value)] }
          consumer.settle(lease, { kind: 'ack', ...sent })
        }
        consumer.finish(work)
      }
    }
    const failed = (error?: QuorateError): void => void (error && this.errors.push(error))
    const consumer = this.core.consumer(
      {
        ...{ group, topic, from: 'earliest', orderBy: 'none', concurrency: 32, batch: 1 },
        ...{ timeoutMs: 2000, isLoop: false, untilEnd: false },
        retry: { attempts: 1, backoffMs: [100] },
      },
      {
        started: handle,
        ready: handle,
        aborted: () => this.warnings.push('a lease was lost'),
        timedOut: (_leases, error) => failed(error),
        ended: failed,
      },
    )
    return this
  }

  stream(topic: string): this {
    const ready = (): void => {
      for (let batch = reader.take(); batch !== undefined; batch = reader.take())
        this.readBytes += batch.bytes.byteLength
    }
    const reader = this.core.reader(
      {
        topic,
        from: { kind: 'earliest' },
        untilEnd: false,
        partitions: undefined,
        maxBufferedBytes: 2 ** 24,
      },
      { started: () => {}, ready, failed: (error) => this.errors.push(error) },
    )
    return this
  }
}

export function recordOf(topic: string, value: Uint8Array | null) {
  return { topic, key: null, value, headers: [], timestampMs: 1, partition: undefined }
}

export function sumOf(programs: readonly Program[], name: 'storedBytes' | 'readBytes'): number {
  return programs.reduce((sum, program) => sum + program[name], 0)
}
