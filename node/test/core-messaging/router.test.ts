import { type Chunks, chunksOf } from '@quorate/protocol'
import { describe, expect, onTestFinished, test, vi } from 'vitest'
import { partBodyBytes } from '../../src/core-messaging/core-codec.ts'
import { encodeInterest } from '../../src/core-messaging/interest-codec.ts'
import type { Published } from '../../src/core-messaging/router.ts'
import { SubjectTrie } from '../../src/core-messaging/subject-trie.ts'
import { Cluster, messageOf, subscriptionOf } from './cluster.ts'

describe('core messaging across nodes', () => {
  test('reports no interest only when nobody in the cluster wants the message', () => {
    const cluster = new Cluster(3)
    const remote = subscriptionOf('greet.*')
    expect(cluster.router('n1').publish(messageOf('greet.joe'))).toBe(false)
    cluster.router('n2').subscribe(remote)
    cluster.settle()
    expect(cluster.router('n1').publish(messageOf('greet.joe'))).toBe(true)
    cluster.settle()
    expect(remote.received.map((message) => message.subject)).toEqual(['greet.joe'])
    cluster.router('n2').unsubscribe(remote)
    cluster.settle()
    expect(cluster.router('n1').publish(messageOf('greet.joe'))).toBe(false)
  })

  test("replaces and forgets a peer's subscriptions without removing them one by one", () => {
    const cluster = new Cluster(3)
    for (const node of ['n2', 'n3']) cluster.router(node).subscribe(subscriptionOf(`at.${node}`))
    cluster.settle()
    const remove = vi.spyOn(SubjectTrie.prototype, 'remove')
    onTestFinished(() => remove.mockRestore())
    const router = cluster.router('n1')
    cluster.join('n1', 'n2')
    cluster.settle()
    expect(router.remoteWishes).toBe(2)
    cluster.part('n1', 'n2')
    expect(['at.n2', 'at.n3'].map((each) => router.publish(messageOf(each)))).toEqual([false, true])
    expect([router.remoteWishes, remove.mock.calls.length]).toEqual([1, 0])
  })

  // Guarantee 35.
  test('gives each member of a queue group the same chance, wherever it and the publisher are', () => {
    const cluster = new Cluster(3)
    // One on the publisher's node, three on the next, two patterns of one group on the third.
    const places = ['n1', 'n2', 'n2', 'n2', 'n3', 'n3'] as const
    const members = places.map((node, index) => {
      const member = subscriptionOf(index === 5 ? 'work.*' : 'work.new', 'q')
      cluster.router(node).subscribe(member)
      return member
    })
    cluster.settle()
    const rounds = 1200
    for (let count = 0; count < rounds; count += 1) {
      cluster.router('n1').publish(messageOf('work.new'))
    }
    cluster.settle()
    const counts = members.map(({ received }) => received.length)
    expect(counts.reduce((sum, count) => sum + count)).toBe(rounds)
    // 200 each; 60 is more than four times the usual spread.
    for (const count of counts) expect(Math.abs(count - rounds / 6)).toBeLessThan(60)
  })

  test('sends a queue message on when the member it was for has left, as often as that happens', () => {
    const cluster = new Cluster(4)
    const members = cluster.nodes.slice(1).map((node) => {
      const member = subscriptionOf('work', 'q')
      cluster.router(node).subscribe(member)
      return member
    })
    cluster.settle()
    for (let count = 0; count < 90; count += 1) cluster.router('n1').publish(messageOf('work'))
    cluster.router('n2').unsubscribe(members[0]!)
    cluster.router('n3').unsubscribe(members[1]!)
    cluster.settle()
    expect(members.map(({ received }) => received.length)).toEqual([0, 0, 90])
    expect(cluster.router('n2').counts.returned).toBeGreaterThan(10)
  })

  test('tells a client that its request found nobody, also when they had left on the way', () => {
    const cluster = new Cluster(3)
    const inbox = subscriptionOf('_INBOX.x', undefined, 5)
    const [plain, member] = [subscriptionOf('a'), subscriptionOf('b', 'q')]
    cluster.router('n1').subscribe(inbox)
    cluster.router('n2').subscribe(plain)
    cluster.router('n3').subscribe(member)
    cluster.settle()
    const publisher = { owner: 5, echo: true, noResponders: true }
    const ask = (subject: string, from = publisher): Published =>
      cluster.router('n1').publish(messageOf(subject, 'please', '_INBOX.x'), from)
    expect([ask('a'), ask('b'), ask('b', { ...publisher, noResponders: false })]).not.toContain(
      false,
    )
    cluster.router('n2').unsubscribe(plain)
    cluster.router('n3').unsubscribe(member)
    cluster.settle()
    const statuses = inbox.received.map(({ headers }) => new TextDecoder().decode(headers))
    expect(statuses.toSorted()).toEqual([
      'NATS/1.0 503\r\nNats-Subject: a\r\n\r\n',
      'NATS/1.0 503\r\nNats-Subject: b\r\n\r\n',
    ])
  })

  test('does not give a message that came back to the publisher who wants no echo', () => {
    const cluster = new Cluster(2)
    const [own, neighbour, far] = [5, 6, 7].map((owner) => subscriptionOf('work', 'q', owner))
    cluster.router('n1').subscribe(own!)
    cluster.router('n2').subscribe(far!)
    cluster.settle()
    for (let count = 0; count < 10; count += 1) {
      cluster.router('n1').publish(messageOf('work'), { owner: 5, echo: false })
    }
    cluster.router('n2').unsubscribe(far!)
    cluster.router('n1').subscribe(neighbour!)
    cluster.settle()
    expect([own, neighbour, far].map((member) => member!.received.length)).toEqual([0, 10, 0])
  })

  test('says that a subscription is known when every peer has it, and not before', () => {
    const cluster = new Cluster(3)
    const router = cluster.router('n1')
    const events: string[] = []
    const note = (event: string) => () => void events.push(event)
    router.whenKnown(note('linked'))
    cluster.settle()
    router.whenKnown(note('nothing new'))
    router.subscribe(subscriptionOf('a'))
    router.whenKnown(note('a'))
    while (cluster.deliverOne('n1', 'n2'));
    while (cluster.deliverOne('n2', 'n1'));
    expect(events).toEqual(['linked', 'nothing new'])
    cluster.settle()
    expect(events).toEqual(['linked', 'nothing new', 'a'])
    expect(cluster.router('n2').publish(messageOf('a'))).toBe(true)
    router.whenKnown(note('still'))
    expect(events).toEqual(['linked', 'nothing new', 'a', 'still'])
  })

  test('waits once for a peer that stands still, not at all for one that left, and again when it answers', () => {
    const cluster = new Cluster(3)
    const router = cluster.router('n1')
    let known = 0
    const subscribe = (): void => {
      router.subscribe(subscriptionOf(`a.${known}`))
      router.whenKnown(() => {
        known += 1
      })
    }
    const deliverTo = (node: string): void => {
      while (cluster.deliverOne('n1', node) || cluster.deliverOne(node, 'n1'));
    }
    subscribe()
    deliverTo('n2')
    expect(known).toBe(0)
    // What the router wanted later: nobody answered in time.
    for (const timer of cluster.timers.splice(0)) timer()
    expect(known).toBe(1)
    subscribe()
    deliverTo('n2')
    expect(known).toBe(2)
    deliverTo('n3')
    subscribe()
    deliverTo('n2')
    expect(known).toBe(2)
    cluster.part('n1', 'n3')
    expect(known).toBe(3)
  })

  test('does not give a publisher without echo its own message, nor count it as interest', () => {
    const cluster = new Cluster(1)
    const owner = 7
    const own = subscriptionOf('a', undefined, owner)
    const member = subscriptionOf('a', 'q', owner)
    const router = cluster.router('n1')
    router.subscribe(own)
    router.subscribe(member)
    expect(router.publish(messageOf('a'), { owner, echo: false })).toBe(false)
    expect(router.publish(messageOf('a'), { owner, echo: true })).toBe(true)
    expect(own.received).toHaveLength(1)
    expect(member.received).toHaveLength(1)
  })

  test('sends the reply of a request home although the request came first', () => {
    const cluster = new Cluster(2)
    const inbox = subscriptionOf('_INBOX.x')
    cluster.router('n2').subscribe({
      ...subscriptionOf('service'),
      deliver: (message) => cluster.router('n2').publish(messageOf(message.reply!, 'done')),
    })
    cluster.settle()
    cluster.router('n1').subscribe(inbox)
    cluster.router('n1').publish(messageOf('service', 'please', '_INBOX.x'))
    cluster.settle()
    expect(inbox.received).toHaveLength(1)
  })

  test('never passes a message of a peer on', () => {
    const cluster = new Cluster(3)
    cluster.part('n1', 'n3')
    const far = subscriptionOf('a')
    const middle = subscriptionOf('a')
    cluster.router('n3').subscribe(far)
    cluster.router('n2').subscribe(middle)
    cluster.settle()
    cluster.router('n1').publish(messageOf('a'))
    cluster.settle()
    expect(middle.received).toHaveLength(1)
    expect(far.received).toHaveLength(0)
  })

  test('forgets what a lost peer wanted and learns it again when the peer is back', () => {
    const cluster = new Cluster(2)
    const far = subscriptionOf('a.>')
    cluster.router('n2').subscribe(far)
    cluster.settle()
    cluster.part('n1', 'n2')
    expect(cluster.router('n1').remoteWishes).toBe(0)
    expect(cluster.router('n1').publish(messageOf('a.b'))).toBe(false)
    cluster.join('n1', 'n2')
    cluster.settle()
    expect(cluster.router('n1').publish(messageOf('a.b'))).toBe(true)
  })

  test('learns the interest of a peer that saw this node earlier than it was seen', () => {
    const cluster = new Cluster(2)
    const far = subscriptionOf('a')
    cluster.router('n2').subscribe(far)
    cluster.settle()
    // n1 loses and finds n2 by itself; n2 notices nothing and would not send its set again.
    cluster.router('n1').peerDown('n2')
    cluster.router('n1').peerUp('n2', 2)
    cluster.settle()
    expect(cluster.router('n1').publish(messageOf('a'))).toBe(true)
  })

  test('asks once for the full set after a gap in a peer’s changes', () => {
    const cluster = new Cluster(2)
    const router = cluster.router('n2')
    const subscriptions = ['a', 'b', 'c', 'd'].map((subject) => subscriptionOf(subject))
    router.subscribe(subscriptions[0]!)
    cluster.loseOne('n2', 'n1')
    for (const subscription of subscriptions.slice(1)) router.subscribe(subscription)
    expect(cluster.router('n1').remoteWishes).toBe(0)
    while (cluster.deliverOne('n2', 'n1'));
    expect(cluster.loseOne('n1', 'n2')).toBe(true)
    expect(cluster.loseOne('n1', 'n2')).toBe(false)
    router.receive('n1', 'interest', encodeInterest({ kind: 'ask', sequence: 0, changes: [] }, 1))
    cluster.settle()
    expect(cluster.router('n1').remoteWishes).toBe(4)
  })

  test('announces a set larger than one frame in parts that each fit', () => {
    const cluster = new Cluster(2)
    cluster.part('n1', 'n2')
    const long = 'x'.repeat(200)
    for (let index = 0; index < 6000; index += 1) {
      cluster.router('n2').subscribe(subscriptionOf(`${long}.${index}`))
    }
    const sizes: number[] = []
    const first = cluster.router('n1')
    const receive = first.receive.bind(first)
    first.receive = (from: string, kind, bytes: Chunks): void => {
      sizes.push(bytes.byteLength)
      receive(from, kind, bytes)
    }
    cluster.join('n1', 'n2')
    cluster.settle()
    expect(first.remoteWishes).toBe(6000)
    expect(sizes.length).toBeGreaterThan(5)
    expect(Math.max(...sizes)).toBeLessThan(256 * 1024)
  })

  test('serves thousands of queue groups on a node, and its plain subscribers once', () => {
    const cluster = new Cluster(2)
    const router = cluster.router('n2')
    const plain = subscriptionOf('a')
    router.subscribe(plain)
    const members = Array.from({ length: 5000 }, (_, index) => {
      const member = subscriptionOf('a', `queue-group-number-${index}`)
      router.subscribe(member)
      return member
    })
    cluster.settle()
    const sizes: number[] = []
    const receive = router.receive.bind(router)
    router.receive = (from: string, kind, bytes: Chunks): void => {
      sizes.push(bytes.byteLength)
      receive(from, kind, bytes)
    }
    const payload = chunksOf(new Uint8Array(partBodyBytes + 10))
    cluster.router('n1').publish({ ...messageOf('a'), payload })
    cluster.settle()
    expect(plain.received).toHaveLength(1)
    expect(members.filter((member) => member.received.length === 1)).toHaveLength(5000)
    expect(Math.max(...sizes)).toBeLessThan(1_048_576 - 4096)
  })

  test('holds a publisher from a half-full way to a peer on, for longer the fuller it is', () => {
    const cluster = new Cluster(2)
    cluster.router('n2').subscribe(subscriptionOf('a'))
    cluster.settle()
    const holds: number[] = []
    const publisher = { owner: 7, echo: true, hold: (forMs: number) => void holds.push(forMs) }
    for (const fill of [0, 0.49, 0.5, 0.75, 1, 2]) {
      cluster.fills.set('n2', fill)
      cluster.router('n1').publish(messageOf('a'), publisher)
      cluster.router('n1').publish(messageOf('nobody'), publisher)
    }
    expect(holds).toEqual([2, 14, 50, 50])
  })

  test('counts and drops what no router has sent', () => {
    const cluster = new Cluster(2)
    const router = cluster.router('n1')
    router.receive('n2', 'core', chunksOf(Uint8Array.of(7, 7, 7)))
    router.receive('n2', 'interest', chunksOf(Uint8Array.of(7, 7, 7)))
    expect(router.counts.malformed).toBe(2)
  })

  test('delivers to the rest when a subscriber unsubscribes others while it is served', () => {
    const cluster = new Cluster(1)
    const router = cluster.router('n1')
    const last = subscriptionOf('a')
    const first = { ...subscriptionOf('a'), deliver: () => router.unsubscribe(last) }
    const middle = subscriptionOf('a')
    for (const subscription of [first, last, middle]) router.subscribe(subscription)
    router.publish(messageOf('a'))
    expect(middle.received).toHaveLength(1)
    expect(router.subscriptions).toBe(2)
  })
})
