// The table of all errors that a user can encounter. A row has the code, its number on the wire, its message,
// whether a retry can help, and what is known about the send that failed. A test checks that
// docs/reference/errors.md matches the table. Released clients extract an error's detail by stripping the known
// message from the start of the text. The messages of QUORATE_OVERLOADED and QUORATE_TIMEOUT must therefore not
// change, because programs read their details.
import { isCarried } from '../options/intake.ts'

/**
 * What is known about a send after its error.
 * - `applied`: the record is in the log, on a quorum of disks.
 * - `not-applied`: it is certain that the record is not in the log and never will be.
 * - `unknown`: it may be in the log, or still get there.
 * - `none`: the error says nothing about a send.
 */
export type Outcome = 'applied' | 'not-applied' | 'unknown' | 'none'

export interface ErrorRow {
  readonly code: ErrorCode
  /** The code as a uint16 on the wire. A number never changes and is never reused. */
  readonly number: number
  /** True if the same request may succeed when it is sent again later. */
  readonly retriable: boolean
  readonly outcome: Outcome
  /** The error message: one sentence without a full stop, because a colon and a detail may be appended. */
  readonly message: string
}

type Row = readonly [number, 'retriable' | 'final', Outcome, message: string]

// The rows are grouped by area. Each area is followed by unused numbers for future errors.
const rows = {
  // Topics
  QUORATE_UNKNOWN_TOPIC: [1, 'final', 'not-applied', 'there is no such topic'],
  QUORATE_TOPIC_EXISTS: [2, 'final', 'none', 'a topic with this name already exists'],
  QUORATE_INVALID_TOPIC: [3, 'final', 'not-applied', 'this is not a valid topic name'],
  QUORATE_NOT_ENOUGH_NODES: [
    4,
    'final',
    'none',
    'the cluster has fewer nodes than the requested number of replicas',
  ],
  QUORATE_TOPIC_IN_USE: [
    5,
    'final',
    'none',
    'adding partitions to this topic is risky at the moment',
  ],

  // Leadership and availability
  QUORATE_NOT_LEADER: [20, 'retriable', 'not-applied', 'this node does not lead the partition'],
  QUORATE_NO_LEADER: [21, 'retriable', 'not-applied', 'the partition has no leader at the moment'],
  QUORATE_NO_QUORUM: [
    22,
    'retriable',
    'not-applied',
    'the leader cannot reach a quorum of replicas',
  ],
  QUORATE_UNKNOWN_OUTCOME: [
    23,
    'retriable',
    'unknown',
    'leadership was lost while the request was in flight',
  ],
  QUORATE_TIMEOUT: [24, 'retriable', 'unknown', 'no answer came before the deadline'],
  QUORATE_DELIVERY_TIMEOUT: [
    25,
    'final',
    'unknown',
    'the record was not acknowledged within the delivery deadline',
  ],
  QUORATE_OVERLOADED: [26, 'retriable', 'not-applied', 'a bounded queue is full'],
  QUORATE_SHUTTING_DOWN: [27, 'retriable', 'not-applied', 'the node is shutting down'],
  QUORATE_CONNECTION_FAILED: [
    28,
    'retriable',
    'not-applied',
    'no connection to the cluster could be made',
  ],
  QUORATE_CLOSED: [29, 'final', 'not-applied', 'this object is closed'],
  QUORATE_DEGRADED: [
    30,
    'retriable',
    'not-applied',
    'the cluster is degraded and accepts records only for more important topics',
  ],
  QUORATE_BACKLOG_FULL: [
    31,
    'retriable',
    'not-applied',
    'the backlog of the topic has reached its limit',
  ],
  QUORATE_DISK_QUOTA_EXCEEDED: [32, 'retriable', 'not-applied', 'the disk quota is used up'],

  // Records, batches, producers, offsets
  QUORATE_RECORD_TOO_LARGE: [
    40,
    'final',
    'not-applied',
    'the record does not fit into a record batch',
  ],
  QUORATE_BATCH_TOO_LARGE: [41, 'final', 'not-applied', 'the record batch is larger than allowed'],
  QUORATE_CORRUPT_BATCH: [42, 'final', 'not-applied', 'the record batch is damaged or malformed'],
  QUORATE_PRODUCER_FENCED: [
    43,
    'final',
    'not-applied',
    'a newer epoch of this producer has written to the partition',
  ],
  QUORATE_OUT_OF_ORDER_SEQUENCE: [
    44,
    'final',
    'not-applied',
    'the batch does not continue the sequence of its producer',
  ],
  QUORATE_UNKNOWN_PRODUCER: [
    45,
    'final',
    'not-applied',
    'the partition does not know this producer, which must start at sequence 0',
  ],
  QUORATE_PRODUCER_TABLE_FULL: [
    46,
    'retriable',
    'not-applied',
    'the partition has reached its limit of producers',
  ],
  QUORATE_OFFSET_OUT_OF_RANGE: [
    47,
    'final',
    'none',
    'the offset is outside the range that the partition holds',
  ],
  QUORATE_DECODE_FAILED: [48, 'final', 'none', 'the record could not be decoded'],
  QUORATE_SCHEMA_INVALID: [
    49,
    'final',
    'not-applied',
    'the value does not match the schema of the topic',
  ],

  // Storage and identity
  QUORATE_DISK_FULL: [60, 'retriable', 'not-applied', 'the disk of the node is full'],
  QUORATE_STORAGE_FAILED: [
    61,
    'final',
    'unknown',
    'the disk refused a read or write that the node depends on',
  ],
  QUORATE_STORAGE_DAMAGED: [62, 'final', 'none', 'stored data is damaged'],
  QUORATE_DATA_IN_USE: [63, 'final', 'none', 'another process is using this data directory'],
  QUORATE_DATA_NOT_FORMATTED: [64, 'final', 'none', 'the data directory is not formatted'],
  QUORATE_DATA_FOREIGN: [
    65,
    'final',
    'none',
    'the directory contains files that do not belong to quorate',
  ],
  QUORATE_DATA_EXISTS: [66, 'final', 'none', 'there is already data at this path'],
  QUORATE_FORMAT_VERSION: [67, 'final', 'none', 'the data was written in another format version'],
  QUORATE_WRONG_CLUSTER: [68, 'final', 'none', 'the other side belongs to another cluster'],
  QUORATE_WRONG_NODE: [69, 'final', 'none', 'the node is not the one that was expected'],

  // Requests and connections
  QUORATE_INVALID_ARGUMENT: [80, 'final', 'not-applied', 'an argument is not valid'],
  QUORATE_INVALID_REQUEST: [81, 'final', 'not-applied', 'the request cannot be understood'],
  QUORATE_UNKNOWN_SUBJECT: [
    82,
    'final',
    'not-applied',
    'there is no such subject in the quorate API',
  ],
  QUORATE_PERMISSION: [83, 'final', 'not-applied', 'this connection may not do that'],
  QUORATE_PAYLOAD_TOO_LARGE: [84, 'final', 'not-applied', 'the payload is larger than allowed'],
  QUORATE_UNSUPPORTED: [85, 'final', 'not-applied', 'this version does not support that'],
  QUORATE_INTERNAL: [86, 'final', 'unknown', 'a bug in quorate stopped the request'],
  QUORATE_AUTHENTICATION: [87, 'final', 'not-applied', 'the node refused the login'],

  // Starting a node
  QUORATE_PORT_IN_USE: [100, 'final', 'none', 'another process listens on this port'],
  QUORATE_INSECURE_BIND: [
    101,
    'final',
    'none',
    'listening beyond this machine needs a certificate or --insecure',
  ],
  QUORATE_NODE_VERSION: [102, 'final', 'none', 'this version of Node.js is too old'],
  QUORATE_TOO_MANY_FILES: [
    103,
    'final',
    'none',
    'this process has reached its limit of open files',
  ],

  // Cluster membership and replica placement
  QUORATE_UNKNOWN_NODE: [110, 'final', 'none', 'the cluster has no such node'],
  QUORATE_NODE_EXISTS: [111, 'final', 'none', 'the cluster already has a node with this id'],
  QUORATE_NODE_LEAVING: [112, 'final', 'none', 'the node is leaving the cluster'],
  QUORATE_NODE_IN_USE: [113, 'final', 'none', 'the node is still part of the cluster'],
  QUORATE_MOVE_IN_FLIGHT: [
    114,
    'retriable',
    'none',
    'earlier moves of the partition are not finished',
  ],
  QUORATE_NODE_ALIVE: [115, 'final', 'none', 'the node is still alive'],
  QUORATE_DATA_AT_RISK: [116, 'final', 'none', 'the change can lose acknowledged records'],

  // Groups
  QUORATE_UNKNOWN_GROUP: [120, 'final', 'none', 'there is no such group'],
  QUORATE_GROUP_CONFIG_MISMATCH: [121, 'final', 'none', 'the group uses another order'],
  QUORATE_GROUP_IN_USE: [122, 'final', 'none', 'the group has members'],
  QUORATE_GROUPS_FULL: [123, 'final', 'none', 'the cluster has reached its limit of groups'],
  QUORATE_LEASE_LOST: [
    124,
    'final',
    'none',
    'the lease has ended, so an unacknowledged message will be delivered again',
  ],
  QUORATE_HANDLER_TIMEOUT: [125, 'retriable', 'none', 'the handler did not finish in time'],
  QUORATE_EVENT_LOOP_BLOCKED: [126, 'final', 'none', 'the event loop was blocked'],
  QUORATE_CONSUMER_STALLED: [127, 'final', 'none', 'a consumer is stalled'],
  QUORATE_TOO_SCATTERED: [
    128,
    'final',
    'none',
    'the group has reached its limit of scattered unsettled records',
  ],

  // Delay, idempotency keys, transactions
  QUORATE_IDEMPOTENCY_MISMATCH: [
    140,
    'final',
    'not-applied',
    'the idempotency key was used for something else',
  ],
  QUORATE_IDEMPOTENCY_WINDOW_FULL: [
    141,
    'retriable',
    'not-applied',
    'the partition or one of its nodes has no room for more idempotency keys',
  ],
  QUORATE_DELAY_TOO_LONG: [142, 'final', 'not-applied', 'the delay is too long'],
  QUORATE_HELD_FULL: [
    143,
    'retriable',
    'not-applied',
    'the partition has reached its limit of delayed and uncommitted records',
  ],
  QUORATE_TRANSACTION_ABORTED: [144, 'retriable', 'not-applied', 'the transaction was aborted'],
  QUORATE_UNDECIDED: [
    145,
    'final',
    'unknown',
    'the transaction is not decided yet, and the cluster will resolve it by itself',
  ],
  QUORATE_TRANSACTION_ENDED: [146, 'final', 'not-applied', 'the transaction has ended'],
  QUORATE_ROLLED_BACK: [147, 'final', 'not-applied', 'the half message was already rolled back'],
  QUORATE_IN_PROGRESS: [148, 'retriable', 'unknown', 'an earlier call is still running'],

  // Users
  QUORATE_UNKNOWN_USER: [160, 'final', 'none', 'there is no such user'],
  QUORATE_USER_EXISTS: [161, 'final', 'none', 'a user with this name already exists'],

  // Backups
  QUORATE_BACKUP_NOT_FOUND: [170, 'final', 'none', 'the backup was not found'],
  QUORATE_BACKUP_DAMAGED: [171, 'final', 'none', 'the backup is damaged'],
  QUORATE_BACKUP_IN_USE: [172, 'final', 'none', 'another process writes to this backup directory'],
  QUORATE_BACKUP_FOREIGN: [173, 'final', 'none', 'the backup location cannot be used'],
  QUORATE_BACKUP_DISK_FULL: [174, 'final', 'none', 'the disk of the backup directory is full'],
  QUORATE_BACKUP_INCOMPLETE: [175, 'final', 'none', 'the backup could not be completed'],
  QUORATE_BUCKET_FAILED: [176, 'final', 'none', 'the bucket cannot be used'],
} as const

export type ErrorCode = keyof typeof rows

export const errorTable: readonly ErrorRow[] = Object.entries<Row>(rows).map(
  ([code, [number, retry, outcome, message]]) => ({
    code: code as ErrorCode,
    number,
    retriable: retry === 'retriable',
    outcome,
    message,
  }),
)

const byCode = new Map<string, ErrorRow>(errorTable.map((each) => [each.code, each]))
const byNumber = new Map<number, ErrorRow>(errorTable.map((each) => [each.number, each]))

export function isErrorCode(text: string): text is ErrorCode {
  return byCode.has(text)
}

export function errorByCode(code: ErrorCode): ErrorRow {
  return byCode.get(code)!
}

/** Returns the error code with this wire number, or `undefined` if it is unknown, as a newer version's may be. */
export function errorByNumber(number: number): ErrorCode | undefined {
  return byNumber.get(number)?.code
}

export interface QuorateErrorOptions {
  readonly cause?: unknown
  /** Overrides the code's usual outcome when more is known, for example after earlier attempts. */
  readonly outcome?: Outcome | undefined
}

/** The class of every error that quorate throws. Check its `code`, because the wording of `message` may change. */
export class QuorateError extends Error {
  override readonly name: string = 'QuorateError'
  /** Says what kind of error this is. Codes never change. */
  readonly code: ErrorCode
  /** True if the same request may succeed when it is sent again later. */
  readonly retriable: boolean
  /** Says whether the record was stored. If it is `'unknown'`, sending again can create a duplicate. */
  readonly outcome: Outcome
  /** The part of the message that is specific to this occurrence, such as the name of the topic. */
  readonly detail: string | undefined
  /**
   * How long to wait before sending again. Only QUORATE_DEGRADED, QUORATE_BACKLOG_FULL and QUORATE_DISK_QUOTA_EXCEEDED
   * have it.
   */
  declare readonly retryAfterMs?: number

  constructor(code: ErrorCode, detail?: string, options: QuorateErrorOptions = {}) {
    const row = errorByCode(code)
    // The detail of an invalid argument or a missing right says everything, so it needs no prefix.
    const isWhole = code === 'QUORATE_INVALID_ARGUMENT' || code === 'QUORATE_PERMISSION'
    super(
      isWhole && detail ? detail : fullText(code, detail),
      options.cause === undefined ? undefined : { cause: options.cause },
    )
    this.code = code
    this.retriable = row.retriable
    this.outcome = options.outcome ?? row.outcome
    this.detail = detail
    if (isCarried(code)) this.retryAfterMs = 1000
  }
}

/** The body of every JSON reply that is an error. The code is also in the header `q-error`. */
export interface ErrorBody {
  readonly error: {
    readonly code: ErrorCode
    readonly message: string
    readonly retriable: boolean
    readonly outcome: Outcome
  }
}

/** The bodies of the errors whose code this version does not know. A node that forwards such an error must not change it. */
const unknownBodies = new WeakMap<QuorateError, ErrorBody>()

export function errorBody(error: QuorateError): ErrorBody {
  const { code, detail, retriable, outcome } = error
  return (
    unknownBodies.get(error) ?? {
      error: { code, message: fullText(code, detail), retriable, outcome },
    }
  )
}

function fullText(code: ErrorCode, detail: string | undefined): string {
  const { message } = errorByCode(code)
  if (detail === undefined) return message
  // The detail may be the whole message of another error with the same code.
  return detail.startsWith(`${message}: `) ? detail : `${message}: ${detail}`
}

const outcomes: readonly string[] = ['applied', 'not-applied', 'unknown', 'none']

/**
 * Returns the error in a JSON reply, or `undefined` if the reply is not an error. An unknown code from a newer
 * version becomes QUORATE_INTERNAL, and keeps the text and the outcome that the node sent.
 */
export function errorOfBody(body: unknown): QuorateError | undefined {
  if (typeof body !== 'object' || body === null || !('error' in body)) return undefined
  const error = body.error
  if (typeof error !== 'object' || error === null) return undefined
  const { code, message, outcome } = error as Record<string, unknown>
  if (typeof code !== 'string') return undefined
  const known = isErrorCode(code) ? code : 'QUORATE_INTERNAL'
  const text = typeof message === 'string' ? message : ''
  const stated = outcomes.includes(outcome as string) ? (outcome as Outcome) : undefined
  const detail = known === code ? detailOf(known, text) : `${code} ${text}`
  const decoded = new QuorateError(known, detail, { outcome: stated })
  if (known !== code) unknownBodies.set(decoded, { error } as ErrorBody)
  return decoded
}

function detailOf(code: ErrorCode, message: string): string | undefined {
  const { message: text } = errorByCode(code)
  if (message.startsWith(`${text}: `)) return message.slice(text.length + 2)
  return message === text || message === '' ? undefined : message
}
