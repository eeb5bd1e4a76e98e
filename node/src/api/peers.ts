// Remote procedure calls between the nodes of a cluster. `Peers` is the only way to call another node, and
// doors/nats/peers.ts implements it over the mesh.

import type { QuorateError, Verb } from '@quorate/protocol'
import type { Invocation, ReplyOf, RequestOf, SchemaWithin } from '@quorate/protocol/private'
import type { AuditActor } from './caller.ts'
import type { Respond } from './request.ts'

/**
 * A procedure that nodes call on each other. Requests and replies are validated on arrival, because the
 * other node may run another version. Fields that a newer version adds are ignored.
 */
export interface PeerMethod<Body, Reply, Context> {
  /**
   * The method's name on the wire. It must never change, because nodes of older versions call the method by this
   * name.
   */
  readonly name: string
  readonly request: SchemaWithin<Body>
  /** The schema of the reply, or `'bytes'` for a binary reply (`Chunks`), which is sent without copying. */
  readonly reply: SchemaWithin<Reply> | 'bytes'
  /** How long the caller waits for the reply. The default is `limits.peerQuestionTimeoutMs`. */
  readonly timeoutMs?: number
  /** Serves a call. It must call `done` exactly once, either synchronously or later. */
  serve(context: Context, body: Body, done: Respond<Reply>): void
}

/**
 * The result of a request to another node. For an error, `isReply` is true if that node sent it, and false if the
 * node was unreachable or did not answer.
 */
export type PeerOutcome<Reply> =
  { readonly value: Reply } | { readonly error: QuorateError; readonly isReply: boolean }

/** An API operation that one node sends to another. */
export type PeerInvocation<Each extends Verb> = Invocation<RequestOf<Each>> & {
  readonly verb: Each
  /** Names the client to the leader, in an operation that only leaders serve. See `ApiCall.onBehalfOf`. */
  readonly onBehalfOf?: AuditActor | undefined
}

export interface Peers {
  /** Calls a method on a node, which may be this one. `done` is called once, possibly synchronously. */
  call<Body, Reply>(
    node: string,
    method: PeerMethod<Body, Reply, never>,
    body: Body,
    done: Respond<Reply>,
  ): void
  /** Calls a method on every node that is up, including this one. */
  callAll<Body, Reply>(
    method: PeerMethod<Body, Reply, never>,
    body: Body,
    done: (replies: Reply[], failures: QuorateError[]) => void,
  ): void
  /** Runs an API operation on another node, which trusts this node to have authorized it. */
  invoke<Each extends Verb>(
    node: string,
    request: PeerInvocation<Each>,
    timeoutMs: number,
    done: (outcome: PeerOutcome<ReplyOf<Each>>) => void,
  ): void
}

/** Runs `begin` for all items concurrently, and calls `done` with the results in the order of the items. */
export function together<Item, Result>(
  items: readonly Item[],
  begin: (item: Item, done: (result: Result) => void) => void,
  done: (results: Result[]) => void,
): void {
  const results: Result[] = []
  let open = items.length
  if (open === 0) done(results)
  for (const [index, item] of items.entries()) {
    begin(item, (result) => {
      results[index] = result
      open -= 1
      if (open === 0) done(results)
    })
  }
}
