// Creates and empties arrays that usually have only a few items, such as the effects of a step, with less garbage than the
// usual idioms. The package protocol has the same functions, but this one imports no other.

/** Returns an empty array with room for four items. At the first `push` to `[]`, V8 would allocate room for seventeen. */
export function shortList<Item>(): Item[] {
  // biome-ignore lint/style/useArrayLiterals: only the constructor reserves the room.
  return new Array<Item>()
}

/** Works like `shift`, for a queue that is often emptied. After `shift` has taken the last item, V8 frees the queue's room. */
export function takeFirst<Item>(queue: Item[]): Item | undefined {
  return queue.length === 1 ? queue.pop() : queue.shift()
}
