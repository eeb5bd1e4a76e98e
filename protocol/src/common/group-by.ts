// Provides `Map.groupBy` to the broker's code, which also runs in users' tests on Node 20, where that function is missing.

/** Returns the items by key. The keys and each key's items keep the order in which they occur. */
export function groupBy<Item, Key>(
  items: Iterable<Item>,
  keyOf: (item: Item) => Key,
): Map<Key, Item[]> {
  const groups = new Map<Key, Item[]>()
  for (const item of items) {
    const key = keyOf(item)
    const group = groups.get(key)
    if (group === undefined) groups.set(key, [item])
    else group.push(item)
  }
  return groups
}
