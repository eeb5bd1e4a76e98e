// The requests and output that the commands about users share.

import type { Client } from '@quorate/client'
import { QuorateError } from '@quorate/protocol'
import {
  type AccessChange,
  callOperation,
  decodeNkeySeed,
  type UserDescription,
  type UserSetRequest,
  userNamePattern,
  userNameRule,
} from '@quorate/protocol/private'
import { UsageError } from '../common/errors.ts'
import type { OutputRow } from '../common/output.ts'
import { rightsText } from './grants.ts'

export function checkUser(name: string): void {
  if (decodeNkeySeed(name) !== undefined) {
    throw new UsageError('the user name is an NKey seed, which is secret; give a name instead')
  }
  if (userNamePattern.test(name)) return
  // In `name:password`, what follows the colon must not be shown.
  const shown = JSON.stringify(name.replace(/:.*/s, ':…'))
  throw new UsageError(`${shown} is not a valid user name; use ${userNameRule}`)
}

export async function listUsers({
  admin,
}: Client): Promise<{ readonly locked: boolean; readonly users: readonly UserDescription[] }> {
  const users: UserDescription[] = []
  for (let body = {}; ;) {
    const { locked, next, ...page } = await callOperation(admin, { verb: 'user-list', body })
    users.push(...page.users)
    if (next === undefined) return { locked, users }
    body = { after: next }
  }
}

export async function describeUser({ admin }: Client, name: string): Promise<UserDescription> {
  const { users } = await callOperation(admin, { verb: 'user-list', body: { name } })
  if (users[0] !== undefined) return users[0]
  throw new QuorateError('QUORATE_UNKNOWN_USER', name)
}

export function setUser({ admin }: Client, body: UserSetRequest): Promise<AccessChange> {
  return callOperation(admin, { verb: 'user-set', body })
}

export function userRow({ name, role, credentials, grants }: UserDescription): OutputRow {
  return { user: name, role, credentials, grants: rightsText({ grants }) }
}

export function warnOfUnconfirmed({ unconfirmed }: AccessChange): void {
  if (unconfirmed.length === 0) return
  process.stderr.write(
    `warning: ${unconfirmed.join(', ')} did not confirm the change; a node keeps its previous users and rights until it reaches another node\n`,
  )
}
