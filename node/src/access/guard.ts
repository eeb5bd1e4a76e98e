// Enforces rights for the callers of one node. It finds the caller's user in the current access table, asks
// rights.ts, and audits what is missing. The node that holds the client's connection decides, so requests
// from other nodes always pass.

import { QuorateError } from '@quorate/protocol'
import { ownerName } from '@quorate/protocol/private'
import type { Caller } from '../api/caller.ts'
import type { Audit } from './audit.ts'
import { allowedBy, lackText, type Permission, permissionText } from './rights.ts'
import type { CurrentAccess, User } from './table.ts'

export type Subject = Pick<Caller, 'door' | 'peer' | 'login' | 'isTrustedPeer'>

const owner: User = { name: ownerName, role: 'admin', grants: [], credentials: [] }

/** The number of remembered permissions of all users together. When it is reached, all are forgotten. */
const rememberedMax = 100_000
/** A client chooses the names in its requests, so an error repeats only this many characters of one. */
const shownLengthMax = 300

interface RefusalOptions {
  /** What the error says instead of the missing right, if the caller must not learn the resource's name. */
  readonly shown?: string | undefined
  /** The flags of `quorate user grant` that give the missing right, if there are any. */
  readonly remedy?: string | undefined
  /** True to refuse even if the cluster is not locked. */
  readonly isEnforced?: boolean
}

export class Guard {
  readonly current: CurrentAccess
  readonly audit: Audit
  /** For each user and right, the ids of the topics or groups on which the user is known to have that right. */
  #remembered = new WeakMap<User, Map<Permission['right'], Set<number>>>()
  #rememberedCount = 0

  constructor(current: CurrentAccess, audit: Audit) {
    this.current = current
    this.audit = audit
  }

  /** Returns the caller's user, or undefined if the caller has not logged in or its credential has been removed. */
  userOf({ login }: Pick<Caller, 'login'>): User | undefined {
    if (login === undefined) return undefined
    if (login.user === ownerName) return owner
    const user = this.current.table?.users.get(login.user)
    return user?.credentials.some(({ id }) => id === login.credential) ? user : undefined
  }

  /** True if a missing right refuses the requests of clients. */
  get isLocked(): boolean {
    const { mode } = this.current
    return mode !== 'open' && mode !== 'auditing'
  }

  /** True if the caller's rights are checked and a missing one is audited, whether or not it refuses the request. */
  auditsRights(caller: Subject): boolean {
    return !caller.isTrustedPeer && this.current.mode !== 'open'
  }

  /** True if a missing right refuses the caller's requests. */
  enforcesRights(caller: Subject): boolean {
    return !caller.isTrustedPeer && this.isLocked
  }

  /**
   * True if the caller's user has the permission, whether or not the cluster is locked. If `id` is given, it must be
   * the id of the topic or group that the permission names. The user's grants are then searched only once.
   */
  has(caller: Subject, permission: Permission, id?: number): boolean {
    const user = this.userOf(caller)
    if (user === undefined) return false
    if (id !== undefined && this.#remembered.get(user)?.get(permission.right)?.has(id)) return true
    if (allowedBy(user, permission) === undefined) return false
    if (id !== undefined) this.#remember(user, permission.right, id)
    return true
  }

  /** True if the caller may use the permission now. Nothing is audited, so lists use this to leave out rows. */
  allows(caller: Subject, permission: Permission): boolean {
    return !this.enforcesRights(caller) || this.has(caller, permission)
  }

  /** Returns the error with which to refuse the request, or undefined if it may go on. A missing right is audited. */
  check(caller: Subject, verb: string, permission: Permission): QuorateError | undefined {
    if (!this.auditsRights(caller) || this.has(caller, permission)) return undefined
    return this.refuse(caller, verb, permissionText(permission), lackText(permission))
  }

  /** Audits that the caller lacks `missing`. Returns the error, or undefined if rights are not enforced. */
  refuse(
    caller: Subject,
    verb: string,
    missing: string,
    { shown = missing, remedy, isEnforced = this.enforcesRights(caller) }: RefusalOptions = {},
  ): QuorateError | undefined {
    if (this.auditsRights(caller)) this.audit.refused(caller, verb, missing, isEnforced)
    if (!isEnforced) return undefined
    const who =
      caller.login === undefined ? 'a client without a login' : `user ${caller.login.user}`
    const lack = `${who} lacks ${shown.slice(0, shownLengthMax)}`
    // Flags are never cut, because they would then grant something else.
    const helps =
      caller.login !== undefined && remedy !== undefined && remedy.length <= shownLengthMax
    return new QuorateError('QUORATE_PERMISSION', helps ? `${lack}; grant ${remedy}` : lack)
  }

  #remember(user: User, right: Permission['right'], id: number): void {
    if (this.#rememberedCount === rememberedMax) {
      this.#remembered = new WeakMap()
      this.#rememberedCount = 0
    }
    const byRight = this.#remembered.get(user) ?? new Map<Permission['right'], Set<number>>()
    this.#remembered.set(
      user,
      byRight.set(right, (byRight.get(right) ?? new Set<number>()).add(id)),
    )
    this.#rememberedCount += 1
  }
}
