// Escapes the characters with which text from other programs could control a terminal or reorder what a reader sees.

const unprintable = /[\p{Cc}\p{Zl}\p{Zp}\p{Bidi_Control}]/gu
/** `JSON.stringify` has escaped the ASCII control characters in strings, so the line breaks that remain are layout. */
const unprintableInJson = /[\u007f-\u009f\p{Zl}\p{Zp}\p{Bidi_Control}]/gu

export function printable(text: string): string {
  return text.replace(unprintable, escaped)
}

/** Escapes such characters in a JSON text. The result parses to the same value. */
export function printableJson(json: string): string {
  return json.replace(unprintableInJson, escaped)
}

export function escaped(character: string): string {
  return `\\u${character.charCodeAt(0).toString(16).padStart(4, '0')}`
}
