// `explain` says whether a user has a right, and which grants or role decide that. It asks access/rights.ts, as
// every request does, so the answer cannot differ from what the node enforces.

import { isLetterTopic, QuorateError } from '@quorate/protocol'
import {
  backupGrant,
  type ExplainRequest,
  type Grant,
  invalid,
  type RoleName,
  roles,
} from '@quorate/protocol/private'
import {
  allowedBy,
  grantProblem,
  isOwnInbox,
  type Permission,
  remedyFor,
} from '../../access/rights.ts'
import { plainGrants } from '../../access/table.ts'
import type { ApiRequest } from '../../api/request.ts'
import { handlerModule, type Needs } from '../common/context.ts'
import { queuePermissions } from '../common/permissions.ts'
import { seesResource } from '../common/visibility.ts'

type Context = Needs<'guard' | 'metadata'>

function handleExplain(context: Context, request: ApiRequest<'explain'>): undefined {
  const { guard } = context
  const user = guard.current.table?.users.get(request.body.user)
  if (user === undefined) throw new QuorateError('QUORATE_UNKNOWN_USER', request.body.user)
  const permissions = permissionsOf(context, request.body)
  const missing = permissions.filter((permission) => allowedBy(user, permission) === undefined)
  // The question names the resource of the first permission. The others are the sources of a dead-letter queue,
  // which only those may learn who may also describe its group.
  const isShown = (permission: Permission): boolean =>
    permission === permissions[0] ||
    [permissions[0]!, permission].every((each) => seesResource(context, request, each))
  const reasons =
    missing.length === 0
      ? permissions.map((permission) => allowedBy(user, permission)!)
      : missing.filter(isShown).map(remedyFor)
  const role = roles.findLast((each) => reasons.includes(each))
  const grants = reasons.filter((reason): reason is Grant => typeof reason !== 'string')
  request.respond({
    allowed: missing.length === 0,
    enforced: guard.enforcesRights(request.caller),
    // A role that includes one of these permissions includes them all.
    grants: role ? [] : plainGrants(grants),
    ...(role && { role }),
  })
}

function permissionsOf(context: Context, { right, on }: ExplainRequest): Permission[] {
  if (isRole(right)) {
    if (on === undefined) return [{ right }]
    throw invalid(`${right} is a role, so it takes no topic, group or subject`)
  }
  if (right === 'backup') {
    if (on === undefined || on === backupGrant.on) return [backupGrant]
    throw invalid('a backup is of the whole cluster, so backup takes no topic, group or subject')
  }
  if (on === undefined) throw invalid(`${right} needs the name of a topic, group or subject`)
  const problem = right === 'acl' ? grantProblem({ right, on }) : undefined
  if (problem !== undefined) throw invalid(problem)
  if (right === 'subscribe' && isOwnInbox(on)) return []
  const isOnTopic =
    right === 'describe' || right === 'produce' || right === 'consume' || right === 'manage'
  if (isOnTopic && isLetterTopic(on)) return queuePermissions(context.metadata().state, right, on)
  return [{ right, on }]
}

function isRole(right: string): right is RoleName {
  return (roles as readonly string[]).includes(right)
}

export const explainModule = handlerModule({ explain: handleExplain })
