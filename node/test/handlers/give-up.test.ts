import { type Chunks, joinChunks, QuorateError } from '@quorate/protocol'
import { afterEach, beforeEach, describe, expect, test } from 'vitest'
import { errorReply } from '../../src/api.ts'
import { apiHandlers } from '../../src/handlers/api-handlers.ts'
import { giveUpHere } from '../../src/handlers/give-up.ts'
import { FakeNode, TestRequest } from './fake-node.ts'

let ownNode: FakeNode

/** n3 is gone, and with it a leader of the metadata shard. */
beforeEach(() => {
  ownNode = new FakeNode()
  ownNode.leader = undefined
  ownNode.down.add('n3')
})

afterEach(() => {
  expect(ownNode.defects).toEqual([])
})

function ask(node: unknown = 'n3', meant: object = {}): TestRequest {
  const request = new TestRequest('node-give-up', undefined, { node, ...meant })
  apiHandlers(ownNode, () => 1_700_000_000_000)(request)
  return request
}

const { incarnation } = new FakeNode().members().nodes[2]!
const textOf = (payload: Chunks) => new TextDecoder().decode(joinChunks(payload))
const refusal = new QuorateError('QUORATE_NODE_ALIVE', 'n2 is connected to n3')

describe('giving up a node', () => {
  test('asks everybody first, and then everybody keeps it', () => {
    const request = ask()
    expect(ownNode.questions).toMatchObject([{ node: 'n2', question: 'give-up' }])
    expect(ownNode.givenUp).toEqual([])
    ownNode.questions[0]!.answer({ answer: true })
    expect(ownNode.givenUp).toEqual([{ nodeId: 'n3', incarnation }])
    expect(request.replies).toEqual([])
    ownNode.questions[1]!.answer({ answer: true })
    expect(request.json).toEqual({ node: 'n3', incarnation, by: ['n1', 'n2'], unreached: [] })
  })

  test('does nothing while anybody is connected to it', () => {
    const request = ask()
    ownNode.questions[0]!.answer(JSON.parse(textOf(errorReply(refusal).payload)))
    expect(request.code).toBe('QUORATE_NODE_ALIVE')
    expect(ownNode.givenUp).toEqual([])
    expect(ownNode.questions).toHaveLength(1)
    ownNode.givingUpRefusal = refusal
    expect(() => ask()).toThrow('n2 is connected to n3')
  })

  test('is refused when a leader of the metadata shard could replace it, unless it is leaving', () => {
    ownNode.leader = 'n2'
    expect(() => ask()).toThrow('replace n3 instead')
    ownNode.builder.node('remove-node', 'n3')
    ask()
    expect(ownNode.questions).toHaveLength(1)
    // The leader that this node remembers is the one that is gone.
    ownNode = new FakeNode()
    ownNode.down.add('n3')
    ownNode.leader = 'n3'
    ask()
    expect(ownNode.questions).toHaveLength(1)
  })

  test('takes more than half of the nodes, and one that is known', () => {
    expect(() => ask('n9')).toThrow('n9')
    expect(() => ask(7)).toThrow('node is missing')
    ownNode.down.add('n2')
    expect(() => ask()).toThrow('n1 reaches 1 of 3 nodes')
    expect(ownNode.questions).toEqual([])
  })

  test('means one life of the node, and never the one that took its place', () => {
    expect(() => ask('n3', { incarnation: 'c'.repeat(16) })).toThrow(`n3 is ${incarnation}, not c`)
    expect(ownNode.questions).toEqual([])
    ask('n3', { incarnation })
    expect(ownNode.questions).toHaveLength(1)
  })

  test('a life that was given up is refused as the next one, since no node could run as it', () => {
    ownNode.givenUp.push({ nodeId: 'n3', incarnation: 'c'.repeat(16) })
    const body = { node: 'n3', incarnation: 'c'.repeat(16) }
    const request = new TestRequest('node-replace', undefined, body)
    expect(() => apiHandlers(ownNode, () => 0)(request)).toThrow('draw another incarnation')
    expect(ownNode.proposals).toEqual([])
  })

  test('names the nodes that do not know of it yet', () => {
    ownNode.builder.addNode('n4')
    ownNode.builder.addNode('n5')
    ownNode.down.add('n4')
    const request = ask()
    for (const each of [0, 1]) ownNode.questions[each]!.answer({ answer: true })
    for (const each of [2, 3]) ownNode.questions[each]!.answer({ answer: true })
    expect(request.json).toMatchObject({ by: ['n1', 'n2', 'n5'], unreached: ['n4'] })
  })
})

describe('a node that is asked by another one', () => {
  function here(body: object): unknown[] {
    const outcomes: unknown[] = []
    giveUpHere(ownNode, { nodeId: 'n3', incarnation, ...body }, (outcome) => outcomes.push(outcome))
    return outcomes
  }

  test('tells whether it could, or does it', () => {
    expect(here({ only: 'ask' })).toEqual([{ value: true }])
    expect(ownNode.givenUp).toEqual([])
    expect(here({ only: 'keep' })).toEqual([{ value: true }])
    expect(ownNode.givenUp).toEqual([{ nodeId: 'n3', incarnation }])
    ownNode.givingUpRefusal = refusal
    expect(here({ only: 'ask' })).toEqual([{ error: refusal }])
  })

  test('refuses what is no such question', () => {
    for (const body of [{ only: 'perhaps' }, { only: 'ask', incarnation: 'x' }]) {
      expect(() => here(body)).toThrow('not valid')
    }
  })
})
