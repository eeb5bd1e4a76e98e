// Tests that a consumer which always lists its partitions in the same order gets records from all of them.

import { expect, test } from 'vitest'
import { batchOf } from '../node/client.ts'
import { TestCluster } from '../node/cluster.ts'
import { KafkaTestClient } from './support.ts'

test('partitions with a backlog take turns if a response has no room for all of them', () => {
  const cluster = TestCluster.ready('fetch-fairness', 1, { kafka: true })
  cluster.client('n1').create('t', { partitions: 6 })
  const kafka = new KafkaTestClient(cluster)
  const backlogs = ['aaaa', 'bbbb', '', 'dddd', 'eeee', 'ffff']
  for (const [partition, values] of backlogs.entries())
    for (const value of values) kafka.produce('t', batchOf({ values: [value] }), partition)
  const size = batchOf({ values: ['a'] }).byteLength
  const offsets = backlogs.map(() => 0)
  const responses = Array.from({ length: 5 }, () => {
    const results = kafka.fetch('t', offsets, { maxBytes: 2 * size, partitionMaxBytes: size })
    for (const { partitionIndex, values } of results) offsets[partitionIndex]! += values.length
    return results.map(({ values }) => values.join('') || '-').join('')
  })
  expect(responses).toEqual(['ab----', '---de-', 'a----f', '-b-d--', '----ef'])
  expect(cluster.defects).toEqual([])
})
