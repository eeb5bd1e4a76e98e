// Defines one row of the table of operations, which is in operations.ts.

import type { Schema } from '../schema/schema.ts'
import type { Invocation, Need } from './rights.ts'

/**
 * Describes a request or reply body. It is JSON unless `encoding` names another format, which each protocol adapter
 * implements itself.
 */
export type BodySchema<Value> = Schema<Value> & { readonly encoding?: string }

export interface Operation<Request, Reply> {
  readonly meaning: string
  /** The names that a request gives outside its body: in a subject, or in the path of a URL. */
  readonly names?: readonly ('group' | 'topic' | 'lease')[]
  readonly request: BodySchema<Request>
  readonly reply: BodySchema<Reply>
  /** The rights that the request needs in addition to a login. */
  readonly needs: (request: Invocation<Request>) => readonly Need[]
  /** Set if the request needs its rights even on a cluster that is not locked. */
  readonly evenIfOpen?: true
  /** Says in words what the request changes, for the audit log. A request that gives undefined is not audited. */
  readonly changes: (request: Invocation<Request>) => string | undefined
  /** The feature level that the cluster must have before the request is served. */
  readonly level?: number | ((body: Request) => number | undefined)
  /** `safe` means that a client may send the request again when it does not know the outcome. */
  readonly retry: 'safe' | 'unsafe'
  /**
   * Says which node serves the request.
   * - `any`: the node that receives the request serves it.
   * - `all`: that node serves it after asking the other nodes, so clients allow more time for an attempt.
   * - `forward`: that node passes it on, once, to the node that leads the partition or holds the lease.
   * - `leader`: only the partition's leader serves it. Other nodes say where the leader is.
   */
  readonly servedBy: 'any' | 'all' | 'forward' | 'leader'
  /**
   * Set if the request can give a useful answer without a quorum. A node that has no quorum then allows it nearly
   * the full timeout, instead of failing it early.
   */
  readonly withoutQuorum?: true
  /** Set for a long poll. It returns how long the request may wait, which a missing quorum does not shorten. */
  readonly waitMs?: (body: Request) => number
  /** Set if the request is executed even when the client does not ask for a reply. */
  readonly oneWay?: true
}

export function operation<Request, Reply>(
  row: Operation<Request, Reply>,
): Operation<Request, Reply> {
  return row
}

export function encoded<Value>(encoding: string): BodySchema<Value> {
  return { encoding }
}

export const empty = encoded<undefined>('empty')
