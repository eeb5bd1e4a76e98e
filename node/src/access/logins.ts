// Authenticates the clients of all doors of a node, and audits the results. Tokens, NKeys and generated passwords cannot be
// guessed, so they are checked at once, and no flood of wrong passwords delays them. All other passwords go to
// passwords.ts. SCRAM proofs are checked at once too, but share the throttle of passwords. Client certificates have been
// verified by TLS, and the tokens of an OpenID Connect issuer go to a `TokenVerifier`.

import type { Host } from '@quorate/actors'
import { ownerName } from '@quorate/protocol/private'
import type { Caller, Login } from '../api/caller.ts'
import type { ClientCertificate } from '../api/client-certificate.ts'
import { sourceOf } from '../scheduling/fair-queue.ts'
import type { LoginCause } from './audit.ts'
import {
  credentialKey,
  isWebToken,
  type LoginIndex,
  loginByCertificate,
  loginByToken,
  type TokenResult,
  type TokenVerifier,
} from './external-identity.ts'
import type { Guard } from './guard.ts'
import { Handshakes } from './handshakes.ts'
import { hasCredentialKind } from './login-problems.ts'
import { type ClusterSecrets, verifyOwnerProof } from './owner.ts'
import { isSameParameters, parametersOf } from './password-parameters.ts'
import { type PasswordDependencies, type PasswordResult, Passwords } from './passwords.ts'
import { hasRole } from './rights.ts'
import { type ScramChallenge, scramChallenge, verifyScramProof } from './scram.ts'
import type { AccessTable, ScramHash, User } from './table.ts'
import { equalSecrets, type HashParameters, isNkeySignature, tokenVerifier } from './verifiers.ts'

/** What a client presents in order to log in. The `password` of a user may also be a token of that user. */
export type Credentials =
  | { readonly user: string; readonly password: string }
  | { readonly token: string }
  | { readonly nkey: string; readonly signature: string; readonly nonce: string }

/** A successful login. A door keeps it for as long as the connection lasts, and passes it to `isStillValid`. */
export interface Authentication {
  readonly login: Login
  /** The user as it was when the login was last found valid. */
  user: User
  /** The wall-clock time at which the login ends, if it was made with a token of the issuer. */
  readonly expiresMs?: number
  /** For the owner, the cluster secret that it proved and the node's own proof. */
  readonly owner?: { readonly secret: string; readonly proof: string }
}

/**
 * Says what a door does with a client.
 * - `anonymous`: serve it without a login, because the cluster is open.
 * - `refused`: tell it that its login is wrong.
 * - `unchecked`: the login was not checked. Close the connection without a refusal, so that the client tries again.
 */
export type LoginResult = Authentication | 'anonymous' | 'refused' | 'unchecked'

export interface Origin extends Pick<Caller, 'door' | 'peer'> {
  /** The certificate of the TLS handshake. It logs the client in, unless the client presents other credentials. */
  readonly certificate?: ClientCertificate | undefined
}

export interface LoginsOptions extends Pick<PasswordDependencies, 'nonce' | 'hashPassword'> {
  readonly guard: Guard
  readonly host: Pick<Host, 'monotonicMs' | 'wallMs' | 'setTimer' | 'nextTurn'>
  readonly tokenVerifier?: TokenVerifier | undefined
  /** Returns true if the node asks clients for a certificate. */
  readonly verifiesCertificates?: () => boolean
  /** Without secrets, the owner cannot log in. */
  readonly secrets?: ClusterSecrets
}

/** The length of the longest password that a person can choose. Every token of a real issuer is longer. */
const passwordLengthMax = 128

export class Logins {
  readonly handshakes: Handshakes
  readonly #guard: Guard
  readonly #secrets: ClusterSecrets | undefined
  readonly #passwords: Passwords
  readonly #nonce: () => string
  readonly #host: LoginsOptions['host']
  readonly #tokenVerifier: TokenVerifier | undefined
  readonly #verifiesCertificates: LoginsOptions['verifiesCertificates']
  readonly #indexes = new WeakMap<AccessTable, LoginIndex>()

  constructor({
    guard,
    host,
    secrets,
    nonce,
    hashPassword,
    tokenVerifier,
    verifiesCertificates,
  }: LoginsOptions) {
    this.#verifiesCertificates = verifiesCertificates
    this.#host = host
    this.#tokenVerifier = tokenVerifier
    this.#guard = guard
    this.#secrets = secrets
    this.#nonce = nonce
    this.handshakes = new Handshakes(host)
    const monotonicMs = (): number => host.monotonicMs()
    this.#passwords = new Passwords({
      current: guard.current,
      monotonicMs,
      nonce,
      hashPassword,
      parametersOf: (name) => this.#parametersOf(name),
    })
  }

  /** True if the node trusts an OpenID Connect issuer. A door must then have room for `tokenLengthMax` before the login. */
  get acceptsIssuedTokens(): boolean {
    return this.#tokenVerifier !== undefined
  }

  get knowsOwner(): boolean {
    return this.#secrets !== undefined
  }

  /**
   * Authenticates a client that presents `credentials`, or nothing. Calls `done` once, and before it returns unless a password must
   * be hashed or a token's signature must be verified. Returns a function that cancels the check, after which `done` is not called.
   */
  authenticate(
    credentials: Credentials | undefined,
    origin: Origin,
    done: (result: LoginResult) => void,
  ): () => void {
    const { mode, table } = this.#guard.current
    if (table === undefined) done('unchecked')
    else if (mode === 'open') done('anonymous')
    else if (credentials === undefined) done(this.#byCertificate(table, origin))
    else if ('token' in credentials && isWebToken(credentials.token))
      return this.#checkToken(credentials.token, undefined, origin, done)
    else if (!('user' in credentials)) done(this.#conclude(this.#byKey(table, credentials), origin))
    else if (this.acceptsIssuedTokens && isWebToken(credentials.password))
      return this.#checkToken(credentials.password, credentials.user, origin, done)
    else {
      const login = byRandomSecret(table.users.get(credentials.user), credentials.password)
      if (login === undefined)
        return this.#checkPassword(credentials.user, credentials.password, origin, done)
      done(this.#conclude(login, origin))
    }
    return () => {}
  }

  #byCertificate(table: AccessTable, origin: Origin): LoginResult {
    const { certificate } = origin
    if (certificate === undefined) {
      const lacksFlag =
        this.#verifiesCertificates?.() === false && hasCredentialKind(table, 'certificate')
      const reason =
        'the client has sent no credentials, and the node asks for no certificate, because it has no --client-ca'
      return this.#conclude(lacksFlag ? { reason } : 'wrong', origin)
    }
    const subject = certificate.uris[0] ?? certificate.subjects[0] ?? certificate.dnsNames[0]
    const login = loginByCertificate(this.#indexOf(table), certificate)
    const reason = certificate.problem ?? 'no user has a name of this certificate'
    return this.#conclude(
      login ? { ...login, ...(subject && { subject }) } : { reason, subject },
      origin,
    )
  }

  /**
   * Checks a token of the issuer. If the client has given a `name`, the token must match that user, and a short text that is
   * no valid token is tried as a password. All names take the same steps, so that a refusal reveals no user.
   */
  #checkToken(
    token: string,
    name: string | undefined,
    origin: Origin,
    done: (result: LoginResult) => void,
  ): () => void {
    let isPending = true
    let cancelPassword: (() => void) | undefined
    const conclude = (result: TokenResult): void => {
      if (!isPending) return
      const isRefused = result !== 'unchecked' && 'refused' in result
      if (isRefused && name !== undefined && token.length <= passwordLengthMax)
        cancelPassword = this.#checkPassword(name, token, origin, done)
      else done(this.concludeToken(result, name, origin))
    }
    if (this.#tokenVerifier === undefined) conclude({ refused: 'the node has no --oidc-issuer' })
    else this.#tokenVerifier.verify(token, sourceOf(origin.peer), conclude)
    return () => {
      isPending = false
      cancelPassword?.()
    }
  }

  /** Finds the user of a token that has been checked, and audits the result. It uses the current table, which may have changed during the check. */
  concludeToken(result: TokenResult, name: string | undefined, origin: Origin): LoginResult {
    const { table } = this.#guard.current
    if (result === 'unchecked' || table === undefined) return this.#conclude('busy', origin, name)
    if ('refused' in result) return this.#conclude({ reason: result.refused }, origin, name)
    const { subject, expiresMs } = result
    if (expiresMs <= this.#host.wallMs())
      return this.#conclude({ reason: 'the token has expired', subject }, origin, name)
    const login = loginByToken(this.#indexOf(table), result, name)
    const cause = { reason: 'no user has a claim of this token', subject }
    const concluded = this.#conclude(login ? { ...login, subject } : cause, origin, name)
    return typeof concluded === 'string' ? concluded : { ...concluded, expiresMs }
  }

  /** Returns a function that cancels the check. A cancelled check is audited too, because it may have been a guess. */
  #checkPassword(
    name: string,
    password: string,
    origin: Origin,
    done: (result: LoginResult) => void,
  ): () => void {
    let isPending = true
    const cancel = this.#passwords.check(sourceOf(origin.peer), name, password, (result) => {
      isPending = false
      done(this.#conclude(result, origin, name))
    })
    return () => {
      if (!isPending) return
      isPending = false
      cancel()
      this.#conclude('abandoned', origin, name)
    }
  }

  /** Answers the first message of a SCRAM login. Returns undefined if it is not valid, which is a failed login. */
  beginScram(hash: ScramHash, clientFirst: string, origin: Origin): ScramChallenge | undefined {
    const challenge = scramChallenge(hash, clientFirst, this.#nonce(), (name) =>
      this.#parametersOf(name, hash),
    )
    if (challenge === undefined && this.#guard.current.mode !== 'open')
      this.#conclude('wrong', origin, undefined, true)
    return challenge
  }

  /**
   * Checks the final message of a SCRAM login. The result is never `anonymous`, even on an open cluster, because the
   * client expects the proof in `serverFinal`, which the node can give only for the right password.
   */
  finishScram(
    challenge: ScramChallenge,
    clientFinal: string,
    origin: Origin,
  ): { readonly result: LoginResult; readonly serverFinal: string } {
    const { mode, table } = this.#guard.current
    const { user: name, hash } = challenge
    // Give no verdict if the user's salt has changed since the challenge, because even the right password would fail.
    if (table === undefined || !isSameParameters(challenge, this.#parametersOf(name, hash)))
      return { result: 'unchecked', serverFinal: '' }
    if (mode === 'open') return { result: 'refused', serverFinal: '' }
    const proven = verifyScramProof(
      challenge,
      clientFinal,
      table.users.get(name)?.credentials ?? [],
    )
    const login = proven && { user: name, credential: proven.id }
    const isExempt = login !== undefined && proven?.generated === true
    const checked = isExempt ? login : this.#passwords.throttle(sourceOf(origin.peer), name, login)
    const result = this.#conclude(checked, origin, name, true)
    return { result, serverFinal: proven && typeof result !== 'string' ? proven.serverFinal : '' }
  }

  #parametersOf(name: string, hash?: ScramHash): HashParameters {
    return parametersOf(this.#guard.current.table, this.#secrets?.proven() ?? '', name, hash)
  }

  /** Verifies the owner's proof of the cluster secret. It needs no table, and a wrong one is refused in every mode. */
  authenticateOwner(sent: unknown, nonce: string, exporter: string, origin: Origin): LoginResult {
    const { audit, current } = this.#guard
    const owner = this.#secrets && verifyOwnerProof(this.#secrets, sent, nonce, exporter)
    const login = { user: ownerName, credential: 0 }
    const user = this.#guard.userOf({ login })
    const isAudited = current.mode !== 'open'
    if (owner === undefined || user === undefined) {
      if (isAudited) audit.loginFailed({ ...origin, login: undefined }, ownerName, 'refused')
      return 'refused'
    }
    if (isAudited) audit.login({ ...origin, login })
    return { login, user, owner }
  }

  /** Returns the time until the login's token expires, which is 0 or less if it has, and `Infinity` for other logins. */
  remainingMs({ expiresMs }: Pick<Authentication, 'expiresMs'>): number {
    return expiresMs === undefined ? Number.POSITIVE_INFINITY : expiresMs - this.#host.wallMs()
  }

  /** Returns false if the credential is gone, or if the user has lost a grant or its role since the last call. It does not look at `remainingMs`, because each door ends an expired login in its own way. */
  isStillValid(authentication: Authentication): boolean {
    const { owner, user: before } = authentication
    if (owner !== undefined) return this.#secrets?.accepted().includes(owner.secret) === true
    const user = this.#guard.userOf(authentication)
    if (user === undefined || (user !== before && hasLost(before, user))) return false
    authentication.user = user
    return true
  }

  #indexOf(table: AccessTable): LoginIndex {
    const index = this.#indexes.get(table) ?? indexOf(table)
    this.#indexes.set(table, index)
    return index
  }

  #byKey(table: AccessTable, credentials: Exclude<Credentials, { user: string }>): Login | 'wrong' {
    const index = this.#indexOf(table)
    // The time of a lookup reveals at most a part of the token's hash, which does not help to find the token.
    if ('token' in credentials) return index.get(tokenVerifier(credentials.token).sha256) ?? 'wrong'
    const isSigned = isNkeySignature(credentials.nkey, credentials.nonce, credentials.signature)
    return (isSigned ? index.get(credentials.nkey) : undefined) ?? 'wrong'
  }

  /** Audits a login attempt, and returns its outcome. Unless `isEnforced` is true, a failed login is anonymous. */
  #conclude(
    result: PasswordResult | 'abandoned' | LoginCause,
    origin: Origin,
    name?: string,
    isEnforced = this.#guard.current.mode === 'locked',
  ): LoginResult {
    const { audit, current } = this.#guard
    const cause = typeof result !== 'string' && 'reason' in result ? result : undefined
    const login = typeof result !== 'string' && 'user' in result ? result : undefined
    const user = this.#guard.userOf({ login })
    if (login !== undefined && user !== undefined) {
      audit.login({ ...origin, login })
      return { login, user }
    }
    const known = name !== undefined && current.table?.users.has(name) ? name : undefined
    const isUnchecked = result === 'throttled' || result === 'busy' || result === 'abandoned'
    const refusal = isEnforced ? 'refused' : 'would-be-refused'
    audit.loginFailed({ ...origin, login: undefined }, known, isUnchecked ? result : refusal, cause)
    if (!isEnforced) return 'anonymous'
    return isUnchecked ? 'unchecked' : 'refused'
  }
}

/** Returns the login if `secret` is the user's token or generated password. */
function byRandomSecret(user: User | undefined, secret: string): Login | undefined {
  const { sha256 } = tokenVerifier(secret)
  const found = user?.credentials.find(({ verifier }) => {
    if (verifier.kind !== 'token' && verifier.kind !== 'password') return false
    return equalSecrets(
      sha256,
      verifier.kind === 'token' ? verifier.sha256 : (verifier.digest ?? ''),
    )
  })
  return user && found && { user: user.name, credential: found.id }
}

function indexOf(table: AccessTable): LoginIndex {
  const index = new Map<string, Login>()
  for (const { name, credentials } of table.users.values()) {
    for (const { id, verifier } of credentials) {
      const key = verifier.kind === 'scram' ? undefined : credentialKey(verifier)
      if (key !== undefined && !index.has(key)) index.set(key, { user: name, credential: id })
    }
  }
  return index
}

function hasLost(before: User, now: User): boolean {
  if (hasRole(now, 'admin')) return false
  if (before.role !== undefined && !hasRole(now, before.role)) return true
  const kept = new Set(now.grants.map(({ right, on }) => `${right} ${on}`))
  return before.grants.some(({ right, on }) => !kept.has(`${right} ${on}`))
}
