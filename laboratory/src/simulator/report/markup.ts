// Builds HTML from templates, and formats the numbers and times of a report. Every string that is
// inserted into a template is escaped, so text from users can never become markup.

/** A piece of HTML that is safe to insert as it is. */
export interface Markup {
  readonly markup: string
}

/** `false` inserts nothing, so that `condition && html…` can be used in a template. */
export type Content = Markup | string | number | false | readonly Content[]

/** Fills in a template. Inserted strings are safe in text and in attributes with double quotes. */
export function html(parts: TemplateStringsArray, ...contents: readonly Content[]): Markup {
  return { markup: String.raw({ raw: parts }, ...contents.map(markupOf)) }
}

function markupOf(content: Content): string {
  if (content === false) return ''
  if (typeof content !== 'object') return escaped(String(content))
  return 'markup' in content ? content.markup : content.map(markupOf).join('')
}

/** Matches the characters that are invisible or that reorder text, apart from the line feed. */
const invisible = /(?!\n)[\p{Cc}\p{Cs}\p{Zl}\p{Zp}\p{Bidi_Control}]/gu

function escaped(text: string): string {
  return text
    .replace(invisible, (found) => `\\u${found.charCodeAt(0).toString(16).padStart(4, '0')}`)
    .replace(/[&<>"]/g, (found) => `&#${found.charCodeAt(0)};`)
}

export function shortened(text: string, lengthMax: number): string {
  return text.length > lengthMax ? `${text.slice(0, lengthMax - 1).toWellFormed()}…` : text
}

export function numberText(count: number): string {
  return String(count).replace(/\B(?=(\d{3})+$)/g, ',')
}

/** Formats a time as seconds, with the three decimals that match the milliseconds of a trace. */
export function timeText(ms: number): string {
  return `${(Math.floor(ms) / 1000).toFixed(3)} s`
}

export function lengthText(ms: number): string {
  if (ms < 1_000) return `${Math.round(ms)} ms`
  if (ms < 120_000) return `${(ms / 1_000).toFixed(1)} s`
  return `${(ms / 60_000).toFixed(1)} min`
}
