// Finds out who has sent a request to the HTTP API, from its `Authorization` header, its login cookie or its client
// certificate, in this order. It does no IO.

import { QuorateError } from '@quorate/protocol'
import { type HttpSession, matches, s } from '@quorate/protocol/private'
import type { Authentication, LoginResult } from '../../access/logins.ts'
import type { Precheck } from '../../api/precheck.ts'
import type { Dispatch } from '../../api/request.ts'
import { type CookieSigner, cookieIn, cookieName, loginOfCookie } from './cookie.ts'
import {
  adviceFor,
  attemptOf,
  expiredToken,
  type HttpAccess,
  type HttpRequest,
  type LoginAttempt,
} from './login.ts'
import { invalid } from './parameters.ts'
import { HttpError } from './statuses.ts'

/** What the API needs from a node that has started. */
export interface ApiNode extends HttpAccess, CookieSigner {
  readonly nodeId: string
  readonly version: string
  /** The host that the node advertises. */
  readonly host: string
  readonly dispatch: Dispatch
  readonly precheck: Precheck
}

/** The sender of a request. */
export interface HttpIdentity {
  /** The sender's login, or undefined if it has none that is valid. */
  readonly authentication: Authentication | undefined
  /** Says why there is no login. It is the message of the 401 response, if the cluster is locked. */
  readonly problem?: string
  /** The value of the cookie, if the login came from it. */
  readonly cookie?: string
  /** Set if the login came from the client certificate. */
  readonly isByCertificate?: true
}

/** Registers a listener for the end of a request, at which a running password check is cancelled. */
type WhenClosed = (listener: () => void) => void

const howToLogIn =
  'this cluster needs a login; send a user and password with Basic authentication, or a token as a Bearer token'
const endedLogin = 'the login has ended; log in again'

/** Throws if the login cannot be checked now, or must not be sent over this connection. */
export async function identify(
  node: ApiNode,
  request: HttpRequest,
  nowMs: number,
  whenClosed: WhenClosed,
): Promise<HttpIdentity> {
  const { guard, clusterId } = node
  if (guard.current.mode === 'unknown') throw unchecked()
  const hasHeader = request.authorization !== undefined
  const cookie = hasHeader ? undefined : cookieIn(request.cookie, cookieName(clusterId))
  if (cookie !== undefined) return identityOfCookie(node, request, cookie, nowMs)
  if (!hasHeader && request.certificate === undefined)
    return { authentication: undefined, problem: howToLogIn }
  const attempt = attemptOf(request)
  const authentication = await authenticate(node, attempt, request, whenClosed)
  if (authentication === undefined)
    return { authentication, problem: adviceFor(attempt, node.logins) }
  return hasHeader ? { authentication } : { authentication, isByCertificate: true }
}

function identityOfCookie(
  node: ApiNode,
  request: HttpRequest,
  cookie: string,
  nowMs: number,
): HttpIdentity {
  checkTransport(node, request)
  const { login, endMs } = loginOfCookie(cookie, node, nowMs) ?? {}
  const user = node.guard.userOf({ login })
  if (login === undefined || user === undefined)
    return { authentication: undefined, problem: endedLogin }
  // Only a token of the issuer gives a cookie a subject, and the cookie then ends with that token.
  const expiry = login.subject !== undefined && endMs !== undefined && { expiresMs: endMs }
  return { authentication: { login, user, ...expiry }, cookie }
}

/** Throws the 401 error, and audits the refusal, if the sender needs a login and has none. */
export function requireLogin(
  { guard }: ApiNode,
  identity: HttpIdentity,
  peer: string,
  verb: string,
): void {
  if (identity.authentication !== undefined || !guard.isLocked) return
  guard.refuse({ door: 'http', peer, login: undefined, isTrustedPeer: false }, verb, 'a login')
  throw new QuorateError('QUORATE_AUTHENTICATION', identity.problem)
}

/**
 * Returns the error that ends a long poll or a stream, or undefined while its login lasts. The login ends with its
 * credential, its token or its cookie, and when its user loses a right.
 */
export function lapseOf(
  node: ApiNode,
  identity: HttpIdentity,
  nowMs: number,
): QuorateError | undefined {
  const { authentication, cookie } = identity
  if (!node.guard.isLocked) return undefined
  const hasEnded =
    authentication === undefined ||
    node.guard.userOf(authentication) === undefined ||
    (cookie !== undefined && loginOfCookie(cookie, node, nowMs) === undefined)
  if (hasEnded) {
    return new QuorateError(
      'QUORATE_AUTHENTICATION',
      authentication === undefined ? howToLogIn : endedLogin,
    )
  }
  if (node.logins.remainingMs(authentication) <= 0)
    return new QuorateError('QUORATE_AUTHENTICATION', expiredToken)
  if (node.logins.isStillValid(authentication)) return undefined
  const detail = `user ${authentication.login.user} has lost a right while this request was open; send it again`
  return new QuorateError('QUORATE_PERMISSION', detail)
}

const loginBody = s.anyOf(
  s.closed(s.inline({ user: s.text, password: s.text })),
  s.closed(s.inline({ token: s.text })),
)

/** Checks the body of `POST /api/login`. Returns undefined if the cluster has no users, and so needs no login. */
export async function logIn(
  node: ApiNode,
  credentials: unknown,
  request: HttpRequest,
  whenClosed: WhenClosed,
): Promise<Authentication | undefined> {
  if (!matches(loginBody, credentials)) {
    throw invalid('a login has either the strings user and password, or the string token')
  }
  const attempt = { credentials, origin: { door: 'http', peer: request.peer } } as const
  const authentication = await authenticate(node, attempt, request, whenClosed)
  if (authentication !== undefined || node.guard.current.mode === 'open') return authentication
  throw new QuorateError('QUORATE_AUTHENTICATION', adviceFor(attempt, node.logins))
}

export function sessionOf(node: ApiNode, identity: HttpIdentity): HttpSession {
  const { authentication, isByCertificate } = identity
  const locked = node.guard.isLocked
  const subject = authentication?.login.subject
  const role = authentication?.user.role
  return {
    locked,
    ...(authentication !== undefined && { user: authentication.login.user }),
    ...(role !== undefined && { role }),
    ...(subject !== undefined && { subject }),
    ...(isByCertificate && { certificate: true }),
    ...((authentication !== undefined || !locked) && { node: node.nodeId, version: node.version }),
  }
}

async function authenticate(
  node: ApiNode,
  { credentials, origin }: LoginAttempt,
  request: HttpRequest,
  whenClosed: WhenClosed,
): Promise<Authentication | undefined> {
  checkTransport(node, request)
  const result = await new Promise<LoginResult>((resolve) => {
    const cancel = node.logins.authenticate(credentials, origin, resolve)
    whenClosed(() => {
      cancel()
      resolve('unchecked')
    })
  })
  if (result === 'unchecked') throw unchecked()
  return typeof result === 'string' ? undefined : result
}

/** Throws if the node must not accept credentials over this connection. */
export function checkTransport({ guard }: ApiNode, { isProtected }: HttpRequest): void {
  if (!guard.current.isStrict || isProtected) return
  throw new QuorateError(
    'QUORATE_PERMISSION',
    'this node accepts credentials only over HTTPS, or from a reverse proxy that --http-proxy names',
  )
}

function unchecked(): QuorateError {
  const detail = 'the node cannot check this login now; try again in 2 seconds'
  return new HttpError(503, 'QUORATE_OVERLOADED', detail, { 'retry-after': '2' })
}
