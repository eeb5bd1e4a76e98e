// A bounded queue that is shared fairly between network addresses. Whatever strangers can make a node wait
// for goes through one, so that a flood from one address delays and displaces only that address.

import { required } from '../observe/invariants.ts'

/** Returns the address by which a `host:port` or a host is limited: an IPv4 address, or the /64 of an IPv6 address. */
export function sourceOf(peer: string): string {
  const host = /^\[(.*)\]/.exec(peer)?.[1] ?? peer.replace(/^([^:]*):\d+$/, '$1')
  if (!host.includes(':')) return host
  const [before = [], after = []] = host.replace(/%.*/, '').split('::').map(groupsOf)
  const zeros = Array<number>(Math.max(0, 8 - before.length - after.length)).fill(0)
  const groups = [...before, ...zeros, ...after]
  const hex = groups.map((group) => group.toString(16))
  if (hex.slice(0, 6).join(':') !== '0:0:0:0:0:ffff') return `${hex.slice(0, 4).join(':')}::/64`
  // A socket that listens on both IP versions shows all IPv4 clients inside this one /64.
  const mapped = groups.slice(6).flatMap((group) => [group >> 8, group & 0xff])
  return mapped.join('.')
}

/** Parses a part of an IPv6 address into 16-bit groups. It may end in an IPv4 address. */
function groupsOf(part: string): number[] {
  if (part === '') return []
  return part.split(':').flatMap((group) => {
    if (!group.includes('.')) return [Number.parseInt(group, 16)]
    const [a = 0, b = 0, c = 0, d = 0] = group.split('.').map(Number)
    return [(a << 8) | b, (c << 8) | d]
  })
}

export class FairQueue<Item> {
  readonly #sizeMax: number
  /** The items of each source, oldest first. The first source is served next. Invariant: no set is empty. */
  readonly #bySource = new Map<string, Set<Item>>()
  readonly #sources = new Map<Item, string>()

  constructor(sizeMax: number) {
    this.#sizeMax = sizeMax
  }

  get size(): number {
    return this.#sources.size
  }

  has(item: Item): boolean {
    return this.#sources.has(item)
  }

  /**
   * Adds an item. If the queue overflows, it finds the source with the most items, and removes and returns the oldest
   * of them.
   */
  add(source: string, item: Item): Item | undefined {
    if (this.#sources.has(item)) return undefined
    this.#sources.set(item, source)
    this.#bySource.set(source, (this.#bySource.get(source) ?? new Set<Item>()).add(item))
    if (this.size <= this.#sizeMax) return undefined
    let most = new Set<Item>()
    for (const items of this.#bySource.values()) if (items.size > most.size) most = items
    return this.#removeOldest(most)
  }

  delete(item: Item): void {
    const source = this.#sources.get(item)
    if (source === undefined) return
    this.#sources.delete(item)
    const items = required(this.#bySource.get(source), 'a queued item is listed under its source')
    items.delete(item)
    if (items.size === 0) this.#bySource.delete(source)
  }

  /** Removes and returns the oldest item of the source whose turn it is. That source then goes to the back. */
  take(): Item | undefined {
    const [first] = this.#bySource
    if (first === undefined) return undefined
    const [source, items] = first
    this.#bySource.delete(source)
    this.#bySource.set(source, items)
    return this.#removeOldest(items)
  }

  #removeOldest([first]: ReadonlySet<Item>): Item {
    const oldest = required(first, 'every listed source has an item')
    this.delete(oldest)
    return oldest
  }
}
