import { describe, expect, test } from 'vitest'
import { firstLevel } from '../../src/limits/level.ts'
import { limits } from '../../src/limits/limits.ts'
import { PartitionMachine } from '../../src/partition/machine/machine.ts'
import { producers } from '../../src/partition/parts/producers.ts'
import { atLevel } from '../at-level.ts'
import { ballast } from './ballast.ts'
import { headerOf, LogBuilder } from './log-builder.ts'
import { restore, stateOf } from './states.ts'

const rule = { segmentBytes: 200, segmentMs: 60_000 }
const second = ballast({ rowBytes: 100, rowsMax: 3000 })
const kinds = [producers, second]

describe('the state that version 0.1.0 wrote of three batches', () => {
  const released = new Uint8Array(
    Buffer.from(
      'UVBNAQAAAAAAAAADAAAAAAAAAAEr8eWm2KQVowAAAAAAD0JAAAAAAAAPQkAAAAAAAAAAAwAAAAAAAADkAAAAAAAA' +
        'AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAADAAAAAAAAAAMr8eWm2KQVowAAAAAAD0JA' +
        'AAAAAAAAAOQAAAAAAAAAAAAAAAEAAAAAAAAAAwAAAAAAAAADK/HlptikFaMAAAAAAA9CQAAAAAAAAADkAAAAAgAA' +
        'AAAAAAAIAAAAAAAAAAAAAQAAAAAAD0JAAQAAAAAAAAAAAAAAAQAAAAAAAAABAAAAAAAAAAIAAAAAAAAABwAAAAAA' +
        'AAAAAAIAAAAAAA9CQAIAAAAAAAAAAAAAAAEAAAAAAAAAAAAAAAAAAAABAAAAAAAAAAEAAAABAAAAAAAAAAIAAAAA' +
        'AAAAAw==',
      'base64',
    ),
  )

  test('opens, and knows its producers', () => {
    const machine = restore(PartitionMachine.reader(rule, kinds), released)
    const resent = headerOf({ producerId: 7, epoch: 0, sequence: 1 })
    expect(machine.part(producers).judge(resent, machine.lastAppendTimeMs)).toEqual({
      kind: 'duplicate',
      offset: 2,
      index: 3,
    })
    expect(stateOf(machine, firstLevel)).toEqual(released)
  })

  // Invariant 15.
  test('is what is written until the level allows sections', () => {
    const [log, machine] = [new LogBuilder(), new PartitionMachine(rule)]
    for (const [at, producerId] of [7, 8, 7].entries()) {
      machine.apply(log.records({ producerId, epoch: 0, sequence: at >> 1 }))
    }
    expect(stateOf(machine, firstLevel)).toEqual(released)
    const tagged = stateOf(machine)
    expect(tagged[3]).toBe(2)
    expect(stateOf(restore(PartitionMachine.reader(rule), tagged), firstLevel)).toEqual(released)
  })
})

describe('a second part', () => {
  function filled(count: number, of = kinds) {
    const [log, machine] = [new LogBuilder(), new PartitionMachine(rule, of)]
    machine.apply(log.records({ producerId: 7, epoch: 0, sequence: 0, count }))
    return { log, machine }
  }

  test('has a result of its own', () => {
    const { log, machine } = filled(10)
    const result = machine.apply(log.records({ count: 5 }))
    expect([machine.resultOf(producers, result), machine.resultOf(second, result)]).toEqual([
      10, 15,
    ])
  })

  test('that objects leaves the first one as it was', () => {
    const { log, machine: without } = filled(10, [producers])
    const machine = restore(PartitionMachine.reader(rule, kinds), stateOf(without))
    const entry = log.records({ producerId: 8, epoch: 0, sequence: 0 })
    expect(() => machine.apply(entry)).toThrow('0 rows of ballast')
    expect(stateOf(machine)).toEqual(stateOf(without))
  })

  test.each([1, 100, 4097, 1e6])('is read back from pieces of %i bytes', (pieceBytes) => {
    const bytes = stateOf(filled(100).machine)
    const restored = restore(PartitionMachine.reader(rule, kinds), bytes, pieceBytes)
    expect(Buffer.compare(stateOf(restored), bytes)).toBe(0)
  })

  test('is never left out: not at a lower level, nor by a version that does not know it', () => {
    const bytes = stateOf(filled(1).machine, firstLevel)
    expect(() => restore(PartitionMachine.reader(rule), bytes)).toThrow(
      expect.objectContaining({ code: 'QUORATE_FORMAT_VERSION' }),
    )
  })

  test('is written in slices as it was frozen, while its rows are replaced', () => {
    const { log, machine } = filled(3000)
    const before = stateOf(machine)
    const { byteLength, pieces } = machine.freeze(atLevel())
    const written: Uint8Array[] = []
    for (const piece of pieces) {
      expect(piece.byteLength).toBeLessThanOrEqual(limits.stateSliceBytes)
      written.push(piece)
      machine.apply(log.records({ count: 400 }))
    }
    expect(byteLength).toBe(before.byteLength)
    expect(Buffer.concat(written).equals(before)).toBe(true)
  })

  test('is written again only after four times its size of log', () => {
    const { log, machine } = filled(3000)
    while (machine.rolls.length < 2) machine.apply(log.records({ valueBytes: 10_000 }))
    const segmentBytes = machine.rolls[1]!.logBytes - machine.rolls[0]!.logBytes
    expect(segmentBytes / machine.part(second).byteLength).toBeCloseTo(4, 1)
  })
})
