// Defines the result of applying one metadata command: the reply, and a description of what changed.
import type { ErrorCode } from '@quorate/protocol'
import type { GroupRecord } from './group-record.ts'
import type { CommandReply, NodeRecord, Tombstone, TopicMetadata } from './state.ts'

/** Describes what a command changed, for the code that has to react to it. */
export type MetadataChange =
  | { readonly kind: 'topic-created'; readonly topic: TopicMetadata }
  | { readonly kind: 'topic-altered'; readonly topic: TopicMetadata }
  | { readonly kind: 'topic-closing'; readonly topic: TopicMetadata }
  | { readonly kind: 'topic-deleted'; readonly topic: TopicMetadata; readonly tombstone: Tombstone }
  /** The addresses or the zone of the node have changed. */
  | { readonly kind: 'node-changed'; readonly node: NodeRecord }
  | { readonly kind: 'node-added'; readonly node: NodeRecord }
  | { readonly kind: 'node-replaced'; readonly node: NodeRecord }
  | { readonly kind: 'node-leaving'; readonly node: NodeRecord }
  | { readonly kind: 'node-forgotten'; readonly node: NodeRecord }
  /** The replicas or tombstones of one partition, or of the metadata shard (topic 0), changed. */
  | { readonly kind: 'places-changed'; readonly topicId: number; readonly partition: number }
  | { readonly kind: 'rebalancing-changed'; readonly on: boolean }
  | { readonly kind: 'level-raised'; readonly level: number }
  | { readonly kind: 'groups-changed'; readonly settings?: readonly SettingsChange[] }

export interface SettingsChange {
  readonly old: GroupRecord
  readonly record: GroupRecord
}

export interface Execution {
  readonly reply: CommandReply
  readonly change?: MetadataChange
}

export interface CommandPosition {
  readonly index: number
  readonly appendTimeMs: number
}

/**
 * Builds an error reply. `detail` is stored in the replicated state, so its wording must not change between versions.
 */
export function refused(code: ErrorCode, detail: string): Execution {
  return { reply: { error: { code, detail } } }
}

/** A successful result with no change that other code has to react to. */
export const unchanged: Execution = { reply: {} }

export function inRange(value: number, max: number): boolean {
  return Number.isSafeInteger(value) && value >= 1 && value <= max
}
