// Drains a queue of items that wait for their log entries to be applied. Several of a leader's services keep such a queue.

const none: readonly never[] = []

/** Removes and returns the leading items whose `index` is not above `appliedIndex`. */
export function takeApplied<Item extends { readonly index: number }>(
  items: Item[],
  appliedIndex: number,
): readonly Item[] {
  let count = 0
  while ((items[count]?.index ?? Infinity) <= appliedIndex) count += 1
  return count === 0 ? none : items.splice(0, count)
}
