// The operations on users, the lock and the cluster secret. They are part of the table in operations.ts.
import * as access from '../bodies/access-bodies.ts'
import { defaultQuotaRequest } from '../bodies/quota-bodies.ts'
import { nothing, theDefaultQuota, theUser } from './changes.ts'
import { accessLevel, kafkaLevel, sizeLevel } from './feature-levels.ts'
import { encoded, type Operation, operation } from './operation.ts'
import { admin } from './rights.ts'

function userSetLevel({
  grant = [],
  revoke = [],
  credential,
  quota,
}: access.UserSetRequest): number {
  if (quota !== undefined || credential?.kind === 'certificate' || credential?.kind === 'oidc')
    return sizeLevel
  const rights = [...grant, ...revoke].map(({ right }) => right)
  if (rights.includes('acl')) return sizeLevel
  return rights.includes('transactional-id') ? kafkaLevel : accessLevel
}

const kafkaReadAccess: Operation<unknown, unknown> = {
  meaning: 'Reads ACLs, SCRAM credentials or client quotas, or validates a change of them.',
  request: encoded('internal'),
  reply: encoded('internal'),
  needs: admin,
  changes: nothing,
  level: kafkaLevel,
  retry: 'safe',
  servedBy: 'any',
}

const kafkaAlterAccess: Operation<{ readonly description: string }, unknown> = {
  ...kafkaReadAccess,
  meaning: 'Changes ACLs, SCRAM credentials or client quotas.',
  request: encoded('internal'),
  changes: ({ body }) => body.description,
  level: sizeLevel,
  retry: 'unsafe',
  servedBy: 'all',
}

export const accessOperations = {
  'user-set': operation({
    meaning: 'Creates a user, or changes its role, grants, credentials or quota.',
    request: access.userSetRequest,
    reply: access.accessChange,
    needs: admin,
    changes: theUser,
    level: userSetLevel,
    retry: 'unsafe',
    servedBy: 'all',
  }),
  'user-remove': operation({
    meaning: 'Removes a user, and closes its connections.',
    request: access.userRemoveRequest,
    reply: access.accessChange,
    needs: admin,
    changes: ({ body }) => `user ${body.name}`,
    level: accessLevel,
    retry: 'unsafe',
    servedBy: 'all',
  }),
  'default-quota': operation({
    meaning: 'Changes the limits of all users that have none of their own.',
    request: defaultQuotaRequest,
    reply: access.accessChange,
    needs: admin,
    changes: theDefaultQuota,
    level: sizeLevel,
    retry: 'safe',
    servedBy: 'all',
  }),
  'user-list': operation({
    meaning: 'Lists the users, or describes one. Every user may ask about itself.',
    request: access.userListRequest,
    reply: access.userListReply,
    needs: ({ body }) => [{ on: 'users', about: body.name }],
    changes: nothing,
    retry: 'safe',
    servedBy: 'any',
  }),
  explain: operation({
    meaning: 'Says whether a user has a right, and why. Every user may ask about itself.',
    request: access.explainRequest,
    reply: access.explanation,
    needs: ({ body }) => [{ on: 'users', about: body.user }],
    changes: nothing,
    retry: 'safe',
    servedBy: 'any',
  }),
  'kafka-read-access': kafkaReadAccess,
  'kafka-alter-access': kafkaAlterAccess,
  lock: operation({
    meaning: 'Locks or unlocks the cluster.',
    request: access.lockRequest,
    reply: access.accessChange,
    needs: admin,
    evenIfOpen: true,
    changes: ({ body }) =>
      `cluster, ${body.locked ? 'lock' : 'unlock'}${body.force ? ', force' : ''}`,
    level: accessLevel,
    retry: 'safe',
    servedBy: 'all',
  }),
  secret: operation({
    meaning: 'Runs one round of a rotation of the cluster secret.',
    request: access.secretRequest,
    reply: access.secretReply,
    needs: () => [{ on: 'cluster', role: 'owner' }],
    evenIfOpen: true,
    changes: ({ body }) => `cluster secret, round ${body.round}`,
    level: accessLevel,
    retry: 'safe',
    servedBy: 'all',
  }),
}
