import { expect, test, vi } from 'vitest'

vi.mock('node:zlib', async (original) => {
  const { default: zlib } = await original<{ default: typeof import('node:zlib') }>()
  const { zstdCompressSync, zstdDecompressSync, ...older } = zlib
  expect([typeof zstdCompressSync, typeof zstdDecompressSync]).toEqual(['function', 'function'])
  // No named exports: on such a version an import of one that is missing ends the program.
  return { default: older }
})

test('a Node.js without zstd does everything else, and refuses zstd by name', async () => {
  const { checkCompression, decodeBatch, encodeBatch } = await import('../src/index.ts')
  const record = { key: null, value: new Uint8Array(1000), timestampMs: 5 }
  const fields = { producerId: -1, producerEpoch: -1, baseSequence: -1 }
  const gzip = encodeBatch([record], { ...fields, compression: 'gzip' })
  expect(gzip.byteLength).toBeLessThan(200)
  expect(decodeBatch(gzip)[0]!.value).toEqual(record.value)
  expect(() => checkCompression('gzip')).not.toThrow()
  const refused = 'zstd needs Node.js 22.15 or newer'
  expect(() => checkCompression('zstd')).toThrow(refused)
  expect(() => encodeBatch([record], { ...fields, compression: 'zstd' })).toThrow(refused)
})

test('a reader that meets zstd there is told what it needs, and what producers can do', async () => {
  const { decodeBatch, encodeBatch } = await import('../src/index.ts')
  const { default: older } = await import('node:zlib')
  const { default: whole } = await vi.importActual<{ default: typeof older }>('node:zlib')
  const record = { key: null, value: new Uint8Array(1000), timestampMs: 5 }
  const fields = { producerId: -1, producerEpoch: -1, baseSequence: -1 }
  const { zstdCompressSync } = whole
  Object.assign(older, { zstdCompressSync })
  const stored = encodeBatch([record], { ...fields, compression: 'zstd' })
  Reflect.deleteProperty(older, 'zstdCompressSync')
  expect(() => decodeBatch(stored)).toThrow(
    'zstd needs Node.js 22.15 or newer, and these records are stored with it; let producers use gzip',
  )
})
