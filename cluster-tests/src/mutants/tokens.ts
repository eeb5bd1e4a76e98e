// Splits TypeScript source text, or a piece of it, into the tokens that patches are compared by. Two texts that differ
// only in layout, comments, trailing commas and shorthand properties have the same tokens.
import { SyntaxKind } from 'typescript/ast'
import { createScanner } from 'typescript/ast/scanner'

export interface Token {
  readonly text: string
  /** The range in the source. It is empty for a token that the source only implies, such as a trailing comma. */
  readonly start: number
  readonly end: number
  /** Undefined unless the token is a name. A member is a private name, the key of a property, or a name after a dot. */
  readonly role: 'member' | 'variable' | undefined
  readonly startsLine: boolean
  /** The innermost bracket that is open at this token. */
  readonly bracket: string
  /** Numbers the statements of the module and the members of its classes. A local variable is visible in only one. */
  readonly declaration: number
  /** Whether the token is outside all brackets or in an import, so that the whole module sees it. */
  readonly isModuleLevel: boolean
}

/** A token as the scanner gives it. */
type Word = Pick<Token, 'text' | 'start' | 'end' | 'startsLine'> & { readonly isName: boolean }

export const openers: readonly string[] = ['(', '[', '{']
export const closers: readonly string[] = [')', ']', '}']

/** The contextual keywords. Like reserved words, they never count as renamed. */
const keywords = /^(?:as|async|await|let|of|readonly|satisfies|static|undefined|yield)$/

/** For a piece of a file, `outer` is the bracket that is open where the piece begins. */
export function tokensOf(source: string, outer = ''): Token[] {
  const words = wordsOf(source)
  const tokens: Token[] = []
  const open: string[] = []
  let declaration = 0
  let statement = ''
  for (const [index, word] of words.entries()) {
    const { text, start, isName } = word
    const before = words[index - 1]?.text ?? ','
    const after = words[index + 1]?.text ?? ''
    const beginsLine = index === 0 || word.startsLine
    if (beginsLine && open.length === 0) statement = text
    if (text === 'class' && open.length === 0) statement = text
    if (beginsLine && open.length <= (statement === 'class' ? 1 : 0)) declaration += 1
    const bracket = open.at(-1) ?? outer
    const isModuleLevel = open.length === 0 || statement === 'import'
    const token = { ...word, role: undefined, bracket, declaration, isModuleLevel }
    const imply = (implied: string, role?: 'member', at = start) =>
      tokens.push({ ...token, text: implied, role, start: at, end: at })

    const mayBeKey = isName && bracket === '{' && (before === '{' || before === ',')
    if (mayBeKey && statement !== 'import' && (after === ',' || after === '}')) {
      imply(text, 'member')
      imply(':')
    }
    if (closers.includes(text) && before !== ',') imply(',', undefined, words[index - 1]!.end)
    const isMember =
      text[0] === '#' || before === '.' || before === '?.' || (mayBeKey && after === ':')
    tokens.push({ ...token, role: isName ? (isMember ? 'member' : 'variable') : undefined })
    if (openers.includes(text)) open.push(text)
    if (closers.includes(text)) open.pop()
  }
  return tokens
}

/** Scans the text. The scanner needs to be told where a template continues, and where a slash is not a division. */
function wordsOf(source: string): Word[] {
  const scanner = createScanner(true, undefined, source)
  const words: Word[] = []
  const braces: SyntaxKind[] = []
  for (let kind = scanner.scan(); kind !== SyntaxKind.EndOfFile; kind = scanner.scan()) {
    const before = words.at(-1)?.text ?? ''
    if (kind === SyntaxKind.CloseBraceToken && braces.pop() === SyntaxKind.TemplateHead)
      kind = scanner.reScanTemplateToken(false)
    if (kind === SyntaxKind.SlashToken && /^(?:[(,=:[?]|=>|&&|\|\||return)$/.test(before))
      kind = scanner.reScanSlashToken()
    if (kind === SyntaxKind.GreaterThanToken && source[scanner.getTokenEnd()] === '=')
      kind = scanner.reScanGreaterToken()
    if (kind === SyntaxKind.OpenBraceToken) braces.push(kind)
    if (kind === SyntaxKind.TemplateHead || kind === SyntaxKind.TemplateMiddle)
      braces.push(SyntaxKind.TemplateHead)
    const text = scanner.getTokenText()
    if (text === '')
      throw new Error(`The scanner is stuck at ${source.slice(scanner.getTokenEnd()).slice(0, 40)}`)
    const isKeyword = scanner.isReservedWord() || keywords.test(text)
    const isName = /^[#a-z_$]/i.test(text) && (!isKeyword || before === '.' || before === '?.')
    const [start, end] = [scanner.getTokenStart(), scanner.getTokenEnd()]
    words.push({ text, start, end, isName, startsLine: scanner.hasPrecedingLineBreak() })
  }
  return words
}
