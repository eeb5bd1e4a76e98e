// Authenticates the clients of all doors of a node, and audits the results. Tokens, NKeys and generated passwords cannot be
// guessed, so they are checked at once, and no flood of wrong passwords delays them. All other passwords go to
// passwords.ts. SCRAM proofs are checked at once too, but share the throttle of passwords.

import type { Host } from '@quorate/actors'
import { ownerName } from '@quorate/protocol/private'
import type { Caller, Login } from '../api/caller.ts'
import { sourceOf } from '../scheduling/fair-queue.ts'
import type { Guard } from './guard.ts'
import { Handshakes } from './handshakes.ts'
import { type ClusterSecrets, verifyOwnerProof } from './owner.ts'
import { type PasswordDependencies, type PasswordResult, Passwords } from './passwords.ts'
import { hasRole } from './rights.ts'
import { type ScramChallenge, type ScramHash, scramChallenge, verifyScramProof } from './scram.ts'
import type { AccessTable, User } from './table.ts'
import { equalSecrets, isNkeySignature, signClaims, tokenVerifier } from './verifiers.ts'

/** What a client presents in order to log in. The `password` of a user may also be that user's token. */
export type Credentials =
  | { readonly user: string; readonly password: string }
  | { readonly token: string }
  | { readonly nkey: string; readonly signature: string; readonly nonce: string }

/** A successful login. A door keeps it for as long as the connection lasts, and passes it to `isStillValid`. */
export interface Authentication {
  readonly login: Login
  /** The user as it was when the login was last found valid. */
  user: User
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

export type Origin = Pick<Caller, 'door' | 'peer'>

export interface LoginsOptions extends Pick<PasswordDependencies, 'nonce' | 'hashPassword'> {
  readonly guard: Guard
  readonly host: Pick<Host, 'monotonicMs' | 'setTimer' | 'nextTurn'>
  /** Without secrets, the owner cannot log in. */
  readonly secrets?: ClusterSecrets
}

export class Logins {
  readonly handshakes: Handshakes
  readonly #guard: Guard
  readonly #secrets: ClusterSecrets | undefined
  readonly #passwords: Passwords
  readonly #nonce: () => string
  /** For each table, the logins by the hash of their token or by their public NKey. */
  readonly #indexes = new WeakMap<AccessTable, Map<string, Login>>()

  constructor({ guard, host, secrets, nonce, hashPassword }: LoginsOptions) {
    this.#guard = guard
    this.#secrets = secrets
    this.#nonce = nonce
    this.handshakes = new Handshakes(host)
    const monotonicMs = (): number => host.monotonicMs()
    this.#passwords = new Passwords({ current: guard.current, monotonicMs, nonce, hashPassword })
  }

  get knowsOwner(): boolean {
    return this.#secrets !== undefined
  }

  /**
   * Authenticates a client that presents `credentials`, or nothing. Calls `done` once, and before it returns unless a password must
   * be hashed. Returns a function that cancels the check, after which `done` is not called.
   */
  authenticate(
    credentials: Credentials | undefined,
    origin: Origin,
    done: (result: LoginResult) => void,
  ): () => void {
    const { mode, table } = this.#guard.current
    if (table === undefined) done('unchecked')
    else if (mode === 'open') done('anonymous')
    else if (credentials === undefined) done(this.#conclude('wrong', origin))
    else if (!('user' in credentials)) done(this.#conclude(this.#byKey(table, credentials), origin))
    else {
      const login = byRandomSecret(table.users.get(credentials.user), credentials.password)
      if (login === undefined)
        return this.#checkPassword(credentials.user, credentials.password, origin, done)
      done(this.#conclude(login, origin))
    }
    return () => {}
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
      this.#scramSalt(name),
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
    const { user: name, salt } = challenge
    // Give no verdict if the user's salt has changed since the challenge, because even the right password would fail.
    if (table === undefined || salt !== this.#scramSalt(name))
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

  /**
   * Returns the salt of a user's password. For any other name, it derives a fake salt that is the same on all nodes, so
   * that the challenge does not reveal which users exist.
   */
  #scramSalt(name: string): string {
    const invented = signClaims(this.#secrets?.proven() ?? '', ['scram-salt', name])
    return this.#passwords.saltOf(name, invented.slice(0, 32))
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

  /** Returns false if the credential is gone, or if the user has lost a grant or its role since the last call. */
  isStillValid(authentication: Authentication): boolean {
    const { owner, user: before } = authentication
    if (owner !== undefined) return this.#secrets?.accepted().includes(owner.secret) === true
    const user = this.#guard.userOf(authentication)
    if (user === undefined || (user !== before && hasLost(before, user))) return false
    authentication.user = user
    return true
  }

  #byKey(table: AccessTable, credentials: Exclude<Credentials, { user: string }>): Login | 'wrong' {
    const index = this.#indexes.get(table) ?? indexOf(table)
    this.#indexes.set(table, index)
    // The time of a lookup reveals at most a part of the token's hash, which does not help to find the token.
    if ('token' in credentials) return index.get(tokenVerifier(credentials.token).sha256) ?? 'wrong'
    const isSigned = isNkeySignature(credentials.nkey, credentials.nonce, credentials.signature)
    return (isSigned ? index.get(credentials.nkey) : undefined) ?? 'wrong'
  }

  /** Audits a login attempt, and returns its outcome. Unless `isEnforced` is true, a failed login is anonymous. */
  #conclude(
    result: PasswordResult | 'abandoned',
    origin: Origin,
    name?: string,
    isEnforced = this.#guard.current.mode === 'locked',
  ): LoginResult {
    const { audit, current } = this.#guard
    const login = typeof result === 'string' ? undefined : result
    const user = this.#guard.userOf({ login })
    if (login !== undefined && user !== undefined) {
      audit.login({ ...origin, login })
      return { login, user }
    }
    const known = name !== undefined && current.table?.users.has(name) ? name : undefined
    const isUnchecked = result === 'throttled' || result === 'busy' || result === 'abandoned'
    const refusal = isEnforced ? 'refused' : 'would-be-refused'
    audit.loginFailed({ ...origin, login: undefined }, known, isUnchecked ? result : refusal)
    if (!isEnforced) return 'anonymous'
    return isUnchecked ? 'unchecked' : 'refused'
  }
}

/** Returns the login if `secret` is the user's token or generated password. */
function byRandomSecret(user: User | undefined, secret: string): Login | undefined {
  const { sha256 } = tokenVerifier(secret)
  const found = user?.credentials.find(({ verifier }) => {
    if (verifier.kind === 'nkey') return false
    return equalSecrets(
      sha256,
      verifier.kind === 'token' ? verifier.sha256 : (verifier.digest ?? ''),
    )
  })
  return user && found && { user: user.name, credential: found.id }
}

function indexOf(table: AccessTable): Map<string, Login> {
  const index = new Map<string, Login>()
  for (const { name, credentials } of table.users.values()) {
    for (const { id, verifier } of credentials) {
      if (verifier.kind === 'password') continue
      const key = verifier.kind === 'token' ? verifier.sha256 : verifier.publicKey
      if (!index.has(key)) index.set(key, { user: name, credential: id })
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
