// The parts of a stored record that the client's public API cannot express. `quorate consume -o jsonl` and
// `quorate produce --input jsonl` pass them through the client library under a private symbol, so that an export loses nothing.

import type { RecordHeader } from './record-codec.ts'

export interface StoredForm {
  /** Any safe integer. The public API has neither negative timestamps in sends, nor those beyond the range of a `Date`. */
  readonly timestampMs?: number | undefined
  /** The headers in order, with repeated names. They may be `EncodedHeaders`. */
  readonly headers?: readonly RecordHeader[] | undefined
}

/**
 * The key of a `StoredForm`. As an option of `send`, it marks the record as a copy, which may have neither key nor value,
 * and is compressed if it would be too large otherwise. A record that was read has it if its headers are still encoded, and
 * its `timestamp` has it if that is clamped.
 */
export const storedForm: unique symbol = Symbol.for('quorate.storedForm')
