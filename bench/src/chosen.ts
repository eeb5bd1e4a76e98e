// Checks an option that selects from a list of names.

/** Returns the given names in the order of `known`, or all if none are given. Throws for an unknown name. */
export function chosen<Name extends string>(
  what: string,
  known: readonly Name[],
  given: readonly string[] = known,
): Name[] {
  const unknown = given.find((name) => !known.includes(name as Name))
  if (unknown === undefined) return known.filter((name) => given.includes(name))
  throw new Error(`There is no ${what} '${unknown}'. Choose from ${known.join(', ')}.`)
}
