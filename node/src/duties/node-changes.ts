// Turns what a node learns about leaders, links and topics into the entries of its change log. Until the node has
// caught up after its start, it learns only of past changes to leaders and topics, which are therefore left out.

import { validTopicName } from '@quorate/protocol'
import type { ClusterChange } from '@quorate/protocol/private'
import type { TopicMetadata } from '../metadata/machine.ts'
import { byName, TopicChanges } from '../metadata/topic-table.ts'
import { ChangeLog } from '../observe/change-log.ts'
import type { KnownLeader } from '../replication/leader-table.ts'
import type { NodeParts } from './node-parts.ts'

type ChangeSources = Pick<NodeParts, 'nodeId' | 'environment' | 'machine' | 'health' | 'leadership'>

export class NodeChanges {
  readonly log: ChangeLog
  readonly #sources: ChangeSources
  /** The names of the topics by id, as of the last call of `topicsChanged`. */
  readonly #topics = new Map<number, string>()
  readonly #topicChanges = new TopicChanges()
  /** The last term of the metadata log whose leader is known. */
  #metadataTerm = 0
  /** The monotonic time at which each peer last became unreachable. */
  readonly #lostAtMs = new Map<string, number>()

  constructor(sources: ChangeSources) {
    this.#sources = sources
    this.log = new ChangeLog(`${sources.nodeId}-${sources.environment.session}`)
  }

  partitionLeader({ topicId, partition, term }: KnownLeader, node: string): void {
    const topic = this.#topics.get(topicId)
    if (topic !== undefined) this.#addNews({ kind: 'leader', node, topic, partition, term })
  }

  metadataLeader(node: string | undefined, term: number): void {
    if (node === undefined || term <= this.#metadataTerm) return
    this.#metadataTerm = term
    this.#addNews({ kind: 'leader', node, term })
  }

  link(node: string, isUp: boolean): void {
    this.#add({ kind: isUp ? 'node-up' : 'node-down', node })
    if (!isUp) this.#lostAtMs.set(node, this.#sources.environment.host.monotonicMs())
  }

  /** Returns true if the peer became unreachable during the last `timeMs`. */
  wasLostWithin(node: string, timeMs: number): boolean {
    const lostAtMs = this.#lostAtMs.get(node) ?? -Infinity
    return this.#sources.environment.host.monotonicMs() - lostAtMs < timeMs
  }

  topicsChanged(): void {
    const { machine } = this.#sources
    const created: TopicMetadata[] = []
    for (const id of this.#topicChanges.take(machine.state.topics, this.#topics.keys())) {
      const [topic, known] = [machine.topicById(id), this.#topics.get(id)]
      if (topic === undefined && known !== undefined) {
        this.#topics.delete(id)
        this.#addNews({ kind: 'topic-deleted', topic: known })
      } else if (topic !== undefined && known === undefined && validTopicName(topic.name))
        created.push(topic)
    }
    for (const { id, name } of created.sort(byName)) {
      this.#topics.set(id, name)
      this.#addNews({ kind: 'topic-created', topic: name })
    }
  }

  #addNews(change: Omit<ClusterChange, 'timestampMs'>): void {
    if (this.#sources.health.isCaughtUp) this.#add(change)
  }

  #add(change: Omit<ClusterChange, 'timestampMs'>): void {
    this.log.add({ timestampMs: this.#sources.leadership.clocks.wallMs(), ...change })
  }
}
