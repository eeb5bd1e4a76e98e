// The commands of the metadata log: a closed union and its JSON. A command carries everything it
// does (a placement, not a wish), so `apply` needs no clock and no randomness. Made by
// metadata-request.ts at the leader, applied by machine.ts on every replica. An unknown command or
// field is refused, never skipped: it was written by a newer version.
//
// `requestId` names one request for ever: `<node id>/<anything>`. A proposer that does not know
// what became of its command proposes it again under the same id and gets the first answer.
import { QuorateError } from '@quorate/protocol'
import { z } from 'zod'
import type { ReplicaPlace } from '../replication/places.ts'
import {
  type AlterTopic,
  alterSchemas,
  type ResizePartition,
  topicConfigSchema,
  windowedConfigSchema,
} from './alter-commands.ts'
import { type CloseTopic, closeSchema, type MarkDeciding, markSchema } from './closing-commands.ts'
import { type GroupCommand, groupSchemas } from './group-commands.ts'
import { type Degrade, degradeSchema } from './intake-commands.ts'
import { type MembershipCommand, membershipSchemas } from './membership-commands.ts'
import type { TopicConfig } from './topic-config.ts'

export type { ReplicaPlace } from '../replication/places.ts'
export type { TopicConfig, TopicConfigInput } from './topic-config.ts'

export interface CreateTopic {
  /**
   * The second, from level 3 on: the topic gets `unsettled: 'expire'`. The third, from level 4 on:
   * `config` has an idempotency window, and says `unsettled` itself. The fourth: letter-topics.ts. The
   * fifth, from level 5 on: as the third, with some of Intake.
   */
  readonly kind:
    | 'create-topic'
    | 'create-expiring-topic'
    | 'create-windowed-topic'
    | 'create-letter-topic'
    | 'create-intake-topic'
  readonly requestId: string
  readonly name: string
  readonly replicas: number
  readonly config: TopicConfig
  /** Per partition its replicas, the preferred leader first. Ids follow on without a gap. */
  readonly placement: readonly (readonly Omit<ReplicaPlace, 'sinceIndex'>[])[]
}

export interface DeleteTopic {
  readonly kind: 'delete-topic'
  readonly requestId: string
  readonly name: string
  /** 0: whichever topic has the name; else only this one. */
  readonly topicId: number
}

/** A node tells where it is. A node id has one incarnation; another one is refused. */
export interface RegisterNode {
  readonly kind: 'register-node'
  readonly requestId: string
  readonly nodeId: string
  readonly incarnation: string
  /** `host:port` for clients and peers. */
  readonly address: string
  /** `host:port` of its HTTP door, empty when it has none. */
  readonly httpAddress: string
}

export interface SetAddress {
  readonly kind: 'set-address'
  readonly requestId: string
  readonly nodeId: string
  readonly address: string
  readonly httpAddress: string
}

export interface AllocateProducerIds {
  readonly kind: 'allocate-producer-ids'
  readonly requestId: string
  readonly nodeId: string
  readonly count: number
}

/** A node has removed what tombstones told it to remove; when all nodes have, a tombstone goes. */
export interface ConfirmDrop {
  readonly kind: 'confirm-drop'
  readonly requestId: string
  readonly nodeId: string
  readonly topicId: number
  /** This replica alone; absent: all of the node's replicas of a deleted topic. */
  readonly replicaId?: number
}

/** From now on the cluster writes what this level allows (level.ts). */
export interface SetLevel {
  readonly kind: 'set-level'
  readonly requestId: string
  readonly level: number
  /** Nodes whose data folders refuse programs that know less. */
  readonly prepared: readonly { readonly nodeId: string; readonly incarnation: string }[]
}

export type MetadataCommand =
  | CreateTopic
  | AlterTopic
  | ResizePartition
  | DeleteTopic
  | MarkDeciding
  | CloseTopic
  | RegisterNode
  | SetAddress
  | AllocateProducerIds
  | ConfirmDrop
  | SetLevel
  | Degrade
  | MembershipCommand
  | GroupCommand

const count = z.int().min(0)
const nodeId = z.string().regex(/^[A-Za-z0-9-]{1,32}$/)
const address = z.string().max(261)
const requestId = z.string().min(1).max(128)
const replicaPlace = z.strictObject({ nodeId, replicaId: count })
const config = z.strictObject({
  retentionMs: z.int(),
  retentionBytes: z.int(),
  segmentBytes: z.int(),
  segmentMs: z.int(),
})
const creation = z.strictObject({
  kind: z.literal(['create-topic', 'create-expiring-topic', 'create-letter-topic']),
  requestId,
  name: z.string(),
  replicas: count,
  config,
  placement: z.array(z.array(replicaPlace)),
})

const commandSchema: z.ZodType<MetadataCommand> = z.discriminatedUnion('kind', [
  ...alterSchemas,
  ...membershipSchemas,
  ...groupSchemas,
  creation,
  creation.extend({ kind: z.literal('create-windowed-topic'), config: windowedConfigSchema }),
  creation.extend({ kind: z.literal('create-intake-topic'), config: topicConfigSchema }),
  degradeSchema,
  markSchema,
  closeSchema,
  z.strictObject({ kind: z.literal('delete-topic'), requestId, name: z.string(), topicId: count }),
  z.strictObject({
    kind: z.literal('register-node'),
    requestId,
    nodeId,
    incarnation: z.string().regex(/^[0-9a-f]{16}$/),
    address,
    httpAddress: address,
  }),
  z.strictObject({
    kind: z.literal('set-address'),
    requestId,
    nodeId,
    address,
    httpAddress: address,
  }),
  z.strictObject({ kind: z.literal('allocate-producer-ids'), requestId, nodeId, count }),
  z.strictObject({
    kind: z.literal('confirm-drop'),
    requestId,
    nodeId,
    topicId: count,
    replicaId: z.exactOptional(count),
  }),
  z.strictObject({
    kind: z.literal('set-level'),
    requestId,
    level: count,
    prepared: z.array(z.strictObject({ nodeId, incarnation: z.string() })),
  }),
])

const encoder = new TextEncoder()
const decoder = new TextDecoder('utf-8', { fatal: true })

/** Throws QUORATE_INVALID_ARGUMENT: what no replica could decode never enters the log. */
export function encodeCommand(command: MetadataCommand): Uint8Array {
  const checked = commandSchema.safeParse(command)
  if (!checked.success) {
    throw new QuorateError('QUORATE_INVALID_ARGUMENT', z.prettifyError(checked.error))
  }
  return encoder.encode(JSON.stringify(checked.data))
}

/** Throws a plain Error for bytes that are no command of this version. */
export function decodeCommand(bytes: Uint8Array): MetadataCommand {
  const parsed = commandSchema.safeParse(JSON.parse(decoder.decode(bytes)))
  if (!parsed.success) throw new Error(`no metadata command: ${z.prettifyError(parsed.error)}`)
  return parsed.data
}
