// Creates the function with which all parts of a replica log events. It adds the shard's key to each event.
// duties/node-journal.ts then assigns the log level and writes the event.
import type { LogFields } from '../observe/log.ts'
import type { ShardKey } from '../storage/log/log-entry.ts'

export type TellEvent = (name: string, fields: LogFields) => void

export interface Journal {
  readonly event: TellEvent
}

export function replicaEvents(journal: Journal, key: ShardKey): TellEvent {
  return (name, fields) => journal.event(name, { group: key, ...fields })
}
