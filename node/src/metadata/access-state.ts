// Holds the users, the default quota and the lock inside the metadata state. It keeps its size and an index of credentials up to
// date, so the cost of applying a command does not grow with the number of users. execute-access.ts changes it.

import type { Quota, Verifier } from '@quorate/protocol/private'
import { credentialKey } from '../access/external-identity.ts'
import { type StoredTable, toStored } from '../access/stored-table.ts'
import type { AccessTable, User } from '../access/table.ts'
import { jsonBytes } from './group-settings.ts'

export class AccessState {
  /** The index of the last change. See `AccessTable`. Invariant: it rises with every change. */
  index: number
  locked: boolean
  defaultQuota: Quota | undefined
  readonly #users = new Map<string, User>()
  /** Maps the key of each credential (see `credentialKey`) to the name of its user. */
  readonly #owners = new Map<string, string>()
  #sizeBytes = 0
  #table: AccessTable | undefined

  constructor(stored: StoredTable = { index: 0, locked: false, users: [] }) {
    this.index = stored.index
    this.locked = stored.locked
    this.defaultQuota = stored.defaultQuota
    for (const user of stored.users) this.put(user)
  }

  get users(): ReadonlyMap<string, User> {
    return this.#users
  }

  /** The total size of all users as JSON. */
  get sizeBytes(): number {
    return this.#sizeBytes
  }

  /** Returns the name of the user who has this credential. A password has no owner. */
  ownerOf(verifier: Verifier): string | undefined {
    const key = credentialKey(verifier)
    return key === undefined ? undefined : this.#owners.get(key)
  }

  put(user: User): void {
    this.remove(user.name)
    this.#users.set(user.name, user)
    this.#sizeBytes += jsonBytes(user)
    for (const key of keysOf(user)) this.#owners.set(key, user.name)
  }

  remove(name: string): void {
    const user = this.#users.get(name)
    if (user === undefined) return
    this.#users.delete(name)
    this.#sizeBytes -= jsonBytes(user)
    for (const key of keysOf(user)) this.#owners.delete(key)
  }

  /** Returns a copy that later commands do not change. */
  table(): AccessTable {
    const { index, locked, defaultQuota } = this
    if (this.#table?.index !== index)
      this.#table = {
        index,
        locked,
        users: new Map(this.#users),
        ...(defaultQuota && { defaultQuota }),
      }
    return this.#table
  }

  /** Returns the state as plain data, or undefined if the cluster has never had a user or a lock. */
  fields(): StoredTable | undefined {
    return this.index === 0 && !this.locked ? undefined : toStored(this)
  }
}

function keysOf({ credentials }: User): string[] {
  return credentials.flatMap(({ verifier }) =>
    verifier.kind === 'scram' ? [] : (credentialKey(verifier) ?? []),
  )
}
