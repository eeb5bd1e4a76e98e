// Bodies of the JSON requests and replies with which operators look at groups and change them, beside
// those of group-types.ts. Fields without a value are absent.
import type { GroupStart, GroupSummary, OrderBy } from './group-types.ts'

export interface PageRequest {
  /** `next` of the page before. A reply without `next` is the last page. */
  readonly after?: string
}

export interface GroupListReply {
  readonly groups: readonly GroupSummary[]
  readonly next?: string
}

export interface GroupReply {
  readonly group: string
}

export interface GroupResetRequest {
  readonly to?:
    | GroupStart
    | { readonly offsets: readonly { readonly partition: number; readonly offset: number }[] }
  readonly orderBy?: OrderBy
  readonly dryRun?: boolean
}

export interface GroupReset {
  /** Those that were moved. */
  readonly partitions: readonly {
    readonly partition: number
    readonly from?: number
    readonly to: number
    /** Records that were settled, and come again. */
    readonly repeated?: number
    /** Records that were unsettled, parked or dead letters, and never come. */
    readonly skipped?: number
  }[]
}

/** Which dead letters; all that is given must hold. Default: all. */
export interface DeadLetterFilter {
  readonly ids?: readonly string[]
  readonly topic?: string
  readonly key?: string
  /** A part of the error's text. */
  readonly error?: string
}

export interface DeadLettersRequest extends DeadLetterFilter, PageRequest {
  /** Default 100. */
  readonly limit?: number
}

export interface DeadLettersReply {
  /** Newest first. Also an empty page may have a next one. */
  readonly deadLetters: readonly ListedDeadLetter[]
  readonly next?: string
}

export interface ListedDeadLetter extends DeadLetter {
  /** Key, headers and value are left out: `fetch` gives them. */
  readonly large?: true
  /** Of a large one that has moved: where it lies in `$dlq.<group>`. */
  readonly copyOffset?: number
}

/** The first page changes nothing; each further one may be asked for again. */
export interface TakeDeadLetters extends DeadLetterFilter, PageRequest {
  readonly dryRun?: boolean
}

export interface DeadLettersTaken {
  /** By this request. */
  readonly count: number
  readonly next?: string
}

export interface DeadLetter {
  /** The message's `id`. */
  readonly id: string
  readonly group: string
  readonly topic: string
  readonly partition: number
  readonly offset: number
  /** Given by the producer. Where the batch cannot be decoded: the time of the failure. */
  readonly timestampMs: number
  readonly failedTimestampMs: number
  readonly attempts: number
  /** The last error with its stack, cut to 512 bytes. */
  readonly error: string
  /** UTF-8; else `keyBase64`. */
  readonly key?: string
  readonly keyBase64?: string
  readonly headers: Readonly<Record<string, string>>
  /** Those that are no UTF-8, once more. */
  readonly headersBase64?: Readonly<Record<string, string>>
  /** UTF-8; else `valueBase64`. */
  readonly value?: string
  readonly valueBase64?: string
}
