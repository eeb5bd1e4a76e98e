// The building blocks of the `changes` column in the table of operations. Each says in words what a request
// changes, for the audit log. None of them mentions a secret or a verifier.
import type { Grant, UserSetRequest, Verifier } from '../bodies/access-bodies.ts'
import type { SelectionRequest } from '../bodies/dead-letter-bodies.ts'
import type { QuotaChange } from '../bodies/quota-bodies.ts'
import type { Invocation } from './rights.ts'

/** For operations that only read, or that only produce and consume records. */
export const nothing = (): undefined => undefined
export const theTopic = ({ topic }: Invocation<unknown>): string => `topic ${topic}`
export const theGroup = ({ group }: Invocation<unknown>): string => `group ${group}`
export const theGroupAtTopic = ({ group, topic }: Invocation<unknown>): string =>
  `group ${group}, topic ${topic}`
export const theNode = ({ body }: Invocation<{ readonly node: string }>): string =>
  `node ${body.node}`

export function unlessDryRun<Body extends { readonly dryRun?: boolean | undefined }>(
  changes: (request: Invocation<Body>) => string,
): (request: Invocation<Body>) => string | undefined {
  return (request) => (request.body.dryRun === true ? undefined : changes(request))
}

export function theSelection(request: Invocation<SelectionRequest>): string {
  const { partition, to } = request.body
  const target = to === undefined ? '' : `, to topic ${to}`
  return `${theGroupAtTopic(request)}, partition ${partition}${target}`
}

export function theUser({ body }: Invocation<UserSetRequest>): string {
  const listed = (word: string, grants: readonly Grant[] = []): string[] =>
    grants.map(({ right, on }) => `${word} ${right} ${on}`)
  return [
    `user ${body.name}`,
    body.create && 'create',
    body.role && `role ${body.role}`,
    body.credential && `add ${credentialText(body.credential)}`,
    body.finishRotation && 'drop the older credential',
    body.cancelRotation && 'drop the newer credential',
    ...listed('grant', body.grant),
    ...listed('revoke', body.revoke),
    ...limitTexts(body.quota),
  ]
    .filter(Boolean)
    .join(', ')
}

export function theDefaultQuota({ body }: Invocation<{ readonly quota: QuotaChange }>): string {
  return ['default quota', ...limitTexts(body.quota)].join(', ')
}

function credentialText(verifier: Verifier): string {
  if (verifier.kind === 'certificate') return `certificate ${verifier.id}`
  return verifier.kind === 'oidc' ? `oidc ${verifier.claim}=${verifier.value}` : verifier.kind
}

/** Describes each limit that a change of a quota sets or removes. */
export function limitTexts(change: QuotaChange = {}): string[] {
  return Object.entries(change).map(([name, limit]) => `${name} ${limit}`)
}
