// When a shard rests and when it wakes. README.md lists the invariants.
import fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import { deadlineMs, inspectRaft, type RaftInput } from '../src/index.ts'
import type { TestEntry } from '../src/testing/index.ts'
import { playResting } from './resting.ts'
import { anySchedule } from './schedule.ts'
import { heartbeat, heartbeatReply, peerBootId, Solo, sent } from './solo.ts'

type Liveness = Extract<RaftInput<TestEntry>, { type: 'liveness' }>

function tell(solo: Solo, peer: number, status: Liveness['status'], more: Partial<Liveness> = {}) {
  const { nowMs: heardMs, raft } = solo
  const input = { peer, status, term: raft.term, session: peerBootId, heardMs, ...more }
  expect(solo.input({ type: 'liveness', ...input })).toEqual([])
}

/** Runs up to four ticks, in which `peers` answer every heartbeat. Returns true if the leader then rests. */
function rests(solo: Solo, peers = [2, 3]): boolean {
  for (let ticks = 0; ticks < 4 && deadlineMs(solo.raft) !== Infinity; ticks++) {
    for (const [peer, { read }] of sent(solo.timeOut(), 'heartbeat'))
      if (peers.includes(peer)) solo.receive(peer, heartbeatReply(solo.raft.term, read))
  }
  return deadlineMs(solo.raft) === Infinity
}

function vouchedLeader(): Solo {
  const solo = new Solo()
  solo.becomeServingLeader()
  for (const peer of [2, 3]) tell(solo, peer, 'vouched')
  return solo
}

describe('a leader', () => {
  test('rests only after every peer has confirmed a heartbeat with the last commit index', () => {
    const solo = vouchedLeader()
    expect(rests(solo, [2])).toBe(false)
    expect(rests(solo)).toBe(true)
  })

  test('neither rests nor transfers leadership to a peer until that has replayed its log', () => {
    const solo = vouchedLeader()
    rests(solo, [2])
    const { read } = sent(solo.timeOut(), 'heartbeat')[0]![1]
    solo.receive(2, { ...heartbeatReply(solo.raft.term, read), replaying: true })
    expect(rests(solo, [3])).toBe(false)
    solo.input({ type: 'transfer', to: 2 })
    expect(inspectRaft(solo.raft).transferring).toBe(0)
    expect(rests(solo)).toBe(true)

    solo.receive(2, { ...heartbeatReply(solo.raft.term, read), replaying: true })
    solo.input({ type: 'transfer', to: 0 })
    expect(inspectRaft(solo.raft).transferring).toBe(3)
  })

  test('does not rest on the word for another term or another process of the peer', () => {
    for (const wrong of [{ term: 0 }, { session: peerBootId + 1 }]) {
      const solo = new Solo()
      solo.becomeServingLeader()
      tell(solo, 2, 'vouched')
      tell(solo, 3, 'vouched', wrong)
      expect(rests(solo)).toBe(false)
    }
  })

  test('stays at rest while a peer that lacks nothing goes and returns', () => {
    const solo = vouchedLeader()
    rests(solo)
    for (const status of ['unreachable', 'vouched'] as const) {
      tell(solo, 3, status)
      expect(deadlineMs(solo.raft)).toBe(Infinity)
    }
  })

  test('steps down one election timeout after a quorum was last vouched for', () => {
    const solo = vouchedLeader()
    rests(solo)
    solo.nowMs = 60_000
    for (const peer of [2, 3]) tell(solo, peer, 'unreachable', { heardMs: 59_950 })
    while (solo.raft.role === 'leader') solo.timeOut()
    expect(solo.nowMs).toBe(60_550)
  })

  test('hands over to a peer that has not answered for long but is vouched for', () => {
    const solo = vouchedLeader()
    rests(solo)
    solo.nowMs = 60_000
    expect(sent(solo.input({ type: 'transfer', to: 0 }), 'timeout-now')).toHaveLength(1)
  })
})

test('a follower campaigns one election timeout after its leader was last vouched for', () => {
  const solo = new Solo()
  solo.receive(2, heartbeat(1))
  solo.store()
  tell(solo, 2, 'vouched')
  expect(solo.tick(60_000)).toEqual([])
  tell(solo, 2, 'withdrawn', { heardMs: 59_800 })
  expect(deadlineMs(solo.raft)).toBe(59_800 + solo.raft.electionTimeoutMs)
})

const runs = Number(process.env['RAFT_RUNS'] ?? 150)

test(
  'random schedules keep every property on a shard that rests, and it wakes whenever it must',
  () => fc.assert(fc.property(anySchedule, playResting), { numRuns: runs }),
  Math.max(60_000, 60 * runs),
)
