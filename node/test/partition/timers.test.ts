// Named timers in one partition: the leader's rules, and the rows that every replica keeps.
import { type BundledRecord, FieldReader, FieldWriter } from '@quorate/protocol'
import { OffsetGaps, timerHash } from '@quorate/protocol/private'
import fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import { topicConfig } from '../../src/metadata/topic-config.ts'
import { PartitionMachine } from '../../src/partition/machine/machine.ts'
import { changesOf } from '../../src/partition/parts/change-codec.ts'
import { delays } from '../../src/partition/parts/delays.ts'
import type { HeldChange } from '../../src/partition/parts/held-change.ts'
import { type NamedTimers, timers } from '../../src/partition/parts/timers.ts'
import { EntryType } from '../../src/storage/log/log-entry.ts'
import { changeLimits } from '../node/per-test.ts'
import { batchWith, commit, HeldRig } from './held-rig.ts'
import { restore, stateOf } from './states.ts'

const timer = (name: string, text: string, afterMs = 1000): BundledRecord => ({
  batch: batchWith(text),
  delay: { afterMs },
  timer: name,
})
const cancel = (number: number) => ({ kind: 'cancel', number }) as const

/** Returns the number of the pending timer, or else the leader's verdict. */
function find(rig: HeldRig, name: string) {
  let pending: number | undefined
  const found = (number: number): void => {
    pending = number
  }
  const [verdict] = rig.transact({ kind: 'find-timer', hash: timerHash(name), found })
  return verdict === 'committed' ? pending : verdict
}

const changesByEntry = (rig: HeldRig): HeldChange[][] =>
  [...rig.fake.log.entriesFrom(1)].filter(({ type }) => type === EntryType.compound).map(changesOf)

describe('a timer', () => {
  test('replaces the pending one in the same entry, whether it is due earlier or later', () => {
    const rig = new HeldRig().lead()
    rig.bundle([timer('a', 'a1', 500), timer('b', 'b1', 500)])
    rig.bundle([timer('a', 'a2', 900), timer('b', 'b2', 300), timer('b', 'b3', 100)])
    expect(
      changesByEntry(rig)
        .at(-1)
        ?.filter(({ kind }) => kind === 'replace'),
    ).toMatchObject([1, 2, 4].map((number) => ({ number })))
    expect([find(rig, 'a'), find(rig, 'b'), find(rig, 'c')]).toEqual([3, 5, 'unknown'])
    rig.run(1000)
    expect(rig.read()).toEqual(['b3', 'a2'])
    expect([find(rig, 'a'), ...rig.transact(cancel(1))]).toEqual(['unknown', 'unknown'])
    const { machine } = rig.led.leadership
    expect([machine.part(timers).byteLength, machine.part(delays).byteLength]).toEqual([0, 0])
  })

  test('that has been read for its release is still replaced, unless the release is in the log', () => {
    const rig = new HeldRig().lead()
    rig.bundle(Array.from({ length: 200 }, (_, at) => timer(`${at}`, `old ${at}`, 5)))
    // The first 128 releases are now in the log but not committed, and the others wait for them.
    rig.pass(5)
    rig.bundle([timer('0', 'new 0'), timer('199', 'new 199')])
    rig.run(1000)
    expect(rig.read()).toHaveLength(201)
    expect(rig.read().filter((text) => / (0|199)$/.test(text))).toEqual([
      'old 0',
      'new 0',
      'new 199',
    ])
  })

  test('that is sent again by its producer does not replace a newer one', () => {
    const rig = new HeldRig().lead()
    const receipts = rig.bundle([timer('a', 'old')])
    rig.bundle([timer('a', 'new')])
    expect(rig.bundle([timer('a', 'old')], 0)).toEqual(receipts)
    rig.run(1000)
    expect(rig.read()).toEqual(['new'])
  })

  test('stays if its replacement is refused, and can be replaced in a full partition', () => {
    changeLimits({ timersMax: 2, delayedRecordsMax: 3 })
    const rig = new HeldRig().lead()
    const errors = (...records: BundledRecord[]) => rig.bundle(records).map(({ error }) => error)
    const [ok, full] = [undefined, 'QUORATE_HELD_FULL']
    const unnamed = { ...timer('', 'unnamed'), timer: undefined }
    expect(errors(timer('a', 'a1'), timer('b', 'b1'), timer('c', 'c1'))).toEqual([ok, ok, full])
    expect(errors(unnamed, unnamed, timer('a', 'a2'))).toEqual([ok, full, ok])
    rig.topic = { config: { ...topicConfig({}), retentionBytes: 4 } }
    expect(errors(timer('b', 'b2'), timer('b', 'larger'), timer('a', 'a3', 1e12))).toEqual([
      ok,
      full,
      'QUORATE_DELAY_TOO_LONG',
    ])
    rig.topic = { config: topicConfig({}) }
    rig.run(1000)
    expect(rig.read()).toEqual(['unnamed', 'a2', 'b2'])
    expect(errors(timer('c', 'c1'))).toEqual([ok])
  })

  test('is remembered as cancelled until its name is set again, or newer cancellations displace it', () => {
    changeLimits({ decisionsMax: 2 })
    const rig = new HeldRig().lead()
    const names = ['a', 'b', 'c']
    rig.bundle(names.map((name) => timer(name, name)))
    rig.transact(cancel(1), cancel(2), cancel(3))
    expect(names.map((name) => find(rig, name))).toEqual(['unknown', 'aborted', 'aborted'])
    rig.bundle([timer('b', 'again')])
    expect([...rig.transact(cancel(2)), find(rig, 'b')]).toEqual(['aborted', 4])
    rig.run(1000)
    expect([rig.read(), find(rig, 'b')]).toEqual([['again'], 'unknown'])
  })

  test('keeps its name when it is carried over the log start', () => {
    const rig = new HeldRig([1], { retentionBytes: 65_536 }).lead()
    rig.bundle([timer('a', 'replaced', 90_000), timer('b', 'kept', 90_000)])
    for (let count = 0; count < 8; count += 1) {
      rig.transact(commit(rig.id(), 'x'.repeat(17_000)))
      rig.fake.saved()
      rig.turn()
    }
    rig.run(60_000)
    expect(
      changesByEntry(rig).flatMap((all) => all.filter(({ kind }) => kind === 'carry')),
    ).toHaveLength(2)
    expect([find(rig, 'a'), find(rig, 'b')]).toEqual([1, 2])
    rig.bundle([timer('a', 'new', 0)])
    rig.run(30_000)
    expect(rig.read(8)).toEqual(['new', 'kept'])
  })
})

test('whatever is set and cancelled, exactly the last timer of each name is released, and checkpoints agree', () => {
  const scripts = fc.array(fc.tuple(fc.nat(3), fc.constantFrom('a', 'b', 'ü'), fc.nat(3)), {
    minLength: 20,
  })
  const property = fc.property(scripts, (script) => {
    const rig = new HeldRig().lead()
    const pending = new Map<string, { text: string; number: number; dueMs: number }>()
    const released: string[] = []
    const run = (forMs: number): void => {
      rig.run(forMs)
      for (const [name, { text, dueMs }] of pending)
        if (dueMs <= rig.host.wallMs() && pending.delete(name)) released.push(text)
    }
    for (const [at, [step, name, amount]] of script.entries()) {
      const number = pending.get(name)?.number
      expect(find(rig, name)).toEqual(number ?? expect.any(String))
      if (step === 0) run(100 * amount)
      else if (step === 1 && number !== undefined) {
        expect([...rig.transact(cancel(number)), find(rig, name)]).toEqual(['aborted', 'aborted'])
        pending.delete(name)
      } else {
        const text = `${name}${at}`
        pending.set(name, { text, ...rig.bundle([timer(name, text, 50 + 100 * amount)])[0]! })
      }
    }
    run(400)
    expect(rig.read().sort()).toEqual(released.sort())
    const rule = topicConfig({})
    let machine = new PartitionMachine(rule)
    for (const entry of rig.fake.log.entriesFrom(1)) {
      machine.apply(entry)
      machine = restore(PartitionMachine.reader(rule), stateOf(machine))
      machine.part(timers).checkInvariants()
    }
    expect(stateOf(machine)).toEqual(stateOf(rig.led.leadership.machine))
  })
  fc.assert(property, { numRuns: 8 })
})

describe('the rows of names', () => {
  const offsets = { startOffset: 0, endOffset: 0, offset: 0, gaps: OffsetGaps.none }
  const step = { index: 1, appendTimeMs: 1, position: 0, ...offsets }
  /** All these hashes fall into one bucket. */
  const hashOf = (number: number) => `ffff${number.toString(16).padStart(24, 'f')}0000`
  const named = (number: number, hash = hashOf(number)) =>
    ({ kind: 'timer', hash, number }) as const

  function copyRows(from: NamedTimers, into: NamedTimers, count?: number): NamedTimers {
    const section = from.freeze()
    for (const row of [...section.rows].slice(0, count)) {
      const writer = new FieldWriter(1)
      section.write(writer, row)
      expect(writer.byteLength).toBe(section.bytesOf(row))
      expect(writer.byteLength).toBeLessThanOrEqual(timers.rowBytesMax)
      into.restore(new FieldReader(writer.finish()))
    }
    return into
  }

  function after(...changes: HeldChange[]): NamedTimers {
    const part = timers.create()
    for (const change of changes) expect(part.change(change, step)).toBeUndefined()
    return part
  }

  test('stay bounded when many names were chosen to share a bucket', () => {
    const numbers = Array.from({ length: 130 }, (_, at) => 0x1000 + at)
    let part = after(...numbers.map((number) => named(number)))
    for (const [at, number] of numbers.entries()) {
      expect(numbers.map((each) => part.numberOf(hashOf(each)))).toEqual(
        numbers.map((each) => (each < number ? undefined : each)),
      )
      part.change({ kind: 'replace', number }, step)
      if (at % 11 === 0) part = copyRows(part, timers.create())
      if (at % 11 === 0) part.checkInvariants()
    }
    expect(part.byteLength).toBe(0)
  })

  test('refuse changes that no correct leader writes', () => {
    const part = after(named(1))
    expect(part.change(named(2, hashOf(1)), step)).toMatch(/is set already/)
    expect(part.change(named(1, hashOf(2)), step)).toMatch(/has a name already/)
    expect(part.change({ kind: 'replace', number: 2 }, step)).toMatch(/has no name/)
    expect(delays.create().change(named(1), step)).toMatch(/is not held/)
  })

  test('notice when they contradict each other', () => {
    const check = (part: NamedTimers) => () => part.checkInvariants()
    const one = after(named(1))
    expect(check(copyRows(one, after(named(1), cancel(1))))).toThrow(
      'a cancelled name has no timer',
    )
    expect(check(copyRows(one, timers.create(), 1))).toThrow('the timers add up')
    expect(check(copyRows(one, timers.create(), 2))).toThrow('lead to each other')
  })
})

test('a checkpoint with an empty page of delayed records is refused as damaged', () => {
  const [pagesTable, recordCount] = [1, 0]
  const row = new FieldReader(Uint8Array.of(pagesTable, recordCount))
  expect(() => delays.create().restore(row)).toThrow(
    expect.objectContaining({ code: 'QUORATE_STORAGE_DAMAGED' }),
  )
})
