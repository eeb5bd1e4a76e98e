// Serves the routes with which a browser logs in and out: by a password or a token, or by signing in with an OpenID
// Connect issuer (authorization code with PKCE).
//
// The issuer sends the browser back to the console's page, and the page posts the code to the node. The node therefore
// redirects nowhere, works below any path of a reverse proxy, and gets its SameSite=Strict cookies, which a browser leaves
// out of the issuer's redirect. The page never sees a token.

import { randomBytes } from 'node:crypto'
import { type ErrorCode, QuorateError } from '@quorate/protocol'
import { type HttpSession, validated } from '@quorate/protocol/private'
import type { VerifiedToken } from '../../access/external-identity.ts'
import type { GrantResult, SignIn, SignInGrant } from '../../access/issuer/sign-in.ts'
import { equalSecrets } from '../../access/verifiers.ts'
import { sourceOf } from '../../scheduling/fair-queue.ts'
import { cookieHeader, cookieIn, cookieLifetimeMs, cookieName, setCookie } from './cookie.ts'
import type { Exchange } from './exchange.io.ts'
import {
  type ApiNode,
  checkTransport,
  type HttpIdentity,
  identify,
  logIn,
  sessionOf,
} from './identity.ts'
import { parseBody } from './json-body.ts'
import type { HttpRequest } from './login.ts'
import { type KnownSites, originProblem } from './origins.ts'
import { invalid, type RequestFields, shown } from './parameters.ts'
import {
  attemptLifetimeMs,
  attemptWithState,
  beginSignInBody,
  codeChallengeOf,
  finishSignInBody,
  newAttempt,
  openRenewal,
  type SignInRenewal,
  type SignInSigner,
  sealRandomBytes,
  sealRenewal,
} from './sign-in-state.ts'
import { type ApiAnswer, errorAnswer, HttpError } from './statuses.ts'

export interface SessionOptions {
  /** Throws while the node starts. */
  node(): ApiNode
  knownSites(): KnownSites
  readonly signIn: SignIn | undefined
  readonly bodyBytesMax: number
}

/** A login is renewed this long before it ends, or after half of its time if that is later. */
const renewalLeadMs = 60_000
/** A browser drops a cookie whose name and value have more than 4,096 bytes. */
const cookieLengthMax = 4000
const nobody: HttpIdentity = { authentication: undefined }

export class SessionRoutes {
  readonly #options: SessionOptions

  constructor(options: SessionOptions) {
    this.#options = options
  }

  async describe(exchange: Exchange): Promise<ApiAnswer> {
    const { request, whenClosed } = exchange
    const identity = await identify(this.#options.node(), request, Date.now(), whenClosed)
    if (identity.authentication !== undefined) exchange.logIn(identity.authentication.login)
    return { status: 200, body: this.#session(identity, this.#renewalIn(request)) }
  }

  async logIn(exchange: Exchange): Promise<ApiAnswer> {
    const { request, whenClosed } = exchange
    const node = this.#options.node()
    const authentication = await logIn(node, await this.#body(exchange), request, whenClosed)
    exchange.logIn(authentication?.login)
    const cookie = setCookie(node, authentication, Date.now(), request.isHttps)
    const cookies = [cookie, ...this.#withoutRenewal(request)]
    return { status: 200, cookies, body: this.#session({ authentication }) }
  }

  async logOut(exchange: Exchange): Promise<ApiAnswer> {
    await this.#body(exchange)
    return { status: 200, cookies: this.#loggedOut(exchange.request), body: this.#session(nobody) }
  }

  /** Returns the URL at the issuer to which the page sends the browser. */
  async beginSignIn(exchange: Exchange): Promise<ApiAnswer> {
    const { request } = exchange
    const { redirectUri } = validated(beginSignInBody, await this.#body(exchange), 'the body')
    const signIn = this.#signIn(request)
    this.#checkRedirectUri(exchange, redirectUri)
    const authorization = signIn.authorization()
    if (authorization === undefined) throw issuerIsDown()
    // All tabs of a browser share one value, so that they can sign in at the same time.
    const known = this.#cookie(request, 'browser')
    const browser = known !== undefined && /^[\da-f]{32}$/.test(known) ? known : randomHex()
    const attempt = newAttempt(this.#signer(), { browser, redirectUri }, randomHex(), Date.now())
    const url = new URL(authorization.endpoint)
    const parameters = {
      response_type: 'code',
      client_id: signIn.clientId,
      redirect_uri: redirectUri,
      scope: authorization.scopes.join(' '),
      state: attempt.state,
      nonce: attempt.nonce,
      code_challenge: codeChallengeOf(attempt),
      code_challenge_method: 'S256',
    }
    for (const [name, value] of Object.entries(parameters)) url.searchParams.set(name, value)
    const cookies = [this.#setCookie(request, 'browser', browser, attemptLifetimeMs)]
    return { status: 200, cookies, body: { url: url.href } }
  }

  /** Redeems the issuer's code, and logs in the user of the ID token. */
  async finishSignIn(exchange: Exchange): Promise<ApiAnswer> {
    const { request } = exchange
    const given = validated(finishSignInBody, await this.#body(exchange), 'the body')
    const { redirectUri, state, code } = given
    const signIn = this.#signIn(request)
    const binding = { browser: this.#cookie(request, 'browser') ?? '', redirectUri }
    const attempt = attemptWithState(this.#signer(), binding, state, Date.now())
    // The issuer's error is shown only after this check, so that a link cannot put its own text on the page.
    if (attempt === undefined)
      throw refusal(
        'this sign-in has expired, or it was not started in this browser; sign in again',
      )
    if (code === undefined) throw refusal(issuerError(given.error, given.errorDescription))
    const grant = { code, codeVerifier: attempt.codeVerifier, redirectUri }
    const result = await redeem(signIn, grant, sourceOf(request.peer))
    if ('refused' in result) throw this.#refuse(request, result.refused)
    const { idToken, refreshToken } = result
    const { nonce } = idToken.claims
    if (typeof nonce !== 'string' || !equalSecrets(nonce, attempt.nonce))
      throw this.#refuse(request, 'the ID token belongs to another sign-in')
    return this.#signedIn(exchange, idToken, refreshToken, Date.now() + cookieLifetimeMs)
  }

  /** Extends a sign-in with a new ID token. A refusal logs the browser out, and the page then sends it to the issuer. */
  async renewSignIn(exchange: Exchange): Promise<ApiAnswer> {
    const { request } = exchange
    await this.#body(exchange)
    const signIn = this.#signIn(request)
    const renewal = this.#renewalIn(request)
    // Another tab has logged out, or has just renewed the login. An issuer may accept a refresh token only once.
    if (renewal === undefined || Date.now() < renewal.dueMs) return this.describe(exchange)
    const { subject, refreshToken, endMs } = renewal
    try {
      if (refreshToken === undefined) throw refusal('the ID token has expired; sign in again')
      const result = await redeem(signIn, { refreshToken }, `subject ${subject}`)
      if ('refused' in result) throw this.#refuse(request, result.refused, subject)
      if (result.idToken.subject !== subject)
        throw this.#refuse(request, 'the new ID token has another subject', subject)
      return this.#signedIn(exchange, result.idToken, result.refreshToken ?? refreshToken, endMs)
    } catch (error) {
      if (!(error instanceof QuorateError) || error.code !== 'QUORATE_AUTHENTICATION') throw error
      return { ...errorAnswer(error, false), cookies: this.#loggedOut(request) }
    }
  }

  #signedIn(
    exchange: Exchange,
    idToken: VerifiedToken,
    refreshToken: string | undefined,
    endMs: number,
  ): ApiAnswer {
    const { request } = exchange
    const node = this.#options.node()
    const { subject } = idToken
    const nowMs = Date.now()
    const origin = { door: 'http', peer: request.peer } as const
    const found = node.logins.concludeToken(idToken, undefined, origin)
    if (found === 'unchecked')
      throw plainError(503, 'QUORATE_OVERLOADED', 'the node does not know its users yet; try again')
    if (typeof found === 'string') {
      throw refusal(
        node.logins.remainingMs(idToken) <= 0
          ? 'the ID token has already expired; check the clocks of the node and the issuer'
          : `the issuer knows you as ${shown(subject)}, but no user of this cluster matches you; ask an administrator to add one with quorate user add --oidc`,
      )
    }
    exchange.logIn(found.login)
    const expiresMs = Math.min(idToken.expiresMs, endMs)
    const leadMs = expiresMs === endMs ? 0 : Math.min(renewalLeadMs, (expiresMs - nowMs) / 2)
    const seal = (each: SignInRenewal): string =>
      sealRenewal(this.#signer(), each, randomBytes(sealRandomBytes))
    const refreshed = { subject, refreshToken, dueMs: expiresMs - leadMs, endMs }
    const canRefresh = refreshToken !== undefined && seal(refreshed).length <= cookieLengthMax
    const renewal = canRefresh ? refreshed : { subject, dueMs: expiresMs, endMs }
    const cookies = [
      setCookie(node, { login: found.login, expiresMs }, nowMs, request.isHttps),
      this.#setCookie(request, 'renewal', seal(renewal), endMs - nowMs),
    ]
    return { status: 200, cookies, body: this.#session({ authentication: found }, renewal) }
  }

  #session(identity: HttpIdentity, renewal?: SignInRenewal): HttpSession {
    const session = sessionOf(this.#options.node(), identity)
    if (this.#options.signIn === undefined) return session
    const renewInMs = renewal && Math.max(0, Math.ceil(renewal.dueMs - Date.now()))
    return { ...session, signIn: true, ...(renewInMs !== undefined && { renewInMs }) }
  }

  /** Throws unless the node offers a sign-in over this connection. */
  #signIn(request: HttpRequest): SignIn {
    const { signIn } = this.#options
    if (signIn === undefined) {
      const detail = 'this node offers no sign-in; start it with --oidc-issuer and --oidc-client-id'
      throw plainError(404, 'QUORATE_INVALID_REQUEST', detail)
    }
    checkTransport(this.#options.node(), request)
    return signIn
  }

  #signer(): SignInSigner {
    const { clusterId, secrets } = this.#options.node()
    return { clusterId, secrets, issuer: this.#options.signIn?.issuer ?? '' }
  }

  /** The issuer compares the URI with those of its client. This check also holds if they have wildcards. */
  #checkRedirectUri({ incoming, request }: Exchange, redirectUri: string): void {
    const url = URL.parse(redirectUri)
    const headers = { host: incoming.headers.host, origin: url?.origin }
    const isOwn =
      url !== null &&
      redirectUri === url.origin + url.pathname &&
      originProblem(headers, request.isHttps, this.#options.knownSites()) === undefined
    if (!isOwn) throw invalid('redirectUri must be the URL of the console, without a query')
  }

  /** Audits a sign-in that has failed before its user was looked for, and returns the error. */
  #refuse({ peer }: HttpRequest, reason: string, subject?: string): QuorateError {
    const actor = { door: 'http', peer, login: undefined } as const
    this.#options.node().guard.audit.loginFailed(actor, undefined, 'refused', { reason, subject })
    return refusal(`the sign-in has failed: ${reason}`)
  }

  async #body(exchange: Exchange): Promise<RequestFields> {
    const { shares } = this.#options.node()
    return exchange.compute(shares, parseBody(await exchange.readBody(this.#options.bodyBytesMax)))
  }

  #renewalIn(request: HttpRequest): SignInRenewal | undefined {
    const value = this.#cookie(request, 'renewal')
    return value === undefined ? undefined : openRenewal(this.#signer(), value, Date.now())
  }

  #loggedOut(request: HttpRequest): string[] {
    const cleared = setCookie(this.#options.node(), undefined, Date.now(), request.isHttps)
    return [cleared, ...this.#withoutRenewal(request)]
  }

  #withoutRenewal(request: HttpRequest): string[] {
    const hasRenewal = this.#cookie(request, 'renewal') !== undefined
    return hasRenewal ? [this.#setCookie(request, 'renewal', '', 0)] : []
  }

  #cookie({ cookie }: HttpRequest, kind: CookieKind): string | undefined {
    return cookieIn(cookie, this.#nameOf(kind))
  }

  #setCookie(request: HttpRequest, kind: CookieKind, value: string, lifetimeMs: number): string {
    return cookieHeader(this.#nameOf(kind), value, lifetimeMs, request.isHttps)
  }

  #nameOf(kind: CookieKind): string {
    return `${cookieName(this.#options.node().clusterId)}-${kind}`
  }
}

/** The cookies of a sign-in, besides the login cookie. See `AttemptBinding` and `SignInRenewal`. */
type CookieKind = 'browser' | 'renewal'

async function redeem(
  signIn: SignIn,
  grant: SignInGrant,
  source: string,
): Promise<Exclude<GrantResult, 'unavailable'>> {
  const result = await new Promise<GrantResult>((done) => signIn.redeem(grant, source, done))
  if (result === 'unavailable') throw issuerIsDown()
  return result
}

function issuerError(code = 'no code', description = ''): string {
  const what =
    code === 'access_denied'
      ? 'the sign-in was cancelled, or the issuer has denied it'
      : `the issuer has refused the sign-in with ${code.slice(0, 100)}`
  return description === '' ? what : `${what}: ${description.slice(0, 500)}`
}

function issuerIsDown(): HttpError {
  const message = 'the node gets no answer from the issuer; try again in a moment'
  return plainError(503, 'QUORATE_CONNECTION_FAILED', message)
}

function refusal(message: string): HttpError {
  return plainError(401, 'QUORATE_AUTHENTICATION', message)
}

/** Returns an error whose message lacks the general text of its code, because the console shows it to a person. */
function plainError(status: number, code: ErrorCode, message: string): HttpError {
  return Object.assign(new HttpError(status, code, message), { message })
}

function randomHex(): string {
  return randomBytes(16).toString('hex')
}
