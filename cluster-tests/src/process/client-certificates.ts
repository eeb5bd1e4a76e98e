// Issues client certificates for tests: valid ones, and those that a node must refuse. It needs no other program.
import { KeyObject, randomBytes, subtle, type webcrypto } from 'node:crypto'
import { mkdirSync, writeFileSync } from 'node:fs'
import { isIP } from 'node:net'
import { join } from 'node:path'
import type { JsonName, X509Certificate } from '@peculiar/x509'

export interface CertificateRequest {
  /** The subject in the certificate's order, such as `O=Acme, CN=shop`. Kafka prints it reversed. The default is `CN=client`. */
  readonly subject?: string | JsonName
  readonly uris?: readonly string[]
  /** An IP address in this list becomes a name of that type, as a server's certificate needs it. */
  readonly dnsNames?: readonly string[]
  /** The other authority has the same name as the trusted one, so that clients which choose by name still present it. */
  readonly flaw?: 'other-authority' | 'server-only' | 'expired' | 'not-yet-valid'
  /** Whether an intermediate authority signs the certificate. `cert` then holds both. */
  readonly viaIntermediate?: boolean
}

export interface IssuedCertificate {
  /** The certificate in PEM form, followed by the intermediate one if there is one. */
  readonly cert: string
  /** The private key in PKCS#8 PEM form. */
  readonly key: string
  readonly certFile: string
  readonly keyFile: string
  /** A file with both the key and the certificates, as Java's PEM key store needs it. */
  readonly pemFile: string
}

interface Signer {
  readonly certificate: X509Certificate
  readonly keys: webcrypto.CryptoKeyPair
}

const algorithm = { name: 'ECDSA', namedCurve: 'P-256', hash: 'SHA-256' }
const dayMs = 86_400_000
const rootName = 'CN=test clients'

export class ClientCertificates {
  /** The certificate of the trusted authority, in PEM form. */
  readonly ca: string
  /** The file to give to `--client-ca`. */
  readonly caFile: string
  readonly #folder: string
  readonly #root: Signer
  #issued = 0

  private constructor(folder: string, root: Signer) {
    this.#folder = folder
    this.#root = root
    this.ca = pemOf(root)
    this.caFile = join(folder, 'client-ca.pem')
    writeFileSync(this.caFile, this.ca)
  }

  /** Creates an authority. All files are written into `folder`. */
  static async create(folder: string): Promise<ClientCertificates> {
    mkdirSync(folder, { recursive: true })
    return new ClientCertificates(folder, await sign({ subject: rootName }, undefined, true))
  }

  async issue(request: CertificateRequest = {}): Promise<IssuedCertificate> {
    const isForeign = request.flaw === 'other-authority'
    const root = isForeign ? await sign({ subject: rootName }, undefined, true) : this.#root
    const intermediate = request.viaIntermediate
      ? await sign({ subject: 'CN=test intermediate' }, root, true)
      : undefined
    const own = await sign(request, intermediate ?? root, false)
    const cert = pemOf(own) + (intermediate ? pemOf(intermediate) : '')
    const key = String(KeyObject.from(own.keys.privateKey).export({ type: 'pkcs8', format: 'pem' }))
    this.#issued += 1
    const write = (extension: string, text: string): string => {
      const path = join(this.#folder, `client-${this.#issued}.${extension}`)
      writeFileSync(path, text, { mode: 0o600 })
      return path
    }
    const [certFile, keyFile] = [write('crt', cert), write('key', key)]
    return { cert, key, certFile, keyFile, pemFile: write('pem', key + cert) }
  }
}

/** Without a `signer`, the certificate signs itself. */
async function sign(
  { subject = 'CN=client', uris = [], dnsNames = [], flaw }: CertificateRequest,
  signer: Signer | undefined,
  isAuthority: boolean,
): Promise<Signer> {
  await import('reflect-metadata')
  const x509 = await import('@peculiar/x509')
  const keys = await subtle.generateKey(algorithm, true, ['sign', 'verify'])
  const names = [
    ...uris.map((value) => ({ type: 'url', value }) as const),
    ...dnsNames.map((value) => ({ type: isIP(value) === 0 ? 'dns' : 'ip', value }) as const),
  ]
  const { serverAuth, clientAuth } = x509.ExtendedKeyUsage
  const { keyCertSign, digitalSignature } = x509.KeyUsageFlags
  const usage = new x509.ExtendedKeyUsageExtension([
    flaw === 'server-only' ? serverAuth : clientAuth,
  ])
  const middleMs = Date.now() + (flaw === 'expired' ? -2 : flaw === 'not-yet-valid' ? 2 : 0) * dayMs
  const certificate = await x509.X509CertificateGenerator.create({
    serialNumber: `01${randomBytes(16).toString('hex')}`,
    subject,
    issuer: signer?.certificate.subjectName ?? subject,
    notBefore: new Date(middleMs - dayMs),
    notAfter: new Date(middleMs + dayMs),
    publicKey: keys.publicKey,
    signingKey: (signer?.keys ?? keys).privateKey,
    signingAlgorithm: algorithm,
    extensions: [
      new x509.BasicConstraintsExtension(isAuthority, undefined, true),
      new x509.KeyUsagesExtension(isAuthority ? keyCertSign : digitalSignature, true),
      await x509.SubjectKeyIdentifierExtension.create(keys.publicKey),
      await x509.AuthorityKeyIdentifierExtension.create((signer?.keys ?? keys).publicKey),
      ...(isAuthority ? [] : [usage]),
      ...(names.length === 0 ? [] : [new x509.SubjectAlternativeNameExtension(names)]),
    ],
  })
  return { certificate, keys }
}

function pemOf({ certificate }: Signer): string {
  return `${certificate.toString('pem')}\n`
}
