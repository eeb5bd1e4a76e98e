// Reads and writes the few parts of PostgreSQL's wire protocol that the simulated server must understand. After the
// startup message, each message is a letter, a 32-bit length that includes itself, and a body.

export interface PostgresMessage {
  readonly type: string
  readonly body: Buffer
}

/** Splits bytes into messages. The bytes must end with a whole message. */
export function decodeMessages(bytes: Buffer): PostgresMessage[] {
  const messages: PostgresMessage[] = []
  for (let at = 0; at < bytes.length;) {
    const end = at + 1 + bytes.readUInt32BE(at + 1)
    messages.push({ type: bytes.toString('latin1', at, at + 1), body: bytes.subarray(at + 5, end) })
    at = end
  }
  return messages
}

export function encodeMessages(messages: readonly PostgresMessage[]): Buffer {
  const bytes = Buffer.alloc(messages.reduce((sum, { body }) => sum + 5 + body.length, 0))
  let at = 0
  for (const { type, body } of messages) {
    at += bytes.write(type, at)
    at = bytes.writeUInt32BE(body.length + 4, at)
    at += body.copy(bytes, at)
  }
  return bytes
}

function message(type: string, body: string): PostgresMessage {
  return { type, body: Buffer.from(body) }
}

export const sync: PostgresMessage = message('S', '')

/** The answer to a startup message: AuthenticationOk and ReadyForQuery. */
export const loginAnswer: readonly PostgresMessage[] = [message('R', '\0\0\0\0'), message('Z', 'I')]

/**
 * Adds CopyFail after each Query and Execute. PGlite exits if `COPY FROM STDIN` finds no input, and this message turns
 * that into an ordinary error. PostgreSQL ignores it after any other statement.
 */
export function refusingCopy(request: readonly PostgresMessage[]): PostgresMessage[] {
  const refusal = message('f', 'a test cluster does not support it; use INSERT\0')
  return request.flatMap((each) => ('QE'.includes(each.type) ? [each, refusal] : [each]))
}

export function query(sql: string): PostgresMessage {
  return message('Q', `${sql}\0`)
}

export function fatalError(code: string, text: string): PostgresMessage {
  return message('E', `SFATAL\0C${code}\0M${text}\0\0`)
}

/** Whether the client waits for an answer after this message, which is true for Query, Sync and Flush. */
export function endsRequest({ type }: PostgresMessage): boolean {
  return 'QSH'.includes(type)
}

/** Returns `I` if the session is idle, `T` in a transaction, `E` in a failed one, and undefined within a statement. */
export function statusAfter(answer: readonly PostgresMessage[]): string | undefined {
  const last = answer.at(-1)
  return last?.type === 'Z' ? last.body.toString() : undefined
}

/** Returns the text of a result that has one row and one column. */
export function onlyValue(answer: readonly PostgresMessage[]): string | undefined {
  return answer.find(({ type }) => type === 'D')?.body.toString('utf8', 6)
}

/** Returns a DataRow message with one column. */
export function rowOf(value: string): PostgresMessage {
  const row = message('D', `\0\x01\0\0\0\0${value}`)
  row.body.writeUInt32BE(Buffer.byteLength(value), 2)
  return row
}

/** Adds a prefix to the name of the prepared statement in a Parse, Bind, Describe or Close message. */
export function withStatementPrefix(given: PostgresMessage, prefix: string): PostgresMessage {
  const { type, body } = given
  let at: number | undefined
  if (type === 'P') at = 0
  else if (type === 'B') at = body.indexOf(0) + 1
  else if ('DC'.includes(type) && body.toString('latin1', 0, 1) === 'S') at = 1
  if (at === undefined || body[at] === 0) return given
  const text = body.toString('latin1')
  return { type, body: Buffer.from(text.slice(0, at) + prefix + text.slice(at), 'latin1') }
}
