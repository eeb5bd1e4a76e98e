// Checks a topic that was created under the name of a deleted one. It must contain every record
// that was acknowledged since its creation, once, at the acknowledged position and in the order of
// sending. It must contain nothing that was acknowledged before its predecessor was deleted.
// remade-topics.ts calls these pure functions.

/** One send to a topic name. The topic with that name may be deleted and recreated between sends. */
export interface SentToName {
  readonly value: string
  readonly invokedMs: number
  outcome: 'pending' | 'acked' | 'not-applied' | 'unknown'
  settledMs: number
  /** The record's partition, or -1 until it is known. */
  partition: number
  /** The record's offset, or -1 if no acknowledgement has reported one. */
  offset: number
}

export interface ReadOfName {
  readonly value: string
  readonly partition: number
  readonly offset: number
}

export interface RemadeReading {
  readonly name: string
  /** The records in the order in which they were sent. */
  readonly sent: readonly SentToName[]
  readonly read: readonly ReadOfName[]
  /** The time at which the creation of the current topic was confirmed. */
  readonly madeMs: number
  /** When the deletion of the previous topic was requested. It is negative if there was none. */
  readonly deletedMs: number
  /** When the reader began. */
  readonly askedMs: number
}

export function checkRemade(reading: RemadeReading): string[] {
  const places = new Map<string, ReadOfName>()
  const twice: string[] = []
  for (const record of reading.read) {
    if (places.has(record.value)) twice.push(`${reading.name}: ${record.value} is stored twice`)
    places.set(record.value, record)
  }
  return [...twice, ...lostOf(reading, places), ...strangersOf(reading, places)]
}

/**
 * Finds records that were sent and acknowledged since the topic was created, but are missing, misplaced or
 * out of order.
 */
function lostOf(
  { name, sent, madeMs, askedMs }: RemadeReading,
  places: ReadonlyMap<string, ReadOfName>,
): string[] {
  const wrong: string[] = []
  const last = new Map<number, number>()
  for (const { value, invokedMs, outcome, settledMs, partition, offset } of sent) {
    if (outcome !== 'acked' || invokedMs < madeMs || settledMs > askedMs) continue
    const place = places.get(value)
    const at = `${partition}@${offset}`
    if (place === undefined) wrong.push(`${name}: ${value} was acknowledged at ${at} and is lost`)
    else if (place.partition !== partition || (offset >= 0 && place.offset !== offset)) {
      wrong.push(`${name}: ${value} is at ${place.partition}@${place.offset}, not at ${at}`)
    } else {
      if (place.offset <= (last.get(partition) ?? -1))
        wrong.push(`${name}: ${value} is out of order`)
      last.set(partition, place.offset)
    }
  }
  return wrong
}

function strangersOf(
  { name, sent, deletedMs }: RemadeReading,
  places: ReadonlyMap<string, ReadOfName>,
): string[] {
  const known = new Map(sent.map((each) => [each.value, each]))
  return [...places.keys()].flatMap((value) => {
    const send = known.get(value)
    if (send === undefined) return [`${name}: ${value} was never sent there`]
    if (send.outcome === 'not-applied') return [`${name}: ${value} was refused, but is stored`]
    const isOlder = send.outcome === 'acked' && send.settledMs < deletedMs
    return isOlder ? [`${name}: ${value} belongs to the topic that was deleted`] : []
  })
}
