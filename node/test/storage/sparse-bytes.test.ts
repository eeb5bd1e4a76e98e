import { SparseBytes } from '@quorate/laboratory/simulator/devices/sparse-bytes'
import fc from 'fast-check'
import { expect, test } from 'vitest'

const lengthMax = 24
const positionMax = 60
const sizeBytes = positionMax + lengthMax

const change = fc.record({
  kind: fc.constantFrom('write', 'write', 'view', 'copy', 'clear', 'clone'),
  side: fc.constantFrom(0, 1),
  from: fc.nat(positionMax),
  length: fc.nat(lengthMax),
  byte: fc.nat(2),
})

test('sparse bytes read like an array of zeros that has had the same changes', () => {
  const property = fc.property(fc.array(change, { maxLength: 20, size: 'max' }), (changes) => {
    const sparse = [new SparseBytes(), new SparseBytes()]
    const plain = [new Uint8Array(sizeBytes), new Uint8Array(sizeBytes)]
    for (const { kind, side, from, length, byte } of changes) {
      const to = from + length
      const [own, model] = [sparse[side]!, plain[side]!]
      if (kind === 'write') own.write(new Uint8Array(length).fill(byte), from)
      if (kind === 'view') own.view(from, to).fill(byte)
      if (kind === 'write' || kind === 'view') model.fill(byte, from, to)
      if (kind === 'copy') {
        own.copyFrom(sparse[1 - side]!, from, to)
        model.set(plain[1 - side]!.subarray(from, to), from)
      }
      if (kind === 'clear') {
        own.clearFrom(from)
        model.fill(0, from)
      }
      if (kind === 'clone') {
        sparse[1 - side] = own.clone()
        plain[1 - side] = model.slice()
      }
      const read = new Uint8Array(length).fill(9)
      own.read(read, from)
      expect(read).toEqual(model.slice(from, to))
    }
    expect(sparse.map((each) => each.slice(0, sizeBytes))).toEqual(plain)
  })
  fc.assert(property)
})
