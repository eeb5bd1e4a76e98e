// Defines the messages that a partition actor accepts from handlers, the mesh, storage and timers.
// A message that needs an answer carries a callback, which is called exactly once.

import type {
  BatchHeader,
  Bundle,
  Chunks,
  FetchReply,
  FetchRequest,
  WriteResult,
} from '@quorate/protocol'
import type { ReplicaId } from '@quorate/raft'
import type { Caller } from '../../api/caller.ts'
import type { RecoveredMessage, ReplicaMessage } from '../../replication/replica-message.ts'
import type { ShardId } from '../../storage/log/log-entry.ts'
import type { Resumption } from '../eviction/evictions.ts'
import type { OpenKafkaTransaction } from '../held/kafka-rules.ts'
import type { ScheduleAuthor } from '../held/schedule-changes.ts'
import type { ReplicaProducers } from '../kafka/transaction-reports.ts'
import type { LogBrowser } from '../reading/log-browser.ts'
import type { OffsetPosition, OffsetsAnswer } from '../reading/positions.ts'
import type { LeaderAddress } from '../service/leader-service.ts'
import type { ShardReplicaState } from './replica-description.ts'

export interface WriteCommand {
  readonly type: 'write'
  /** The header of the batch, whose CRC has been checked. */
  readonly header: BatchHeader
  readonly batch: Chunks
  /** The decoded `batch`, if it is a bundle. `header` then holds the bundle's sequence numbers. */
  readonly bundle?: Bundle
  /** Set for a bundle that has named records, because they may change schedules. */
  readonly author?: ScheduleAuthor | undefined
  /** Set for a batch of a Kafka transaction, which is held until that transaction commits. */
  readonly transaction?: OpenKafkaTransaction | undefined
  readonly caller?: Caller
  /** Set if the sender is over its disk quota. The batch is then refused with this detail, unless it is a duplicate. */
  readonly refusal?: string | undefined
  /**
   * True if the sender applies its own backpressure (handlers/kafka/write-window.ts). The partition then accepts the
   * write even if its write queue is full.
   */
  readonly isFlowControlled?: boolean
  /** True if the answer to a resend must say `duplicate`, because the sender passes on the resends of its own client. */
  readonly marksResend?: boolean
  /** Set for a Kafka producer, which cannot start again at sequence 0 if the partition has forgotten it. */
  readonly resumption?: Resumption
  /** True if the answer must have `appendTimestampMs` in a topic with `LogAppendTime`. */
  readonly wantsTimestamp?: boolean
  respond(result: WriteResult & { readonly appendTimestampMs?: number | undefined }): void
}

export interface FetchCommand {
  readonly type: 'fetch'
  readonly request: FetchRequest
  readonly caller: Caller
  /** Provides the memory for batches that are read from the disk. Only the reply refers to it afterwards. */
  readonly allocate?: Caller['allocateReply']
  respond(reply: FetchReply): void
}

export interface OffsetsCommand {
  readonly type: 'offsets'
  readonly at: OffsetPosition
  respond(answer: OffsetsAnswer): void
}

export interface BrowseCommand {
  readonly type: 'browse'
  /** Gets undefined unless this replica is a leader that is ready to serve. */
  respond(log: LogBrowser | undefined): void
}

export interface DeleteRecordsCommand {
  readonly type: 'delete-records'
  /** The records below this offset are deleted. */
  readonly below: number | 'latest'
  /** Gets the earliest offset that remains. */
  respond(answer: OffsetsAnswer): void
}

/** A request that only the leader can answer. */
export type ServedCommand =
  WriteCommand | FetchCommand | OffsetsCommand | BrowseCommand | DeleteRecordsCommand

export type PartitionMessage =
  | ServedCommand
  | { readonly type: 'describe'; respond(description: ShardReplicaState): void }
  /** Lists the producers that this replica knows. It gets undefined if the replica has no usable state. */
  | { readonly type: 'producers'; respond(found: ReplicaProducers | undefined): void }
  | ReplicaMessage
  | RecoveredMessage
  /** Continues work of this actor that was waiting, usually for a read. */
  | { readonly type: 'continue'; readonly run: () => void }
  /** Proposes the writes and other changes that have been queued since the last proposal. */
  | { readonly type: 'propose' }
  /** Fires the timer that one of the leader's services has set with `wakeAt`. */
  | { readonly type: 'wake' }
  /**
   * Transfers leadership to `to`, or to the most up-to-date voter if `to` is 0. Unless `urgent` is set, the
   * leader first waits for leased records to be settled.
   */
  | { readonly type: 'transfer'; readonly to: ReplicaId; readonly urgent?: boolean }
  /** Abandons a leadership transfer that has not completed in time. */
  | { readonly type: 'hand-over-due' }
  /** Starts an election immediately, because this replica is a new partition's preferred leader. */
  | { readonly type: 'campaign'; readonly attemptsLeft: number }
  /** The replica is being removed. The actor answers all requests and stops. No message follows. */
  | { readonly type: 'retire'; respond(): void }

/** Answers that this replica is not the leader and did nothing. Names the leader if known. */
export function refuse(
  command: ServedCommand,
  shard: ShardId,
  leader: LeaderAddress | undefined,
): void {
  if (command.type === 'write') command.respond(refusedWrite(shard, leader))
  else if (command.type === 'fetch') command.respond(refusedFetch(leader))
  else if (command.type === 'browse') command.respond(undefined)
  else command.respond({ error: 'QUORATE_NOT_LEADER' })
}

function refusedWrite(
  { topicId, partition }: ShardId,
  leader: LeaderAddress | undefined,
): WriteResult {
  const place = { topicId, partition, error: 'QUORATE_NOT_LEADER', offset: -1 } as const
  return leader === undefined
    ? { ...place, duplicate: false }
    : { ...place, duplicate: false, leader }
}

export function refusedFetch(leader: LeaderAddress | undefined): FetchReply {
  const reply = {
    error: 'QUORATE_NOT_LEADER',
    highWatermark: -1,
    logStartOffset: -1,
    batches: { pieces: [], byteLength: 0 },
  } as const
  return leader === undefined ? reply : { ...reply, leader }
}
