// Checks that no node admits a credential whose removal it has confirmed, or a client without a login after it has
// confirmed the lock. A confirmation binds every node that the reply did not name as unconfirmed. That includes nodes
// that are added or replaced later, because they must admit nobody until they know the current users.

export class AccessLedger {
  readonly violations: string[] = []
  /** How often each kind of change was confirmed, and each kind of login was judged. */
  readonly tally: Record<string, number> = {}
  /** The removed tokens, oldest first, each with the nodes that have not confirmed its removal. */
  readonly #removed = new Map<string, ReadonlySet<string>>()
  /** The nodes that have not confirmed the lock. It is undefined unless the cluster is certainly locked. */
  #lock: ReadonlySet<string> | undefined
  /** The number of requests to unlock that may still take effect. */
  #unlocking = 0

  get removedTokens(): string[] {
    return [...this.#removed.keys()]
  }

  get isLocked(): boolean {
    return this.#lock !== undefined
  }

  count(what: string): void {
    this.tally[what] = (this.tally[what] ?? 0) + 1
  }

  removed(token: string, unconfirmed: Iterable<string>): void {
    this.#removed.set(token, new Set(unconfirmed))
  }

  locked(unconfirmed: Iterable<string>): void {
    if (this.#unlocking === 0) this.#lock = new Set(unconfirmed)
  }

  /** Records that a request to unlock is being sent. Call the result once it is certain that it has no later effect. */
  unlocking(): () => void {
    this.#lock = undefined
    this.#unlocking += 1
    return () => {
      this.#unlocking -= 1
    }
  }

  /**
   * Records that a login begins, and returns the function that judges its result: the name of the admitted user, '' for
   * a client without a login, or undefined if nobody was admitted. Only what is confirmed by now binds the node.
   */
  attempt(node: string, token: string): (user: string | undefined) => void {
    const isRemoved = this.#removed.get(token)?.has(node) === false
    const lock = this.#lock?.has(node) === false ? this.#lock : undefined
    return (user) => {
      const isLocked = lock !== undefined && lock === this.#lock
      if (isRemoved) this.count('logins with a removed token')
      if (isRemoved && isLocked) this.count('logins at a locked node')
      if (isRemoved && user) {
        this.violations.push(`${node} admits ${user} with a token whose removal is confirmed`)
      } else if (isLocked && user === '') {
        this.violations.push(`${node} admits a client without a login after the lock is confirmed`)
      }
    }
  }
}
