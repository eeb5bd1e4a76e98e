// Finds the topics to which a user may send, which are those that count towards its disk quota. Trying 10,000 users on
// 10,000 topics would take too long. The names are therefore sorted, and a user's topics are given as ranges of that
// list. A name, a prefix, or a pattern such as `shop.>` is a single range, however many topics it has.

import { required } from '../observe/invariants.ts'
import { covers, hasRole } from './rights.ts'
import type { User } from './table.ts'

/** The positions from `from` up to, but not including, `to`. */
export type TopicRange = readonly [from: number, to: number]

export class UserTopics {
  /** The names of the topics, in ascending order. */
  readonly names: readonly string[]
  readonly #ofPattern = new Map<string, readonly TopicRange[]>()

  /** Internal topics, such as dead-letter queues, are left out because nobody may send to them. */
  constructor(names: readonly string[]) {
    this.names = names.filter((name) => !name.startsWith('$')).sort()
  }

  /** Returns the user's topics as ranges that do not overlap. */
  rangesOf(user: Pick<User, 'role' | 'grants'>): TopicRange[] {
    if (hasRole(user, 'admin')) return [[0, this.names.length]]
    const ranges = user.grants.flatMap(({ right, on }) => {
      if (right !== 'produce') return []
      // Only the searches that compare names one by one are worth remembering.
      if (!hasStarToken(on)) return this.#search(on)
      const found = this.#ofPattern.get(on) ?? this.#search(on)
      this.#ofPattern.set(on, found)
      return found
    })
    return merged(ranges.sort(([one], [other]) => one - other))
  }

  #search(on: string): TopicRange[] {
    const wildcardAt = on.search(/[*>]/)
    const prefix = wildcardAt === -1 ? on : on.slice(0, wildcardAt)
    const from = this.#firstFrom(prefix)
    if (wildcardAt === -1) return this.names[from] === on ? [[from, from + 1]] : []
    const to = this.#firstFrom(`${prefix}\uffff`)
    if (!hasStarToken(on)) return [[from, to]]
    // A star that is a whole token matches only some of the names that begin with the text before it.
    const suffix = on.slice(Math.max(on.lastIndexOf('*'), on.lastIndexOf('>')) + 1)
    const matches = this.names.slice(from, to).flatMap((name, at): TopicRange[] => {
      const isMatch = name.endsWith(suffix) && covers({ right: 'produce', on }, name)
      return isMatch ? [[from + at, from + at + 1]] : []
    })
    return merged(matches)
  }

  /** Returns the position of the first name that does not come before `text`. */
  #firstFrom(text: string): number {
    let [low, high] = [0, this.names.length]
    while (low < high) {
      const middle = (low + high) >> 1
      if (required(this.names[middle], 'the position is in the list') < text) low = middle + 1
      else high = middle
    }
    return low
  }
}

function hasStarToken(on: string): boolean {
  return /(^|\.)\*(\.|$)/.test(on)
}

/** Joins the ranges that touch or overlap. They must be sorted by their start. */
function merged(ranges: readonly TopicRange[]): TopicRange[] {
  const result: [number, number][] = []
  for (const [from, to] of ranges) {
    const last = result.at(-1)
    if (last !== undefined && from <= last[1]) last[1] = Math.max(last[1], to)
    else result.push([from, to])
  }
  return result
}
