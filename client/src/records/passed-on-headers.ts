// Decides which headers a send leaves out. Expiry, origin and dead-letter headers describe one stored
// record, so they must not reach a new record when a program passes on the headers that it has read. A
// copy such as `{ ...message.headers }` shows no sign of its source, so this file remembers the values
// that the process has read. Released programs rely on that, and also on setting the expiry header themselves.
// Two deadlines can be equal, so the program gets a warning whenever only the value can decide.
import { expiryHeader, originHeader, type RecordHeader } from '@quorate/protocol'
import { RecentValues } from '@quorate/protocol/private'
import { warnOnce } from '../common/warning.io.ts'

type Headers = Readonly<Record<string, unknown>>

const deadLetterPrefix = 'q-dead-'
/** A header that only the broker sets. If a send has it, the program has copied the headers of a dead letter. */
const deadLetterMark = 'q-dead-home'
/**
 * The maximum length of a header value that is tracked. It is enough for a message id, the longest
 * value that the library writes.
 */
const valueLengthMax = 300
const generationSize = 50_000
const decoder = new TextDecoder()

/** Where the process first saw a header value: in a record that it read, or in a send for which it set the value. */
type Source = 'read' | 'set'

/**
 * Returns how this process first saw a header's value. A value that has not been seen before is recorded with the
 * given `source`.
 */
function see(recent: RecentValues<Source>, value: string, source: Source): Source {
  return value.length > valueLengthMax ? source : recent.see(value, source)
}

// The recent values of the expiry and origin headers. All clients of a process share them, because a program
// may read with one client and send with another.
const expiries = new RecentValues<Source>(generationSize)
const origins = new RecentValues<Source>(generationSize)
/**
 * Maps each `headers` object that the program has read to its expiry header. Unlike `expiries`, it keeps the
 * value for as long as the program holds the object.
 */
const expiryOfObject = new WeakMap<Headers, string>()

/**
 * Notes a record's expiry and origin headers, so that `isPassedOn` recognises them in a later send. It must
 * be called for every record that is given to the program.
 */
export function noteReadHeaders(headers: Readonly<Record<string, string>>): void {
  const { [expiryHeader]: expiry, [originHeader]: origin } = headers
  if (origin !== undefined) see(origins, origin, 'read')
  if (expiry === undefined) return
  see(expiries, expiry, 'read')
  expiryOfObject.set(headers, expiry)
}

/**
 * Returns true for a library header that the program copied from a record it read, which the send must omit.
 * `given` holds all headers of the send. A value that the process first saw in one of its own sends does not
 * count as copied. A program can therefore keep sending a fixed expiry time, even if it reads its own records.
 */
export function isPassedOn(
  { key, value }: RecordHeader,
  given: Headers,
  topic: string,
  hasTtl: boolean,
): boolean {
  if (value === null || !key.startsWith('q-')) return false
  if (key.startsWith(deadLetterPrefix)) return given[deadLetterMark] !== undefined
  if (key === originHeader) return see(origins, decoder.decode(value), 'set') === 'read'
  if (key !== expiryHeader) return false
  const expiry = decoder.decode(value)
  if (expiryOfObject.get(given) === expiry) return true
  const isCopy = see(expiries, expiry, 'set') === 'read'
  // A `ttl` replaces the header, so the header's source does not matter then.
  if (!hasTtl) warnOfExpiryHeader(topic, isCopy)
  return isCopy
}

function warnOfExpiryHeader(topic: string, isCopy: boolean): void {
  const result = isCopy
    ? 'is left out, because this process has read a record with the same value. The new record does not expire'
    : 'is kept, so the record expires at that time, even if the header was copied from another record'
  warnOnce(
    `expiry header ${isCopy} ${topic}`,
    'QUORATE_INVALID_ARGUMENT',
    `the header ${expiryHeader} of a record for ${topic} ${result}. ` +
      'Remove the header, and use the option `ttl` if the record should expire.',
  )
}
