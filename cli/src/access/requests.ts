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
  type Verifier,
} from '@quorate/protocol/private'
import { UsageError } from '../common/errors.ts'
import type { OutputRow } from '../common/output.ts'
import { loginWarnings } from '../common/tls-warnings.ts'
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

/** Returns a line for each sign that a new certificate or claim will not work. */
export async function externalLoginNotes({ admin }: Client, verifier: Verifier): Promise<string> {
  if (verifier.kind !== 'certificate' && verifier.kind !== 'oidc') return ''
  // The user has been changed, so the command must not fail because of a note.
  const status = await admin.clusterStatus({ timeout: '2s' }).catch(() => undefined)
  const notes = loginWarnings(status?.nodes ?? []).map((line) => `warning: ${line}\n`)
  if (verifier.kind === 'certificate' && /^(?:C|O|DC)=.*,CN=[^,]*$/.test(verifier.id)) {
    notes.push(
      'note: a subject usually begins with CN here; if you have copied it from openssl, give it with its "subject=", which reverses the order\n',
    )
  }
  return notes.join('')
}

export function userRow(user: UserDescription): OutputRow {
  const { name, role, certificates = [], claims = [], grants } = user
  const credentials = [
    ...user.credentials.filter((kind) => kind !== 'certificate' && kind !== 'oidc'),
    ...certificates.map((id) => `certificate ${id}`),
    ...claims.map((claim) => `oidc ${claim}`),
  ]
  return { user: name, role, credentials, grants: rightsText({ grants }) }
}

export function warnOfUnconfirmed({ unconfirmed }: AccessChange): void {
  if (unconfirmed.length === 0) return
  process.stderr.write(
    `warning: ${unconfirmed.join(', ')} did not confirm the change; a node keeps its previous users and rights until it reaches another node\n`,
  )
}
