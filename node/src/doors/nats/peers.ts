// Sends and serves calls between nodes over the mesh. A peer method has the subject `$Q.internal.<name>` and a JSON
// body, and its reply is `{ "answer": … }`. An API operation is encoded as a client would send it. Only nodes that
// have proven that they know the cluster secret have a mesh link, so no client can call a peer method.

import { type Chunks, errorOfBody, QuorateError, type Verb } from '@quorate/protocol'
import { Mismatch, type ReplyOf, readValue } from '@quorate/protocol/private'
import {
  type PeerInvocation,
  type PeerMethod,
  type PeerOutcome,
  type Peers,
  together,
} from '../../api/peers.ts'
import { type CallResult, invalidRequest, type Respond } from '../../api/request.ts'
import { limits } from '../../limits/limits.ts'
import type { PeerRequest } from '../../mesh/events.ts'
import type { Mesh } from '../../mesh/mesh.ts'
import { required } from '../../observe/invariants.ts'
import { decodeReply, encodeRequest, type WireMessage } from './operations.ts'
import {
  errorReply,
  jsonBody,
  jsonReply,
  serveWire,
  type WireHandler,
  type WireReply,
} from './wire.ts'

const methodPrefix = '$Q.internal.'

export interface MeshPeersOptions<Context> {
  readonly self: string
  readonly methods: readonly PeerMethod<unknown, unknown, Context>[]
  /** `mesh` and `context` are functions because both are created after this class, and depend on it. */
  mesh(): Pick<Mesh, 'request'>
  context(): Context
  /** Returns the ids of the nodes that are up, including this one. */
  nodesUp(): readonly string[]
  /** Serves an operation of the API that a peer has sent. */
  readonly api: WireHandler
  /** Reports a bug in quorate itself. */
  defect(subject: string, error: unknown): void
}

export class MeshPeers<Context> implements Peers {
  readonly #options: MeshPeersOptions<Context>
  readonly #methods: ReadonlyMap<string, PeerMethod<unknown, unknown, Context>>

  constructor(options: MeshPeersOptions<Context>) {
    this.#options = options
    this.#methods = new Map(options.methods.map((method) => [method.name, method]))
  }

  call<Body, Reply>(
    node: string,
    method: PeerMethod<Body, Reply, never>,
    body: Body,
    done: Respond<Reply>,
  ): void {
    if (node === this.#options.self) {
      // Call the local method directly. It is looked up by name, because the type of the `method` parameter does not
      // say which context it needs.
      this.#method(method.name).serve(this.#options.context(), body, done as Respond<unknown>)
      return
    }
    const message = { subject: methodPrefix + method.name, payload: jsonReply(body).payload }
    const timeoutMs = method.timeoutMs ?? limits.peerQuestionTimeoutMs
    this.#send(node, message, timeoutMs, (reply) => readReply(method.reply, reply), done)
  }

  callAll<Body, Reply>(
    method: PeerMethod<Body, Reply, never>,
    body: Body,
    done: (replies: Reply[], failures: QuorateError[]) => void,
  ): void {
    together<string, CallResult<Reply>>(
      this.#options.nodesUp(),
      (node, answered) => this.call(node, method, body, answered),
      (outcomes) =>
        done(
          outcomes.flatMap((outcome) => ('value' in outcome ? [outcome.value] : [])),
          outcomes.flatMap((outcome) => ('error' in outcome ? [outcome.error] : [])),
        ),
    )
  }

  invoke<Each extends Verb>(
    node: string,
    request: PeerInvocation<Each>,
    timeoutMs: number,
    done: (outcome: PeerOutcome<ReplyOf<Each>>) => void,
  ): void {
    this.#send(
      node,
      encodeRequest(request),
      timeoutMs,
      (reply) => decodeReply(request.verb, reply),
      done,
    )
  }

  /** Serves a request that has arrived from a peer. */
  serve(request: PeerRequest): void {
    const { subject, payload, respond } = request
    const defect = (error: unknown): void => this.#options.defect(subject, error)
    if (!subject.startsWith(methodPrefix)) {
      serveWire(request, this.#options.api, respond, defect)
      return
    }
    try {
      const method = this.#method(subject.slice(methodPrefix.length))
      const body = readValue(method.request, jsonBody(payload))
      if (body instanceof Mismatch)
        throw invalidRequest(
          `the peer method ${method.name} received an invalid body: ${body.describe()}`,
        )
      method.serve(this.#options.context(), body, (outcome) => {
        // Send the error of a binary method as a mesh error, because older versions treat any reply payload of such a
        // method as data.
        if (method.reply === 'bytes')
          respond('error' in outcome ? outcome.error : { payload: outcome.value as Chunks })
        else
          respond(
            'error' in outcome ? errorReply(outcome.error) : jsonReply({ answer: outcome.value }),
          )
      })
    } catch (error) {
      respond(error instanceof QuorateError ? error : new QuorateError('QUORATE_INTERNAL'))
      if (!(error instanceof QuorateError)) defect(error)
    }
  }

  #method(name: string): PeerMethod<unknown, unknown, Context> {
    const method = this.#methods.get(name)
    if (method === undefined) throw invalidRequest(`there is no peer method ${name}`)
    return method
  }

  /** Sends a request to a peer. `read` decodes the reply, and throws the error that it contains, if any. */
  #send<Reply>(
    node: string,
    { subject, headers, payload }: WireMessage,
    timeoutMs: number,
    read: (reply: WireReply) => Reply,
    done: (outcome: PeerOutcome<Reply>) => void,
  ): void {
    const outcomeOf = (reply: WireReply): PeerOutcome<Reply> => {
      try {
        return { value: read(reply) }
      } catch (error) {
        if (!(error instanceof QuorateError)) throw error
        return { error, isReply: true }
      }
    }
    this.#options.mesh().request(node, subject, headers, payload, timeoutMs, (error, reply) => {
      // This callback runs inside the mesh's actor, which an exception from `done` must not crash.
      try {
        if (reply !== undefined) done(outcomeOf(reply))
        else
          done({
            error: required(error, 'a request ends with a reply or an error'),
            isReply: false,
          })
      } catch (defect) {
        this.#options.defect(subject, defect)
      }
    })
  }
}

/** Decodes a peer method's reply. An unreadable reply is treated like a lost one: the outcome is unknown. */
function readReply<Reply>(
  schema: PeerMethod<never, Reply, never>['reply'],
  { payload }: WireReply,
): Reply {
  if (schema === 'bytes') return payload as Reply
  let body: Readonly<Record<string, unknown>> = {}
  try {
    body = jsonBody(payload)
  } catch {
    // Leave `body` empty. The check below then rejects the reply, because it has no `answer`.
  }
  const answer = readValue(schema, body['answer'])
  const error = errorOfBody(body)
  if (error === undefined && !(answer instanceof Mismatch)) return answer
  throw (
    error ??
    new QuorateError('QUORATE_UNKNOWN_OUTCOME', 'the reply of another node could not be decoded')
  )
}
