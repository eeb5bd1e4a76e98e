// The checkers of combined plans, given small histories by hand: each must object to what is wrong, and
// accept the nearest case that is right. Guarantee 59.

import type { CursorChange } from '@quorate/node/partition/parts/cursor-entry'
import { describe, expect, test } from 'vitest'
import { exceededRate, missedRate } from '../../src/self-test/checkers/rate-bound.ts'
import type { PlannedGroup } from '../../src/simulator/checkers/end-account.ts'
import { type CommittedPartition, EndLedger } from '../../src/simulator/checkers/end-ledger.ts'
import { MemberHistory } from '../../src/simulator/checkers/member-history.ts'
import { tameMembers, tameVersion, type Version } from '../../src/simulator/plan/plan-features.ts'

const eu: Version = { ...tameVersion, filter: 1 }
const us: Version = { ...tameVersion, filter: 2 }
const groupId = 7
const first = [0, 1]
const noProgress = { settled: [], deferred: [], failures: [], cuts: [], endedSessions: [] }

function joined(members: MemberHistory, version: Version, atMs: number) {
  return Object.assign(members.join(version, atMs, true), { startedMs: atMs, knownMs: atMs })
}

/** One group with one record from the EU, which was stored at 100 ms. Changes commit at 200 ms. */
function scene(expiresMs = Infinity) {
  const ledger = new EndLedger(false)
  const members = new MemberHistory()
  const plan = { ...tameMembers, orderBy: 'key', versions: [] } as const
  const group: PlannedGroup = { name: 'g', plan, members, asked: new Set(), deliveriesMs: [] }
  const records = [{ value: 'job-0', region: 'eu', storedMs: 100, expiresMs }]
  const log: CommittedPartition = {
    topic: 't',
    partition: 0,
    records,
    accounts: new Map(),
    startOffset: 0,
  }
  const commit = (change: CursorChange): string => {
    ledger.changed(log, group, change, {
      term: 1,
      nowMs: 200,
      decidedAfterMs: 0,
      isTransaction: false,
    })
    return ledger.violations.join()
  }
  commit({ kind: 'start', groupId, offset: 0 })
  commit({ kind: 'count', groupId, offset: 0 })
  return {
    ...{ ledger, log, members, commit, asked: group.asked, account: log.accounts.get(groupId)! },
    settle: () => commit({ kind: 'progress', groupId, ...noProgress, settled: first }),
    end: (reason: 'expired' | 'filtered') =>
      commit({ kind: 'progress', groupId, ...noProgress, ended: { [reason]: first } }),
  }
}

describe('the ledger of ends', () => {
  test('accepts a settled record once, and only if a member has acknowledged it', () => {
    expect(scene().settle()).toContain('no member has acknowledged it')
    const { account, settle } = scene()
    account.at(0).ackedIn.add(1)
    expect(settle()).toBe('')
    expect(settle()).toContain('ends a second time')
  })

  test('counts an expired record only if its own ttl is over', () => {
    expect(scene().end('expired')).toContain('without a ttl')
    expect(scene(201).end('expired')).toContain('before its ttl has expired')
    const { account, end } = scene(200)
    expect(end('expired')).toBe('')
    expect(account.counts).toMatchObject({ expired: 1, filtered: 0 })
  })

  test('accepts a filtered record only if no member that the leader knew of wants it', () => {
    const [wanted, wantedLater] = [scene(), scene()]
    for (const { members } of [wanted, wantedLater]) joined(members, us, 0)
    joined(wanted.members, eu, 50)
    joined(wantedLater.members, eu, 150)
    expect(wanted.end('filtered')).toContain('a member wants it')
    expect(wantedLater.end('filtered')).toBe('')
  })

  test('demands a displaced filter to stay protected after its member has left', () => {
    const { members, end } = scene()
    joined(members, eu, 0).leftMs = 50
    joined(members, us, 20)
    expect(end('filtered')).toContain('a member wants it')
  })

  test.each([
    [10, 0],
    [12, 2],
    [19, 1],
    [20, 0],
  ])(
    'tolerates, if retention goes to %i among deferred records 10 to 19, an error of %i',
    (offset, lost) => {
      const { account, commit } = scene()
      const cuts = [{ keyHash: 1, from: 10, to: 20, count: 5 }]
      commit({ kind: 'progress', groupId, ...noProgress, cuts })
      commit({ kind: 'overtake', groupId, offset, lost: 0 })
      expect(account.tolerance).toMatchObject({ lost, skipped: 0 })
    },
  )

  test('lets no replayed record expire', () => {
    const { asked, commit, end } = scene(150)
    asked.add('group-park').add('park-replay')
    commit({ kind: 'remove', groupId, settled: [], parked: first, uncut: [], cuts: [] })
    expect(commit({ kind: 'unpark', groupId, ranges: first })).toBe('')
    expect(end('expired')).toContain('a replay has promised to deliver it')
  })

  test('demands one copy of a forwarded record', () => {
    const { ledger, asked, commit } = scene()
    asked.add('group-forward')
    const removal = { settled: [], parked: [], uncut: [], cuts: [], ended: { forwarded: first } }
    expect(commit({ kind: 'remove', groupId, ...removal })).toBe('')
    const afterCopy = () => {
      ledger.owe('g', 'job-0', -1)
      return ledger.wrongCopies(() => true)
    }
    expect(ledger.wrongCopies(() => true)).toEqual(['g job-0 has lost its copy'])
    expect(afterCopy()).toEqual([])
    expect(afterCopy()).toEqual(['g job-0 has more copies than expected'])
  })

  test('objects to retention that takes an open record without a count, or without the right', () => {
    const { ledger, log } = scene()
    ledger.logStarted(log, 1)
    expect(ledger.violations.join()).toContain('deleted without being counted')
    const overtake = { kind: 'overtake', groupId, offset: 1, lost: 1 } as const
    expect(scene().commit(overtake)).toContain('its topic keeps unsettled records')
  })
})

describe('the settings that a group must end with', () => {
  test('are those of the newest member that is left', () => {
    const members = new MemberHistory()
    joined(members, eu, 0)
    const newest = joined(members, us, 10)
    expect(members.finalVersions()).toEqual([us])
    newest.leftMs = 20
    expect(members.finalVersions()).toEqual([eu])
  })

  test('keep a rate for as long as a live member asks for one', () => {
    const members = new MemberHistory()
    const limited = joined(members, { ...eu, rate: 5 }, 0)
    joined(members, us, 10)
    expect(members.finalVersions()).toEqual([{ ...us, rate: 5 }])
    limited.leftMs = 20
    expect(members.finalVersions()).toEqual([us])
  })
})

describe('a rate of 5/s', () => {
  const period = { fromMs: -1, toMs: 4_000, rate: 5 }
  const even = Array.from({ length: 20 }, (_, number) => 200 * number)

  test('is exceeded by one delivery beside an even flow', () => {
    expect(exceededRate(even, period)).toBeUndefined()
    expect(exceededRate(even.toSpliced(6, 0, 1_100), period)).toContain('exceeds its rate')
  })

  test('is missed by a flow below 95% of it', () => {
    expect(missedRate(even.slice(1), period)).toBeUndefined()
    expect(missedRate(even.slice(2), period)).toContain('stays below its rate')
  })
})
