// Finds out who has sent a request to the HTTP API, from its `Authorization` header or its login cookie. It does no IO.

import { QuorateError } from '@quorate/protocol'
import type { HttpSession } from '@quorate/protocol/private'
import type { Admission, Claim, Verdict } from '../../access/logins.ts'
import type { Precheck } from '../../api/precheck.ts'
import type { Dispatch } from '../../api/request.ts'
import { type CookieSigner, cookieIn, loginOfCookie } from './cookie.ts'
import { claimOf, type HttpAccess, type HttpRequest } from './login.ts'
import { type Fields, invalid } from './parameters.ts'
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
export interface Identity {
  /** The sender's login, or undefined if it has none that is valid. */
  readonly admission: Admission | undefined
  /** Says why there is no login. It is the message of the 401 response, if the cluster is locked. */
  readonly problem?: string
  /** The value of the cookie, if the login came from it. */
  readonly cookie?: string
}

/** Registers a listener for the end of a request, at which a running password check is cancelled. */
type WhenClosed = (listener: () => void) => void

const howToLogIn =
  'this cluster needs a login; send a user and password with Basic authentication, or a token as a Bearer token'
const wrongLogin = 'check the user and the password or token'
const endedLogin = 'the login has ended; log in again'

/** Throws if the login cannot be checked now, or must not be sent over this connection. */
export async function identify(
  node: ApiNode,
  request: HttpRequest,
  nowMs: number,
  whenClosed: WhenClosed,
): Promise<Identity> {
  const { guard, clusterId } = node
  if (guard.current.mode === 'unknown') throw unjudged()
  if (request.authorization !== undefined) {
    const admission = await judge(node, claimOf(request.authorization), request, whenClosed)
    return admission === undefined ? { admission, problem: wrongLogin } : { admission }
  }
  const cookie = cookieIn(request.cookie, clusterId)
  if (cookie === undefined) return { admission: undefined, problem: howToLogIn }
  checkTransport(node, request)
  const login = loginOfCookie(cookie, node, nowMs)
  const user = guard.userOf({ login })
  if (login === undefined || user === undefined)
    return { admission: undefined, problem: endedLogin }
  return { admission: { login, user }, cookie }
}

/** Throws the 401 error, and audits the refusal, if the sender needs a login and has none. */
export function requireLogin(
  { guard }: ApiNode,
  identity: Identity,
  peer: string,
  verb: string,
): void {
  if (identity.admission !== undefined || !guard.isLocked) return
  guard.refuse({ door: 'http', peer, login: undefined, isTrustedPeer: false }, verb, 'a login')
  throw new QuorateError('QUORATE_AUTHENTICATION', identity.problem)
}

/**
 * Returns the error that ends a long poll or a stream, or undefined while its login lasts. The login ends with its
 * credential or its cookie, and when its user loses a right.
 */
export function lapseOf(
  node: ApiNode,
  identity: Identity,
  nowMs: number,
): QuorateError | undefined {
  const { admission, cookie } = identity
  if (!node.guard.isLocked) return undefined
  const hasEnded =
    admission === undefined ||
    node.guard.userOf(admission) === undefined ||
    (cookie !== undefined && loginOfCookie(cookie, node, nowMs) === undefined)
  if (hasEnded) {
    return new QuorateError(
      'QUORATE_AUTHENTICATION',
      admission === undefined ? howToLogIn : endedLogin,
    )
  }
  if (node.logins.isStillValid(admission)) return undefined
  const detail = `user ${admission.login.user} has lost a right while this request was open; send it again`
  return new QuorateError('QUORATE_PERMISSION', detail)
}

/** Checks the body of `POST /api/login`. Returns undefined if the cluster has no users, and so needs no login. */
export async function logIn(
  node: ApiNode,
  { user, password, token, ...others }: Fields,
  request: HttpRequest,
  whenClosed: WhenClosed,
): Promise<Admission | undefined> {
  const isPassword = typeof user === 'string' && typeof password === 'string' && token === undefined
  const isToken = typeof token === 'string' && user === undefined && password === undefined
  const claim = isPassword ? { user, password } : isToken ? { token } : undefined
  if (claim === undefined || Object.keys(others).length > 0) {
    throw invalid('a login has either the strings user and password, or the string token')
  }
  const admission = await judge(node, claim, request, whenClosed)
  if (admission !== undefined || node.guard.current.mode === 'open') return admission
  throw new QuorateError('QUORATE_AUTHENTICATION', wrongLogin)
}

export function sessionOf(node: ApiNode, admission: Admission | undefined): HttpSession {
  const locked = node.guard.isLocked
  const role = admission?.user.role
  return {
    locked,
    ...(admission !== undefined && { user: admission.login.user }),
    ...(role !== undefined && { role }),
    ...((admission !== undefined || !locked) && { node: node.nodeId, version: node.version }),
  }
}

async function judge(
  node: ApiNode,
  claim: Claim | undefined,
  request: HttpRequest,
  whenClosed: WhenClosed,
): Promise<Admission | undefined> {
  checkTransport(node, request)
  const verdict = await new Promise<Verdict>((resolve) => {
    const cancel = node.logins.judge(claim, { door: 'http', peer: request.peer }, resolve)
    whenClosed(() => {
      cancel()
      resolve('unjudged')
    })
  })
  if (verdict === 'unjudged') throw unjudged()
  return typeof verdict === 'string' ? undefined : verdict
}

function checkTransport({ guard }: ApiNode, { isProtected }: HttpRequest): void {
  if (!guard.current.isStrict || isProtected) return
  throw new QuorateError(
    'QUORATE_PERMISSION',
    'this node accepts credentials only over HTTPS, or from a reverse proxy that --http-proxy names',
  )
}

function unjudged(): QuorateError {
  const detail = 'the node cannot check this login now; try again in 2 seconds'
  return new HttpError(503, 'QUORATE_OVERLOADED', detail, { 'retry-after': '2' })
}
