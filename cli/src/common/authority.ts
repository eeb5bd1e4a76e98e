// Creates a cluster's certificate authority, and the certificates that it signs for nodes. All keys are ECDSA P-256.
// The library that encodes certificates is slow to load and installs a global polyfill, so it is loaded only when a
// certificate is made.

import { createPrivateKey, KeyObject, randomBytes, subtle, X509Certificate } from 'node:crypto'
import { isIP } from 'node:net'
import type { Authority } from '@quorate/node/storage/folder/plan'
import { QuorateError } from '@quorate/protocol'

const dayMs = 86_400_000
const authorityLifetimeMs = 3653 * dayMs
export const nodeLifetimeMs: number = 730 * dayMs
/** A certificate is valid from this long before it was made, so that a client whose clock is behind accepts it. */
const backdatedMs = dayMs
const algorithm = { name: 'ECDSA', namedCurve: 'P-256', hash: 'SHA-256' }

/** Creates an authority that is valid for ten years. */
export async function newAuthority(
  clusterId: string,
  nowMs: number = Date.now(),
): Promise<Authority> {
  const x509 = await library()
  const keys = await subtle.generateKey(algorithm, true, ['sign', 'verify'])
  const certificate = await x509.X509CertificateGenerator.createSelfSigned({
    // Clients look an issuer up by its name, so a successor must not have the name of the authority that it replaces.
    name: `${organization(clusterId)}, CN=quorate authority ${randomBytes(4).toString('hex')}`,
    keys,
    ...commonFields(nowMs, nowMs + authorityLifetimeMs),
    extensions: [
      new x509.BasicConstraintsExtension(true, 0, true),
      new x509.KeyUsagesExtension(
        x509.KeyUsageFlags.keyCertSign | x509.KeyUsageFlags.cRLSign,
        true,
      ),
      await x509.SubjectKeyIdentifierExtension.create(keys.publicKey),
    ],
  })
  return { certificates: [`${certificate.toString('pem')}\n`], key: pemOf(keys.privateKey) }
}

/**
 * Creates a key and a certificate for `hosts`, which are DNS names or IP addresses. The certificate is valid for two
 * years, or until the authority expires if that is sooner. Returns the text of `tls.pem`: the certificate, that of
 * the authority, and the new key.
 */
export async function newNodeCertificate(
  authority: Authority,
  nodeId: string,
  hosts: readonly string[],
  nowMs: number = Date.now(),
): Promise<string> {
  const { certificate: signer, key } = signerOf(authority, nowMs)
  const x509 = await library()
  const issuer = new x509.X509Certificate(signer.toString())
  const keys = await subtle.generateKey(algorithm, true, ['sign', 'verify'])
  const signingKey = key.export({ type: 'pkcs8', format: 'der' })
  const certificate = await x509.X509CertificateGenerator.create({
    subject: `CN=quorate node ${nodeId}`,
    issuer: issuer.subjectName,
    publicKey: keys.publicKey,
    signingKey: await subtle.importKey('pkcs8', signingKey, algorithm, false, ['sign']),
    ...commonFields(nowMs, Math.min(nowMs + nodeLifetimeMs, signer.validToDate.getTime())),
    extensions: [
      new x509.BasicConstraintsExtension(false, undefined, true),
      new x509.KeyUsagesExtension(x509.KeyUsageFlags.digitalSignature, true),
      new x509.ExtendedKeyUsageExtension([x509.ExtendedKeyUsage.serverAuth]),
      new x509.SubjectAlternativeNameExtension(
        hosts.map((value) => ({ type: isIP(value) === 0 ? 'dns' : 'ip', value })),
      ),
      await x509.SubjectKeyIdentifierExtension.create(keys.publicKey),
      await x509.AuthorityKeyIdentifierExtension.create(issuer.publicKey),
    ],
  })
  return `${certificate.toString('pem')}\n${signer.toString()}${pemOf(keys.privateKey)}`
}

/** Returns true if the certificate is that of an authority which was made for this cluster. */
export function isAuthorityOf(certificate: X509Certificate, clusterId: string): boolean {
  return certificate.subject.split('\n').includes(organization(clusterId))
}

/** Returns the certificate and key that sign new certificates. Throws if they are damaged or have expired. */
function signerOf(
  authority: Authority,
  nowMs: number,
): { certificate: X509Certificate; key: KeyObject } {
  const unusable = (why: string) => {
    const remedy = 'create a successor with quorate cert authority --new'
    return new QuorateError('QUORATE_INVALID_ARGUMENT', `the plan's authority ${why}; ${remedy}`)
  }
  let certificate: X509Certificate
  let key: KeyObject
  try {
    certificate = new X509Certificate(authority.certificates.at(-1) ?? '')
    key = createPrivateKey(authority.key)
  } catch {
    throw unusable('is damaged')
  }
  if (!certificate.checkPrivateKey(key)) throw unusable('has a key that is not its own')
  if (key.asymmetricKeyDetails?.namedCurve !== 'prime256v1') throw unusable('has no P-256 key')
  if (certificate.validToDate.getTime() <= nowMs)
    throw unusable(`expired at ${certificate.validToDate.toISOString()}`)
  return { certificate, key }
}

/** Clients read the id from this text, to choose among several clusters on a fabric. */
function organization(clusterId: string): string {
  return `O=quorate cluster ${clusterId}`
}

function commonFields(nowMs: number, expiresMs: number) {
  return {
    // The first byte keeps the number positive and free of leading zeros, as RFC 5280 requires.
    serialNumber: `01${randomBytes(16).toString('hex')}`,
    notBefore: new Date(nowMs - backdatedMs),
    notAfter: new Date(expiresMs),
    signingAlgorithm: algorithm,
  }
}

function pemOf(key: Parameters<typeof KeyObject.from>[0]): string {
  return KeyObject.from(key).export({ type: 'pkcs8', format: 'pem' }).toString()
}

async function library(): Promise<typeof import('@peculiar/x509')> {
  await import('reflect-metadata')
  return import('@peculiar/x509')
}
