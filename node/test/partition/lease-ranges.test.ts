// Compares the leases of a range with the same leases in one run each.
import type { Settlement } from '@quorate/protocol'
import fc from 'fast-check'
import { expect, test } from 'vitest'
import { cursorAt } from '../../src/partition/cursors/cursor.ts'
import { CutKeys } from '../../src/partition/leases/cut-keys.ts'
import { Flow } from '../../src/partition/leases/flow.ts'
import type { GroupContext } from '../../src/partition/leases/group-context.ts'
import { Leases } from '../../src/partition/leases/leases.ts'
import { Member } from '../../src/partition/leases/member.ts'
import { unordered, Window } from '../../src/partition/leases/window.ts'
import { CursorWriter } from '../../src/partition/service/cursor-writer.ts'

const ignore = (): void => {}

/** Leases offsets 0 to 2 and 6 to 8 to the first member, and 3 to 5 to the second. A token is its offset plus 1. */
function leased(inRanges: boolean) {
  const counts = { windowBytes: 0, token: 0, runs: 0, delivered: 0, acknowledged: 0 }
  const writer = new CursorWriter(ignore)
  const seen: unknown[] = []
  const context = {
    counts,
    writer,
    cursor: cursorAt(1, 0, 0),
    flow: new Flow(0, 0),
    group: { id: 1, retry: { attempts: 3, backoffMs: [10] } },
    logTimeMs: () => 0,
    wake: ignore,
    attemptFailed: ignore,
  } as unknown as GroupContext
  const window = new Window(counts, 64)
  const leases = new Leases(context, window, new CutKeys(context))
  const recipient = { runsEnded: (through: unknown) => seen.push(through) }
  const members = [0, 1].map(
    (member) => new Member(recipient as never, { name: 'a', member } as never),
  )
  for (const from of [0, 3, 6]) {
    const member = members[from % 2]!
    const range = inRanges ? leases.beginRange(member, from) : undefined
    for (const offset of [from, from + 1, from + 2]) {
      leases.place(unordered, offset, 10)
      const key = leases.free.ready.first
      leases.free.ready.shift()
      if (range === undefined) leases.lease(leases.begin(key, member, from))
      else leases.leaseInRange(range, key)
    }
  }
  return { counts, writer, seen, window, leases, members }
}

function outcomeOf(
  steps: readonly (Settlement | 'propose' | 'commit' | 'list')[],
  inRanges: boolean,
) {
  const { counts, writer, seen, window, leases, members } = leased(inRanges)
  for (const step of steps) {
    if (step === 'propose') writer.flushInto((payload) => seen.push(payload))
    else if (step === 'commit') writer.applied(seen.length)
    else if (step === 'list')
      seen.push(
        leases
          .runs()
          .flatMap((run) => (run.leased > 0 ? { ...run, leases: 0 } : []))
          .map((run) => JSON.stringify(run)),
      )
    else seen.push(leases.settle(members[step.member]!, step, 50))
    leases.checkInvariants()
    seen.push(
      { ...counts },
      leases.size,
      leases.leased,
      window.size,
      leases.free.all(),
      members[0]!.inFlight,
    )
  }
  leases.close()
  writer.close()
  return { seen, counts, inFlight: members.map(({ inFlight }) => inFlight) }
}

test('a record in a range is settled, committed and cancelled exactly like one in its own run', () => {
  const kinds = fc.constantFrom('ack', 'ack', 'ack', 'give-back', 'fail', 'terminal')
  const settlement = fc
    .tuple(fc.nat(1), fc.nat(10), fc.constantFrom(1, 1, 1, 1, 0, 2), kinds)
    .map(([member, token, less, kind]) => ({
      member,
      partition: 0,
      term: 1,
      token,
      offset: token - less,
      kind,
    }))
  const step = fc.oneof(
    { arbitrary: settlement, weight: 6 },
    fc.constantFrom('propose', 'commit', 'propose', 'commit', 'list'),
  )
  fc.assert(
    fc.property(fc.array(step, { minLength: 10, maxLength: 80, size: 'max' }), (steps) => {
      expect(outcomeOf(steps, true)).toEqual(outcomeOf(steps, false))
    }),
    { numRuns: 300 },
  )
})
