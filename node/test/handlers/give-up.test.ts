import { type Chunks, joinChunks, QuorateError } from '@quorate/protocol'
import { afterEach, beforeEach, describe, expect, test } from 'vitest'
import { errorReply } from '../../src/doors/nats/wire.ts'
import { FakeNode, TestRequest } from './fake-node.ts'

let context: FakeNode

/** n3 is gone, and with it a leader of the metadata shard. */
beforeEach(() => {
  context = new FakeNode()
  context.leader = undefined
  context.down.add('n3')
})

afterEach(() => {
  expect(context.defects).toEqual([])
})

function ask(node: unknown = 'n3', meant: object = {}): TestRequest {
  const request = new TestRequest('node-give-up', undefined, { node, ...meant })
  context.handle(request)
  return request
}

const { incarnation } = new FakeNode().members().nodes[2]!
const textOf = (payload: Chunks) => new TextDecoder().decode(joinChunks(payload))
const refusal = new QuorateError('QUORATE_NODE_ALIVE', 'n2 is connected to n3')

describe('giving up a node', () => {
  test('asks everybody first, and then everybody keeps it', () => {
    const request = ask()
    expect(context.questions).toMatchObject([{ node: 'n2', question: 'give-up' }])
    expect(context.gaveUp).toEqual([])
    context.questions[0]!.answer({ answer: true })
    expect(context.gaveUp).toEqual([{ nodeId: 'n3', incarnation }])
    expect(request.replies).toEqual([])
    context.questions[1]!.answer({ answer: true })
    expect(request.json).toEqual({ node: 'n3', incarnation, by: ['n1', 'n2'], unreached: [] })
  })

  test('does nothing while anybody is connected to it', () => {
    const request = ask()
    context.questions[0]!.answer(JSON.parse(textOf(errorReply(refusal).payload)))
    expect(request.code).toBe('QUORATE_NODE_ALIVE')
    expect(context.gaveUp).toEqual([])
    expect(context.questions).toHaveLength(1)
    context.givingUpRefusal = refusal
    expect(ask().refusal).toContain('n2 is connected to n3')
  })

  test('is refused when a leader of the metadata shard could replace it, unless it is leaving', () => {
    context.leader = 'n2'
    expect(ask().refusal).toContain('replace n3 instead')
    context.builder.node('remove-node', 'n3')
    ask()
    expect(context.questions).toHaveLength(1)
    // The leader that this node remembers is the one that is gone.
    context = new FakeNode()
    context.down.add('n3')
    context.leader = 'n3'
    ask()
    expect(context.questions).toHaveLength(1)
  })

  test('takes more than half of the nodes, and one that is known', () => {
    expect(ask('n9').refusal).toContain('n9')
    expect(ask(7).refusal).toContain('node must be a string')
    context.down.add('n2')
    expect(ask().refusal).toContain('n1 can reach only 1 of 3 nodes')
    expect(context.questions).toEqual([])
  })

  test('means one life of the node, and never the one that took its place', () => {
    expect(ask('n3', { incarnation: 'c'.repeat(16) }).refusal).toContain(
      `n3 has incarnation ${incarnation}, not c`,
    )
    expect(context.questions).toEqual([])
    ask('n3', { incarnation })
    expect(context.questions).toHaveLength(1)
  })

  test('a life that was given up is refused as the next one, since no node could run as it', () => {
    context.gaveUp.push({ nodeId: 'n3', incarnation: 'c'.repeat(16) })
    const body = { node: 'n3', incarnation: 'c'.repeat(16) }
    const request = new TestRequest('node-replace', undefined, body)
    context.handle(request)
    expect(request.refusal).toContain('use a new incarnation')
    expect(context.proposals).toEqual([])
  })

  test('warns of a partition that has no quorum without it', () => {
    context.create('t', 1)
    context.builder.addNode('n4')
    context.builder.addNode('n5')
    context.down.add('n2')
    const request = ask()
    for (const each of [0, 1, 2, 3]) context.questions[each]!.answer({ answer: true })
    expect(request.json.warning).toMatch(/^n3 was given up, but t\/0 would have no quorum/)
  })

  test('names the nodes that do not know of it yet', () => {
    context.builder.addNode('n4')
    context.builder.addNode('n5')
    context.down.add('n4')
    const request = ask()
    for (const each of [0, 1]) context.questions[each]!.answer({ answer: true })
    for (const each of [2, 3]) context.questions[each]!.answer({ answer: true })
    expect(request.json).toMatchObject({ by: ['n1', 'n2', 'n5'], unreached: ['n4'] })
  })
})

describe('a node that is asked by another one', () => {
  const here = (body: object) =>
    context.servePeer('give-up', { nodeId: 'n3', incarnation, ...body })

  test('tells whether it could, or does it', () => {
    expect(here({ only: 'ask' })).toEqual([{ answer: true }])
    expect(context.gaveUp).toEqual([])
    expect(here({ only: 'keep' })).toEqual([{ answer: true }])
    expect(context.gaveUp).toEqual([{ nodeId: 'n3', incarnation }])
    context.givingUpRefusal = refusal
    expect(here({ only: 'ask' })).toMatchObject([{ error: { code: refusal.code } }])
  })

  test('refuses an invalid request', () => {
    for (const body of [{ only: 'perhaps' }, { only: 'ask', incarnation: 'x' }]) {
      expect(here(body)).toMatchObject([{ code: 'QUORATE_INVALID_REQUEST' }])
    }
  })
})
