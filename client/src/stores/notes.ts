// A note is a row without content, which a consumer commits together with a mark whose records are not sent yet.
// Unlike other rows, notes can be listed, so that they are found again after a crash. Only the built-in database
// stores have them. ../consumer/marks/unsent-records.ts writes and reads them.

export const noteKeyPrefix = 'quorate/unsent/'

/** Selects the first `limit` keys that are greater than `after` and less than `before`. */
export interface NoteRange {
  readonly after: string
  readonly before: string
  readonly limit: number
}
