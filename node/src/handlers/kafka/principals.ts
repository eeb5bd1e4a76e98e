// Translates between users and the names by which Kafka's tools know them. Such a name is usually the user's own. Where
// Kafka clients log in with certificates, it is the certificate's subject, such as `CN=shop,O=Acme`. It then stands for
// the user who logs in with that certificate.

import { createHash } from 'node:crypto'
import { invalid, userNamePattern, userNameRule } from '@quorate/protocol/private'
import type { User } from '../../access/table.ts'
import type { UserAlteration } from '../../metadata/commands.ts'
import { normalizeCertificateId } from '../../text/certificate-names.ts'

/** Says for which user a step of `alter-users` is. */
export type NamedUser = Pick<UserAlteration, 'name' | 'certificate'>

/** Matches the start of a distinguished name or of a URI. */
const certificateStart = /^(?:[A-Za-z0-9.]+=|[a-z][a-z0-9+.-]*:\/\/)/

/** Returns a name for an error message. A client can send one of 32 KiB. */
export function quoted(name: string): string {
  return JSON.stringify(name.slice(0, 300))
}

/** Returns the user that a Kafka name stands for, who need not exist. Throws if no user can have that name. */
export function namedUser(kafkaName: string): NamedUser {
  if (kafkaName === '*')
    throw invalid('User:* is not supported, because rights belong to single users; name each user')
  if (kafkaName === 'ANONYMOUS')
    throw invalid(
      'User:ANONYMOUS is not supported, because every client of a locked cluster logs in',
    )
  if (userNamePattern.test(kafkaName) && kafkaName !== '.' && kafkaName !== '..')
    return { name: kafkaName }
  const certificate = certificateIdOf(kafkaName)
  if (certificate !== undefined) return { name: derivedName(certificate), certificate }
  throw invalid(
    `${quoted(kafkaName)} is neither a user name of ${userNameRule}, nor the subject or URI of a certificate`,
  )
}

/**
 * Returns the certificate id that a Kafka name stands for, or undefined if it is not a subject or a URI. The two can
 * differ, because Kafka writes some attributes of a subject, such as an email address, in hexadecimal digits.
 */
export function certificateIdOf(kafkaName: string): string | undefined {
  if (!certificateStart.test(kafkaName)) return undefined
  try {
    return normalizeCertificateId(kafkaName)
  } catch {
    return undefined
  }
}

/** Returns the name of a user that is created for a certificate, such as `shop-1f0c9a2e` for `CN=shop,O=Acme`. */
function derivedName(certificate: string): string {
  const readable = /(?:^|,)CN=([^,]+)/.exec(certificate)?.[1] ?? certificate.split('/').at(-1) ?? ''
  const hash = createHash('sha256').update(certificate).digest('hex').slice(0, 8)
  return `${
    readable
      .replace(/[^\w.@]+/g, '-')
      .replace(/^-/, '')
      .slice(0, 55) || 'user'
  }-${hash}`
}

export function hasCertificate(user: User, id: string | undefined): boolean {
  return id !== undefined && certificatesOf(user).includes(id)
}

function certificatesOf({ credentials }: User): string[] {
  return credentials.flatMap((each) =>
    each.verifier.kind === 'certificate' ? each.verifier.id : [],
  )
}

/** Returns the certificate for which a Kafka request has created the user, if one has. */
export function creatingCertificate(user: User): string | undefined {
  return certificatesOf(user).find((id) => derivedName(id) === user.name)
}
