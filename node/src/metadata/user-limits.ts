// Checks the limits on users for the commands that change them. Each function returns the reason for a refusal, or
// undefined.

import type { StoredGrant } from '../access/table.ts'
import { limits } from '../limits/limits.ts'

export function userCountProblem(count: number): string | undefined {
  if (count <= limits.usersMax) return undefined
  return `the cluster already has ${limits.usersMax} users, which is the limit; remove one first`
}

export function tableSizeProblem(sizeBytes: number): string | undefined {
  if (sizeBytes <= limits.accessBytesMax) return undefined
  return `all users together would take ${sizeBytes} bytes, but the limit is ${limits.accessBytesMax}; remove users or grants first`
}

/** Kafka's tools add two or three ACLs for each topic, so the grants of the right `acl` have a limit of their own. */
export function grantCountProblem(
  name: string,
  grants: readonly StoredGrant[],
): string | undefined {
  const acls = grants.filter(({ right }) => right === 'acl').length
  const others = grants.length - acls
  if (others > limits.userGrantsMax)
    return `user ${name} would have ${others} grants, but the limit is ${limits.userGrantsMax}; use patterns or prefixes`
  if (acls > limits.userAclGrantsMax)
    return `user ${name} would have ${acls} --acl grants, but the limit is ${limits.userAclGrantsMax}; use prefixes`
  return undefined
}
