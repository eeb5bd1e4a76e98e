// The option `byTimestamp` makes a request compare its times with the records' own timestamps, instead of the times at
// which the records were appended. Both the node and the client must recognize it, because older nodes do not know it.

/** Returns true if a position or a request has the option. */
export function isByTimestamp(value: unknown): boolean {
  return (value as { readonly byTimestamp?: unknown } | null | undefined)?.byTimestamp === true
}
