import { expect, test } from 'vitest'
import { allocate } from '../src/bytes/bytes.ts'

test("allocations overlap neither each other nor the buffers of Node's pool", () => {
  const all = Array.from({ length: 3000 }, (_, index) => {
    const sizeBytes = (index * 37) % 600
    const bytes = index % 5 === 0 ? Buffer.allocUnsafe(sizeBytes) : allocate(sizeBytes)
    expect(bytes).toHaveLength(sizeBytes)
    return bytes.fill(index % 251)
  })
  expect(all.findIndex((bytes, index) => bytes.some((byte) => byte !== index % 251))).toBe(-1)
})
