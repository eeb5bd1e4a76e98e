// Translates between internal topic ids and those that clients see. Inside a cluster, a topic's id is the index of the
// metadata entry that created it, so different clusters use the same small numbers. A client that reached another
// cluster at a known address would then write to the wrong topic. Ids for clients therefore also identify the cluster:
// they are `tag * 2^32 + index`, where the tag is derived from the cluster id. Clusters that were formed below feature
// level 2 keep using the bare index. Partitions, replication and storage use only the index.
//
// A restored topic keeps the tag of the cluster that created it, because dead letters and the ids of delayed records
// contain the id that clients see.

import { crc32c } from '@quorate/protocol'
import type { IdOrigin } from '../../storage/folder/plan-restore.ts'

/** The number of metadata indexes that topic ids can represent. */
export const topicIndexes: number = 2 ** 32
const encoder = new TextEncoder()

interface IdRange {
  readonly clusterId: string
  readonly lastIndex: number
  /** The number that is added to an index to get the topic id for clients. */
  readonly base: number
}

export class TopicIds {
  readonly #restored: readonly IdRange[]
  readonly #own: IdRange
  readonly #hiddenId: () => number | undefined

  /**
   * `isTagged` is true if the cluster was formed at feature level 2 or above. `origins` are the clusters from which it
   * was restored, oldest first. `hiddenId` returns the id of `$kafka`, which clients may not use, if it exists.
   */
  constructor(
    clusterId: string,
    isTagged: boolean,
    origins: readonly IdOrigin[] = [],
    hiddenId: () => number | undefined = () => undefined,
  ) {
    this.#hiddenId = hiddenId
    this.#restored = origins.map(rangeOf)
    this.#own = rangeOf({ clusterId, isTagged, lastIndex: topicIndexes - 1 })
  }

  toClient(topicId: number): number {
    return this.#rangeAt(topicId).base + topicId
  }

  /** Returns the internal id, or undefined if the id cannot belong to this cluster or names the hidden topic. */
  fromClient(topicId: number): number | undefined {
    return topicIndexOf(topicId) === this.#hiddenId() ? undefined : this.fromNode(topicId)
  }

  /** Works like `fromClient` for a node's own request, which may name the hidden topic. */
  fromNode(topicId: number): number | undefined {
    const index = topicIndexOf(topicId)
    return index >= 0 && this.toClient(index) === topicId ? index : undefined
  }

  /** Returns the id of the cluster that created the topic or group with this internal id. */
  issuerOf(index: number): string {
    return this.#rangeAt(index).clusterId
  }

  #rangeAt(index: number): IdRange {
    for (const range of this.#restored) if (index <= range.lastIndex) return range
    return this.#own
  }
}

/** Returns the internal id, which names the topic in the cluster's files and log events. */
export function topicIndexOf(topicId: number): number {
  return topicId % topicIndexes
}

function rangeOf({ clusterId, lastIndex, isTagged }: IdOrigin): IdRange {
  return { clusterId, lastIndex, base: isTagged ? tagOf(clusterId) * topicIndexes : 0 }
}

/** Derives the cluster's tag from its id. The tag is never 0, and has 20 bits so that topic ids stay safe integers. */
function tagOf(clusterId: string): number {
  return crc32c(encoder.encode(clusterId)) >>> 12 || 1
}
