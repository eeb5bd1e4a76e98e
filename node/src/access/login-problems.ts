// Finds the reasons why some users cannot log in at this node, although their credentials are right. Each node has its own
// flags, so one that lacks a flag would otherwise refuse clients that all other nodes admit, without any sign of the cause.

import type { AccessTable } from './table.ts'

export interface LoginAbilities {
  readonly verifiesCertificates: boolean
  readonly verifiesTokens: boolean
  /** True if the node's last attempt to fetch its issuer's keys has failed. */
  readonly isIssuerFailing: boolean
}

/** The kinds of credentials in each table. */
const kinds = new WeakMap<AccessTable, ReadonlySet<string>>()

export function hasCredentialKind(
  table: AccessTable | undefined,
  kind: 'certificate' | 'oidc',
): boolean {
  if (table === undefined) return false
  const found =
    kinds.get(table) ??
    new Set(
      [...table.users.values()].flatMap((user) =>
        user.credentials.map(({ verifier }) => verifier.kind),
      ),
    )
  kinds.set(table, found)
  return found.has(kind)
}

/** Returns one sentence for each problem, which says what to do. */
export function loginProblems(table: AccessTable | undefined, node: LoginAbilities): string[] {
  return [
    !node.verifiesCertificates &&
      hasCredentialKind(table, 'certificate') &&
      'it refuses the users that log in with a certificate; restart it with --client-ca',
    !node.verifiesTokens &&
      hasCredentialKind(table, 'oidc') &&
      "it refuses the users that log in with an issuer's token; restart it with --oidc-issuer and --oidc-audience",
    node.isIssuerFailing &&
      'it cannot fetch the keys of its issuer, so it cannot check tokens that have a new key; the event oidc.fetch-failed in its log gives the cause',
  ].filter((problem) => problem !== false)
}
