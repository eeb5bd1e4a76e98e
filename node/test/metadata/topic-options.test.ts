import { type TopicOptionValues, topicOptionList } from '@quorate/protocol/private'
import { describe, expect, test } from 'vitest'
import { latestLevel } from '../../src/limits/level.ts'
import { decodeCommand, encodeCommand } from '../../src/metadata/commands.ts'
import { MetadataMachine } from '../../src/metadata/machine.ts'
import {
  commandFor,
  encodeMetadataRequest,
  type MetadataRequest,
  parseMetadataRequest,
} from '../../src/metadata/metadata-request.ts'
import { bytesOf, MetadataBuilder, restored } from './metadata-builder.ts'

const named = { requestId: 'n1/x', name: 'orders' }
const create = (config: TopicOptionValues): MetadataRequest => ({
  kind: 'create-topic',
  ...named,
  partitions: 1,
  replicas: 1,
  config,
})
const alter = (config: TopicOptionValues): MetadataRequest => ({
  kind: 'alter-topic',
  ...named,
  config,
})
const asSent = (request: MetadataRequest): object =>
  JSON.parse(JSON.stringify(encodeMetadataRequest(request)))

function clusterFor(request: MetadataRequest, level: number): MetadataBuilder {
  const cluster = new MetadataBuilder().raiseTo(level)
  if (request.kind === 'alter-topic') cluster.create('orders', 1, 1)
  return cluster
}

test('an internal topic refuses every policy that compacts', () => {
  const cluster = new MetadataBuilder().raiseTo(latestLevel)
  cluster.request({ kind: 'create-kafka-topic', requestId: cluster.requestId() })
  for (const cleanupPolicy of ['compact', 'compact,delete'] as const) {
    const request = { ...alter({ cleanupPolicy }), name: '$kafka' }
    expect(() => commandFor(request, cluster.machine)).toThrow('cannot be compacted')
  }
})

describe.each(topicOptionList)('the option $name', (option) => {
  const value =
    option.kind === 'choice' ? option.choices.find((each) => each !== option.default) : option.min
  const requests = [create({ [option.name]: value }), alter({ [option.name]: value })]

  test('reaches the state through a peer and the log, and survives a checkpoint', () => {
    for (const request of requests) {
      const cluster = clusterFor(request, latestLevel)
      cluster.request(parseMetadataRequest(asSent(request)))
      expect(restored(cluster.machine).topicByName('orders')!.config[option.name]).toBe(value)
      expect(bytesOf(restored(cluster.machine))).toBe(bytesOf(cluster.machine))
    }
  })

  test('is refused at every feature level below its own', () => {
    for (let level = 1; level < option.level; level++)
      for (const request of requests) {
        const cluster = clusterFor(request, level)
        expect(() => cluster.request(request)).toThrow('until every node is upgraded')
      }
  })

  test('has the flag that the command line reads under the name of the client', () => {
    const camelCase = option.flag.slice(2).replace(/-(.)/g, (_, letter) => letter.toUpperCase())
    expect(camelCase).toBe(option.clientName)
  })
})

describe('released versions get the forms that they know', () => {
  const first =
    '"retentionMs":604800000,"retentionBytes":-1,"segmentBytes":67108864,"segmentMs":86400000'
  const keep = ',"unsettled":"keep"'
  const window = { idempotencyWindowMs: 5000 }
  const windowed = `${keep},"idempotencyWindowMs":5000`
  const intake = { importance: 'low' } as const

  test.each([
    ['create-topic', create({ unsettled: 'keep' }), '', {}],
    [
      'create-expiring-topic',
      create({ unsettled: 'expire' }),
      '',
      { kind: 'create-expiring-topic' },
    ],
    ['create-windowed-topic', create(window), windowed, window],
    ['create-intake-topic', create(intake), `${keep},"importance":"low"`, { intake }],
    ['alter-topic', alter({ unsettled: 'keep' }), keep, { unsettled: 'keep' }],
    ['alter-windowed-topic', alter(window), windowed, window],
    ['alter-intake-topic', alter(intake), `${keep},"importance":"low"`, { intake }],
  ])('%s', (kind, request, later, fields) => {
    expect(asSent(request)).toEqual({ ...request, config: {}, ...fields })
    const bytes = encodeCommand(commandFor(request, clusterFor(request, 5).machine))
    const text = new TextDecoder().decode(bytes)
    expect(text).toContain(`{"kind":"${kind}",`)
    expect(text).toContain(`"config":{${first}${later}}`)
    expect(encodeCommand(decodeCommand(bytes))).toEqual(bytes)
  })

  test('create-letter-topic', () => {
    const cluster = new MetadataBuilder().raiseTo(4)
    cluster.create('orders', 1, 1)
    const groupId = cluster.join('billing', 'orders').index
    const request = { kind: 'create-letter-topic', requestId: 'n1/x', groupId } as const
    const bytes = encodeCommand(commandFor(request, cluster.machine))
    expect(new TextDecoder().decode(bytes)).toContain('{"kind":"create-letter-topic",')
    expect(cluster.request(request).change?.kind).toBe('topic-created')
  })
})

test('an option that this version does not know is refused in requests, commands and checkpoints', () => {
  const request = create({})
  const cluster = clusterFor(request, latestLevel)
  const withUnknown = (text: string): string => text.replace('"config":{', '"config":{"newer":1,')
  const sent = withUnknown(JSON.stringify(asSent(create({ retentionMs: 1000 }))))
  expect(() => parseMetadataRequest(JSON.parse(sent))).toThrow('newer')
  const command = withUnknown(JSON.stringify(commandFor(request, cluster.machine)))
  expect(() => decodeCommand(Buffer.from(command))).toThrow('newer')
  cluster.request(request)
  const checkpoint = withUnknown(bytesOf(cluster.machine))
  expect(() => MetadataMachine.restore(Buffer.from(checkpoint))).toThrow('newer')
})
