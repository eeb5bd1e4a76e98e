// The JSON requests and replies with which administrators manage users, lock the cluster and rotate its
// secret. No body contains a password or a token: the command line derives a verifier, and sends only that.

import {
  anyOf,
  closed,
  count,
  flag,
  inline,
  list,
  matching,
  object,
  oneOf,
  optional,
  refined,
  type Shape,
  text,
  type ValueOf,
} from '../schema/schema.ts'
import { after, next, option, texts } from './body-fields.ts'
import { quota, quotaChange } from './quota-bodies.ts'

/** The roles, from the weakest to the strongest. Each includes the rights of those before it. */
export const roles = ['metrics', 'monitor', 'operator', 'admin'] as const
export type RoleName = (typeof roles)[number]

/**
 * The rights that a grant can give. Each is named like its flag of `quorate user grant`. A grant of `acl` holds a Kafka
 * ACL that no other grant equals.
 */
export const grantRights = [
  'produce',
  'consume',
  'manage',
  'group',
  'manage-group',
  'transactional-id',
  'publish',
  'subscribe',
  'backup',
  'acl',
] as const
export type GrantRight = (typeof grantRights)[number]

/** The grant that allows taking backups. A backup is always of the whole cluster, so there is no other. */
export const backupGrant = { right: 'backup', on: 'cluster' } as const

/** The administrator that logs in with the cluster secret. No stored user can have this name. */
export const ownerName = '$owner'

export const userNameRule = '1 to 64 characters from A-Z a-z 0-9 . _ @ -'
export const userNamePattern = /^[A-Za-z0-9._@-]{1,64}$/
const userName = matching(userNamePattern, userNameRule)
const role = oneOf(...roles)

const grantFields = {
  right: oneOf(...grantRights),
  /**
   * The name, pattern or prefix of the topics, groups, transactional ids or subjects that the right is granted on, or
   * `cluster` for `backup`. For `acl`, it is an operation and a resource, such as `DESCRIBE topic orders`.
   */
  on: refined(text, { minLength: 1, maxLength: 256 }),
}
/** Allows one right on a set of topics, groups or subjects. */
export interface Grant extends Shape<typeof grantFields> {}
export const grant = closed(object<Grant>(grantFields, 'Grant'))

const hex = (bytes: number) =>
  matching(new RegExp(`^[0-9a-f]{${2 * bytes}}$`), `${2 * bytes} hexadecimal digits`)
const line = (maxLength: number) =>
  matching(
    new RegExp(`^[^\\x00-\\x1f\\x7f]{1,${maxLength}}$`),
    `one line of 1 to ${maxLength} characters`,
  )
const scramKeys = (bytes: number) => inline({ storedKey: hex(bytes), serverKey: hex(bytes) })

/** What a node stores in order to check a credential. The secret cannot be computed from it. */
export const verifier = anyOf(
  inline({
    kind: oneOf('password'),
    /** True if quorate generated the password, which therefore cannot be guessed. */
    generated: flag,
    /** The SHA-256 of a generated password. It needs no slow hash, so a node checks it as fast as a token. */
    digest: optional(hex(32)),
    salt: hex(16),
    sha256: scramKeys(32),
    sha512: scramKeys(64),
  }),
  inline({ kind: oneOf('token'), sha256: hex(32) }),
  inline({ kind: oneOf('nkey'), publicKey: matching(/^U[A-Z2-7]{55}$/, 'a public user NKey') }),
  inline({
    kind: oneOf('certificate'),
    /** A URI or DNS name in the client's certificate, or its subject. */
    id: line(512),
  }),
  inline({
    kind: oneOf('oidc'),
    /** The name of a claim in the issuer's tokens. Dots lead into a nested claim. */
    claim: line(256),
    /** The value that the claim, or one item of it, must have. */
    value: line(512),
  }),
)
export type Verifier = ValueOf<typeof verifier>

const userSetFields = {
  name: userName,
  /** If true, the user is created and must not exist yet. Otherwise it must exist. */
  create: option,
  /** The new role. `none` takes the role away. */
  role: optional(oneOf(...roles, 'none')),
  grant: optional(list(grant)),
  revoke: optional(list(grant)),
  /** The credential of a new user, or the second credential of an existing one. */
  credential: optional(verifier),
  /** If true, the older of the user's two credentials is dropped. */
  finishRotation: option,
  /** If true, the newer of the user's two credentials is dropped. */
  cancelRotation: option,
  quota: optional(quotaChange),
}
export interface UserSetRequest extends Shape<typeof userSetFields> {}
export const userSetRequest = closed(object<UserSetRequest>(userSetFields, 'UserSetRequest'))

export const userRemoveRequest = closed(inline({ name: userName }, 'UserRemoveRequest'))

const userFields = {
  name: text,
  role: optional(role),
  grants: list(grant),
  /**
   * The kinds of the user's credentials, oldest first. There are two during a rotation. A user that a Kafka tool has
   * created may have none.
   */
  credentials: list(oneOf('password', 'token', 'nkey', 'certificate', 'oidc')),
  /** The SCRAM mechanisms for which a Kafka tool has set the user's password, if it has. */
  scram: optional(texts),
  /** The ids of the certificates with which the user logs in, if there are any. */
  certificates: optional(texts),
  /** The claims with which the user logs in, each as `CLAIM=VALUE`, if there are any. */
  claims: optional(texts),
  /** The limits that are set for this user. The others follow the default quota. */
  quota: optional(quota),
  /** The salt of the user's password, if it has one. A second password must use the same salt. */
  salt: optional(text),
}
/** Describes a user without its verifiers. */
export interface UserDescription extends Shape<typeof userFields> {}
const userDescription = object<UserDescription>(userFields, 'UserDescription')

const changeFields = {
  /** The nodes that did not confirm the change in time. They apply it when they are reachable again. */
  unconfirmed: texts,
  /** The user after a `user-set`. */
  user: optional(userDescription),
  /** The default quota after a `default-quota`, if it has any limit. */
  defaultQuota: optional(quota),
}
export interface AccessChange extends Shape<typeof changeFields> {}
export const accessChange = object<AccessChange>(changeFields, 'AccessChange')

export const userListRequest = closed(
  inline({ name: optional(userName), after }, 'UserListRequest'),
)
export const userListReply = inline(
  { locked: flag, defaultQuota: optional(quota), users: list(userDescription), next },
  'UserListReply',
)

export const lockRequest = closed(inline({ locked: flag, force: option }, 'LockRequest'))

const explainFields = {
  user: userName,
  right: oneOf(...grantRights, 'describe', 'describe-group', ...roles),
  /** The topic, group or subject. It is absent if `right` is a role or `backup`. */
  on: optional(refined(text, { minLength: 1, maxLength: 256 })),
}
export interface ExplainRequest extends Shape<typeof explainFields> {}
export const explainRequest = closed(object<ExplainRequest>(explainFields, 'ExplainRequest'))

const explanationFields = {
  allowed: flag,
  /** False if the node is open, so that it would serve the request even if `allowed` is false. */
  enforced: flag,
  /** The grants that allow the request, or that the user lacks if it is not allowed. */
  grants: list(grant),
  /** The role that allows the request, or that the user lacks if it is not allowed. */
  role: optional(role),
}
export interface Explanation extends Shape<typeof explanationFields> {}
export const explanation = object<Explanation>(explanationFields, 'Explanation')

/** The rounds of a rotation: all nodes accept the new secret, then prove it, and then forget the old one. */
export const secretRequest = closed(
  inline({ round: oneOf('accept', 'prove', 'forget'), secret: hex(32) }, 'SecretRequest'),
)
export const secretReply = inline({ nodes: count }, 'SecretReply')
