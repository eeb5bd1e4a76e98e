// Which claims a node heartbeat renews if messages are lost, repeated or reordered. These are invariants 3, 4 and 6 of
// replication/README.md.
import { noProbe } from '@quorate/actors'
import { Simulation } from '@quorate/actors/testing'
import { defaultRaftOptions } from '@quorate/raft'
import { expect, test } from 'vitest'
import type { NodeHeartbeat } from '../../src/mesh/node-heartbeat.ts'
import { NodeLiveness } from '../../src/replication/node-liveness.ts'
import type { ClaimStatus, WatchSide } from '../../src/replication/peer-watch.ts'

/** One process of a node. The test carries its messages to the only peer, or loses them. */
function nodeProcess(side: WatchSide, bootId = 1) {
  const simulation = new Simulation('node-heartbeats')
  const outbox: NodeHeartbeat[] = []
  const liveness = new NodeLiveness({
    host: simulation.host(side),
    bootId,
    timing: defaultRaftOptions,
    probe: noProbe,
    isEnabled: () => true,
    afterActors: () => false,
    send: (_node, message) => void outbox.push(message),
  })
  return {
    claim(partition: number, term = 1) {
      const claim = {
        ...{ shard: { topicId: 5, partition }, follower: 2, term, session: bootId },
        status: 'withdrawn' as ClaimStatus,
        isActive: () => true,
        changed: (status: ClaimStatus): void => {
          claim.status = status
        },
        end: (): void => watch.remove(claim),
        isVouchedAfter: (sequence: number): boolean => watch.isVouchedAfter(claim, sequence),
      }
      const watch = liveness.add(side, 'peer', claim)
      return claim
    },
    beat: (): number => liveness.beat(),
    heartbeat(): NodeHeartbeat {
      simulation.runUntilTrue(() => outbox.length > 0, simulation.nowMs + 1000)
      return outbox.pop()!
    },
    /** Returns the reply, if there is one. */
    receive(message: NodeHeartbeat | undefined): NodeHeartbeat | undefined {
      liveness.receive('peer', message!)
      return outbox.pop()
    },
  }
}

/**
 * Sets up a leader's node and a follower's node, and lets them exchange node heartbeats until each knows the other's
 * replicas. Returns both nodes, and the heartbeat that listed the leader's replicas.
 */
function vouching() {
  const [leading, following] = [nodeProcess('leading'), nodeProcess('following')]
  const [leader, follower] = [leading.claim(0), following.claim(0)]
  const first = leading.heartbeat()
  leading.receive(following.receive(first))
  expect([leader.status, follower.status]).toEqual(['vouched', 'vouched'])
  return { leading, following, leader, follower, first }
}

test('a late heartbeat does not renew a claim that has ended', () => {
  const { leading, following, leader, follower, first } = vouching()
  leader.end()
  following.receive(leading.heartbeat())
  expect(follower.status).toBe('withdrawn')
  following.receive(first)
  expect(follower.status).toBe('withdrawn')
})

test('a heartbeat renews no claim until its list has arrived', () => {
  const { leading, following, follower } = vouching()
  leading.claim(1)
  leading.receive(following.receive({ ...leading.heartbeat(), update: undefined }))
  expect(follower.status).toBe('withdrawn')
  following.receive(leading.heartbeat())
  expect(follower.status).toBe('vouched')
})

test('a restarted node inherits no claim, even if its list has the same version', () => {
  const { following, follower, first } = vouching()
  const restarted = nodeProcess('leading', 2)
  restarted.claim(1)
  const heartbeat = restarted.heartbeat()
  expect(heartbeat.version).toBe(first.version)
  following.receive(heartbeat)
  expect(follower.status).toBe('withdrawn')
})

test('a claim of another term renews nothing', () => {
  const { leading, following, leader, follower } = vouching()
  leader.end()
  const reelected = leading.claim(0, 2)
  leading.receive(following.receive(leading.heartbeat()))
  expect([reelected.status, follower.status]).toEqual(['withdrawn', 'withdrawn'])
})

test('a reply vouches only for followers whose leader its heartbeat has listed', () => {
  const [leading, following] = [nodeProcess('leading'), nodeProcess('following')]
  leading.claim(0)
  following.claim(0)
  following.claim(1)
  const reply = following.receive(leading.heartbeat())
  const late = leading.claim(1)
  leading.receive(reply)
  expect(late.status).toBe('withdrawn')
  leading.receive(following.receive(leading.heartbeat()))
  expect(late.status).toBe('vouched')
})

test('only the reply to a later heartbeat confirms a leader', () => {
  const { leading, following, leader } = vouching()
  const lateReply = following.receive(leading.heartbeat())
  const sequence = leading.beat()
  const heartbeat = leading.heartbeat()
  leading.receive(lateReply)
  expect(leader.isVouchedAfter(sequence)).toBe(false)
  leading.receive(following.receive(heartbeat))
  expect(leader.isVouchedAfter(sequence)).toBe(true)
})

test('a reply confirms no leader whose follower has left its term', () => {
  const { leading, following, leader, follower } = vouching()
  const sequence = leading.beat()
  follower.end()
  following.claim(0, 2)
  leading.receive(following.receive(leading.heartbeat()))
  expect(leader.isVouchedAfter(sequence)).toBe(false)
})

test('a reply to an earlier process of the node confirms no leader', () => {
  const { leading, following } = vouching()
  for (let beats = 0; beats < 10; beats += 1) leading.beat()
  // The heartbeat asks for the follower's whole list, so that the next process can read the reply.
  const lateReply = following.receive({ ...leading.heartbeat(), knownVersion: 0 })
  const restarted = nodeProcess('leading', 2)
  const leader = restarted.claim(0)
  const sequence = restarted.beat()
  restarted.receive(lateReply)
  expect(leader.status).toBe('vouched')
  expect(leader.isVouchedAfter(sequence)).toBe(false)
})
