// Finds the option, field or header that a misspelled name was meant to be. The client and the node
// both use it, so they detect the same typos.

const unit = /^(?:ms|millis|milliseconds|s|secs?|seconds|minutes|hours|days|bytes)$/

/** The maximum length of a name that is checked for typos. */
const lengthMax = 100

/**
 * Returns the most similar of `names`, or `undefined` if none is similar. A similar name may differ in case, in `-`
 * and `_`, by a unit suffix such as `Ms`, or by up to two edits (one for names of 3 to 5 letters).
 */
export function nearestName(name: string, names: readonly string[]): string | undefined {
  // Names can come from requests, so the work for a long one must be bounded.
  if (name.length > lengthMax) return undefined
  const written = plain(name)
  let nearest: string | undefined
  let least = Number.POSITIVE_INFINITY
  for (const each of names) {
    const distance = distanceOf(written, plain(each))
    if (distance >= least) continue
    nearest = each
    least = distance
  }
  return nearest
}

function plain(name: string): string {
  return name.toLowerCase().replaceAll(/[-_ ]/g, '')
}

/** Returns the distance between two names, or infinity if they are not similar. */
function distanceOf(written: string, wanted: string): number {
  const most = Math.min(2, Math.floor(wanted.length / 3))
  const isWithUnit = written.startsWith(wanted) && unit.test(written.slice(wanted.length))
  if (isWithUnit && most > 0) return 1
  if (Math.abs(written.length - wanted.length) > most) return Number.POSITIVE_INFINITY
  const distance = editDistance(written, wanted)
  return distance <= most ? distance : Number.POSITIVE_INFINITY
}

/** Counts the insertions, deletions, substitutions and adjacent swaps that turn `from` into `to`. */
function editDistance(from: string, to: string): number {
  let before: number[] = []
  let last = Array.from({ length: to.length + 1 }, (_unused, index) => index)
  for (let row = 1; row <= from.length; row += 1) {
    const next = [row]
    for (let column = 1; column <= to.length; column += 1) {
      const same = from[row - 1] === to[column - 1]
      let steps = Math.min(
        last[column]! + 1,
        next[column - 1]! + 1,
        last[column - 1]! + (same ? 0 : 1),
      )
      const swapped = from[row - 1] === to[column - 2] && from[row - 2] === to[column - 1]
      if (row > 1 && column > 1 && swapped) steps = Math.min(steps, before[column - 2]! + 1)
      next.push(steps)
    }
    before = last
    last = next
  }
  return last[to.length]!
}
