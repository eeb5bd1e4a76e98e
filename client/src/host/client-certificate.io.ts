// Checks a client certificate and its key, and turns them into the settings of a TLS connection. No error quotes their
// content, which includes a private key.
import { Buffer } from 'node:buffer'
import { createPrivateKey, type KeyObject, X509Certificate } from 'node:crypto'
import { pemLabels, readPem, splitPem, whyNoCertificate } from '@quorate/protocol/private'
import { invalid } from '../common/arguments.ts'
import type { CertificateLogin } from '../transport/handshake.ts'

export interface PemSource {
  /** How errors refer to the content, such as "the certificate file shop.pem". */
  readonly name: string
  readonly content: string | Uint8Array
}

const clientAuthentication = '1.3.6.1.5.5.7.3.2'

/**
 * Throws QUORATE_INVALID_ARGUMENT if the pair cannot be used. Pass the same object twice if it holds both parts. `origin`
 * says where the certificate came from, as in "in shop.pem".
 */
export function certificateLogin(
  certificate: PemSource,
  keySource: PemSource,
  origin: string,
): CertificateLogin {
  const found = readPem(certificate.content, X509Certificate)
  if (found.certificates.length === 0 || found.problems.some(({ isDamage }) => isDamage)) {
    throw invalid(`${certificate.name} ${whyNoCertificate(found)}`)
  }
  const key = keyIn(keySource, keySource === certificate)
  const own = found.certificates.find((each) => each.checkPrivateKey(key))
  if (own === undefined) {
    throw invalid(`${keySource.name} holds a key that does not belong to ${certificate.name}`)
  }
  const cert = [own, ...found.certificates.filter((each) => each !== own)].join('')
  return {
    name: `the certificate ${origin}`,
    pem: () => ({ cert, key: String(key.export({ type: 'pkcs8', format: 'pem' })) }),
    refusalAdvice: () => refusalAdvice(own),
  }
}

function keyIn({ name, content }: PemSource, isShared: boolean): KeyObject {
  const { blocks, problems } = splitPem(content)
  const block = blocks.find(({ label }) => label.endsWith('PRIVATE KEY'))
  if (block === undefined) {
    const advice = isShared ? '; give the key as well' : ''
    const why = problems[0]?.why ?? `holds no private key, only ${pemLabels(blocks)}${advice}`
    throw invalid(`${name} ${why}`)
  }
  const { label, body } = block
  if (label === 'ENCRYPTED PRIVATE KEY' || body.includes('Proc-Type:')) {
    throw invalid(`${name} holds an encrypted key; decrypt it with openssl pkey -in FILE -out NEW`)
  }
  const type = label.startsWith('RSA') ? 'pkcs1' : label.startsWith('EC') ? 'sec1' : 'pkcs8'
  try {
    return createPrivateKey({ key: Buffer.from(body, 'base64'), format: 'der', type })
  } catch {
    throw invalid(`${name} holds a key that cannot be decoded as PKCS#8, PKCS#1 or SEC 1`)
  }
}

function refusalAdvice(certificate: X509Certificate): string {
  const { subject = '', issuer = '', subjectAltName } = certificate
  const shown = (name: string) => JSON.stringify(name.split('\n').reverse().join(',').slice(0, 200))
  const names = subjectAltName === undefined ? '' : `, names ${shown(subjectAltName)}`
  const facts = `subject ${shown(subject)}${names}, issuer ${shown(issuer)}`
  return `(${facts}). ${suspicion(certificate)}; the node logs the cause as audit.login-failed`
}

function suspicion({ validFrom, validTo, keyUsage }: X509Certificate): string {
  if (Date.parse(validTo) < Date.now()) return `It expired at ${new Date(validTo).toJSON()}`
  if (Date.parse(validFrom) > Date.now()) {
    return `It is not valid before ${new Date(validFrom).toJSON()}`
  }
  // In Node.js, `keyUsage` holds the extended key usage, and is undefined if the certificate has none.
  if (keyUsage?.includes(clientAuthentication) === false) {
    return 'It is not for clients, because its extended key usage lacks clientAuth'
  }
  return "Compare the issuer with the node's --client-ca, and the other names with `quorate user ls`"
}
