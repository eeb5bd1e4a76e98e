// The anomalies that a history can have, each with its severity and meaning, and `Findings`, which
// collects them. The checkers in ../checkers have the exact definitions. The table in
// docs/reference/testing.md is generated from this one.
import type { HistoryHeader } from './event.ts'

export type Severity = 'fatal' | 'note'

export interface Anomaly {
  readonly name: AnomalyName
  readonly severity: Severity
  /** A description of what happened, written for people. */
  readonly text: string
  /** The indexes of the events that show the anomaly. */
  readonly events: readonly number[]
}

interface Definition {
  readonly severity: Severity | 'fatal when idempotent'
  readonly meaning: string
}

export const anomalyTable = {
  'inconsistent-offsets': {
    severity: 'fatal',
    meaning: 'Two different values were reported at the same offset.',
  },
  duplicate: {
    severity: 'fatal when idempotent',
    meaning: 'The same value is stored at two positions.',
  },
  'moved-record': {
    severity: 'fatal',
    meaning: 'A record was found at a position other than the one in its acknowledgement.',
  },
  'lost-write': {
    severity: 'fatal',
    meaning: 'Readers skipped a stored record, or a record that was stored has disappeared.',
  },
  unseen: {
    severity: 'fatal',
    meaning: 'An acknowledged record was never read, not even by the final read.',
  },
  'aborted-read': {
    severity: 'fatal',
    meaning: 'A record was read although its send had failed.',
  },
  'unsent-read': {
    severity: 'fatal',
    meaning: 'A record was read that was never sent.',
  },
  'changed-record': {
    severity: 'fatal',
    meaning: 'A record was read with a different key, topic or partition than it was sent with.',
  },
  'split-key': {
    severity: 'fatal',
    meaning: 'Records with the same key are in two partitions.',
  },
  'poll-skip': {
    severity: 'fatal',
    meaning: 'Records were skipped between one poll and the next.',
  },
  'nonmonotonic-poll': {
    severity: 'fatal',
    meaning: 'A poll went back to an offset that the previous poll had already passed.',
  },
  'int-poll-skip': {
    severity: 'fatal',
    meaning: 'Records were skipped within one poll.',
  },
  'int-nonmonotonic-poll': {
    severity: 'fatal',
    meaning: 'The offsets within one poll did not increase.',
  },
  'nonmonotonic-send': {
    severity: 'fatal',
    meaning:
      'An acknowledged send received a lower offset than an earlier send from the same process.',
  },
  'int-nonmonotonic-send': {
    severity: 'fatal',
    meaning: 'A send received a lower offset than an earlier send in the same transaction.',
  },
  'real-time-order': {
    severity: 'fatal',
    meaning: 'A send began after another send had been acknowledged, but received a lower offset.',
  },
  'stale-end': {
    severity: 'fatal',
    meaning:
      'The reported end of a partition did not include a record that was acknowledged earlier.',
  },
  'end-went-back': {
    severity: 'fatal',
    meaning: 'The reported end of a partition was lower than one that was reported earlier.',
  },
  'reused-sequence': {
    severity: 'fatal',
    meaning: 'Two records are stored with the same producer id, epoch and sequence number.',
  },
  'fenced-append': {
    severity: 'fatal',
    meaning: 'A record is stored after one from a newer epoch of the same producer.',
  },
  'precommitted-read': {
    severity: 'fatal',
    meaning: 'A transaction read one of its own records before committing.',
  },
  'double-ack': {
    severity: 'fatal',
    meaning: 'Two processes in the same group acknowledged the same record.',
  },
  'delivery-after-ack': {
    severity: 'fatal',
    meaning: 'A record was delivered to a group again after the group had acknowledged it.',
  },
  'nonlinearizable-register': {
    severity: 'fatal',
    meaning: 'No sequential order of the operations on a register explains their results.',
  },
  excused: {
    severity: 'note',
    meaning:
      'These partitions were not checked for losses, because they had more damage than quorate ' +
      'tolerates.',
  },
  'no-final-read': {
    severity: 'note',
    meaning: 'There was no final read, so records after the last read were not checked for losses.',
  },
  'int-send-skip': {
    severity: 'note',
    meaning: "Other producers' records are stored between two sends of one transaction.",
  },
  'realtime-lag': {
    severity: 'note',
    meaning:
      'A poll missed a record that was acknowledged before the poll began. The note gives the ' +
      'lag.',
  },
  'unchecked-register': {
    severity: 'note',
    meaning: 'The checker gave up searching for a valid order of the operations on a register.',
  },
} as const satisfies Readonly<Record<string, Definition>>

export type AnomalyName = keyof typeof anomalyTable

/** Returns true if the anomaly violates a guarantee, rather than being only a note. */
export function isFatal({ severity }: Anomaly): boolean {
  return severity === 'fatal'
}

/** The maximum number of anomalies of one kind that are kept, because more would add no information. */
export const sameNameMax = 100

export class Findings {
  readonly #header: HistoryHeader
  readonly #found = new Map<AnomalyName, Anomaly[]>()

  constructor(header: HistoryHeader) {
    this.#header = header
  }

  add(name: AnomalyName, text: string, events: readonly number[]): void {
    const known = this.#found.get(name)
    if (known === undefined) this.#found.set(name, [this.#anomaly(name, text, events)])
    else if (known.length < sameNameMax) known.push(this.#anomaly(name, text, events))
  }

  /** All anomalies, with the fatal ones first. Within a severity, they are in the order of the table. */
  get anomalies(): Anomaly[] {
    const names = Object.keys(anomalyTable) as AnomalyName[]
    const all = names.flatMap((name) => this.#found.get(name) ?? [])
    const ofSeverity = (wanted: Severity) => all.filter(({ severity }) => severity === wanted)
    return [...ofSeverity('fatal'), ...ofSeverity('note')]
  }

  #anomaly(name: AnomalyName, text: string, events: readonly number[]): Anomaly {
    const { severity } = anomalyTable[name]
    const isFatal =
      severity === 'fatal when idempotent' ? this.#header.idempotent : severity === 'fatal'
    return {
      name,
      severity: isFatal ? 'fatal' : 'note',
      text,
      events: [...new Set(events)].filter((event) => event >= 0).sort((a, b) => a - b),
    }
  }
}
