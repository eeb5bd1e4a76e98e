// Yields shorter versions of a list for shrinking, by removing chunks of decreasing size: halves,
// quarters and finally single items. Each candidate says where to continue if it is accepted, so
// that no chunk is tried twice. plan-shrink.ts uses it for steps, and fault-arbitrary.ts for
// faults.

/** The point at which shrinking resumes: a chunk size and a position in the list. */
export interface Piece {
  /** The number of items to remove at once, or 0 when done. It is capped at half of the list. */
  readonly chunk: number
  readonly position: number
}

export function* fewer<Item>(
  items: readonly Item[],
  from: Piece,
): Generator<{ readonly left: readonly Item[]; readonly next: Piece }> {
  let chunk = Math.min(from.chunk, Math.ceil(items.length / 2))
  // A smaller chunk size starts again at the first item.
  let position = chunk < from.chunk ? 0 : from.position
  while (chunk >= 1) {
    for (; position < items.length; position += chunk) {
      const left = [...items.slice(0, position), ...items.slice(position + chunk)]
      yield { left, next: { chunk, position } }
    }
    position = 0
    chunk = chunk === 1 ? 0 : Math.ceil(chunk / 2)
  }
}
