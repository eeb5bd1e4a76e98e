// Stores the topics of the metadata by id, and keeps what is derived from all of them up to date: their order by name,
// the load of each node, and a list of the latest changes. Without it, every command would cost each node a pass over
// all partitions, and creating thousands of topics would take quadratic time.

import { outOfBounds } from '../observe/invariants.ts'
import type { NodeLoad } from './placement.ts'
import type { TopicMetadata } from './state.ts'

/** The number of changes that the table remembers at least. A reader that is further behind looks at all topics. */
const changesKept = 1024

export class TopicTable extends Map<number, TopicMetadata> {
  /** The topics, sorted by name. It is undefined until somebody asks for it, so that loading a snapshot sorts once. */
  #sorted: TopicMetadata[] | undefined
  readonly #load = new Map<string, { replicas: number; leaders: number }>()
  /** The topic ids of the latest changes, oldest first. */
  readonly #changed: number[] = []
  #revision = 0

  constructor(topics: Iterable<TopicMetadata>) {
    super()
    for (const topic of topics) this.set(topic.id, topic)
  }

  /** The number of changes that this object has seen. Revisions of different objects cannot be compared. */
  get revision(): number {
    return this.#revision
  }

  override set(topicId: number, topic: TopicMetadata): this {
    this.#change(topicId, topic)
    return super.set(topicId, topic)
  }

  override delete(topicId: number): boolean {
    this.#change(topicId, undefined)
    return super.delete(topicId)
  }

  override clear(): void {
    for (const topicId of this.keys()) this.delete(topicId)
  }

  /** Returns the topics in a new array, sorted by name. */
  sorted(): TopicMetadata[] {
    this.#sorted ??= [...this.values()].sort(byName)
    return this.#sorted.slice()
  }

  /** Returns the number of desired replicas and of preferred leaders on a node. */
  loadOf(nodeId: string): NodeLoad {
    return { replicas: 0, leaders: 0, ...this.#load.get(nodeId) }
  }

  /** Returns the ids of the topics that have changed after `revision`, or undefined if that is too long ago. */
  changedAfter(revision: number): readonly number[] | undefined {
    const from = this.#changed.length - (this.#revision - revision)
    return from < 0 ? undefined : this.#changed.slice(from)
  }

  #change(topicId: number, topic: TopicMetadata | undefined): void {
    const before = this.get(topicId)
    if (before !== undefined) {
      this.#count(before, -1)
      this.#sorted?.splice(positionOf(before, this.#sorted), 1)
    }
    if (topic !== undefined) {
      this.#count(topic, 1)
      this.#sorted?.splice(positionOf(topic, this.#sorted), 0, topic)
    }
    this.#revision += 1
    if (this.#changed.push(topicId) === 2 * changesKept) this.#changed.splice(0, changesKept)
  }

  #count({ partitions }: TopicMetadata, sign: 1 | -1): void {
    for (const { replicas } of partitions) {
      for (const place of replicas) {
        const load = this.#load.get(place.nodeId) ?? { replicas: 0, leaders: 0 }
        load.replicas += sign
        if (place === replicas[0]) load.leaders += sign
        if (load.replicas === 0) this.#load.delete(place.nodeId)
        else this.#load.set(place.nodeId, load)
      }
    }
  }
}

/** Tells one reader which topics have been created, changed or deleted since it last asked. */
export class TopicChanges {
  #table: TopicTable | undefined
  #revision = 0

  /**
   * Returns the ids of the topics that may have changed. At the first call, after a snapshot has replaced the table, and
   * after very many changes, those are all topics of the table and all that the reader still knows.
   */
  take(table: TopicTable, known: Iterable<number>): Set<number> {
    const changed = table === this.#table ? table.changedAfter(this.#revision) : undefined
    this.#table = table
    this.#revision = table.revision
    return new Set(changed ?? [...known, ...table.keys()])
  }

  /** Makes the next call of `take` return all topics. */
  reset(): void {
    this.#table = undefined
  }
}

export function byName(one: TopicMetadata, other: TopicMetadata): number {
  return one.name < other.name ? -1 : 1
}

/** Returns the position in a sorted list at which a topic of this name is, or belongs. */
function positionOf({ name }: TopicMetadata, sorted: readonly TopicMetadata[]): number {
  let [low, high] = [0, sorted.length]
  while (low < high) {
    const middle = (low + high) >>> 1
    if ((sorted[middle] ?? outOfBounds()).name < name) low = middle + 1
    else high = middle
  }
  return low
}
