// Holds a value that several components share, and renders them again when it changes.
import { useLayoutEffect, useState } from 'preact/hooks'

export class StateStore<Value> {
  #value: Value
  readonly #listeners = new Set<() => void>()

  constructor(value: Value) {
    this.#value = value
  }

  get value(): Value {
    return this.#value
  }

  set(value: Value): void {
    if (Object.is(value, this.#value)) return
    this.#value = value
    for (const listener of [...this.#listeners]) listener()
  }

  /** Calls `listener` after each change. Returns a function that unregisters it. */
  subscribe(listener: () => void): () => void {
    this.#listeners.add(listener)
    return () => void this.#listeners.delete(listener)
  }
}

export function useStore<Value>(store: StateStore<Value>): Value {
  const [, setSeen] = useState({})
  useLayoutEffect(() => store.subscribe(() => setSeen({})), [store])
  return store.value
}
