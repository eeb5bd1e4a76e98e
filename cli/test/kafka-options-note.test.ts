import { expect, test } from 'vitest'
import { kafkaOptionsNote, otherOptionsNote } from '../src/topic/topic.ts'

test('topic describe names the Kafka options that have no effect or an adjusted one', () => {
  const note = kafkaOptionsNote({
    kafkaOptions: [
      { name: 'cleanup.policy', value: 'compact', effect: 'full' },
      { name: 'min.insync.replicas', value: '1', effect: 'none' },
      { name: 'retention.ms', value: '999999999999999', effect: 'adjusted', usedValue: '-1' },
      { name: 'segment.ms', value: '1', effect: 'adjusted', usedValue: '250' },
    ],
  })
  expect(note.split('\n')).toEqual([
    'the Kafka option min.insync.replicas=1 is kept, but has no effect',
    'the Kafka option retention.ms=999999999999999 takes effect as unlimited, the nearest supported value',
    'the Kafka option segment.ms=1 takes effect as 250, the nearest supported value',
    '',
  ])
  expect(kafkaOptionsNote({})).toBe('')
})

test('the options without a column are named, unless they have their defaults', () => {
  const note = (options: object) => otherOptionsNote({ topic: 'scans', ...options } as never)
  expect(note({ maxMessageBytes: 17 * 1024 * 1024, timestampType: 'LogAppendTime' })).toBe(
    'scans also has --max-message-bytes 17MiB --timestamp-type LogAppendTime\n',
  )
  expect(note({ maxMessageBytes: 1_048_588, timestampType: 'CreateTime', retentionMs: 1 })).toBe('')
})
