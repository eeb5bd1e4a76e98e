// Applies the commands that change users, quotas and the lock. It checks what depends on the state. The handler has already
// checked the form of grants and NKeys, because those rules may change between versions, and applying a command must not.

import { changedQuota, type Grant, groupBy } from '@quorate/protocol/private'
import { type Credential, rotationOf, type StoredGrant, type User } from '../access/table.ts'
import type { AccessState } from './access-state.ts'
import { alteredUsers } from './altered-users.ts'
import type { AccessCommand, AlterUsers, SetUser } from './commands.ts'
import { type CommandPosition, type Execution, refused } from './execution.ts'
import { jsonBytes } from './group-settings.ts'
import { grantCountProblem, tableSizeProblem, userCountProblem } from './user-limits.ts'

/** The number of a user's grants that a refusal names. Replies are part of the state, so they are kept short. */
const namedGrantsMax = 10
const credentialWords: Readonly<Record<string, string>> = { nkey: 'NKey', oidc: 'claim' }

export function executeAccess(
  access: AccessState,
  command: AccessCommand,
  entry: CommandPosition,
): Execution {
  // This is the entry's index, unless the metadata log has lost entries that some node's table still includes.
  const index = Math.max(entry.index, access.index + 1, command.seenIndex + 1)
  if (command.kind === 'set-lock') access.locked = command.locked
  else {
    const refusal = applyChange(access, command, index)
    if (refusal !== undefined) return refusal
    // The changed table replaces the newer one on every node, and that must not unlock the cluster.
    if (command.seenIndex > access.index && command.seenLocked === true) access.locked = true
  }
  // The second of two SCRAM verifiers has the next index as its id, which no later credential may get.
  const hasTwoIds =
    command.kind === 'alter-users' && command.users.some(({ setScram = [] }) => setScram.length > 1)
  access.index = hasTwoIds ? index + 1 : index
  return { reply: { accessIndex: access.index } }
}

/** Applies a change of users or quotas, or returns its refusal and changes nothing. */
function applyChange(
  access: AccessState,
  command: Exclude<AccessCommand, { kind: 'set-lock' }>,
  index: number,
): Execution | undefined {
  if (command.kind === 'set-default-quota') {
    access.defaultQuota = changedQuota(access.defaultQuota, command.quota)
    return undefined
  }
  if (command.kind === 'alter-users') return alterUsers(access, command, index)
  const { name } = command
  const old = access.users.get(name)
  if (command.kind === 'set-user' && command.create) {
    const advice = `; it has no credential yet, so give it one with: quorate user rotate ${name}`
    if (old)
      return refused('QUORATE_USER_EXISTS', old.credentials.length > 0 ? name : name + advice)
  } else if (old === undefined) return refused('QUORATE_UNKNOWN_USER', name)
  if (command.kind === 'remove-user') access.remove(name)
  else {
    const user = changedUser(access, command, index)
    if (typeof user === 'string') return refused('QUORATE_INVALID_ARGUMENT', user)
    access.put(user)
  }
  return undefined
}

function alterUsers(
  access: AccessState,
  command: AlterUsers,
  index: number,
): Execution | undefined {
  const users = alteredUsers(access, command.users, index)
  if (typeof users === 'string') return refused('QUORATE_INVALID_ARGUMENT', users)
  for (const [name, user] of users) {
    if (user === undefined) access.remove(name)
    else access.put(user)
  }
  access.defaultQuota = changedQuota(access.defaultQuota, command.defaultQuota)
  return undefined
}

/** Returns the user after the command, or the reason why the command is refused. */
function changedUser(access: AccessState, command: SetUser, index: number): User | string {
  const { name } = command
  const old = access.users.get(name)
  const tooMany = old === undefined ? userCountProblem(access.users.size + 1) : undefined
  if (tooMany !== undefined) return tooMany
  const grants = changedGrants(old?.grants ?? [], command)
  if (typeof grants === 'string') return grants
  const credentials = changedCredentials(access, old?.credentials ?? [], command, index)
  if (typeof credentials === 'string') return credentials
  const role = command.role ?? old?.role ?? 'none'
  const quota = changedQuota(old?.quota, command.quota)
  const user = {
    name,
    ...(role !== 'none' && { role }),
    grants,
    credentials,
    ...(quota && { quota }),
  }
  const sizeBytes = access.sizeBytes + jsonBytes(user) - (old === undefined ? 0 : jsonBytes(old))
  return tableSizeProblem(sizeBytes) ?? user
}

/** A user can have one grant under several Kafka principals. Revoking it takes all of them. */
function changedGrants(
  old: readonly StoredGrant[],
  { name, grant, revoke }: SetUser,
): StoredGrant[] | string {
  const grants = groupBy(old, grantText)
  const lacking = revoke.map(grantText).find((text) => !grants.has(text))
  if (lacking !== undefined) {
    const named = [...grants.keys()].slice(0, namedGrantsMax).join(', ')
    const more = grants.size > namedGrantsMax ? ` and ${grants.size - namedGrantsMax} more` : ''
    return `user ${name} does not have the grant ${lacking}; it has ${named || 'no grants'}${more}`
  }
  for (const each of revoke) grants.delete(grantText(each))
  for (const each of grant) {
    // A repeated grant replaces the stored one, whose fields may be in another order. Released nodes store those bytes.
    const ofPrincipals = grants.get(grantText(each))?.filter(({ principal }) => principal) ?? []
    grants.set(grantText(each), [...ofPrincipals, each])
  }
  const changed = [...grants.values()].flat()
  return grantCountProblem(name, changed) ?? changed
}

function grantText({ right, on }: Grant): string {
  return right === 'backup' ? '--backup' : `--${right} ${on}`
}

function changedCredentials(
  access: AccessState,
  old: readonly Credential[],
  { name, create, credential: verifier, finishRotation, cancelRotation }: SetUser,
  id: number,
): Credential[] | string {
  const rotation = rotationOf(old)
  if (verifier !== undefined) {
    if (rotation.length > 1)
      return `user ${name} already has two credentials; finish or cancel its rotation first`
    const owner = access.ownerOf(verifier)
    if (owner !== undefined) {
      return `this ${credentialWords[verifier.kind] ?? verifier.kind} already belongs to user ${owner}`
    }
    const first = old[0]?.verifier
    if (
      first?.kind === 'password' &&
      verifier.kind === 'password' &&
      first.salt !== verifier.salt
    ) {
      return `the second password of user ${name} must use the salt of the first`
    }
    // A SCRAM challenge has one salt, and a Kafka tool has chosen that of the first password.
    if (first?.kind === 'scram' && verifier.kind === 'password')
      return `a Kafka tool has set the password of user ${name}, so it cannot have a second one; replace it with kafka-configs.sh, or rotate to another kind of credential`
    rotation.push([{ id, verifier }])
  }
  if (create && rotation.length === 0) return `the new user ${name} needs a credential`
  if (!finishRotation && cancelRotation !== true) return rotation.flat()
  if (rotation.length > 1) return (finishRotation ? rotation.slice(1) : rotation.slice(0, 1)).flat()
  const held = rotation.length === 0 ? 'no credential' : 'only one credential'
  return `user ${name} has ${held}, so there is no rotation to ${finishRotation ? 'finish' : 'cancel'}`
}
