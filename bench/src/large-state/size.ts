// The state that is measured: a million rows, 500 MB in a checkpoint. Known to the benchmark and to
// the nodes that it starts.

export const stateSize = { rowsMax: 1_000_000, rowBytes: 500 } as const
