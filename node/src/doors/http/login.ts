// Logs in the sender of an HTTP request, by `Authorization: Basic` or `Bearer` or by its client certificate, and answers
// the request with that user's rights. It does no IO.

import type { RoleName } from '@quorate/protocol/private'
import { isWebToken } from '../../access/external-identity.ts'
import type { Guard } from '../../access/guard.ts'
import type { Credentials, Logins, Origin } from '../../access/logins.ts'
import type { Quotas } from '../../access/quotas.ts'
import type { Login } from '../../api/caller.ts'
import type { ClientCertificate } from '../../api/client-certificate.ts'
import type { TimeShares } from '../../scheduling/time-shares.ts'
import { answerHttp, type HttpAnswer, type HttpSources, textAnswer, type Viewer } from './routes.ts'

export interface HttpAccess {
  readonly guard: Guard
  readonly logins: Logins
  readonly quotas: Quotas
  readonly shares: TimeShares
}

export interface HttpRequest {
  readonly method: string
  /** The request target as it was sent, such as `/readyz?verbose`. */
  readonly target: string
  /** The client's `host:port`. Behind a trusted reverse proxy, it is the address that the proxy reports. */
  readonly peer: string
  /** True if the request came over TLS or from a trusted reverse proxy. */
  readonly isProtected: boolean
  /** True if the client has used HTTPS, to this node or to a trusted reverse proxy. */
  readonly isHttps: boolean
  readonly authorization: string | undefined
  readonly cookie: string | undefined
  /**
   * The client certificate of the connection. It is absent if the connection comes from a trusted reverse proxy, whose
   * certificate says nothing about its clients, or if a web page of another site has caused the request.
   */
  readonly certificate?: ClientCertificate | undefined
}

/**
 * Calls `done` once with a function that computes the answer, possibly before it returns. Returns a function that
 * cancels a password check. `access` is undefined while the node starts, when no page has anything to show yet.
 */
export function serveHttp(
  request: HttpRequest,
  sources: HttpSources,
  access: HttpAccess | undefined,
  done: (answer: () => HttpAnswer, login?: Login) => void,
): () => void {
  const { method, target, peer, isProtected, authorization, certificate } = request
  if (access === undefined) {
    done(() => answerHttp(method, target, sources))
    return () => {}
  }
  const { guard, logins } = access
  const answerAs = (login: Login | undefined, withoutLogin: HttpAnswer): void =>
    done(
      () => answerHttp(method, target, sources, viewerOf(guard, peer, login, withoutLogin)),
      login,
    )
  // Health checks need no login, so a request without credentials is audited only if its page needs a right.
  if (guard.current.mode === 'unknown') answerAs(undefined, unchecked)
  else if (authorization === undefined && certificate === undefined)
    answerAs(undefined, unauthorized(howToLogIn))
  else if (guard.current.isStrict && !isProtected) answerAs(undefined, needsTls)
  else {
    const attempt = attemptOf(request)
    return logins.authenticate(attempt.credentials, attempt.origin, (result) => {
      if (typeof result !== 'string') answerAs(result.login, unchecked)
      else if (result === 'unchecked') answerAs(undefined, unchecked)
      else
        answerAs(
          undefined,
          unauthorized(`the node refused the login; ${adviceFor(attempt, logins)}`),
        )
    })
  }
  return () => {}
}

/** What a client has presented in order to log in. */
export interface LoginAttempt {
  readonly credentials: Credentials | undefined
  readonly origin: Origin
}

/** The certificate counts only without an `Authorization` header, so a malformed header never logs in another user. */
export function attemptOf({ authorization, certificate, peer }: HttpRequest): LoginAttempt {
  return authorization === undefined
    ? { credentials: undefined, origin: { door: 'http', peer, certificate } }
    : { credentials: credentialsOf(authorization), origin: { door: 'http', peer } }
}

export const expiredToken = 'the token has expired; get a new one from its issuer'

/** Says what is wrong with a refused login. It reveals nothing about the users, except to the holder of a valid certificate. */
export function adviceFor({ credentials, origin }: LoginAttempt, logins: Logins): string {
  const { certificate } = origin
  if (certificate !== undefined)
    return certificate.problem ?? 'no user has a name of this client certificate'
  const secret =
    credentials &&
    ('token' in credentials ? credentials.token : 'user' in credentials && credentials.password)
  if (!secret || !isWebToken(secret)) return 'check the user and the password or token'
  if (!logins.acceptsIssuedTokens)
    return 'this node has no --oidc-issuer, so it accepts no JSON Web Token'
  return logins.remainingMs({ expiresMs: claimedExpiryMs(secret) }) <= 0
    ? expiredToken
    : 'the token is not valid or matches no user; the audit log of the node gives the reason'
}

/** Returns the expiry time that a JSON Web Token states. The token is not verified, so this serves only for a message. */
function claimedExpiryMs(token: string): number {
  try {
    const { exp } = JSON.parse(Buffer.from(token.split('.')[1] ?? '', 'base64url').toString())
    return typeof exp === 'number' ? exp * 1000 : Number.POSITIVE_INFINITY
  } catch {
    return Number.POSITIVE_INFINITY
  }
}

/** Parses an `Authorization` header. Returns undefined if it has neither of the two schemes, or is malformed. */
function credentialsOf(authorization: string): Credentials | undefined {
  const [, scheme = '', value = ''] = /^(\w+) +(\S+)$/.exec(authorization.trim()) ?? []
  if (scheme.toLowerCase() === 'bearer') return { token: value }
  if (scheme.toLowerCase() !== 'basic') return undefined
  const text = Buffer.from(value, 'base64').toString()
  const colon = text.indexOf(':')
  return colon === -1 ? undefined : { user: text.slice(0, colon), password: text.slice(colon + 1) }
}

function viewerOf(
  guard: Guard,
  peer: string,
  login: Login | undefined,
  withoutLogin: HttpAnswer,
): Viewer {
  const caller = { door: 'http', peer, login, isTrustedPeer: false } as const
  return {
    has: (right: RoleName) => guard.allows(caller, { right }),
    refusal: (path, right) => {
      const error = guard.check(caller, `GET ${path}`, { right })
      if (error === undefined) return undefined
      return login === undefined ? withoutLogin : textAnswer(403, `${error.message}\n`)
    },
  }
}

const howToLogIn =
  'this page needs a login; send a user and password with Basic authentication, or a token as a Bearer token'
const needsTls = textAnswer(
  403,
  'this node accepts credentials only over HTTPS, or from a reverse proxy that --http-proxy names\n',
)
const unchecked = withHeader(
  textAnswer(503, 'the node cannot check this login now; try again in 2 seconds\n'),
  'retry-after',
  '2',
)

/**
 * The challenge is not `Basic`, because a browser would then remember the password, and attach it to requests that
 * other sites cause.
 */
function unauthorized(reason: string): HttpAnswer {
  return withHeader(textAnswer(401, `${reason}\n`), 'www-authenticate', 'Bearer realm="quorate"')
}

function withHeader(answer: HttpAnswer, name: string, value: string): HttpAnswer {
  return { ...answer, headers: { ...answer.headers, [name]: value } }
}
