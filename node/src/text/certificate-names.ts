// Finds the names in a client certificate, and brings the name that an operator gives a user into the same form.
// URIs, DNS names and subjects share one table of users. No text fits more than one of the three forms, so an entry
// of one kind can never pose as another kind.

import { QuorateError } from '@quorate/protocol'
import { type DerValue, derChildren, derObjectId, derValues } from './der.ts'
import { decodeName, kafkaSpelling, normalSpelling, parseName } from './distinguished-name.ts'

export interface CertificateNames {
  /** The URIs among the subject alternative names, such as a SPIFFE id. */
  readonly uris: readonly string[]
  /** The DNS names among the subject alternative names, in lower case. */
  readonly dnsNames: readonly string[]
  /** The spellings of the subject that a user's credential can match. The first is that of RFC 2253, as Kafka uses it. */
  readonly subjects: readonly string[]
}

const uriPattern = /^[a-z][a-z\d+.-]*:[!-~]+$/i
const dnsNamePattern = /^[\w*-]+(?:\.[\w*-]+)*$/
const alternativeNamesId = '2.5.29.17'
const tags = { version: 0xa0, extensions: 0xa3, dnsName: 0x82, uri: 0x86 }
/** The length of the longest id that a user's credential can hold. */
const idLengthMax = 512

/**
 * Returns the names in a DER certificate, or throws if it is malformed. It reads the bytes, because the texts that
 * node:crypto makes of them join several names with commas.
 */
export function namesInCertificate(der: Uint8Array): CertificateNames {
  const [signed] = derChildren(derValues(der)[0])
  const fields = derChildren(signed).filter(({ tag }) => tag !== tags.version)
  const [_serialNumber, _algorithm, _issuer, _validity, subject] = fields
  const name = decodeName(subject)
  const alternatives = alternativeNames(fields.find(({ tag }) => tag === tags.extensions))
  const textsOf = (wanted: number, pattern: RegExp): string[] =>
    alternatives
      .filter(({ tag }) => tag === wanted)
      .map(({ content }) => new TextDecoder('latin1').decode(content))
      .filter((text) => pattern.test(text))
  return {
    uris: textsOf(tags.uri, uriPattern),
    dnsNames: textsOf(tags.dnsName, dnsNamePattern).map((text) => text.toLowerCase()),
    subjects: [...new Set([kafkaSpelling(name), normalSpelling(name)])].filter((text) =>
      text.includes('='),
    ),
  }
}

function alternativeNames(extensions: DerValue | undefined): DerValue[] {
  if (extensions === undefined) return []
  const found = derChildren(derChildren(extensions)[0])
    .map(derChildren)
    .find(([id]) => derObjectId(id) === alternativeNamesId)
  return found === undefined ? [] : derChildren(derChildren(found.at(-1))[0])
}

/**
 * Returns the id of a certificate credential in the form that nodes compare. `given` is a URI, a DNS name or a subject,
 * and may have the label that openssl or Kafka prints before it. Throws QUORATE_INVALID_ARGUMENT if no certificate can
 * have that name.
 */
export function normalizeCertificateId(given: string): string {
  const refuse = (problem: string): never => {
    throw new QuorateError('QUORATE_INVALID_ARGUMENT', `--certificate ${problem}`)
  }
  const advice = 'give a URI or DNS name in the certificate, or its subject, such as CN=shop,O=Acme'
  // A space after a backslash belongs to the last value of a subject.
  const text = given.trimStart().replace(/^User:(?=[\w.]+=)|^(?:URI|DNS):/, '')
  const word = text.trimEnd()
  if (/-----BEGIN|\.(?:pem|crt|cer|key|p12)$/.test(word) && !/^\w+:|^[^\n]*=/.test(word))
    refuse(`takes a name, not a certificate or its file; ${advice}`)
  if (given.length > 4 * idLengthMax) refuse(`is longer than ${idLengthMax} characters`)
  const host = word.replace(/\.$/, '')
  if (/^\d+(?:\.\d+){3}$|^(?:email|IP Address):/.test(host))
    refuse(`cannot match the address ${word}; ${advice}`)
  let id = word
  if (dnsNamePattern.test(host)) id = host.toLowerCase()
  else if (!uriPattern.test(word)) {
    if (!word.includes('=')) refuse(`"${word}" is not a name; ${advice}`)
    try {
      id = normalSpelling(parseName(text))
    } catch (error) {
      refuse(`"${word}" is not a subject: ${(error as Error).message}`)
    }
  }
  return id.length > idLengthMax ? refuse(`is longer than ${idLengthMax} characters`) : id
}
