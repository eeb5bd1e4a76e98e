// Certificates of the kind that other authorities issue.
import { generateKeyPairSync, KeyObject, subtle } from 'node:crypto'

/** Makes a chain as a public authority does: a root, an intermediate certificate and an RSA key. */
export async function rsaChain() {
  await import('reflect-metadata')
  const x509 = await import('@peculiar/x509')
  const curve = { name: 'ECDSA', namedCurve: 'P-256', hash: 'SHA-256' }
  const newKeys = () => subtle.generateKey(curve, true, ['sign', 'verify'])
  const [top, middle] = [await newKeys(), await newKeys()]
  const own = generateKeyPairSync('rsa', { modulusLength: 2048 })
  const sign = async (
    subject: string,
    issuer: string,
    publicKey: KeyObject,
    signer: typeof top,
  ) => {
    const certificate = await x509.X509CertificateGenerator.create({
      subject: `CN=${subject}`,
      issuer: `CN=${issuer}`,
      publicKey: publicKey.export({ type: 'spki', format: 'der' }),
      signingKey: signer.privateKey,
      signingAlgorithm: curve,
      extensions: [new x509.BasicConstraintsExtension(subject !== 'localhost')],
    })
    return `${certificate.toString('pem')}\n`
  }
  return {
    top: await sign('top', 'top', KeyObject.from(top.publicKey), top),
    middle: await sign('middle', 'top', KeyObject.from(middle.publicKey), top),
    own: await sign('localhost', 'middle', own.publicKey, middle),
    key: own.privateKey,
  }
}
