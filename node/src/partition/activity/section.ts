// A section is the part of a topic whose partitions have their replicas on the same nodes. All these nodes apply the
// same log entries, so each of them has the section's whole history, and it survives as long as one of them runs. In a
// cluster with as many nodes as replicas, every topic is one section.

import { type SeriesBudget, SeriesSet } from './series-set.ts'

export class ActivitySection {
  /** The sorted ids of the nodes, as `nodesKey` joins them. */
  readonly nodes: string
  readonly topic: SeriesSet
  /** The series of each group, by the id of its metadata record. */
  readonly groups = new Map<number, SeriesSet>()
  /** The sums over all sections with the same nodes. They keep the past of deleted topics. */
  readonly total: SeriesSet
  readonly #budget: SeriesBudget

  constructor(nodes: string, total: SeriesSet, budget: SeriesBudget) {
    this.nodes = nodes
    this.total = total
    this.topic = new SeriesSet(budget)
    this.#budget = budget
  }

  ofGroup(groupId: number): SeriesSet {
    let set = this.groups.get(groupId)
    if (set === undefined) {
      set = new SeriesSet(this.#budget)
      this.groups.set(groupId, set)
    }
    return set
  }

  /** Frees the series of deleted groups, and those without a value in the hour before `step`. */
  sweep(step: number, isDeleted: (groupId: number) => boolean): void {
    this.topic.sweep(step)
    for (const [groupId, set] of this.groups) {
      if (!isDeleted(groupId)) set.sweep(step)
      else {
        set.clear()
        this.groups.delete(groupId)
      }
    }
  }

  clear(): void {
    this.topic.clear()
    for (const set of this.groups.values()) set.clear()
    this.groups.clear()
  }
}

/** Returns the text that identifies a set of nodes. */
export function nodesKey(places: readonly { readonly nodeId: string }[]): string {
  return places
    .map(({ nodeId }) => nodeId)
    .sort()
    .join(',')
}
