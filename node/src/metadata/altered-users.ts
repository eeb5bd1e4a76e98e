// Computes the result of the command `alter-users`, which carries the changes that Kafka's tools make to ACLs, SCRAM
// credentials and quotas. It changes nothing, so execute-access.ts applies either the whole result or none of it, and a
// handler can validate a request with it.

import { changedQuota } from '@quorate/protocol/private'
import {
  type Credential,
  rotationOf,
  type ScramHash,
  type StoredGrant,
  type User,
} from '../access/table.ts'
import { scramVerifierOf } from '../access/verifiers.ts'
import type { AccessState } from './access-state.ts'
import type { UserAlteration } from './commands.ts'
import { jsonBytes } from './group-settings.ts'
import { grantCountProblem, tableSizeProblem, userCountProblem } from './user-limits.ts'

/** The users after a command, by name. A user that is removed is undefined. */
export type AlteredUsers = ReadonlyMap<string, User | undefined>

/**
 * Returns the users that the steps change, or the reason why they are refused. New credentials get the id `firstId`, and
 * the next one if a step sets both SCRAM mechanisms.
 */
export function alteredUsers(
  access: AccessState,
  steps: readonly UserAlteration[],
  firstId: number,
): AlteredUsers | string {
  const users = new Map<string, User | undefined>()
  for (const step of steps) {
    const { certificate } = step
    const verifier =
      certificate === undefined ? undefined : ({ kind: 'certificate', id: certificate } as const)
    const name = (verifier && access.ownerOf(verifier)) ?? step.name
    const old = users.has(name) ? users.get(name) : access.users.get(name)
    if (old !== undefined && certificate !== undefined && !hasCertificate(old, certificate))
      return `the user ${name} no longer logs in with the certificate ${certificate}; name that user in the request, or remove it`
    const credentials = verifier ? [{ id: firstId, verifier }] : []
    const user = alteredUser(old ?? { name, grants: [], credentials }, step, firstId)
    if (typeof user === 'string') return user
    users.set(name, isUnused(user, step) ? undefined : user)
  }
  return limitProblem(access, users) ?? users
}

function hasCertificate({ credentials }: User, id: string): boolean {
  return credentials.some(({ verifier }) => verifier.kind === 'certificate' && verifier.id === id)
}

function alteredUser(old: User, step: UserAlteration, firstId: number): User | string {
  const { name, role } = old
  const credentials = alteredCredentials(old.credentials, step, firstId)
  // Two verifiers for one mechanism would count as one credential, so the older password could never be dropped.
  const hashes = credentials.flatMap(({ verifier }) =>
    verifier.kind === 'scram' ? verifier.hash : [],
  )
  if (rotationOf(credentials).length > 2 || new Set(hashes).size < hashes.length)
    return `user ${name} already has two credentials; finish or cancel its rotation first, with quorate user rotate`
  const grants = alteredGrants(old.grants, step)
  const quota = changedQuota(old.quota, step.quota)
  return { name, ...(role && { role }), grants, credentials, ...(quota && { quota }) }
}

/** Returns true if nothing is left of a user, apart from the certificate for which a Kafka request has created it. */
function isUnused({ name, role, grants, credentials, quota }: User, step: UserAlteration): boolean {
  const isImplicit = step.certificate !== undefined && step.name === name
  return !role && !quota && grants.length === 0 && credentials.length === (isImplicit ? 1 : 0)
}

function alteredGrants(
  old: readonly StoredGrant[],
  { split = [], revoke = [], grant = [] }: UserAlteration,
): StoredGrant[] {
  const keyOf = ({ right, on, principal }: StoredGrant) => JSON.stringify([right, on, principal])
  const grants = new Map(old.map((each) => [keyOf(each), each]))
  for (const { whole, parts } of split)
    if (grants.delete(keyOf(whole))) for (const each of parts) grants.set(keyOf(each), each)
  for (const each of revoke) grants.delete(keyOf(each))
  for (const each of grant) grants.set(keyOf(each), each)
  return [...grants.values()]
}

function alteredCredentials(
  old: readonly Credential[],
  { deleteScram = [], setScram = [] }: UserAlteration,
  firstId: number,
): readonly Credential[] {
  // The new verifiers take the place of the password that they replace, so a rotation keeps its direction.
  const isPassword = ({ verifier }: Credential) =>
    verifier.kind === 'password' || verifier.kind === 'scram'
  const at = old.some(isPassword) ? old.findIndex(isPassword) : old.length
  // A password that quorate has set is replaced for both mechanisms, or it would stay valid after it was changed.
  const kept = deleteScram
    .reduce(withoutMechanism, old)
    .filter((each) => !setScram.some(({ hash }) => scramVerifierOf(each, hash)))
  return kept.toSpliced(
    at,
    0,
    ...setScram.map((verifier, offset) => ({ id: firstId + offset, verifier })),
  )
}

/** A password that quorate has set serves both mechanisms, so its keys for the other one remain. */
function withoutMechanism(
  credentials: readonly Credential[],
  hash: ScramHash,
): readonly Credential[] {
  return credentials.flatMap((each) => {
    if (scramVerifierOf(each, hash) === undefined) return each
    const verifier = scramVerifierOf(each, hash === 'sha256' ? 'sha512' : 'sha256')
    return verifier === undefined ? [] : { id: each.id, verifier }
  })
}

function limitProblem(access: AccessState, users: AlteredUsers): string | undefined {
  let count = access.users.size
  let { sizeBytes } = access
  for (const [name, user] of users) {
    const problem = user && grantCountProblem(name, user.grants)
    if (problem !== undefined) return problem
    const old = access.users.get(name)
    count += Number(user !== undefined) - Number(old !== undefined)
    sizeBytes += jsonBytes(user) - jsonBytes(old)
  }
  return userCountProblem(count) ?? tableSizeProblem(sizeBytes)
}
