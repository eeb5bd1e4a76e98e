import { expect, test } from 'vitest'
import { checkGrowth, checkLevels, type NodeLevels } from '../../src/self-test/harness/quiet-day.ts'

const levels = (change: Partial<NodeLevels>, metrics: Record<string, number> = {}): NodeLevels => ({
  replicas: ['0-0.1', '7-0.1001'],
  trash: [],
  openWithoutName: [],
  usedBytes: 1_000_000,
  metrics: new Map(Object.entries(metrics)),
  ...change,
})
const topics = new Set([7])
const before = levels({}, { quorate_scrub_cycles_total: 1, quorate_mesh_frames_total: 5 })
const later = { quorate_scrub_cycles_total: 2, quorate_mesh_frames_total: 9 }

test('a node that did its daily work and holds on to nothing is well', () => {
  expect(checkLevels(levels({}, later), before, topics)).toEqual([])
  expect(checkGrowth(levels({}, later), before)).toEqual([])
})

test.each([
  [levels({}, { ...later, quorate_scrub_cycles_total: 1 }), 'has not checked its files'],
  [levels({ replicas: ['8-0.1002'] }, later), 'has 1 folders of deleted topics, such as 8-0.1002'],
  [
    levels({ trash: ['8-0.1002'] }, later),
    'has 1 folders that wait for their removal, such as 8-0.1002',
  ],
  [levels({ openWithoutName: ['/seg'] }, later), 'has 1 deleted files open, such as /seg'],
])('what is left or stands still is named: %#', (now, problem) => {
  expect(checkLevels(now, before, topics)).toEqual([problem])
})

test('actors, bytes and queues that stay are named', () => {
  const metrics = { quorate_actors: 60, quorate_partition_replicas: 2, quorate_storage_holes: 1 }
  expect(checkGrowth(levels({ usedBytes: 20_000_000 }, metrics), before)).toEqual([
    'has 58 more actors than in the beginning',
    'keeps 19000000 bytes more than in the beginning',
    'is idle, but quorate_storage_holes is 1',
  ])
})
