// Binary search over a sorted array.

import { outOfBounds } from '../../observe/invariants.ts'

/**
 * Returns the first index at which `holds` is true, or the length if there is none. `holds` must be
 * true for all items after that index too.
 */
export function firstThat<Item>(items: readonly Item[], holds: (item: Item) => boolean): number {
  let low = 0
  let high = items.length
  while (low < high) {
    const middle = (low + high) >>> 1
    if (holds(items[middle] ?? outOfBounds())) high = middle
    else low = middle + 1
  }
  return low
}
