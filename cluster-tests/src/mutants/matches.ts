// Finds the text of a patch in one source file, even if the code has been formatted differently or its names have
// changed. Other code of the same shape must not match. A name therefore counts as renamed only if the code does not use
// the old one any more, and only one name or half of the patch's names may differ.
import type { Patch } from './mutant.ts'
import { closers, openers, type Token, tokensOf } from './tokens.ts'

export interface Match {
  /** The number of names that differ from those in the patch. */
  readonly renamed: number
  readonly line: number
  /** Returns the whole source with the replacement, in which the same names are renamed. */
  patched(): string
}

/** Maps the key of each name in a patch to the name in the source. */
type Renaming = ReadonlyMap<string, Token>

/** A variable and a member may have the same name, and are renamed independently. */
const keyOf = ({ role, text }: Pick<Token, 'role' | 'text'>): string => `${role} ${text}`

export function matchesOf(patch: Patch, source: string): Match[] {
  const tokens = tokensOf(source)
  const { find } = patch
  const patterns = { inBraces: tokensOf(find, '{'), elsewhere: tokensOf(find) }
  const lead = find.length - find.trimStart().length
  return tokens.flatMap((first, index) => {
    const pattern = first.bracket === '{' ? patterns.inBraces : patterns.elsewhere
    const renaming = renamingOf(pattern, tokens, index)
    if (renaming === undefined) return []
    const found = tokens.slice(index, index + pattern.length)
    if (!keepsLineEnds(find, tokens, index, index + pattern.length)) return []
    const renamed = [...renaming].filter(([key, token]) => key !== keyOf(token))
    const newNames = new Set(renamed.map(([, { text }]) => text)).size
    if (newNames > Math.max(1, renaming.size / 2)) return []
    if (renamed.some(([key]) => isInUse(key, found, tokens))) return []
    // If the source also has the patch's white space, that is replaced too.
    const isVerbatim = newNames === 0 && source.startsWith(find, first.start - lead)
    const start = isVerbatim ? first.start - lead : first.start
    const end = isVerbatim ? start + find.length : found.at(-1)!.end
    const patched = () =>
      source.slice(0, start) + replacementOf(patch, renaming, found) + source.slice(end)
    const line = source.slice(0, first.start).split('\n').length
    return [{ renamed: newNames, line, patched }]
  })
}

/** Returns the one-to-one renaming that turns the pattern into the tokens from `from` on, if there is one. */
function renamingOf(
  pattern: readonly Token[],
  tokens: readonly Token[],
  from: number,
): Renaming | undefined {
  const renaming = new Map<string, Token>()
  for (const [index, wanted] of pattern.entries()) {
    const token = tokens[from + index]
    if (token === undefined) return undefined
    if (token.role === undefined || wanted.role === undefined) {
      if (token.text !== wanted.text) return undefined
      continue
    }
    // The role comes from the source, because a patch may begin or end in the middle of an expression.
    const key = keyOf({ role: token.role, text: wanted.text })
    if ((renaming.get(key) ?? token).text !== token.text) return undefined
    renaming.set(key, token)
  }
  return new Set([...renaming.values()].map(keyOf)).size === renaming.size ? renaming : undefined
}

/** A patch that begins with an indentation or ends with a line break must not match just a part of a statement. */
function keepsLineEnds(find: string, tokens: readonly Token[], from: number, to: number): boolean {
  const mayBreakBefore = (index: number): boolean => {
    const token = tokens[index]
    if (token === undefined || token.startsLine || token.start === token.end) return true
    return (
      closers.includes(token.text) || [',', ...openers].includes(tokens[index - 1]?.text ?? ',')
    )
  }
  return (
    (!find.startsWith('  ') || mayBreakBefore(from)) && (!find.endsWith('\n') || mayBreakBefore(to))
  )
}

/** Returns whether the file still uses a member, or a variable that is visible at the tokens that were found. */
function isInUse(key: string, found: readonly Token[], tokens: readonly Token[]): boolean {
  const isVisible = ({ role, isModuleLevel, declaration }: Token) =>
    role === 'member' || isModuleLevel || found.some((token) => token.declaration === declaration)
  return tokens.some((token) => keyOf(token) === key && isVisible(token))
}

/** Applies the renaming to the patch's replacement, which takes the place of the tokens that were found. */
function replacementOf(
  { find, replace }: Patch,
  renaming: Renaming,
  found: readonly Token[],
): string {
  const newKeys = new Set([...renaming.values()].map(keyOf))
  const nameOf = (token: Token): string => {
    const key = keyOf(token)
    if (!renaming.has(key) && newKeys.has(key))
      throw new Error(
        `Its replacement uses '${token.text}', which has become the name of something else.`,
      )
    return renaming.get(key)?.text ?? token.text
  }
  const tokens = tokensOf(replace, found[0]!.bracket)
  // Only the source around the replacement shows whether it begins after a dot, or ends with the key of a property.
  for (const end of found.at(-2)?.text.endsWith('.') ? [0] : [0, -1]) {
    const [own, replaced] = [tokens.at(end), found.at(end)!]
    if (own === undefined || own.text !== tokensOf(find).at(end)!.text) continue
    if (replaced.role === 'member' && replaced.start < replaced.end)
      tokens.splice(end, 1, { ...own, role: 'member' })
  }
  let text = ''
  let copied = 0
  for (const [index, token] of tokens.entries()) {
    if (token.role === undefined) continue
    const name = nameOf(token)
    text += replace.slice(copied, token.start)
    copied = token.end
    // An implied name is the key of a shorthand property. It must be written out if it differs from its variable.
    if (token.start < token.end) text += name
    else if (name !== nameOf(tokens[index + 2]!)) text += `${name}: `
  }
  return text + replace.slice(copied)
}
