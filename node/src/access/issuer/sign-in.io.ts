// Speaks OAuth 2.0 with the issuer for the console's sign-in. It finds the endpoints in the discovery document, and
// sends grants to the token endpoint.

import type { EventLog } from '../../observe/log.ts'
import type { IssuerClient, IssuerResponse } from './issuer-client.io.ts'
import { checkNamedUrl, shownUrl } from './issuer-urls.ts'
import {
  type Exchanged,
  GrantQueue,
  type GrantsOptions,
  type SignIn,
  type SignInGrant,
} from './sign-in.ts'

export interface SignInOptions extends Omit<GrantsOptions, 'exchange'> {
  readonly issuer: string
  readonly client: IssuerClient
  readonly log: EventLog
  /** The values of `--oidc-scope`. */
  readonly scopes: readonly string[]
  readonly clientSecret: (() => Promise<string>) | undefined
  /** Called when the discovery document is needed and the node has none. */
  needsDiscovery(): void
}

/** Without `--oidc-scope`, the sign-in asks for those of these scopes that the issuer lists. */
const usualScopes = ['profile', 'email', 'groups', 'offline_access']

export class IssuerSignIn implements SignIn {
  readonly issuer: string
  readonly clientId: string
  readonly redeem: SignIn['redeem']
  readonly #options: SignInOptions
  /** The last failure that was logged. It is not logged again until a grant has succeeded in between. */
  #failure: string | undefined

  constructor(options: SignInOptions) {
    this.#options = options
    this.issuer = options.issuer.replace(/\/$/, '')
    this.clientId = options.clientId
    const grants = new GrantQueue({
      ...options,
      exchange: (grant, done) =>
        void this.#exchange(grant).then(done, (error) => {
          this.#logFailure(error)
          done('unavailable')
        }),
    })
    this.redeem = grants.redeem.bind(grants)
  }

  authorization(): ReturnType<SignIn['authorization']> {
    const { scopes } = this.#options
    try {
      const endpoint = this.#endpoint('authorization_endpoint').href
      const listed = usualScopes.filter((scope) => this.#lists('scopes_supported', scope))
      return {
        endpoint,
        scopes: [...new Set(['openid', ...(scopes.length > 0 ? scopes : listed)])],
      }
    } catch (error) {
      this.#logFailure(error as Error)
      return undefined
    }
  }

  async #exchange(grant: SignInGrant): Promise<Exchanged> {
    const url = this.#endpoint('token_endpoint')
    const form = new URLSearchParams({ client_id: this.clientId, ...fieldsOf(grant) })
    const headers: Record<string, string> = {}
    const secret = await this.#options.clientSecret?.()
    if (secret !== undefined) {
      // Issuers disagree about the escaping in a Basic login, so the form is safer where it is offered.
      if (this.#lists('token_endpoint_auth_methods_supported', 'client_secret_post'))
        form.set('client_secret', secret)
      else
        headers['authorization'] =
          `Basic ${btoa([this.clientId, secret].map(encodeURIComponent).join(':'))}`
    }
    const answer = exchangedOf(await this.#options.client.post(url, form, headers), url)
    if ('idToken' in answer) this.#failure = undefined
    return answer
  }

  #endpoint(name: string): URL {
    const { issuer, client } = this.#options
    if (client.discovery !== undefined) return checkNamedUrl(issuer, name, client.discovery[name])
    this.#options.needsDiscovery()
    throw new Error("the node has not been able to read the issuer's discovery document")
  }

  #lists(name: string, item: string): boolean {
    const list = this.#options.client.discovery?.[name]
    return Array.isArray(list) && list.includes(item)
  }

  #logFailure({ message: reason }: Error): void {
    if (reason !== this.#failure) this.#options.log.warn('oidc.sign-in-unavailable', { reason })
    this.#failure = reason
  }
}

function fieldsOf(grant: SignInGrant): Record<string, string> {
  if ('refreshToken' in grant)
    return { grant_type: 'refresh_token', refresh_token: grant.refreshToken }
  return {
    grant_type: 'authorization_code',
    code: grant.code,
    code_verifier: grant.codeVerifier,
    redirect_uri: grant.redirectUri,
  }
}

/** Throws if the response is no verdict on the grant. */
function exchangedOf({ status, body }: IssuerResponse, url: URL): Exclude<Exchanged, string> {
  const { id_token: idToken, refresh_token: refreshToken, error } = body ?? {}
  if (status === 200 && body !== undefined) {
    if (typeof idToken !== 'string') return { refused: 'the issuer has sent no ID token' }
    return { idToken, ...(typeof refreshToken === 'string' && { refreshToken }) }
  }
  const isVerdict = [400, 401, 403].includes(status) && typeof error === 'string'
  if (!isVerdict) throw new Error(`${shownUrl(url)} has answered with status ${status}`)
  // The description of an error may quote the grant, so only a plain code is repeated.
  const code = /^[a-z_]{1,40}$/.test(error) ? error : 'an error'
  const advice =
    code === 'invalid_client' ? '; check --oidc-client-id and --oidc-client-secret-file' : ''
  return { refused: `the issuer has answered with ${code}${advice}` }
}
