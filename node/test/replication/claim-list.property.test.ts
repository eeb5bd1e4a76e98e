// Copies a list of claims over a link that loses, repeats and reorders messages in both directions.
import fc from 'fast-check'
import { expect, test } from 'vitest'
import { claimKey, OwnClaimList, PeerClaimList } from '../../src/replication/claim-list.ts'

const claimOf = (partition: number, term: number) => ({
  shard: { topicId: 3, partition },
  follower: 2,
  term,
  session: 1,
})
const keyOf = (partition: number) => claimKey(claimOf(partition, 1))
const partitions = [0, 1, 2, 3, 4, 5]

function link() {
  let counter = 0
  const nextVersion = () => ++counter
  const own = new OwnClaimList(nextVersion)
  const peer = new PeerClaimList()
  const exchange = () => {
    const update = own.update()
    peer.follow({ bootId: 1, version: own.version, update })
    own.acknowledged(peer.version)
    return update
  }
  return { own, peer, nextVersion, exchange }
}

test('the copy is the list of the latest message or empty, and is complete two exchanges later', () => {
  const kinds = ['set', 'set', 'delete', 'send', 'send', 'arrive', 'arrive', 'reply', 'reply']
  const step = fc.tuple(fc.constantFrom(...kinds, 'new list', 'new copy'), fc.nat(5), fc.nat(50))
  fc.assert(
    fc.property(fc.array(step, { maxLength: 150, size: 'max' }), (steps) => {
      let { own, peer, nextVersion } = link()
      let terms: (number | undefined)[] = partitions.map(() => undefined)
      const copied = () => partitions.map((partition) => peer.get(keyOf(partition))?.term)
      const message = () => ({ bootId: 1, version: own.version, update: own.update(), terms })
      const sent: ReturnType<typeof message>[] = []
      const replies: number[] = []
      let latest = -1
      for (const [kind, partition, number] of steps) {
        const at = sent.length - 1 - (number % 3)
        if (kind === 'set') {
          own.set(keyOf(partition), claimOf(partition, 1 + number))
          terms = terms.with(partition, 1 + number)
        } else if (kind === 'delete') {
          own.delete(keyOf(partition))
          terms = terms.with(partition, undefined)
        } else if (kind === 'send') sent.push(message())
        else if (kind === 'reply') own.acknowledged(replies.at(-1 - (number % 3)) ?? 0)
        else if (kind === 'new list' && number < 10) {
          own = new OwnClaimList(nextVersion)
          terms = partitions.map(() => undefined)
        } else if (kind === 'new copy' && number < 10) peer = new PeerClaimList()
        else if (kind === 'arrive' && at > latest) {
          latest = at
          const before = copied()
          const changed = peer.follow(sent[at]!)
          replies.push(peer.version)
          expect(copied()).toEqual(sent[at]!.terms.map((term) => (peer.version ? term : undefined)))
          const differing = partitions.filter((each) => before[each] !== copied()[each]).map(keyOf)
          if (changed !== 'all') expect(changed).toEqual(expect.arrayContaining(differing))
        }
      }
      for (let round = 0; round < 2; round += 1) {
        peer.follow(message())
        own.acknowledged(peer.version)
      }
      expect([copied(), own.update()]).toEqual([terms, undefined])
    }),
  )
})

test('one election among a thousand shards sends one claim', () => {
  const { own, exchange } = link()
  for (let partition = 0; partition < 1000; partition += 1)
    own.set(keyOf(partition), claimOf(partition, 1))
  expect(exchange()?.claims).toHaveLength(1000)
  own.delete(keyOf(7))
  own.set(keyOf(7), claimOf(7, 2))
  expect(exchange()?.claims).toEqual([claimOf(7, 2)])
  expect(exchange()).toBeUndefined()
})

test('the changes for an absent peer never outgrow the list', () => {
  const { own, exchange } = link()
  own.set(keyOf(0), claimOf(0, 1))
  exchange()
  for (let partition = 1; partition < 1000; partition += 1) {
    own.set(keyOf(partition), claimOf(partition, 1))
    own.delete(keyOf(partition))
  }
  expect(own.update()).toEqual({ after: 0, claims: [claimOf(0, 1)] })
})
