// Turns what a node learns about leaders, links and topics into the entries of its change log. Until the node has
// caught up after its start, it learns only of past changes to leaders and topics, which are therefore left out.

import { isLetterTopic } from '@quorate/protocol'
import type { ClusterChange } from '@quorate/protocol/private'
import { ChangeLog } from '../observe/change-log.ts'
import type { KnownLeader } from '../replication/leader-table.ts'
import type { NodeParts } from './node-parts.ts'

type ChangeSources = Pick<NodeParts, 'nodeId' | 'environment' | 'machine' | 'health' | 'leadership'>

export class NodeChanges {
  readonly log: ChangeLog
  readonly #sources: ChangeSources
  /** The names of the topics by id, as of the last call of `topicsChanged`. */
  #topics = new Map<number, string>()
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
    const before = this.#topics
    const listed = this.#sources.machine.clientTopics().filter(({ name }) => !isLetterTopic(name))
    this.#topics = new Map(listed.map(({ id, name }) => [id, name]))
    for (const [id, topic] of before) {
      if (!this.#topics.has(id)) this.#addNews({ kind: 'topic-deleted', topic })
    }
    for (const [id, topic] of this.#topics) {
      if (!before.has(id)) this.#addNews({ kind: 'topic-created', topic })
    }
  }

  #addNews(change: Omit<ClusterChange, 'timestampMs'>): void {
    if (this.#sources.health.isCaughtUp) this.#add(change)
  }

  #add(change: Omit<ClusterChange, 'timestampMs'>): void {
    this.log.add({ timestampMs: this.#sources.leadership.clocks.wallMs(), ...change })
  }
}
