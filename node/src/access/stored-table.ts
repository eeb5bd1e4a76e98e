// Defines the access table as JSON. The metadata's checkpoints, the file `access` and the transfer between nodes
// all use this form.

import {
  grantRights,
  quota,
  roles,
  type Schema,
  s,
  userNamePattern,
  type ValueOf,
  verifier,
} from '@quorate/protocol/private'
import type { AccessTable, ScramVerifier, StoredGrant, User } from './table.ts'

const hex = s.matching(/^(?:[0-9a-f]{2})+$/, 'bytes in hexadecimal digits')
export const scramHashSchema = s.oneOf('sha256', 'sha512')

export const scramVerifierSchema: Schema<ScramVerifier> = s.strict({
  kind: s.oneOf('scram'),
  hash: scramHashSchema,
  salt: hex,
  iterations: s.count,
  storedKey: hex,
  serverKey: hex,
})

export const storedGrantSchema: Schema<StoredGrant> = s.verbatim(
  s.strict({
    right: s.oneOf(...grantRights),
    on: s.refined(s.text, { minLength: 1, maxLength: 256 }),
    principal: s.optional(s.text),
  }),
)

/** The fields are listed in the order in which the metadata creates them, so that equal tables have equal bytes. */
const userSchema: Schema<User> = s.strict({
  name: s.matching(userNamePattern, 'a user name'),
  role: s.optional(s.oneOf(...roles)),
  grants: s.list(storedGrantSchema),
  credentials: s.list(
    s.strict({ id: s.integer, verifier: s.verbatim(s.anyOf(verifier, scramVerifierSchema)) }),
  ),
  quota: s.optional(s.verbatim(quota)),
})

export const storedTableSchema = s.strict({
  index: s.count,
  locked: s.flag,
  users: s.list(userSchema),
  defaultQuota: s.optional(s.verbatim(quota)),
})
export interface StoredTable extends ValueOf<typeof storedTableSchema> {}

/** Returns the table with its users sorted by name. */
export function toStored({ index, locked, users, defaultQuota }: AccessTable): StoredTable {
  const sorted = [...users.values()].sort((a, b) => (a.name < b.name ? -1 : 1))
  return { index, locked, users: sorted, ...(defaultQuota && { defaultQuota }) }
}

export function fromStored({ users, ...rest }: StoredTable): AccessTable {
  return { ...rest, users: new Map(users.map((user) => [user.name, user])) }
}
