// Turns the contents of a certificate file and a key file into a `Certificate`, and names the cause when it cannot use
// them. No error quotes a file's content, which may be a private key.

import { constants, createPrivateKey, type KeyObject, X509Certificate } from 'node:crypto'
import { isIP } from 'node:net'
import { createSecureContext, type SecureContextOptions } from 'node:tls'
import { QuorateError } from '@quorate/protocol'
import {
  isCertificateBlock,
  type PemBlock,
  type PemContent,
  pemLabels,
  readPem,
  splitPem,
  whyNoCertificate,
} from '@quorate/protocol/private'
import { invariant } from '../observe/invariants.ts'
import type { Certificate } from './network.ts'

export interface PemFile {
  /** How errors refer to the file, such as `--tls-key key.pem`. */
  readonly name: string
  readonly bytes: Buffer
}

export interface KeyPair extends Certificate {
  readonly validFromMs: number
  /** Has one sentence for each part of the certificate file that was left out although it may be a certificate. */
  readonly warnings: readonly string[]
  /** Returns true if a client that connects to this host name or IP address accepts the certificate's names. */
  names(host: string): boolean
  /** Returns the chain and the key, for a TLS context with other options. */
  pem(): PemPair
}

interface PemPair {
  readonly cert: string
  readonly key: string | Buffer
}

interface Certificates extends Pick<KeyPair, 'warnings'> {
  readonly certificates: readonly X509Certificate[]
}

const nameLengthMax = 200

const keyTypes: Readonly<Record<string, 'pkcs8' | 'pkcs1' | 'sec1'>> = {
  'PRIVATE KEY': 'pkcs8',
  'RSA PRIVATE KEY': 'pkcs1',
  'EC PRIVATE KEY': 'sec1',
}

/**
 * Loads a pair, or throws QUORATE_INVALID_ARGUMENT. Pass the same object twice if one file holds both parts. Errors call
 * the two options `PREFIX-cert` and `PREFIX-key`.
 */
export function keyPairOf(certificateFile: PemFile, keyFile: PemFile, prefix = '--tls'): KeyPair {
  const { certificates, warnings } = certificatesIn(certificateFile, keyFile, prefix)
  const key = keyIn(keyFile, keyFile === certificateFile, prefix)
  const own = certificates.find((each) => each.checkPrivateKey(key))
  if (own === undefined)
    throw unusable(keyFile, `holds a key that matches no certificate in ${certificateFile.name}`)
  const issuers = certificates.filter((each) => !each.raw.equals(own.raw))
  const [first] = issuers.toSorted((one, other) => +one.validToDate - +other.validToDate)
  const pem = (): PemPair => ({
    cert: [own, ...issuers].join(''),
    key: key.export({ type: 'pkcs8', format: 'pem' }),
  })
  return {
    pem,
    context: contextOf(pem(), certificateFile),
    validFromMs: own.validFromDate.getTime(),
    expiresMs: own.validToDate.getTime(),
    ...(first !== undefined && {
      chainValidFromMs: first.validFromDate.getTime(),
      chainExpiresMs: first.validToDate.getTime(),
    }),
    warnings,
    issuer: commonName(own.issuer),
    names: (host) => namesHost(own, host),
  }
}

/** Returns the certificates of a file that clients should trust. Throws if it also holds a key, or no authority. */
export function authorityCertificates(file: PemFile): Certificates {
  const advice = "give a file that holds only the authority's certificate"
  if (blocksIn(file).some(isKey)) throw unusable(file, `holds a private key; ${advice}`)
  const found = certificatesIn(file, file)
  if (found.certificates.some(isAuthority)) return found
  throw unusable(file, `holds no authority, only a certificate that one has issued; ${advice}`)
}

/** A self-signed certificate is its own authority, even if it may sign no other. */
export function isAuthority({ ca, subject, issuer }: X509Certificate): boolean {
  return ca || subject === issuer
}

/**
 * Returns a certificate with which the node also verifies clients, against these authorities and no others. Its
 * sessions cannot be resumed, because a resumed handshake does not verify the client's certificate again, and a client
 * could therefore outlast its expiry.
 */
export function verifyingClients(
  pair: KeyPair,
  authorities: readonly X509Certificate[],
): Certificate {
  // Node.js may use the public authorities if it is given none.
  invariant(authorities.length > 0, 'clients are verified against at least one authority')
  const options = {
    ...pair.pem(),
    ca: authorities.map(String),
    // This lets an operator trust an intermediate authority without everything else that its root has signed.
    allowPartialTrustChain: true,
    secureOptions: constants.SSL_OP_NO_TICKET,
  }
  return { ...pair, context: contextOf(options, { name: '--client-ca' }), verifiesClients: true }
}

/** Returns the common name in a certificate's subject or issuer, or all its parts if it has no common name. */
export function commonName(name: string | undefined = ''): string {
  return (/^CN=(.*)/m.exec(name)?.[1] ?? name.replaceAll('\n', ', ')).slice(0, nameLengthMax)
}

function namesHost(certificate: X509Certificate, host: string): boolean {
  const [address = ''] = host.split('%')
  if (isIP(address) !== 0) return certificate.checkIP(address) !== undefined
  // Most clients ignore the common name, and read only the subject alternative names.
  return certificate.checkHost(host.replace(/\.$/, ''), { subject: 'never' }) !== undefined
}

function contextOf(options: SecureContextOptions, file: Pick<PemFile, 'name'>): unknown {
  try {
    return createSecureContext({
      ...options,
      minVersion: 'TLSv1.2',
      // A renegotiation would repeat the cost of a handshake outside the limit on handshakes.
      secureOptions: constants.SSL_OP_NO_RENEGOTIATION | (options.secureOptions ?? 0),
    })
  } catch (error) {
    const { reason, message } = error as Error & { reason?: string }
    throw unusable(file, `cannot be used for TLS: ${reason ?? message}`)
  }
}

/** Returns at least one certificate. Throws if the file has none, or a damaged one. */
function certificatesIn(file: PemFile, keyFile: PemFile, prefix = '--tls'): Certificates {
  const content = readPem(file.bytes, X509Certificate)
  const { blocks, certificates, problems } = content
  refuseDamage(file, content)
  if (certificates.length === 0) {
    const isSwapped = blocks.some(isKey) && blocksIn(keyFile).some(isCertificateBlock)
    const advice = isSwapped ? `; swap the values of ${prefix}-cert and ${prefix}-key` : ''
    throw unusable(file, `${whyNoCertificate(content)}${advice}`)
  }
  return { certificates, warnings: problems.map(({ why }) => `${file.name} ${why}`) }
}

function keyIn(file: PemFile, isShared: boolean, prefix: string): KeyObject {
  const blocks = blocksIn(file)
  const [block, ...others] = blocks.filter(isKey)
  if (block === undefined) {
    const advice = isShared ? `; give the key with ${prefix}-key` : ''
    throw unusable(file, `holds no private key, only ${pemLabels(blocks)}${advice}`)
  }
  if (others.length > 0) throw unusable(file, 'holds more than one private key')
  if (block.label === 'ENCRYPTED PRIVATE KEY' || block.body.includes('Proc-Type:'))
    throw unusable(file, 'holds an encrypted key; decrypt it with openssl pkey -in FILE -out NEW')
  const type = keyTypes[block.label]
  if (type === undefined)
    throw unusable(file, `holds a key of the form ${block.label}; use PKCS#8, PKCS#1 or SEC 1`)
  try {
    return createPrivateKey({ key: Buffer.from(block.body, 'base64'), format: 'der', type })
  } catch {
    throw unusable(file, 'is damaged: its private key cannot be decoded')
  }
}

/** Returns the file's PEM blocks, of which there is at least one. */
function blocksIn(file: PemFile): PemBlock[] {
  const content = splitPem(file.bytes)
  refuseDamage(file, content)
  return content.blocks
}

function refuseDamage(file: PemFile, { problems }: Pick<PemContent<unknown>, 'problems'>): void {
  const damage = problems.find(({ isDamage }) => isDamage)
  if (damage !== undefined) throw unusable(file, damage.why)
}

function isKey({ label }: PemBlock): boolean {
  return label.endsWith('PRIVATE KEY')
}

export function unusable({ name }: Pick<PemFile, 'name'>, why: string): QuorateError {
  return new QuorateError('QUORATE_INVALID_ARGUMENT', `${name} ${why}`)
}
