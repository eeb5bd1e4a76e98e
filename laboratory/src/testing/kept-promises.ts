// Checks the results that clients received against the contents of the disks. An acknowledged record must be on
// a quorum of disks at its offset. No value may be stored more times than it was sent, not counting sends that
// definitely failed. Both checks allow a test to send the same value several times.
//
// The first check requires one disk fewer for each node that was corrupted on purpose, but at least one disk.
// The second check counts only committed records: those that a quorum of disks holds, up to the highest offset
// that a client has seen.
import { shardKey } from '@quorate/node/storage/log/log-entry'
import { counted } from '@quorate/node/text/units'
import type { StoredPartition } from './stored-records.ts'

/** What the test's clients have sent to one topic, and the highest offsets that they have seen in it. */
export interface PromisedTopic {
  readonly topic: string
  readonly topicId: number
  readonly replicas: number
  readonly sends: readonly PromisedSend[]
  /** The highest offset that was acknowledged or read in each partition. */
  readonly known: ReadonlyMap<number, number>
}

export interface PromisedSend {
  /**
   * The result of the send. `repeated` means that an earlier send with the same idempotency key had stored
   * the record. A `scheduled` value is stored once for each tick.
   */
  readonly outcome: 'acked' | 'repeated' | 'scheduled' | 'failed' | 'unknown'
  /**
   * For a delayed record, its number within the partition, taken from its id. It may or may not have an
   * offset by now.
   */
  readonly delayNumber?: number
  /** The partition and offset are -1 while they are unknown. */
  readonly partition: number
  readonly offset: number
  /** Identifies the value's bytes. It is undefined if the value was never encoded. */
  readonly content: string | undefined
}

type Stored = ReadonlyMap<string, StoredPartition>

/**
 * Returns a description of each guarantee that the stored records violate. `damaged` is the number of nodes
 * whose files were corrupted on purpose.
 */
export function brokenPromises(
  topics: readonly PromisedTopic[],
  stored: Stored,
  damaged: number,
): string[] {
  return topics.flatMap((topic) => [...gone(topic, stored, damaged), ...tooMany(topic, stored)])
}

function gone({ topic, topicId, replicas, sends }: PromisedTopic, stored: Stored, damaged: number) {
  const wanted = Math.max(quorumOf(replicas) - damaged, 1)
  const found: string[] = []
  for (const { outcome, partition, offset, content, delayNumber = 0 } of sends) {
    const {
      startOffset = 0,
      copies,
      delayed,
      isCut,
    } = stored.get(shardKey({ topicId, partition })) ?? {}
    const holders = delayed?.get(delayNumber) ?? 0
    if (delayNumber > 0 && !isCut && holders < wanted) {
      found.push(
        `lost-write: delayed as ${topic}/${partition}/h${delayNumber}: it is on ${counted(holders, 'disk')}, not ${wanted}`,
      )
    }
    if (outcome !== 'acked' && outcome !== 'repeated') continue
    if (offset < startOffset) continue
    const here = copies?.get(offset) ?? new Map<string, number>()
    const count = content === undefined ? Math.max(0, ...here.values()) : (here.get(content) ?? 0)
    if (count >= wanted) continue
    const other = content !== undefined && count === 0 && here.size > 0
    const why = other
      ? 'another record is there'
      : `it is on ${counted(count, 'disk')}, not ${wanted}`
    found.push(`lost-write: acknowledged at ${topic}/${partition}@${offset}: ${why}`)
  }
  return found
}

function tooMany({ topic, topicId, replicas, sends, known }: PromisedTopic, stored: Stored) {
  const quorum = quorumOf(replicas)
  const places = new Map<string, string[]>()
  for (const [partition, highest] of known) {
    const { copies } = stored.get(shardKey({ topicId, partition })) ?? {}
    for (const [offset, contents] of copies ?? []) {
      for (const [content, count] of contents) {
        if (offset > highest || count < quorum) continue
        const place = `${topic}/${partition}@${offset}`
        const others = places.get(content)
        if (others === undefined) places.set(content, [place])
        else others.push(place)
      }
    }
  }
  const found: string[] = []
  for (const [content, { allowed, refused }] of countsOf(sends)) {
    const at = places.get(content) ?? []
    if (at.length <= allowed) continue
    const name = allowed === 0 ? 'aborted-read' : 'duplicate'
    const sent = `sent ${counted(allowed + refused, 'time')}, ${refused} of them refused`
    found.push(
      `${name}: one value, ${sent}, is stored ${counted(at.length, 'time')}: ${at.join(', ')}`,
    )
  }
  return found
}

/**
 * Counts, for each value, the sends that may have stored it and those that certainly failed. Values that no
 * observed client sent are absent, and so are not checked.
 */
function countsOf(sends: readonly PromisedSend[]) {
  const counts = new Map<string, { allowed: number; refused: number }>()
  for (const { outcome, content } of sends) {
    if (content === undefined || outcome === 'repeated') continue
    const count = counts.get(content) ?? { allowed: 0, refused: 0 }
    if (outcome === 'failed') count.refused += 1
    else count.allowed += outcome === 'scheduled' ? Number.POSITIVE_INFINITY : 1
    counts.set(content, count)
  }
  return counts
}

function quorumOf(replicas: number): number {
  return Math.floor(replicas / 2) + 1
}
