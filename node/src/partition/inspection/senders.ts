// Remembers over which connection recent records arrived at this node, for traces. The log already stores each
// batch's producer and term, so one row covers all that a producer sends to a partition over one connection in
// one term. For records without a producer id, a row covers only adjacent offsets. The oldest rows are evicted
// first. write-service.ts adds rows, and handlers/trace/ reads them.
import type { Caller } from '../../api/caller.ts'
import { limits } from '../../limits/limits.ts'
import { required } from '../../observe/invariants.ts'
import type { ShardId } from '../../storage/log/log-entry.ts'

export interface Source {
  readonly shard: ShardId
  readonly term: number
  /** The producer id in the stored batch. It is -1 for plain clients and for sends with an idempotency key. */
  readonly producerId: number
}

interface Row extends Pick<Caller, 'door' | 'connection' | 'peer'> {
  readonly from: number
  to: number
}

export class Senders {
  /**
   * The offset ranges and their connections, by partition, term and producer. Invariant: each list is sorted
   * and not empty.
   */
  readonly #rows = new Map<string, Row[]>()
  #size = 0

  note(source: Source, from: number, to: number, { door, connection, peer }: Caller): void {
    const key = keyOf(source)
    const rows = this.#rows.get(key) ?? []
    const last = rows.at(-1)
    // Without a producer id, extend a row only by adjacent offsets, because the records in a gap may be from a
    // transaction.
    const goesOn = source.producerId !== -1 || last?.to === from
    if (last?.connection === connection && last.door === door && goesOn) {
      last.to = to
      return
    }
    rows.push({ from, to, door, connection, peer })
    this.#rows.delete(key)
    this.#rows.set(key, rows)
    this.#size += 1
    if (this.#size > limits.sendersMax) this.#forgetOldest()
  }

  of(source: Source, offset: number): Row | undefined {
    return this.#rows.get(keyOf(source))?.findLast(({ from, to }) => from <= offset && offset < to)
  }

  #forgetOldest(): void {
    const [key, rows] = required(this.#rows.entries().next().value, 'the counted rows exist')
    this.#size -= rows.splice(0, Math.ceil(rows.length / 2)).length
    if (rows.length === 0) this.#rows.delete(key)
  }
}

function keyOf({ shard, term, producerId }: Source): string {
  return `${shard.topicId}/${shard.partition}/${term}/${producerId}`
}
