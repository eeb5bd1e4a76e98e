// Defines the messages of the metadata actor. Requests and reads from this node are forwarded to the leader and retried
// until their deadline. Those that a peer has forwarded to this replica are attempted only once.

import type { ReplicaId } from '@quorate/raft'
import type { Respond } from '../api/request.ts'
import type { RecoveredMessage, ReplicaMessage } from '../replication/replica-message.ts'
import type { HealthMessage } from '../replication/shard-health.ts'
import type { CommandReply } from './machine.ts'
import type { MetadataRequest } from './metadata-request.ts'

export interface ProposalResult {
  /** The index of the metadata entry that contains the command. */
  readonly index: number
  readonly reply: CommandReply
}

export type MetadataMessage =
  | ReplicaMessage
  | RecoveredMessage
  /** Makes the leader propose the next queued request. */
  | { readonly type: 'propose-next' }
  | { readonly type: 'transfer'; readonly to: ReplicaId }
  | {
      readonly type: 'propose'
      readonly request: MetadataRequest
      readonly deadlineMs: number
      readonly respond: Respond<ProposalResult>
    }
  /** A linearizable read. It is answered once this node has applied everything committed before the call. */
  | { readonly type: 'read'; readonly deadlineMs: number; readonly respond: Respond<number> }
  | {
      readonly type: 'peer-propose'
      readonly request: MetadataRequest
      /** How much longer the request's caller waits. */
      readonly withinMs: number
      readonly respond: Respond<ProposalResult>
    }
  | { readonly type: 'peer-read'; readonly respond: Respond<number> }
  | HealthMessage
  /** Runs a callback inside the actor, for example to handle the reply to a forwarded request. */
  | { readonly type: 'forwarded'; readonly run: () => void }
  /** Asks again for a replacement of this node's lost replica. */
  | { readonly type: 'replace-lost' }
  /** The retry timer of the waiting requests has fired. */
  | { readonly type: 'retry' }
  /** The leader has changed or entries were applied, so waiting requests may be able to proceed. */
  | { readonly type: 'wake' }
