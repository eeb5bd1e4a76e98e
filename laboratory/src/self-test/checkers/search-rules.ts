// Judges the answer of a search by timestamp against the records that the partition has at the end of a run. Those
// include every record that the search could see, except the oldest ones if retention has deleted them since.

export interface StampedRecord {
  readonly offset: number
  readonly timestampMs: number
}

export interface AnsweredSearch {
  readonly partition: number
  readonly timeMs: number
  /** One past the highest offset that had been acknowledged when the search began. */
  readonly ackedEnd: number
  /** An answer without a timestamp says that no record matches, and its offset is the end of the partition. */
  readonly answer: { readonly offset: number; readonly timestampMs?: number | undefined }
}

/** Returns what is wrong with the answer, or undefined if it is right. `log` is in the order of its offsets. */
export function judgeSearch(
  search: AnsweredSearch,
  log: readonly StampedRecord[],
): string | undefined {
  const wrong = objectionTo(search, log)
  const { partition, timeMs, answer } = search
  return (
    wrong && `a search for the timestamp ${timeMs} returns ${partition}@${answer.offset}, ${wrong}`
  )
}

function objectionTo(
  { timeMs, ackedEnd, answer }: AnsweredSearch,
  log: readonly StampedRecord[],
): string | undefined {
  const first = log.find(({ timestampMs }) => timestampMs >= timeMs)
  if (first !== undefined && first.offset < answer.offset)
    return `but the record at ${first.offset} matches already`
  if (answer.timestampMs === undefined)
    return answer.offset < ackedEnd ? `but the partition had reached ${ackedEnd} before` : undefined
  if (answer.timestampMs < timeMs) return `which has the earlier timestamp ${answer.timestampMs}`
  const isDeleted = answer.offset < (log[0]?.offset ?? Number.POSITIVE_INFINITY)
  const isStored = first?.offset === answer.offset && first.timestampMs === answer.timestampMs
  return isDeleted || isStored
    ? undefined
    : `but no record there has the timestamp ${answer.timestampMs}`
}
