import fc from 'fast-check'
import { expect, test } from 'vitest'
import { type Linked, LinkedList } from '../src/core/base/linked-list.ts'

interface Item extends Linked<Item> {
  readonly name: number
}

test('a linked list keeps the order of a Set, and skips what is deleted while it is iterated', () => {
  fc.assert(
    fc.property(fc.array(fc.nat(4), { size: 'medium' }), (toggles) => {
      const items = [0, 1, 2, 3, 4].map(
        (name): Item => ({ name, older: undefined, newer: undefined }),
      )
      const [list, set] = [new LinkedList<Item>(), new Set<number>()]
      for (const name of toggles) {
        if (!list.delete(items[name]!)) list.add(items[name]!)
        if (!set.delete(name)) set.add(name)
        expect([list.size, ...[...list].map((item) => item.name)]).toEqual([set.size, ...set])
      }
      for (const _item of list) {
        expect(list.size).toBeGreaterThan(0)
        list.clear()
      }
    }),
  )
})
