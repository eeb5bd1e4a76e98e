// Picks the users that a report or the metrics show. A cluster may have 10,000 users, and only the busiest are of interest.

/** Returns the items that are among the `count` highest by any of the measures, in their original order. */
export function topBy<Item>(
  items: readonly Item[],
  count: number,
  ...measures: readonly ((item: Item) => number)[]
): readonly Item[] {
  if (items.length <= count) return items
  const chosen = new Set(
    measures.flatMap((measure) =>
      items
        .filter((item) => measure(item) > 0)
        .sort((one, other) => measure(other) - measure(one))
        .slice(0, count),
    ),
  )
  return items.filter((item) => chosen.has(item))
}
