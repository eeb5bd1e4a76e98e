// Protects a Kafka transaction from late requests of the transaction before it. Kafka's requests do not say which
// transaction they belong to. A client that gives up on a request closes its connection, but the request may still
// arrive, and would then commit, abort or add offsets to the next transaction.
//
// The coordinator therefore marks two connections for each transactional id. A request on another connection is refused
// with a retriable error, and only moves the mark. A live client repeats its request, and a late copy is never repeated.
// The marks are kept in memory, so a new coordinator refuses each first attempt.
//
// One mark is not enough, because a client may send its offsets over another connection than its other requests. A
// single mark would then move with every request, so that no TxnOffsetCommit or EndTxn could succeed at once. The
// offsets mark must be cleared at an abort: a client may give up on a TxnOffsetCommit, abort, and send no offsets in
// its next transaction, and the late request would still find its own connection marked.

export class ConnectionMarks {
  /** The connection of the last InitProducerId, AddPartitionsToTxn, AddOffsetsToTxn or EndTxn. */
  #control: number | undefined
  /** The connection of the last TxnOffsetCommit. It is undefined after an abort. */
  #offsets: number | undefined

  /** Moves the control mark to this connection, and returns true if it was already there. */
  control(connection: number): boolean {
    const isMarked = this.#control === connection
    this.#control = connection
    return isMarked
  }

  /**
   * Moves the offsets mark to this connection, and returns true if it was already there. If that mark is not set, the
   * control mark is compared instead.
   */
  offsets(connection: number): boolean {
    const isMarked = (this.#offsets ?? this.#control) === connection
    this.#offsets = connection
    return isMarked
  }

  /**
   * Clears the offsets mark. The client may have aborted because it gave up on a TxnOffsetCommit on that connection.
   */
  aborted(): void {
    this.#offsets = undefined
  }
}
