// Routers over real meshes on the simulated network, with released nodes among them.
import { describe, expect, test } from 'vitest'
import { CoreRouter } from '../../src/core-messaging/router.ts'
import { messageOf, subscriptionOf } from '../core-messaging/cluster.ts'
import { MeshWorld, TestNode } from './mesh-harness.ts'

const names = ['n1', 'n2', 'n3'] as const
const textOf = ({ payload }: ReturnType<typeof messageOf>): string =>
  new TextDecoder().decode(payload.pieces[0])

class RoutedNode extends TestNode {
  readonly own: CoreRouter
  readonly plain = subscriptionOf('chat')
  readonly member = subscriptionOf('chat', 'q')
  #published = 0

  constructor(world: MeshWorld, id: string, isReleased: boolean) {
    super(world, id, 1, {}, isReleased)
    const { mesh, host } = this
    this.own = new CoreRouter({
      nodeId: id,
      random: world.simulation.random,
      transport: {
        send: (to, kind, parts) => mesh.send(to, kind, parts),
        fill: (to) => mesh.coreFill(to),
      },
      after: (delayMs, run) => void host.setTimer(run, delayMs),
    })
    this.router = this.own
    this.own.subscribe(this.plain)
    this.own.subscribe(this.member)
  }

  publish(): string {
    this.#published += 1
    const text = `${this.id} ${this.#published}`
    this.own.publish(messageOf('chat', text))
    return text
  }
}

function start(seed: string, released: readonly string[]) {
  const world = new MeshWorld(seed, names)
  const nodes = names.map((id) => new RoutedNode(world, id, released.includes(id)))
  world.run(1_000)
  return { world, nodes }
}

/** Nobody got a message twice or behind a later one of its publisher; one member at most got it. */
function checkAlways(nodes: readonly RoutedNode[]): void {
  for (const { plain } of nodes) {
    for (const id of names) {
      const numbers = plain.received.map(textOf).flatMap((text) => {
        const [from, number] = text.split(' ')
        return from === id ? [Number(number)] : []
      })
      expect(numbers).toEqual([...new Set(numbers)].toSorted((a, b) => a - b))
    }
  }
  const worked = nodes.flatMap(({ member }) => member.received.map(textOf))
  expect(new Set(worked).size).toBe(worked.length)
}

describe.each([
  { title: 'nodes of this version', released: [] },
  { title: 'a released node among them', released: ['n2'] },
  { title: 'released nodes and one of this version', released: ['n1', 'n3'] },
])('core messages between $title', ({ released }) => {
  test('all arrive in order, once for each queue group, while nobody fails', () => {
    const { world, nodes } = start('well', released)
    const published: string[] = []
    for (let round = 0; round < 100; round += 1) {
      for (const node of nodes) published.push(node.publish())
      if (round % 3 === 0) world.run(1)
    }
    world.run(100)
    checkAlways(nodes)
    for (const { plain } of nodes) {
      expect(plain.received.map(textOf).toSorted()).toEqual(published.toSorted())
    }
    const worked = nodes.flatMap(({ member }) => member.received.map(textOf))
    expect(worked.toSorted()).toEqual(published.toSorted())
  })

  test('are never doubled or out of order whatever breaks, and all arrive again afterwards', () => {
    for (let seed = 0; seed < 4; seed += 1) {
      const { world, nodes } = start(`faults ${seed}`, released)
      const { network, simulation } = world
      const draw = (bound: number): number => simulation.random.integer('fault', bound)
      for (let round = 0; round < 150; round += 1) {
        for (const node of nodes) node.publish()
        const [a, b] = [names[draw(3)]!, names[draw(3)]!]
        const fault = a === b ? -1 : draw(12)
        if (fault === 0) network.reset(a, b)
        if (fault === 1) network.stall(a, b, 50)
        if (fault === 2) network.cut(a, b)
        if (fault === 3) network.split(a, b, 500)
        if (draw(20) === 0) network.healAll()
        world.run(20)
      }
      checkAlways(nodes)
      network.healAll()
      world.run(5_000)
      const last = nodes.map((node) => node.publish())
      world.run(100)
      checkAlways(nodes)
      for (const { plain } of nodes) {
        expect(plain.received.slice(-3).map(textOf).toSorted()).toEqual(last)
      }
      const worked = nodes.flatMap(({ member }) => member.received.map(textOf))
      expect(worked).toEqual(expect.arrayContaining(last))
    }
  })
})

test('a burst of subscription changes arrives in small, paced frames, ahead of a later request', () => {
  const { world, nodes } = start('burst', [])
  const [sender, receiver] = [nodes[0]!, nodes[1]!]
  const inboxes = Array.from({ length: 200 }, (_, at) => subscriptionOf(`${at}.`.padEnd(2000, 'x')))
  receiver.own.subscribe({
    ...subscriptionOf('ask'),
    deliver: ({ reply }) => receiver.own.publish(messageOf(reply!, 'answer')),
  })
  world.run(100)
  receiver.frames.length = 0
  for (const inbox of inboxes) sender.own.subscribe(inbox)
  sender.own.publish(messageOf('ask', '', inboxes.at(-1)!.pattern))
  sender.mesh.send('n2', 'leaders', [messageOf('', 'table').payload])
  world.run(100)
  expect(inboxes.at(-1)!.received.map(textOf)).toEqual(['answer'])
  expect(Math.max(...receiver.frames.map(({ byteLength }) => byteLength))).toBeLessThan(36_000)
  expect(new Set(receiver.frames.map(({ label, isPaced }) => `${label} ${isPaced}`))).toEqual(
    new Set(['n1/core true', 'n1/bulk false']),
  )
})
