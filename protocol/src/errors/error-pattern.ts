// Groups errors that differ only in ids or numbers. Counting and selecting dead letters use the same rules, so that a
// replay affects the dead letters that were counted. Each expression takes linear time, because users write the errors.

const emailAddress = /(?<![\w.+@-])[\w.+-]*@[\w.+@-]*\w/g
/** The name of an error's class is never an id, even with a digit as in `S3Error`. */
const className = /^[A-Z]\w*(?:Error|Exception)$/
/** Matches the code and status that the client library puts after that name. They tell kinds of errors apart. */
const classAndCodes = /^\w*(?:[Ee]rror|Exception)(?: \[[\w.-]+\]){1,2}/
/** Matches a word with a digit, and the random ids that happen to have none: `deadbeef` and `cus_NffrFeUfNVxHib`. */
const id = /\d|^[a-f]{8,}$|^[a-z]+_(?=(?:[a-z]*[A-Z]){3})[A-Za-z]{14,}$/
/** Matches the word that says what an id names, as in `order-17`, but not the beginning of a UUID. */
const idPrefix = /^(?![a-f]{4,}-)[a-z]{3,}[-_]/
/** Matches what remains of a decimal number, a time or an IP address. */
const joinedIds = /\*(?:[.,:+]\*)+/g

function firstLine(error: string): string {
  return error.split('\n', 1)[0] ?? ''
}

/**
 * Returns the first line of an error with `*` in place of each id and number. The result is never longer than that line,
 * and is its own pattern.
 */
export function errorPattern(error: string): string {
  const line = firstLine(error)
  const kept = classAndCodes.exec(line)?.[0] ?? ''
  return kept + withoutIds(line.slice(kept.length))
}

function withoutIds(text: string): string {
  return text
    .replace(emailAddress, '*')
    .replace(/[\w-]+/g, (word) =>
      id.test(word) && !className.test(word) ? `${idPrefix.exec(word)?.[0] ?? ''}*` : word,
    )
    .replace(joinedIds, '*')
}

/** Returns true if `line` is the error's first line or its pattern. */
export function hasErrorLine(error: string, line: string): boolean {
  return firstLine(error) === line || errorPattern(error) === line
}
