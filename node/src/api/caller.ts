// Describes who sent a request. A door creates one caller for each connection and attaches it to every request of
// that connection. Whatever a door learns about the other side, such as a user, belongs here.

/**
 * How a request arrived: `nats`, `http` or `kafka` from a client, or `mesh` from another node, which may be forwarding
 * it for a client.
 */
export type DoorKind = 'nats' | 'http' | 'kafka' | 'mesh'

/** The result of a successful login. */
export interface Login {
  readonly user: string
  /** The id of the credential that was used, or 0 for the owner. The login ends when that credential is removed. */
  readonly credential: number
  /** The subject of the token or the certificate with which the client has logged in, for the audit log. */
  readonly subject?: string
}

/** Says who has asked for something, as the audit log shows it. */
export type AuditActor = Pick<Caller, 'door' | 'peer'> & {
  readonly login: Pick<Login, 'user' | 'subject'> | undefined
}

export interface Caller {
  /** Who has logged in on this connection, or undefined if nobody has. */
  readonly login: Login | undefined
  readonly door: DoorKind
  /**
   * True if the other side is a node that has proven that it knows the cluster secret. Its requests skip
   * authorization.
   */
  readonly isTrustedPeer: boolean
  /** The connection's number, which is unique within its door and process. Later connections have higher ones. */
  readonly connection: number
  /** The address of a client or the id of a node, for logs and reports. */
  readonly peer: string
  /** The feature level that a NATS client has announced in CONNECT. It says which replies the client can read. */
  readonly clientLevel?: number | undefined
  /** True for the one caller that all standard NATS clients on a fabric share. None of them uses the client library. */
  readonly isShared?: boolean
  /** The size of the largest reply that can reach the caller, if something other than this node limits it. */
  readonly replyBytesMax?: number | undefined
  /**
   * Returns true if nothing waits to be sent to the caller, so that the memory of all earlier replies can be reused. It is
   * absent if the door cannot tell.
   */
  readonly hasSentAll?: (() => boolean) | undefined
  /**
   * Provides memory into which records are read for a reply. The door reuses it once that reply has been sent, so nothing
   * else may keep a view of it. It is absent if the door reuses no memory in this way.
   */
  readonly allocateReply?: ((byteLength: number) => Uint8Array) | undefined
  /**
   * Asks whether a record of this size may be leased to the caller's session now, and charges it to the user's consume
   * rate if so. It is absent if the user has no such rate.
   */
  readonly admitsRecord?: ((byteLength: number) => boolean) | undefined
  /**
   * True once the connection has closed. Requests that have already arrived are still carried out and answered,
   * because a reply may reach the requester over another connection.
   */
  readonly closed: boolean
  /**
   * Calls `listener` once when the connection closes, or immediately if it is already closed. The listener runs
   * outside any actor, so an actor's listener must do nothing but send that actor a message. Returns a function
   * that unregisters the listener.
   */
  whenClosed(listener: () => void): () => void
}

/**
 * The implementation of `Caller` that a door creates for each connection. The door calls `close` when the
 * connection ends.
 */
export class ConnectedCaller implements Caller {
  login: Login | undefined
  clientLevel: number | undefined
  replyBytesMax: number | undefined
  hasSentAll: Caller['hasSentAll']
  allocateReply: Caller['allocateReply']
  admitsRecord: Caller['admitsRecord']
  readonly door: DoorKind
  readonly connection: number
  readonly peer: string
  /** The listeners registered with `whenClosed`. Invariant: the set is empty once the connection has closed. */
  readonly #watches = new Set<{ readonly listener: () => void }>()
  #closed = false

  constructor(door: DoorKind, connection: number, peer = '') {
    this.peer = peer
    this.door = door
    this.connection = connection
  }

  get isTrustedPeer(): boolean {
    return this.door === 'mesh'
  }

  get closed(): boolean {
    return this.#closed
  }

  whenClosed(listener: () => void): () => void {
    const watch = { listener }
    if (this.#closed) listener()
    else this.#watches.add(watch)
    return () => void this.#watches.delete(watch)
  }

  close(): void {
    this.#closed = true
    for (const watch of this.#watches) {
      this.#watches.delete(watch)
      watch.listener()
    }
  }
}
