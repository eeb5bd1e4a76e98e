import { roughSizeText } from '@quorate/node/text/units'
import type { ReplicaState } from '@quorate/protocol'
import { expect, test } from 'vitest'
import { sizeOf } from '../src/topic/topic.ts'

const replica = (role: ReplicaState['role'], startOffset: number, endOffset: number) =>
  ({ node: 'n1', role, startOffset, endOffset, sizeBytes: endOffset * 10 }) as ReplicaState
const partition = (...replicas: ReplicaState[]) => ({
  ...{ partition: 0, leader: 'n1', term: 1, removing: [] },
  replicas,
})

test('a topic holds what the leaders of its partitions hold', () => {
  const behind = replica('follower', 0, 50)
  expect(
    sizeOf([partition(behind, replica('leader', 20, 100)), partition(replica('leader', 0, 5))]),
  ).toEqual({ records: 85, bytes: 1050 })
  expect(sizeOf([partition(replica('leader', 0, 5)), partition(behind)])).toBeUndefined()
})

test('sizes are rounded for people', () => {
  const texts = [0, 1023, 1024, 1536, 10_240, 5_368_709_120].map(roughSizeText)
  expect(texts).toEqual(['0B', '1023B', '1KiB', '1.5KiB', '10KiB', '5GiB'])
})
