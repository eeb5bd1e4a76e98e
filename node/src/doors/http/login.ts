// Logs in the sender of an HTTP request, by `Authorization: Basic` or `Bearer`, and answers the request with
// that user's rights. It does no IO.

import type { RoleName } from '@quorate/protocol/private'
import type { Guard } from '../../access/guard.ts'
import type { Credentials, Logins } from '../../access/logins.ts'
import type { Quotas } from '../../access/quotas.ts'
import type { Login } from '../../api/caller.ts'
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
  const { method, target, peer, isProtected, authorization } = request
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
  else if (authorization === undefined) answerAs(undefined, unauthorized(howToLogIn))
  else if (guard.current.isStrict && !isProtected) answerAs(undefined, needsTls)
  else {
    return logins.authenticate(credentialsOf(authorization), { door: 'http', peer }, (result) => {
      if (typeof result !== 'string') answerAs(result.login, unchecked)
      else answerAs(undefined, result === 'unchecked' ? unchecked : unauthorized(wrongLogin))
    })
  }
  return () => {}
}

/** Parses an `Authorization` header. Returns undefined if it has neither of the two schemes, or is malformed. */
export function credentialsOf(authorization: string): Credentials | undefined {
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
const wrongLogin = 'the node refused the login; check the user and the password or token'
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
