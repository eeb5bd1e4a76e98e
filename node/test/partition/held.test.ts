import { describe, expect, test, vi } from 'vitest'
import { topicConfig } from '../../src/metadata/topic-config.ts'
import { holds } from '../../src/partition/parts/holds.ts'
import { batchWith, commit, HeldRig, half, hold, keyed, other } from './held-rig.ts'

const release = (id: string) => ({ kind: 'release', id }) as const
const told = (id: string) => ({ kind: 'release', id, byCoordinator: true }) as const
const drop = (id: string) => ({ kind: 'drop', id }) as const
const ask = (id: string) => ({ kind: 'ask', id }) as const
const delayed = (text: string, afterMs: number) => ({ batch: batchWith(text), delay: { afterMs } })

describe('a holder', () => {
  test('releases parts once and by their numbers, however holds and releases repeat', () => {
    const rig = new HeldRig().lead()
    const id = rig.id()
    expect(rig.transact(hold(id, 'b', 1, 2), hold(id, 'a', 0, 2), hold(id, 'b', 1, 2))).toEqual([
      'open',
      'open',
      'open',
    ])
    expect(rig.read()).toEqual([])
    expect(rig.transact(release(id))).toMatchObject([{ error: 'QUORATE_INVALID_REQUEST' }])
    expect(rig.transact(told(id), told(id))).toEqual(['committed', 'committed'])
    expect(rig.transact(hold(id, 'a', 0, 2), drop(id))).toEqual(['committed', 'committed'])
    rig.run(10_000)
    rig.transact(ask(id))
    expect(rig.transact(hold(id, 'a', 0, 2), told(id))).toEqual(['aborted', 'unknown'])
    expect(rig.read()).toEqual(['a', 'b'])
  })

  test('refuses a hold that its drop has overtaken, and one whose deadline is too far', () => {
    const rig = new HeldRig().lead()
    const id = rig.id()
    expect(rig.transact(drop(id), half(id, 'a'), release(id))).toEqual([
      'aborted',
      'aborted',
      'aborted',
    ])
    expect(rig.events).toContain('transaction.commit-after-rollback')
    expect(rig.transact(hold(rig.id(361_000), 'a'))).toMatchObject([
      { error: 'QUORATE_INVALID_ARGUMENT' },
    ])
  })

  test('asks the home from the deadline on, and drops only what is not committed', () => {
    const rig = new HeldRig().lead()
    const id = rig.id()
    rig.transact(hold(id, 'a'))
    rig.run(9900)
    expect(rig.asked).toEqual([])
    for (const result of ['open', 'releasing', { error: 'QUORATE_TIMEOUT' }, 'aborted'] as const) {
      expect(rig.led.hold(id)).toBeDefined()
      rig.run(2000)
      rig.asked.shift()!.answer(result)
    }
    expect(rig.led.hold(id)).toBeUndefined()
    expect(rig.read()).toEqual([])
  })

  test('says that it holds nothing only when a quorum shows that it still leads', () => {
    const rig = new HeldRig([1, 2, 3]).leadThree()
    const results = rig.transact(told(rig.id()))
    expect(results).toEqual([])
    rig.heartbeat(2)
    expect(results).toEqual([{ error: 'QUORATE_UNKNOWN_OUTCOME' }])
  })

  test('releases half messages of one key in the order of their holds; nobody else waits', () => {
    const rig = new HeldRig().lead()
    const [a, b, c, d] = [rig.id(), rig.id(), rig.id(), rig.id()]
    rig.transact(half(a, 'a', [1]), half(b, 'b', [1, 2]), half(c, 'c', [2]), half(d, 'd', [3]))
    const results = rig.transact(release(c), release(b), release(d))
    rig.run(250)
    expect(results).toEqual(['releasing', 'releasing', 'committed'])
    expect(rig.read()).toEqual(['d'])
    rig.transact({
      kind: 'check',
      id: a,
      checks: { count: 1, timeMs: 1, unanswered: true, lastError: 'ü' },
    })
    expect(rig.read()).toEqual(['d', 'b', 'c'])
    rig.transact(release(a))
    expect(rig.read(2)).toEqual(['c', 'a'])
  })

  test('holds a quarter of the limit by size, and has room again after a decision', () => {
    const rig = new HeldRig([1], { retentionBytes: 65_536 }).lead()
    const [first, text] = [rig.id(), 'x'.repeat(10_000)]
    const error = 'QUORATE_HELD_FULL'
    expect(rig.transact(half(first, text), half(rig.id(), text))).toMatchObject(['open', { error }])
    expect(rig.bundle([delayed(text, 5)])).toMatchObject([{ error }])
    expect(rig.transact(drop(first), half(rig.id(), text))).toEqual(['aborted', 'open'])
  })
})

describe('a home', () => {
  test('commits many transactions of one partition with one entry, each once', () => {
    const rig = new HeldRig().lead()
    const [a, b] = [commit(rig.id(), 'a'), commit(rig.id(), 'b')]
    const before = rig.fake.log.lastIndex
    expect(rig.transact(a, b, a)).toEqual(['committed', 'committed', 'committed'])
    expect(rig.fake.log.lastIndex).toBe(before + 1)
    expect(rig.read()).toEqual(['a', 'b'])
  })

  test('answers aborted from the deadline on, and unknown once it may have forgotten', () => {
    const rig = new HeldRig().lead()
    const id = rig.id(1000)
    rig.run(999)
    expect(rig.transact(ask(id))).toEqual(['open'])
    rig.run(1)
    expect(rig.transact(commit(id, 'a'))).toEqual(['aborted'])
    rig.run(30_000)
    expect(rig.transact(commit(id, 'a'))).toEqual(['unknown'])
    expect(rig.read()).toEqual([])
  })

  test('keeps a refusal for a late copy of the commit', () => {
    const rig = new HeldRig().lead()
    const same = commit(rig.id(), 'a')
    const copies = (['retry', 'lost', 'done'] as const).map((result) => ({
      ...same,
      settle: () => result,
    }))
    expect(rig.transact(...copies)).toEqual(['open', 'lease-lost', 'lease-lost'])
  })

  test('tells nobody of a commit before a quorum has it', () => {
    const rig = new HeldRig([1, 2, 3]).leadThree()
    const results = rig.transact(commit(rig.id(), 'a', [other]))
    expect(rig.asked).toEqual([])
    rig.ack()
    expect(results).toEqual([])
    rig.asked[0]!.answer('committed')
    expect(results).toEqual(['committed'])
  })

  test('neither forgets a commit nor lets its topic go before all have released', () => {
    const rig = new HeldRig().lead()
    const id = rig.id()
    rig.transact(commit(id, 'a', [other]))
    rig.run(60_000)
    const results = rig.transact({ kind: 'close' }, ask(id), commit(rig.id(), 'b'))
    rig.asked.shift()!.answer({ error: 'QUORATE_TIMEOUT' })
    rig.run(250)
    expect(results).toEqual(['releasing', 'releasing', 'aborted'])
    rig.asked.shift()!.answer('committed')
    expect(rig.transact({ kind: 'close' })).toEqual(['committed'])
  })
})

describe('a leader that is deposed', () => {
  /** Returns a leader of three replicas, and a function that lets time pass while a follower answers it. */
  function leading() {
    const rig = new HeldRig([1, 2, 3]).leadThree()
    const lead = (timeMs: number) => {
      for (let passedMs = 0; passedMs < timeMs; passedMs += 100) {
        rig.ack()
        rig.run(100)
      }
    }
    return { rig, lead }
  }

  test.each(['before', 'after'])(
    'answers a commit, and does not repeat a release that has failed %s',
    (when) => {
      const { rig } = leading()
      const results = rig.transact(commit(rig.id(), 'a', [other]))
      rig.ack()
      const release = rig.asked.shift()!
      if (when === 'before') release.answer({ error: 'QUORATE_TIMEOUT' })
      rig.heartbeat(2)
      expect(results).toEqual(['releasing'])
      if (when === 'after') release.answer({ error: 'QUORATE_TIMEOUT' })
      rig.run(500)
      expect([rig.asked, rig.failures]).toEqual([[], []])
    },
  )

  test('does not act on the answer about a transaction in doubt, and does not ask again', () => {
    const { rig, lead } = leading()
    rig.transact(hold(rig.id(500), 'a'))
    lead(1500)
    const transact = vi.spyOn(rig.led, 'transact')
    rig.heartbeat(2)
    rig.asked.shift()!.answer('aborted')
    rig.run(2000)
    expect([transact.mock.calls, rig.asked, rig.failures]).toEqual([[], [], []])
  })

  test('starts no further read of the held batches that it was releasing', () => {
    const { rig, lead } = leading()
    // A read covers 16 entries, so these batches need five reads, of which four are started at once.
    for (let count = 0; count < 5; count += 1) {
      rig.writeBundle([delayed('a', 100)])
      for (let filler = 0; filler < 16; filler += 1) rig.transact(ask(rig.id()))
      rig.ack()
    }
    const { log } = rig.fake
    log.coldIndex = log.lastIndex
    lead(200)
    const reads = log.coldReads.splice(0)
    rig.heartbeat(2)
    for (const read of reads) read()
    rig.settle()
    expect([reads.length, log.coldReads, rig.failures]).toEqual([4, [], []])
  })
})

describe('a bundle', () => {
  test('is released by due time, to the millisecond, but for what was cancelled', () => {
    const rig = new HeldRig().lead()
    rig.bundle([delayed('c', 20_000), delayed('a', 5), delayed('x', 7), delayed('b', 5)])
    const cancel = (number: number) => ({ kind: 'cancel', number }) as const
    expect(rig.transact(cancel(3), cancel(3), cancel(9))).toEqual(['aborted', 'aborted', 'unknown'])
    rig.run(19_999)
    expect(rig.read()).toEqual(['a', 'b'])
    rig.run(1)
    expect(rig.read()).toEqual(['a', 'b', 'c'])
    expect(rig.transact(cancel(1))).toEqual(['unknown'])
  })

  test('that falls due with thousands of others lets a live send pass', () => {
    const rig = new HeldRig().lead()
    for (let count = 0; count < 12; count += 1) rig.bundle(new Array(250).fill(delayed('a', 5)))
    rig.pass(5)
    expect(rig.holds.backlogged.size).toBe(1)
    const answers = rig.write()
    rig.settle()
    expect(answers).toMatchObject([{ offset: 128 }])
    expect(rig.describe().endOffset).toBe(3001)
    expect(rig.holds.backlogged.size).toBe(0)
  })

  test('that is sent again gets its first receipts, and stores nothing', () => {
    const rig = new HeldRig().lead()
    const once = { batch: batchWith('a'), idempotency: keyed(1) }
    const records = [
      once,
      once,
      { ...once, idempotency: keyed(1, 2) },
      delayed('b', 1),
      delayed('x', 1e12),
    ]
    const receipts = rig.bundle(records)
    expect(receipts).toMatchObject([
      { offset: 0, duplicate: false },
      { offset: 0, duplicate: true },
      { error: 'QUORATE_IDEMPOTENCY_MISMATCH' },
      { offset: -1, number: 1 },
      { error: 'QUORATE_DELAY_TOO_LONG' },
    ])
    rig.run(10)
    expect(rig.bundle(records, 0)).toEqual(receipts)
    rig.run(10)
    expect(rig.read()).toEqual(['a', 'b'])
  })

  test('keeps the key of a delayed record for a window from its release on', () => {
    const rig = new HeldRig().lead()
    rig.topic = { config: { ...topicConfig({}), idempotencyWindowMs: 1000 } }
    const send = () => rig.bundle([{ ...delayed('a', 5000), idempotency: keyed(1) }])[0]
    send()
    rig.run(4000)
    expect(send()).toMatchObject({ duplicate: true, number: 1, offset: -1 })
    rig.run(1999)
    expect(send()).toMatchObject({ duplicate: true, number: 1, offset: 0 })
    rig.run(1)
    expect(send()).toMatchObject({ duplicate: false, number: 2 })
    rig.transact({ kind: 'cancel', number: 2 })
    expect(send()).toMatchObject({ duplicate: false, number: 3 })
  })
})

describe('a full disk', () => {
  test('refuses what is new, and tells a repeated request what is stored', () => {
    const rig = new HeldRig().lead()
    const stored = [commit(rig.id(), 'a'), half(rig.id(), 'b')]
    rig.transact(...stored)
    rig.fake.refusing = 'QUORATE_DISK_FULL'
    const full = { error: 'QUORATE_DISK_FULL' }
    expect(rig.transact(...stored, commit(rig.id(), 'c'), half(rig.id(), 'd'))).toEqual([
      'committed',
      'open',
      full,
      full,
    ])
  })

  test.each(['QUORATE_DISK_FULL', 'QUORATE_OVERLOADED'] as const)(
    'writes no log entry for a request that it refuses with %s',
    (error) => {
      const rig = new HeldRig().lead()
      const { lastIndex } = rig.led.leadership.host.log
      rig.fake.refusing = error
      for (const operation of [commit(rig.id(), 'a'), half(rig.id(), 'b'), hold(rig.id(), 'c')])
        expect(rig.transact(operation)).toEqual([{ error }])
      expect(rig.led.leadership.host.log.lastIndex).toBe(lastIndex)
    },
  )

  test('tells a commit that is repeated after its deadline that it was aborted', () => {
    const rig = new HeldRig().lead()
    const late = commit(rig.id(5000), 'a')
    rig.fake.refusing = 'QUORATE_DISK_FULL'
    expect(rig.transact(late)).toEqual([{ error: 'QUORATE_DISK_FULL' }])
    rig.run(5000)
    expect(rig.transact(late)).toEqual(['aborted'])
  })

  test('lets the commits that were under way become readable, up to a bound', () => {
    const rig = new HeldRig().lead()
    const ids = Array.from({ length: 6 }, () => rig.id())
    for (const id of ids) rig.transact(hold(id, 'x'.repeat(900_000)))
    rig.fake.refusing = 'QUORATE_DISK_FULL'
    for (const id of ids) rig.transact(told(id))
    expect(rig.describe().endOffset).toBe(5)
    rig.fake.refusing = undefined
    rig.run(200)
    expect(rig.describe().endOffset).toBe(6)
  })
})

describe('a calendar that was a year ahead', () => {
  const yearMs = 365 * 86_400_000

  test('opens nothing again that was forgotten or called too late', () => {
    const rig = new HeldRig().lead()
    const [forgotten, late] = [commit(rig.id(), 'a'), commit(rig.id(3_600_000), 'b')]
    rig.transact(forgotten)
    rig.host.jumpWall(yearMs)
    expect(rig.transact(ask(late.id))).toEqual(['unknown'])
    rig.host.jumpWall(-yearMs)
    expect(rig.transact(forgotten)).toEqual(['unknown'])
    rig.host.jumpWall(3_590_000)
    expect(rig.transact(late, commit(rig.id(5000), 'c'))).toEqual(['unknown', 'committed'])
    expect(rig.read()).toEqual(['a', 'c'])
  })

  test('leaves nothing held for that year', () => {
    const [holder, home] = [new HeldRig().lead(), new HeldRig().lead()]
    holder.host.jumpWall(yearMs)
    const id = holder.id()
    holder.transact(hold(id, 'a'))
    holder.host.jumpWall(-yearMs)
    holder.run(1000)
    holder.asked.shift()!.answer(home.transact(ask(id))[0]!)
    expect(holder.led.hold(id)).toBeUndefined()
  })
})

test('many decisions are forgotten also where only plain records follow', () => {
  const rig = new HeldRig().lead()
  rig.transact(...Array.from({ length: 3000 }, () => drop(rig.id(1000))))
  for (let second = 0; second < 20; second += 1) {
    rig.write()
    rig.run(1000)
  }
  expect(rig.led.leadership.machine.part(holds).remembered).toBe(0)
})
