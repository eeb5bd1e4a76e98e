// Decides how long a view waits before it repeats a request. `costMs` is how long the request has kept the node busy.

/** A request may take 1/300 of the node's time, so that a view with six requests takes 2%. */
const regularFactor = 300
const regularMsMax = 60_000
/** A pause is at most this many times the previous one, so that one slow reply does not stall a view. */
const growthMax = 3
/** While the cluster keeps changing, a request may take 1/50 of the node's time. */
const earlyFactor = 50
const earlyMs = { min: 300, max: 15_000, maxForElections: 1000 }

/** Returns the pause while nothing changes. `previousMs` is the previous result, or 0 after the first request. */
export function regularPauseMs(everyMs: number, costMs: number, previousMs: number): number {
  const longestMs = Math.min(regularMsMax, growthMax * Math.max(everyMs, previousMs))
  return Math.max(everyMs, Math.min(regularFactor * costMs, longestMs))
}

/**
 * Returns the shortest pause, which applies if the cluster has changed since the request began. `costsMs` has the costs
 * of the latest requests. The lowest one counts, because a cost also includes the node's other work, such as elections.
 */
export function earlyPauseMs(costsMs: readonly number[], showsElections: boolean): number {
  const longestMs = showsElections ? earlyMs.maxForElections : earlyMs.max
  return Math.max(earlyMs.min, Math.min(earlyFactor * Math.min(...costsMs), longestMs))
}
