// Reads that go wrong once while the files are good: a start must not take them for damage of every copy.
import { expect, test, vi } from 'vitest'
import { folder, metadata, smallOptions, TestNode } from './harness.ts'

const copies = {
  manifest: ['manifest.A', 'manifest.B'],
  identity: ['identity', 'wal/identity'],
} as const

test.each(Object.entries(copies))('%s: one wrong read of each copy', (name, files) => {
  const node = new TestNode(`wrong-reads-${name}`, smallOptions).open()
  node.append([100], 1)
  node.run(500)
  node.crash('kill')
  for (const file of files) {
    node.disk.damage.apply({ kind: 'flip-read', path: `${folder}/${file}` })
  }
  node.open()
  expect(node.log().lastIndex).toBe(1)
  expect(node.opened.damage).toEqual([])
})

/** Returns a node that was killed right after a write, so that no later write proves the last one complete. */
function killedAfterWrite(): TestNode {
  const node = new TestNode('wrong-reads-each').open()
  for (let term = 1; term <= 9; term += 1) node.append([3000], term)
  node.setTerm(10)
  node.append([100], 9)
  return node.crash('kill')
}

const wrongReads = {
  zeros: (bytes: Uint8Array) => bytes.fill(0),
  'a flipped bit': (bytes: Uint8Array) => bytes.set([bytes[20]! ^ 1], 20),
  'a flipped bit and a block of zeros': (bytes: Uint8Array) =>
    bytes.fill(0, 4096).set([bytes[40]! ^ 1], 40),
}

test.each(Object.entries(wrongReads))(
  'if any one read of a start returns %s, the replica keeps its term and its whole log',
  (_name, spoil) => {
    let wrong = 0
    for (let reads = 1; wrong < reads; wrong += 1) {
      const node = killedAfterWrite()
      let place = ''
      reads = 0
      vi.spyOn(node.disk.damage, 'ofRead').mockImplementation((path, into) => {
        if (reads++ !== wrong) return
        place = `read ${wrong}, of ${path}`
        if (into.length > 40) spoil(into)
      })
      const { log, hardState } = node.open().storage.shards.get(metadata)!
      expect.soft(hardState.term, place).toBe(10)
      expect.soft(log.lastIndex, place).toBe(10)
      expect.soft(log.holes(), place).toEqual([])
    }
    expect(wrong).toBeGreaterThan(20)
  },
)
