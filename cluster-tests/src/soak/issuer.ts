// The OpenID Connect issuer of the soak test. It publishes its key over HTTPS, and keeps a token file for each user
// fresh, as Kubernetes does for its pods. Tokens last one minute, so every client logs in again hundreds of times.
import { once } from 'node:events'
import { renameSync, writeFileSync } from 'node:fs'
import { createServer, type Server } from 'node:https'
import { join } from 'node:path'
import { ClientCertificates } from '../process/client-certificates.ts'
import { SigningKey } from '../process/signing-key.ts'
import { addressOf, clientHost } from './network.ts'

export const tokenUsers = ['native', 'bulk', 'python', 'kafka'] as const

const port = 8443
const url = `https://${addressOf(clientHost)}:${port}`
const audience = 'quorate'
const lifetimeSeconds = 60
const renewEveryMs = 10_000

export class SoakIssuer implements Disposable {
  /** The options with which a node trusts this issuer. */
  readonly nodeArguments: readonly string[]
  readonly #folder: string
  readonly #key = new SigningKey()
  readonly #server: Server
  readonly #timer = setInterval(() => this.#renew(), renewEveryMs)

  private constructor(folder: string, caFile: string, tls: { cert: string; key: string }) {
    this.#folder = folder
    this.nodeArguments = ['--oidc-issuer', url, '--oidc-audience', audience, '--oidc-ca', caFile]
    // The discovery document and the key set have no field in common, so one reply serves as both.
    const reply = JSON.stringify({ issuer: url, jwks_uri: `${url}/jwks`, keys: [this.#key.jwk()] })
    this.#server = createServer(tls, (_request, response) => {
      response.writeHead(200, { 'content-type': 'application/json' }).end(reply)
    })
    this.#renew()
  }

  static async start(folder: string): Promise<SoakIssuer> {
    const authority = await ClientCertificates.create(folder)
    const { cert, key } = await authority.issue({
      dnsNames: [addressOf(clientHost)],
      flaw: 'server-only',
    })
    const issuer = new SoakIssuer(folder, authority.caFile, { cert, key })
    await once(issuer.#server.listen(port, addressOf(clientHost)), 'listening')
    return issuer
  }

  tokenFileOf(user: (typeof tokenUsers)[number]): string {
    return join(this.#folder, `${user}.token`)
  }

  /** Returns a token that expires after at least `seconds`, and the time of its expiry. */
  sign(user: string, seconds: number): { token: string; expiresMs: number } {
    const iat = Math.floor(Date.now() / 1000)
    const exp = iat + seconds + 1
    const token = this.#key.sign({ iss: url, aud: audience, sub: user, iat, exp })
    return { token, expiresMs: 1000 * exp }
  }

  [Symbol.dispose](): void {
    clearInterval(this.#timer)
    this.#server.close().closeAllConnections()
  }

  #renew(): void {
    for (const user of tokenUsers) {
      const file = this.tokenFileOf(user)
      writeFileSync(`${file}.new`, this.sign(user, lifetimeSeconds).token)
      renameSync(`${file}.new`, file)
    }
  }
}
