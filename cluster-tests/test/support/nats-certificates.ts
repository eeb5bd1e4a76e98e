// Makes certificates for NATS servers and their clients with openssl.
import { execFileSync } from 'node:child_process'
import { join } from 'node:path'

/** Writes `NAME.pem` and `NAME.key`. The certificate names loopback, and is self-signed unless it has an `issuer`. */
export function writeCertificate(folder: string, name: string, issuer?: string): void {
  const signer = issuer === undefined ? '' : ` -CA ${issuer}.pem -CAkey ${issuer}.key`
  const request = `req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=${name} -addext subjectAltName=IP:127.0.0.1,DNS:localhost -keyout ${name}.key -out ${name}.pem${signer}`
  execFileSync('openssl', request.split(' '), { cwd: folder, stdio: 'ignore' })
}

/** Returns the `tls` block of a server with the certificate `nats`, which trusts clients of the authority `nats-ca`. */
export function tlsBlock(folder: string, settings = ''): string {
  const [certificate, key, ca] = ['nats.pem', 'nats.key', 'nats-ca.pem'].map((name) =>
    join(folder, name),
  )
  return `tls { cert_file: "${certificate}", key_file: "${key}", ca_file: "${ca}", timeout: 5\n${settings} }`
}
