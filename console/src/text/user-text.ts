// Prepares what users have written for display: keys, values, headers, errors and names.

/** Matches characters that are invisible or that change the direction of the text around them. */
const hidden =
  /[\p{Cc}\p{Cs}\p{Zl}\p{Zp}\p{Bidi_Control}\u00ad\u180e\u200b\u2060-\u2064\ufeff\u{e0000}-\u{e007f}]/gu

/** Replaces hidden characters with their code points. Line breaks and tabs are kept if `isMultiline` is true. */
export function visible(text: string, isMultiline = false): string {
  return text.replace(hidden, (character) => {
    if (character === '\n') return isMultiline ? character : '↵'
    if (character === '\t' && isMultiline) return character
    return codePointText(character)
  })
}

/** Works like `visible`, and also marks the spaces at the ends of the text, which a page would not show. */
export function visibleLine(text: string): string {
  const shown = visible(text)
  const inner = shown.trim()
  const start = shown.length - shown.trimStart().length
  const marked = (spaces: string): string =>
    spaces.replace(/\s/g, (space) => (space === ' ' ? '␣' : codePointText(space)))
  return marked(shown.slice(0, start)) + inner + marked(shown.slice(start + inner.length))
}

function codePointText(character: string): string {
  return `⟨U+${character.codePointAt(0)!.toString(16).toUpperCase().padStart(4, '0')}⟩`
}

/** Returns the beginning of a text, without splitting a surrogate pair. */
export function beginning(text: string, length: number): string {
  if (text.length <= length) return text
  return text.slice(0, text.codePointAt(length - 1)! > 0xffff ? length - 1 : length)
}

export function isJson(text: string): boolean {
  try {
    JSON.parse(text)
    return true
  } catch {
    return false
  }
}

/** Deeper levels are not indented further, so that the output grows no faster than the input. */
const indentLevelsMax = 16

/** Indents valid JSON. It never parses a value, so numbers, escapes and repeated names stay as they were written. */
export function indentJson(json: string): string {
  const parts: string[] = []
  let depth = 0
  const newLine = (): string => `\n${'  '.repeat(Math.min(depth, indentLevelsMax))}`
  for (let at = 0; at < json.length; at += 1) {
    const character = json[at]!
    if (character === '"') {
      const start = at
      for (at += 1; json[at] !== '"'; at += json[at] === '\\' ? 2 : 1);
      parts.push(json.slice(start, at + 1))
    } else if (character === '{' || character === '[') {
      depth += 1
      parts.push(character, newLine())
    } else if (character === '}' || character === ']') {
      depth -= 1
      const isEmpty = /^[{[]$/.test(parts.at(-2)!) && parts.at(-1)!.trim() === ''
      if (isEmpty) parts.pop()
      parts.push(isEmpty ? character : newLine() + character)
    } else if (character === ',') parts.push(`,${newLine()}`)
    else if (character === ':') parts.push(': ')
    else if (character > ' ') parts.push(character)
  }
  return parts.join('')
}

/** Returns the bytes of a key or a value, which the API gives either as text or in Base64. */
export function bytesOf(text: string | undefined, base64: string | undefined): Uint8Array {
  if (base64 === undefined) return new TextEncoder().encode(text)
  return Uint8Array.from(atob(base64), (character) => character.charCodeAt(0))
}

export function hexOf(bytes: Uint8Array): string {
  return Array.from(bytes, (byte) => byte.toString(16).padStart(2, '0')).join(' ')
}

/** Formats bytes in lines of 16, each with its position and its printable ASCII characters. */
export function hexDump(bytes: Uint8Array): string {
  const lines: string[] = []
  for (let at = 0; at < bytes.length; at += 16) {
    const row = bytes.subarray(at, at + 16)
    const ascii = Array.from(row, (byte) =>
      byte >= 32 && byte < 127 ? String.fromCharCode(byte) : '·',
    )
    lines.push(`${at.toString(16).padStart(6, '0')}  ${hexOf(row).padEnd(47)}  ${ascii.join('')}`)
  }
  return lines.join('\n')
}

/** Returns the line of an error that names it, without its stack trace. */
export function headline(error: string): string {
  return error.split('\n', 1)[0]!
}
