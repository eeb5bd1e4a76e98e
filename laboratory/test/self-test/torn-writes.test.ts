// Tests the rule by which the harness accepts that a torn write keeps a shard waiting for an absent voter.
import { expect, test } from 'vitest'
import { needsAbsentVoter, type PresentReplica } from '../../src/self-test/faults/torn-writes.ts'

/** How each kind of replica differs from one whose log ends with the intact entry 1. Entry 2 is the one in doubt. */
const kinds = {
  torn: second(2, false),
  intact: second(2, true),
  older: second(1, true),
  lacks: {},
  damaged: { isDamaged: true },
  retired: { start: 2, entries: new Map(), known: new Set() },
} satisfies Record<string, Partial<PresentReplica>>

function second(term: number, isIntact: boolean): Partial<PresentReplica> {
  const entries = new Map([[1, 'first']])
  if (isIntact) entries.set(2, `second of term ${term}`)
  return { entries, known: new Set([1, 2]), terms: new Map([[2, term]]) }
}

test.each<[voters: number, present: (keyof typeof kinds)[], isNeeded: boolean]>([
  [3, ['torn', 'lacks'], true],
  [3, ['torn', 'torn'], true],
  [3, ['torn', 'older'], true],
  [3, ['torn', 'intact'], false],
  [3, ['torn', 'retired'], false],
  [3, ['intact', 'lacks'], false],
  [3, ['torn', 'torn', 'lacks'], false],
  [5, ['torn', 'lacks', 'lacks'], true],
  [5, ['torn', 'torn', 'lacks', 'lacks'], true],
  [5, ['torn', 'damaged', 'lacks', 'lacks'], true],
  [5, ['torn', 'lacks', 'lacks', 'lacks'], false],
])(
  'with %i voters and the present replicas %j, an absent voter is needed: %s',
  (count, present, isNeeded) => {
    const replicas = present.map((kind, at) => ({
      replicaId: at + 1,
      configuration: { voters: Array.from({ length: count }, (_, voter) => voter + 1) },
      start: 0,
      entries: new Map([[1, 'first']]),
      known: new Set([1]),
      terms: new Map<number, number>(),
      isDamaged: false,
      ...kinds[kind],
    }))
    expect(needsAbsentVoter(replicas)).toBe(isNeeded)
  },
)
