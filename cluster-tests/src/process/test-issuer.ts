// Runs a real OpenID Connect issuer, `oidc-provider`, on loopback in the test's own process. Services get tokens with
// the client-credentials grant. People sign in with an authorization code and PKCE, at a form that asks only for a name.
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http'
import { text } from 'node:stream/consumers'
import { freePorts } from '@quorate/node/mesh/free-ports.io'
import Provider, {
  type Adapter,
  type AdapterPayload,
  type ClientMetadata,
  type Configuration,
} from 'oidc-provider'
import { type SignedClaims, SigningKey } from './signing-key.ts'

export interface TokenSettings {
  /** Claims besides the standard ones, such as `groups`. */
  readonly claims?: SignedClaims
  /** The default is 600. */
  readonly lifetimeSeconds?: number
}

export interface PersonSettings {
  /** The lifetime of the person's ID tokens and access tokens. The default is 600. */
  readonly lifetimeSeconds?: number
  /** Whether the person gets a refresh token. The default is true. */
  readonly refreshes?: boolean
}

const resource = 'urn:quorate:test'
const loginForm = `<!doctype html><html lang="en"><title>Test issuer</title>
<form method="post"><label>Name <input name="login"></label><button type="submit">Continue</button>
<button name="deny" value="yes">Deny</button></form>`

export class TestIssuer {
  readonly url: string
  readonly audience = 'quorate'
  readonly tokenEndpoint: string
  /** The id of the client for authorization codes. */
  readonly consoleClientId = 'quorate-console'
  readonly #server = createServer((request, response) => this.#serve(request, response))
  readonly #clients = new Map<string, TokenSettings>()
  readonly #people = new Map<string, TokenSettings & PersonSettings>()
  readonly #requests = new Map<string, number>()
  readonly #stored = new Map<string, Map<string, AdapterPayload>>()
  readonly #secret = randomBytes(16).toString('hex')
  /** The published keys. The first one signs. */
  #keys: [SigningKey, ...SigningKey[]] = [new SigningKey('RS256')]
  #console: Partial<ClientMetadata> | undefined
  /** A provider's clients and keys are fixed, so a new one is made after each change. */
  #provider: Provider | undefined

  private constructor(port: number | undefined) {
    this.url = `http://127.0.0.1:${port}`
    this.tokenEndpoint = `${this.url}/token`
  }

  static async start(): Promise<TestIssuer> {
    const issuer = new TestIssuer((await freePorts(1))[0])
    await issuer.start()
    return issuer
  }

  /** Listens again after `stop`, on the same port and with the same keys. */
  async start(): Promise<void> {
    await once(this.#server.listen(Number(new URL(this.url).port), '127.0.0.1'), 'listening')
  }

  async stop(): Promise<void> {
    if (!this.#server.listening) return
    const closed = once(this.#server.close(), 'close')
    this.#server.closeAllConnections()
    await closed
  }

  /** Returns the number of requests so far, either all or those for one path, such as `/jwks` or `/token`. */
  requests(path = ''): number {
    return this.#requests.get(path) ?? 0
  }

  /** Registers a service, or changes its settings. The `sub` of its tokens is its id. */
  addClient(clientId: string, settings: TokenSettings = {}) {
    if (!this.#clients.has(clientId)) this.#provider = undefined
    this.#clients.set(clientId, settings)
    return { clientId, clientSecret: this.#secret }
  }

  /** Fetches an access token as a service does. It first calls `addClient` if the service is new or has new `settings`. */
  async token(clientId: string, settings?: TokenSettings): Promise<string> {
    this.addClient(clientId, settings ?? this.#clients.get(clientId))
    const response = await fetch(this.tokenEndpoint, {
      method: 'POST',
      headers: {
        authorization: `Basic ${btoa(`${encodeURIComponent(clientId)}:${this.#secret}`)}`,
        connection: 'close',
      },
      body: new URLSearchParams({ grant_type: 'client_credentials' }),
    })
    if (!response.ok) throw new Error(`the issuer gives no token: ${await response.text()}`)
    return ((await response.json()) as { access_token: string }).access_token
  }

  /** Signs a token without a request, also while the issuer is stopped. `claims` may replace the standard ones. */
  sign(subject: string, claims: SignedClaims = {}, key: SigningKey = this.#keys[0]): string {
    return key.sign({ ...this.#standardClaims(subject), ...claims })
  }

  /** Returns tokens for the subject that a node must refuse, by what is wrong with them. */
  badTokens(subject: string): ReturnType<SigningKey['badTokens']> {
    return this.#keys[0].badTokens(this.#standardClaims(subject))
  }

  /** Gives claims to the ID tokens and access tokens of a person. The form accepts any other name too. */
  addPerson(name: string, claims: SignedClaims = {}, settings: PersonSettings = {}): void {
    this.#people.set(name, { claims, ...settings })
    this.#provider = undefined
  }

  /** Registers the console's client. It is a public client, unless it is given a secret. */
  setRedirectUris(uris: readonly string[], clientSecret?: string): void {
    const login = clientSecret
      ? { client_secret: clientSecret }
      : ({ token_endpoint_auth_method: 'none' } as const)
    this.#console = {
      redirect_uris: [...uris],
      grant_types: ['authorization_code', 'refresh_token'],
      ...login,
    }
    this.#provider = undefined
  }

  /** Signs with a new key from now on. The old keys stay published unless `keepsOld` is false. */
  rotateKey({ keepsOld = true } = {}): void {
    this.#keys = [new SigningKey('RS256'), ...(keepsOld ? this.#keys : [])]
    this.#provider = undefined
  }

  #standardClaims(sub: string): SignedClaims {
    const iat = Math.floor(Date.now() / 1000)
    return { iss: this.url, aud: this.audience, sub, iat, exp: iat + 600 }
  }

  #serve(request: IncomingMessage, response: ServerResponse): void {
    const { pathname } = new URL(request.url ?? '/', this.url)
    for (const path of ['', pathname]) this.#requests.set(path, this.requests(path) + 1)
    this.#provider ??= new Provider(this.url, this.#configuration())
    const served = pathname.startsWith('/interaction/')
      ? this.#signIn(this.#provider, request, response)
      : this.#provider.callback()(request, response)
    served.catch((error) => response.writeHead(500).end(String(error)))
  }

  async #signIn(provider: Provider, request: IncomingMessage, response: ServerResponse) {
    const { params, session } = await provider.interactionDetails(request, response)
    const form = new URLSearchParams(await text(request))
    if (form.has('deny')) {
      await provider.interactionFinished(request, response, { error: 'access_denied' })
      return
    }
    const accountId = form.get('login') ?? session?.accountId
    if (accountId === undefined) {
      response.writeHead(200, { 'content-type': 'text/html' }).end(loginForm)
      return
    }
    const grant = new provider.Grant({ accountId, clientId: this.consoleClientId })
    grant.addOIDCScope(String(params['scope']))
    grant.addResourceScope(resource, 'quorate')
    const result = { login: { accountId }, consent: { grantId: await grant.save() } }
    await provider.interactionFinished(request, response, result)
  }

  /** Keeps codes, sessions and tokens across the change of a provider. The provider itself checks their expiry. */
  #storage(model: string): Adapter {
    const items = this.#stored.get(model) ?? new Map<string, AdapterPayload>()
    this.#stored.set(model, items)
    const find = async (id: string) => items.get(id)
    const findBy = (field: string) => async (value: string) =>
      [...items.values()].find((item) => item[field] === value)
    return {
      find,
      findByUid: findBy('uid'),
      findByUserCode: findBy('userCode'),
      upsert: async (id, item) => void items.set(id, item),
      destroy: async (id) => void items.delete(id),
      consume: async (id) =>
        void items.set(id, { ...items.get(id), consumed: Math.floor(Date.now() / 1000) }),
      revokeByGrantId: async (grantId) => {
        for (const [id, item] of items) if (item.grantId === grantId) items.delete(id)
      },
    }
  }

  #configuration(): Configuration {
    const services = [...this.#clients.keys()].map((id) => ({
      client_id: id,
      client_secret: this.#secret,
      grant_types: ['client_credentials'],
      response_types: [],
    }))
    const browser = this.#console ? [{ client_id: this.consoleClientId, ...this.#console }] : []
    const personal = [...this.#people.values()].flatMap(({ claims = {} }) => Object.keys(claims))
    const settingsOf = (token: { accountId?: string | undefined; clientId?: string | undefined }) =>
      this.#people.get(token.accountId ?? '') ?? this.#clients.get(token.clientId ?? '')
    const lifetime = (token: Parameters<typeof settingsOf>[0] = {}): number =>
      settingsOf(token)?.lifetimeSeconds ?? 600
    return {
      adapter: (model) => this.#storage(model),
      clients: [...services, ...browser],
      jwks: { keys: this.#keys.map((key) => key.jwk('privateKey')) },
      cookies: { keys: [this.#secret] },
      claims: { openid: ['sub', ...personal], profile: ['name'], email: ['email'] },
      clientBasedCORS: () => true,
      conformIdTokenClaims: false,
      issueRefreshToken: (_context, _client, { accountId = '' }) =>
        this.#people.get(accountId)?.refreshes !== false,
      pkce: { required: () => true },
      findAccount: (_context, accountId) => ({
        accountId,
        claims: () => ({ ...this.#people.get(accountId)?.claims, sub: accountId }),
      }),
      extraTokenClaims: (_context, token) => ({ ...settingsOf(token)?.claims }),
      renderError: (context, problem) => {
        context.body = problem
      },
      ttl: {
        AccessToken: (_context, token) => lifetime(token),
        ClientCredentials: (_context, token) => lifetime(token),
        IdToken: (context) => lifetime(context.oidc.account),
        RefreshToken: 600,
        Grant: 600,
        Interaction: 600,
        Session: 600,
      },
      features: {
        devInteractions: { enabled: false },
        clientCredentials: { enabled: true },
        resourceIndicators: {
          enabled: true,
          defaultResource: () => resource,
          useGrantedResource: () => true,
          getResourceServerInfo: () => ({
            scope: 'quorate',
            audience: this.audience,
            accessTokenFormat: 'jwt',
            jwt: { sign: { alg: 'RS256', kid: this.#keys[0].id } },
          }),
        },
      },
    }
  }
}
