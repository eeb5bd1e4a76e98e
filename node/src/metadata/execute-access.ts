// Applies the commands that change users, quotas and the lock. It checks what depends on the state. The handler has already
// checked the form of grants and NKeys, because those rules may change between versions, and applying a command must not.

import { changedQuota, type Grant } from '@quorate/protocol/private'
import type { Credential, User } from '../access/table.ts'
import { limits } from '../limits/limits.ts'
import type { AccessState } from './access-state.ts'
import type { AccessCommand, SetUser } from './commands.ts'
import { type CommandPosition, type Execution, refused } from './execution.ts'
import { jsonBytes } from './group-settings.ts'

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
    if (command.kind === 'set-default-quota')
      access.defaultQuota = changedQuota(access.defaultQuota, command.quota)
    else {
      const { name } = command
      const creates = command.kind === 'set-user' && command.create
      if (access.users.has(name) === creates) {
        return refused(creates ? 'QUORATE_USER_EXISTS' : 'QUORATE_UNKNOWN_USER', name)
      }
      if (command.kind === 'remove-user') access.remove(name)
      else {
        const user = changedUser(access, command, index)
        if (typeof user === 'string') return refused('QUORATE_INVALID_ARGUMENT', user)
        access.put(user)
      }
    }
    // The changed table replaces the newer one on every node, and that must not unlock the cluster.
    if (command.seenIndex > access.index && command.seenLocked === true) access.locked = true
  }
  access.index = index
  return { reply: { accessIndex: index } }
}

/** Returns the user after the command, or the reason why the command is refused. */
function changedUser(access: AccessState, command: SetUser, index: number): User | string {
  const { name } = command
  const old = access.users.get(name)
  if (old === undefined && access.users.size >= limits.usersMax) {
    return `the cluster already has ${limits.usersMax} users, which is the limit; remove one first`
  }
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
  if (sizeBytes <= limits.accessBytesMax) return user
  return `all users together would take ${sizeBytes} bytes, but the limit is ${limits.accessBytesMax}; remove users or grants first`
}

function changedGrants(old: readonly Grant[], { name, grant, revoke }: SetUser): Grant[] | string {
  const grants = new Map(old.map((each) => [grantText(each), each]))
  const lacking = revoke.map(grantText).find((text) => !grants.has(text))
  if (lacking !== undefined) {
    const named = [...grants.keys()].slice(0, namedGrantsMax).join(', ')
    const more = old.length > namedGrantsMax ? ` and ${old.length - namedGrantsMax} more` : ''
    return `user ${name} does not have the grant ${lacking}; it has ${named || 'no grants'}${more}`
  }
  for (const each of revoke) grants.delete(grantText(each))
  for (const each of grant) grants.set(grantText(each), each)
  if (grants.size <= limits.userGrantsMax) return [...grants.values()]
  return `user ${name} would have ${grants.size} grants, but the limit is ${limits.userGrantsMax}; use patterns or prefixes`
}

function grantText({ right, on }: Grant): string {
  return right === 'backup' ? '--backup' : `--${right} ${on}`
}

function changedCredentials(
  access: AccessState,
  old: readonly Credential[],
  { name, credential: verifier, finishRotation, cancelRotation }: SetUser,
  id: number,
): Credential[] | string {
  const credentials = [...old]
  if (verifier !== undefined) {
    if (old.length > 1)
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
    credentials.push({ id, verifier })
  }
  if (credentials.length === 0) return `the new user ${name} needs a credential`
  if (!finishRotation && cancelRotation !== true) return credentials
  if (credentials.length > 1) return finishRotation ? credentials.slice(1) : credentials.slice(0, 1)
  return `user ${name} has only one credential, so there is no rotation to ${finishRotation ? 'finish' : 'cancel'}`
}
