// How a replica tells people what happened to it. All its parts share one function, which adds whose
// event it is. Next stop: assembly/node-journal.ts, which gives the event its weight and logs it.
import type { ShardKey } from '../storage/log/log-entry.ts'

export type TellEvent = (name: string, fields: Readonly<Record<string, unknown>>) => void

export interface Journal {
  readonly event: TellEvent
}

export function replicaEvents(journal: Journal, key: ShardKey): TellEvent {
  return (name, fields) => journal.event(name, { group: key, ...fields })
}
