// Lets one test file divide its cases between the full and the long tier, so that CI runs a representative part of a
// slow matrix. A file below `test/full/` that imports this module runs in both tiers.

/** Whether the long tier is running this file. vitest.config.ts sets the variable. */
export const isLongTier: boolean = process.env['TEST_TIER'] === 'long'

/** Returns the cases that `isInFullTier` accepts in the full tier, and all other cases in the long tier. */
export function casesOfTier<Case>(
  cases: readonly Case[],
  isInFullTier: (each: Case) => boolean,
): Case[] {
  return cases.filter((each) => isInFullTier(each) !== isLongTier)
}
