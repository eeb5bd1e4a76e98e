// The tables of docs/reference/storage-format.md against the bytes that storage writes: each field has
// a value of its own and must be found where the page says.
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { encodeTrailer } from '@quorate/backup/files/trailer'
import { encodeCheckpoint } from '@quorate/node/storage/checkpoints/checkpoint'
import { encodeSlot } from '@quorate/node/storage/hard-state/hard-state-format'
import { encodeEntryHeader } from '@quorate/node/storage/log/entry-format'
import { EntryType } from '@quorate/node/storage/log/log-entry'
import { encodeSegmentHeader } from '@quorate/node/storage/log-files/segment-format'
import {
  BatchKind,
  type DirectoryRecord,
  encodeWalFileHeader,
  RecordKind,
  writeDirectory,
} from '@quorate/node/storage/log-files/wal-format'
import { chunksOf, crc32c } from '@quorate/protocol'
import { expect, test } from 'vitest'
import { repository } from './reference.ts'

interface Layout {
  readonly bytes: Uint8Array
  /** By how the text of the field begins. */
  readonly fields: Readonly<Record<string, number | bigint>>
}

const shard = { topicId: 901, partition: 902 }
const chain = { high: 903, low: 904 }
const chainNumber = (903n << 32n) | 904n
const identity = { clusterId: '0000000000000911', incarnation: '0000000000000912' }
const identityFields = { 'cluster id': 0x911, 'node incarnation': 0x912 }
const shardFields = { 'topic id': 901, partition: 902, 'replica id': 905 }
const previous = { index: 921, term: 922, chain, endOffset: 923, appendTimeMs: 924 }

function walFile(): Layout {
  const bytes = encodeWalFileHeader({ ...identity, fileNumber: 1, sizeBytes: 2, salt: 3 })
  const fields = { 'file number': 1, 'size of the file': 2, salt: 3, 'length of the header': 128 }
  return { bytes, fields: { ...fields, ...identityFields, 'format version': 1 } }
}

const record: DirectoryRecord = {
  kind: RecordKind.missing,
  copied: false,
  begun: true,
  shard,
  replicaId: 905,
  index: 11,
  term: 12,
  count: 13,
  position: 14,
  byteLength: 15,
  chain,
  lostFile: 16,
  segmentIndex: 0,
  endOffset: 0,
  appendTimeMs: 0,
}

function directory(): Layout {
  const bytes = new Uint8Array(4096)
  const before = { crc: 21, fileNumber: 22, position: 23, payloadBytes: 24, records: [record] }
  const numbers = { fileNumber: 25, batchNumber: 26, payloadBytes: 27 }
  const records = [record, record]
  const kind = BatchKind.recovered
  const crc = writeDirectory(bytes, { kind, ...numbers, records, previous: before }, 28)
  return {
    bytes,
    fields: {
      'CRC of the directory': crc,
      'directory blocks': 1,
      kind,
      'number of own records': 2,
      'number of records of the batch before': 1,
      'file number;': 25,
      'batch number': 26,
      'payload length': 27,
      'directory CRC of the batch before': 21,
      'file number of the batch before': 22,
      'its position': 23,
      'its payload length': 24,
      'salt of the file': 28,
    },
  }
}

function directoryRecord(): Layout {
  const fields = {
    kind: RecordKind.missing,
    flags: 2,
    ...shardFields,
    'append, missing, reference: first index': 11,
    'append, missing, reference: term': 12,
    'append, missing, reference: number': 13,
    'append: position': 14,
    'append, reference: bytes': 15,
    'append, missing, reference: chain': chainNumber,
    'missing: number of the file': 16,
  }
  return { bytes: directory().bytes.subarray(64, 128), fields }
}

function slot(): Layout {
  const configuration = { voters: [41, 42, 43], outgoing: [44, 45], learners: [46] }
  const { bytes, crc } = encodeSlot(31, 32, {
    kind: 'replica',
    record: {
      shard,
      replicaId: 905,
      hardState: { term: 33, votedFor: 34 },
      configuration,
      configurationIndex: 35,
      configurationTerm: 36,
      tailUnknown: true,
    },
  })
  return {
    bytes,
    fields: {
      ...shardFields,
      'CRC of bytes 8 to 511': crc,
      kind: 1,
      'number of outgoing voters': 2,
      'number of learners': 1,
      flags: 1,
      'CRC of the state before': 32,
      'sequence n': 31,
      'number of voters': 3,
      term: 33,
      'voted for': 34,
      'node: metadata index': 0,
      'index of the entry that set': 35,
      'its term': 36,
      'replica ids of voters': 41,
    },
  }
}

function segment(): Layout {
  const bytes = encodeSegmentHeader({ identity, shard, replicaId: 905, previous })
  const fields = {
    'chain just before': chainNumber,
    'index just before': 921,
    'term there': 922,
    'first offset': 923,
    'append time there': 924,
    'length of the header': 128,
    'format version': 1,
  }
  return { bytes, fields: { ...fields, ...identityFields, ...shardFields } }
}

function checkpoint(): Layout {
  const state = new Uint8Array(262_145).fill(7)
  const owner = { identity, shard, replicaId: 905 }
  const writes = [
    ...encodeCheckpoint(owner, { index: 51, term: 52, chain, state: chunksOf(state) }),
  ]
  const bytes = writes.find(({ position }) => position === 0)!.pieces[0]!
  const fields = {
    'CRC of byte 8 to the end': crc32c(bytes.subarray(8, 104)),
    'format version': 1,
    'length of the header': 104,
    'bytes of a chunk': 262_144,
    index: 51,
    term: 52,
    'chain at the index': chainNumber,
    'length of the state': 262_145,
    'number of chunks': 2,
    'CRC of each chunk': crc32c(state.subarray(0, 262_144)),
  }
  return { bytes, fields: { ...fields, ...identityFields, ...shardFields } }
}

function entry(): Layout {
  const bytes = encodeEntryHeader({
    ...{ index: 61, term: 62, chain, type: EntryType.metadata, appendTimeMs: 63, payloadCrc: 64 },
    ...{ sizeBytes: 64 + 65, baseOffset: 66, nextOffset: 66 + 67, payload: chunksOf() },
  })
  const fields = {
    'payload length': 65,
    index: 61,
    term: 62,
    'append time': 63,
    'chain after this entry': chainNumber,
    'base offset': 66,
    'number of offsets': 67,
    'payload CRC': 64,
    type: 3,
  }
  return { bytes, fields }
}

function trailer(): Layout {
  const last = { index: 71, term: 72, chain: { high: 0, low: 73 }, endOffset: 74, appendTimeMs: 75 }
  const bytes = encodeTrailer({ clusterId: identity.clusterId, shard, before: previous, last })
  const fields = {
    'format version': 1,
    'cluster id': 0x911,
    'topic id': 901,
    partition: 902,
    'index just before': 921,
    'term there': 922,
    'chain there': chainNumber,
    'end offset there': 923,
    'append time there': 924,
    'index of the last': 71,
    'its term': 72,
    'its chain': 73,
    'its end offset': 74,
    'its append time': 75,
    'CRC of bytes 0 to 107': crc32c(bytes.subarray(0, 108)),
  }
  return { bytes, fields }
}

const page = readFileSync(join(repository, 'docs/reference/storage-format.md'), 'utf8')
const tables = [...page.matchAll(/^\| at \| size \|.*\n\|[-|]+\|\n((?:\|.*\n)+)/gm)].map(
  ([, rows]) => rows!.trim().split('\n'),
)
/** In the order of the page. */
const layouts = { entry, walFile, directory, directoryRecord, slot, segment, checkpoint, trailer }

test('the page has a table for each structure', () => {
  expect(tables).toHaveLength(Object.keys(layouts).length)
})

test.each(Object.entries(layouts).map(([name, make], table) => ({ name, make, table })))(
  'fields of $name are where the page says',
  ({ make, table }) => {
    const { bytes, fields } = make()
    const unnamed = new Set(Object.keys(fields))
    for (const row of tables[table]!) {
      const [, at, size, text] = /^\| (\d+) \| (\d+)(?: each)? \| (.*) \|$/.exec(row) ?? []
      if (text === undefined || text.startsWith('own records')) continue
      const key = longest(Object.keys(fields).filter((each) => isNamed(text, each)))
      const expected = key === undefined ? computed(text, bytes) : fields[key]
      expect(expected, `${text} is no field`).toBeDefined()
      expect(numberAt(bytes, Number(at), Number(size)), text).toBe(BigInt(expected!))
      if (key !== undefined) unnamed.delete(key)
    }
    expect([...unnamed]).toEqual([])
  },
)

function longest(names: readonly string[]): string | undefined {
  return names.toSorted((a, b) => b.length - a.length)[0]
}

/** One word is the whole name, so that `term` is not `term there`. */
function isNamed(text: string, key: string): boolean {
  if (key.includes(' ') || key.endsWith(';')) return `${text};`.startsWith(key)
  return text.split(/[,;:]/)[0] === key
}

function computed(text: string, bytes: Uint8Array): number | undefined {
  const magic = /^magic .*\((0x\w+)\)$/.exec(text)?.[1]
  if (magic !== undefined) return Number(magic)
  const [, from, to] = /^CRC of bytes (\d+) to (\d+)$/.exec(text) ?? []
  return from === undefined ? undefined : crc32c(bytes.subarray(Number(from), Number(to) + 1))
}

function numberAt(bytes: Uint8Array, at: number, size: number): bigint {
  return bytes.subarray(at, at + size).reduce((value, byte) => value * 256n + BigInt(byte), 0n)
}
