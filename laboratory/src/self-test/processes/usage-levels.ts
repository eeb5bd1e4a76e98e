// Detects resource growth under a steady load. It compares a node's usage in the second quarter of
// a run, when caches are full and code is compiled, with that in the last quarter.

export interface UsageSample {
  readonly node: string
  readonly atMs: number
  readonly values: Readonly<Record<string, number>>
}

/** The allowed growth: a fraction of the earlier level, plus a fixed step. */
export interface AllowedGrowth {
  readonly share: number
  readonly step: number
}

export interface Level {
  readonly node: string
  readonly name: string
  /** Medians of the second and of the last quarter. */
  readonly before: number
  readonly after: number
  readonly worst: number
}

export function levelsOf(samples: readonly UsageSample[], durationMs: number): Level[] {
  const nodes = [...new Set(samples.map(({ node }) => node))].toSorted()
  return nodes.flatMap((node) => {
    const own = samples.filter((sample) => sample.node === node)
    const names = [...new Set(own.flatMap(({ values }) => Object.keys(values)))]
    return names.map((name) => {
      const quarter = (number: number): number[] =>
        own
          .filter(({ atMs }) => Math.min(3, Math.floor((4 * atMs) / durationMs)) === number)
          .flatMap(({ values }) => values[name] ?? [])
      const worst = Math.max(...own.map(({ values }) => values[name] ?? 0))
      return { node, name, before: median(quarter(1)), after: median(quarter(3)), worst }
    })
  })
}

/** Describes each level that grew by more than allowed. A level without samples fails too. */
export function risen(
  levels: readonly Level[],
  allowed: Readonly<Record<string, AllowedGrowth>>,
): string[] {
  return levels.flatMap(({ node, name, before, after }) => {
    const { share, step } = allowed[name]!
    if (after <= before * (1 + share) + step) return []
    return [`${node}: ${name} has risen from ${before} to ${after}`]
  })
}

/** Returns the median, or NaN for an empty list. */
function median(values: readonly number[]): number {
  const sorted = values.toSorted((one, other) => one - other)
  return sorted[sorted.length >> 1] ?? Number.NaN
}
