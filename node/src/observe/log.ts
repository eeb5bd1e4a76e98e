// The interface of the node's event log. Each record has fields and a stable event name, such as
// `door.slow-consumer`. log.io.ts writes records as JSON lines, and `recordingLog` keeps them for
// tests.

export interface LogFields {
  readonly [field: string]: unknown
  /** These names are reserved: every line has them already, and duplicate keys would be ambiguous. */
  readonly node?: never
  readonly event?: never
  readonly level?: never
  readonly time?: never
}

export interface EventLog {
  /** Logs an event. Its name is lower case, starts with the area and must be listed in the docs. */
  info(event: string, fields?: LogFields): void
  /** Logs something that an operator should look at, but not urgently. */
  warn(event: string, fields?: LogFields): void
  /** Logs something that is broken now. An `error` field is written with its code, text and stack. */
  error(event: string, fields?: LogFields): void
}

export interface LogRecord {
  readonly level: 'info' | 'warn' | 'error'
  readonly event: string
  readonly fields: LogFields
}

export const silentLog: EventLog = {
  info: () => {},
  warn: () => {},
  error: () => {},
}

/** Returns a log for tests, which keeps all events in `records`, in order. */
export function recordingLog(): EventLog & { readonly records: readonly LogRecord[] } {
  const records: LogRecord[] = []
  const keep =
    (level: LogRecord['level']) =>
    (event: string, fields: LogFields = {}): void => {
      records.push({ level, event, fields })
    }
  return { records, info: keep('info'), warn: keep('warn'), error: keep('error') }
}
