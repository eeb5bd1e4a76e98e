// A simulated cluster of three nodes for the tests of `read` and `receive`. The tests of one file share it, and each
// creates its own topic, which the helpers then use.
import { apiSubject, chunksOf, encodeBatch, type RecordInput, type Verb } from '@quorate/protocol'
import type { ReadRecord, ReceivedMessage, ReplyOf, RequestOf } from '@quorate/protocol/private'
import { afterEach, beforeAll, expect } from 'vitest'
import { jsonBytes } from '../handlers/fake-node.ts'
import type { Answer, Pending, TestClient } from './client.ts'
import { TestCluster } from './cluster.ts'

export let cluster: TestCluster
export let clients: TestClient[]
export let client: TestClient
export let topic: string
export let topicId: number
let topics = 0

function connect(): void {
  clients = cluster.names.map((name) => cluster.client(name))
  client = clients[0]!
}

/** Starts the cluster for the tests of the calling file. */
export function useCluster(): void {
  beforeAll(() => {
    cluster = TestCluster.ready('json-records', 3)
    connect()
  })
  afterEach(() => expect(cluster.defects).toEqual([]))
}

export const bytes = (text: string): Uint8Array => new TextEncoder().encode(text)
export const range = (count: number): number[] => Array.from({ length: count }, (_, at) => at)
export const nowMs = (): number => cluster.simulation.nowMs
export const leaderOf = (partition: number): string => client.leaderOf(topic, partition)
export const clientAt = (node: string): TestClient => clients[cluster.names.indexOf(node)]!
export const valuesOf = (all: readonly { value?: string }[]) => all.map(({ value }) => value)

export function create(partitions: number, options: object = {}): void {
  topics += 1
  topic = `topic-${topics}`
  topicId = client.create(topic, { partitions, ...options })
}

export function put(value: string | number, partition: number, key?: string): void {
  const headers = { 'q-partition': `${partition}`, ...(key !== undefined && { 'q-key': key }) }
  expect(client.produce(topic, `${value}`, headers).error).toBeUndefined()
}

/** Writes one compressed batch to partition 0. */
export function write(
  records: Partial<RecordInput>[],
  change = (batch: Uint8Array) => batch,
): void {
  const fields = { producerId: -1, producerEpoch: -1, baseSequence: -1 }
  const whole = records.map((each) => ({ key: null, value: null, timestampMs: 1, ...each }))
  const batch = change(encodeBatch(whole, { ...fields, compression: 'gzip' }))
  expect(clientAt(leaderOf(0)).writeBatch(topicId, batch).error).toBeUndefined()
}

/** Kills a node, and starts it again after `meanwhile`, which gets a client of another node. */
export function without(node: string, meanwhile: (other: TestClient) => void): void {
  cluster.crash(node)
  meanwhile(clientAt(cluster.names.find((name) => name !== node)!))
  cluster.start(node)
  cluster.untilReady()
  connect()
}

export const read = (body: RequestOf<'read'>, by = client): ReplyOf<'read'> =>
  by.call('read', topic, body)
export const refusal = (body: RequestOf<'read'>): string =>
  client.wait(client.askJson('read', topic, body)).text

export function readAll(body: RequestOf<'read'>): ReadRecord[] {
  let page = read(body)
  const records = [...page.records]
  while (!page.ended) {
    page = read({ ...body, after: page.next! }, clients[records.length % 3])
    records.push(...page.records)
  }
  return records
}

export type Message = Omit<ReceivedMessage, 'lease'> & { readonly ack: string }
export const group = (): string => `group-${topics}`
export const ask = (body: RequestOf<'receive'>, by = client): Pending =>
  by.ask(apiSubject('receive', topic, group()), jsonBytes(body))
export const messagesOf = ({ text }: Answer): Message[] => JSON.parse(text).messages ?? text
export const receive = (body: RequestOf<'receive'>, by = client): Message[] =>
  messagesOf(by.wait(ask(body, by), 25_000))
export const say = ({ ack }: Message, words: string, by = client): Answer =>
  by.wait(by.ask(ack, chunksOf(bytes(words))))
export const admin = (verb: Verb, body: object = {}) => client.callGroup(verb, group(), body)
