// Protects a Kafka transaction from late requests of the transaction before it. Kafka's requests do not say which
// transaction they belong to. A client that gives up on a request closes its connection, but the request may still
// arrive, and would then commit, abort or add offsets to the next transaction.
//
// The coordinator therefore marks two connections for each transactional id. A request on another connection is refused
// with a retriable error, and only moves the mark. A live client repeats its request, and a late copy is never repeated.
// The marks are kept in memory, so a new coordinator refuses each first attempt.
//
// One mark is not enough, because a client may send its offsets over another connection than its other requests. A
// model checker has found these rules, so do not simplify them without one.

export class ConnectionMarks {
  /** The connection of the last InitProducerId, AddPartitionsToTxn, AddOffsetsToTxn or EndTxn. */
  #control: number | undefined
  /** The connection of the last TxnOffsetCommit. It is undefined after an abort. */
  #offsets: number | undefined

  /** Moves the first mark, and returns true if it was already on this connection. */
  control(connection: number): boolean {
    const isMarked = this.#control === connection
    this.#control = connection
    return isMarked
  }

  /** Moves the second mark, and returns true if it was already on this connection. While it is clear, the first counts. */
  offsets(connection: number): boolean {
    const isMarked = (this.#offsets ?? this.#control) === connection
    this.#offsets = connection
    return isMarked
  }

  /** Clears the second mark. The client may have aborted because it gave up on a TxnOffsetCommit on that connection. */
  aborted(): void {
    this.#offsets = undefined
  }
}
