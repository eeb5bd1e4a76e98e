// Defines the access table, which holds the users and says whether the cluster is locked. Logins and rights
// are checked against a node's own copy of it, so they need no quorum.

import {
  type Grant,
  groupBy,
  type Quota,
  type RoleName,
  type Verifier,
} from '@quorate/protocol/private'

export type ScramHash = 'sha256' | 'sha512'

/** The keys of a password for one SCRAM mechanism, as a Kafka tool sets them. The bytes are in hexadecimal digits. */
export interface ScramVerifier {
  readonly kind: 'scram'
  readonly hash: ScramHash
  readonly salt: string
  readonly iterations: number
  readonly storedKey: string
  readonly serverKey: string
}

export interface StoredGrant extends Grant {
  /**
   * The certificate id by which a Kafka ACL has named the user, so that the ACL reads back with the same principal. It
   * has no effect on the right.
   */
  readonly principal?: string
}

export interface Credential {
  /** The metadata index of the entry that added the credential. It is never reused, even by another user. */
  readonly id: number
  readonly verifier: Verifier | ScramVerifier
}

/** A user is never modified. A change replaces the object, so results can be cached by its identity. */
export interface User {
  readonly name: string
  readonly role?: RoleName
  readonly grants: readonly StoredGrant[]
  /**
   * Holds one credential, or two during a rotation, oldest first. All SCRAM verifiers count as one; see `rotationOf`. A
   * user that a Kafka tool has created may have none.
   */
  readonly credentials: readonly Credential[]
  /** The limits that are set for this user. The others follow the table's `defaultQuota`. */
  readonly quota?: Quota
}

export interface AccessTable {
  /** The metadata index of the last change, or 0 if there has been none. Of two tables, the higher index wins. */
  readonly index: number
  readonly locked: boolean
  readonly users: ReadonlyMap<string, User>
  readonly defaultQuota?: Quota | undefined
}

/** Returns a user's credentials as a rotation sees them, oldest first. The SCRAM verifiers form one group. */
export function rotationOf(credentials: readonly Credential[]): Credential[][] {
  const groups = groupBy(credentials, (each) => (each.verifier.kind === 'scram' ? 'scram' : each))
  return [...groups.values()]
}

/** Returns grants as the API shows them: without their principals, and each only once. */
export function plainGrants(grants: readonly StoredGrant[]): Grant[] {
  return [...new Map(grants.map(({ right, on }) => [`${right} ${on}`, { right, on }])).values()]
}

export const openTable: AccessTable = { index: 0, locked: false, users: new Map() }

/**
 * Says how a node treats its clients.
 * - `open`: there are no users, and everybody may do everything.
 * - `auditing`: there are users but no lock. Logins and rights are checked, but a failure is only audited.
 * - `locked`: the cluster is locked or this node is strict. Every client logs in, and needs a right for each request.
 * - `unknown`: the node has no table yet, and admits only the owner.
 */
export type AccessMode = 'open' | 'auditing' | 'locked' | 'unknown'

/** Holds the table that a node currently uses, and tells listeners when it changes. */
export class CurrentAccess {
  /** True if the node listens beyond loopback without `--insecure`. It then requires TLS, and acts as locked. */
  readonly isStrict: boolean
  readonly #listeners: (() => void)[] = []
  #table: AccessTable | undefined

  constructor(table: AccessTable | undefined, isStrict: boolean) {
    this.#table = table
    this.isStrict = isStrict
  }

  get table(): AccessTable | undefined {
    return this.#table
  }

  get mode(): AccessMode {
    const table = this.#table
    if (table === undefined) return 'unknown'
    if (table.locked || this.isStrict) return 'locked'
    return table.users.size === 0 ? 'open' : 'auditing'
  }

  /** Switches to `table` if it is newer than the current one. Returns true if it was. */
  adopt(table: AccessTable): boolean {
    if (this.#table !== undefined && table.index <= this.#table.index) return false
    this.#table = table
    for (const listener of this.#listeners) listener()
    return true
  }

  /** Calls `listener` synchronously after each change of the table. */
  whenChanged(listener: () => void): void {
    this.#listeners.push(listener)
  }
}
