// Tests that a feature which the harness does not know takes part in a run through its hooks alone.
import { allFeatures } from '@quorate/laboratory/self-test/features/all-features'
import type { Feature, FeatureHooks } from '@quorate/laboratory/self-test/features/feature'
import { runWithFeatures } from '@quorate/laboratory/self-test/harness/run-plan'
import { type Plan, runPlan, Totals } from 'quorate/laboratory'
import { expect, test } from 'vitest'
import { smallPlan } from '../support/small-plan.ts'

const small = smallPlan([])
const plan: Plan = { ...small, workload: { ...small.workload, durationMs: 500 } }
const runWith = (feature: Feature) =>
  runWithFeatures(plan, { ...allFeatures, all: [...allFeatures.all, feature] })

/** Creates a topic during the traffic, and requires that `replicas` nodes apply an entry of it. */
function toyFeature(replicas: number): Feature {
  return ({ cluster, workload }) => {
    const nodes = new Set<string>()
    const options = { deadlineMs: 5_000, repeatable: false }
    return {
      witness: {
        of: (node, other) => ({
          serving: (context, handler) => other?.serving(context, handler) ?? handler,
          applied: (shard, entry) => {
            if (cluster.topic && shard.topicId > cluster.topic.id) nodes.add(node)
            other?.applied(shard, entry)
          },
        }),
      },
      start: () =>
        workload.reader.call('create', 'toy', { partitions: 1, replicas: 3 }, options, () => {}),
      finish: [
        'the toy topic lacks replicas',
        () => cluster.waitUntil(() => nodes.size === replicas, 2_000),
      ],
      counters: () => ({ toy: { nodes: nodes.size } }),
    }
  }
}

test('the traffic, the witness and the counters of a new feature take part in a run', () => {
  const result = runWith(toyFeature(3))
  const totals = new Totals()
  totals.add(result)
  expect(result.violations).toEqual([])
  expect(totals.of('toy nodes')).toBe(3)
})

test('a new feature whose work does not finish fails the run', () => {
  expect(runWith(toyFeature(4)).violations).toEqual(['the toy topic lacks replicas'])
})

test.each<[string, FeatureHooks]>([
  ['witness', { witness: { of: (_node, other) => other!, violations: ['wrong'] } }],
  ['finish', { finish: ['unfinished', () => ['wrong']] }],
  ['afterReadBack', { afterReadBack: ['wrong', () => false] }],
  ['check', { check: () => ['wrong'], conclude: () => ['concluded after a violation'] }],
  ['conclude', { conclude: () => ['wrong'] }],
])('a violation from the hook %s fails the run', (_name, hooks) => {
  expect(runWith(() => hooks).violations).toEqual(['wrong'])
})

test('a feature that does not take part leaves the run as it is', () => {
  expect(runWith(() => undefined)).toMatchObject({ violations: [], hash: runPlan(plan).hash })
})
