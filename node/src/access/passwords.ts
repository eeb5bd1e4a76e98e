// Checks the passwords that people have chosen. Each check costs a slow hash, so the hashes run one at a time,
// in turn by address, and a verified password is remembered. Every wrong password takes this path, whether or
// not its user exists, so neither the time nor the throttle reveals which names exist.

import type { Login } from '../api/caller.ts'
import { invariant } from '../observe/invariants.ts'
import { FairQueue } from '../scheduling/fair-queue.ts'
import { isSameParameters } from './password-parameters.ts'
import type { Credential, CurrentAccess } from './table.ts'
import { Throttle } from './throttle.ts'
import {
  equalSecrets,
  type HashParameters,
  saltedPassword,
  scramVerifier,
  scramVerifierOf,
  signClaims,
} from './verifiers.ts'

/** With `throttled` and `busy`, the password has not been checked. */
export type PasswordResult = Login | 'wrong' | 'throttled' | 'busy'

export interface PasswordDependencies {
  readonly current: CurrentAccess
  monotonicMs(): number
  /** Returns unpredictable text. */
  nonce(): string
  /** Returns how the password for a name is hashed, whether or not the name has one. */
  parametersOf(name: string): HashParameters
  /** Computes PBKDF2 off the event loop. Without it, the hash is computed synchronously. */
  readonly hashPassword?:
    | ((
        password: string,
        salt: string,
        done: (salted: Uint8Array) => void,
        parameters: Omit<HashParameters, 'salt'>,
      ) => void)
    | undefined
}

/** One password for one name from one address. Equal attempts share a check, and count as one failure. */
interface Check {
  readonly key: string
  readonly name: string
  readonly password: string
  readonly keyedHash: string
  readonly refund: () => void
  readonly waiters: Set<(result: PasswordResult) => void>
}

const checksMax = 1024
const waitersPerCheckMax = 1024

export class Passwords {
  readonly #dependencies: PasswordDependencies
  readonly #throttle = new Throttle()
  readonly #queue = new FairQueue<Check>(checksMax)
  /** The checks that are queued or running. */
  readonly #checks = new Map<string, Check>()
  /** The keyed hash of each verified password. It is forgotten together with its verifier. */
  readonly #verified = new WeakMap<Credential['verifier'], string>()
  #key: string | undefined
  #isHashing = false

  constructor(dependencies: PasswordDependencies) {
    this.#dependencies = dependencies
  }

  /** Calls `done` once, possibly before it returns. Returns a function that cancels the check. */
  check(
    source: string,
    name: string,
    password: string,
    done: (result: PasswordResult) => void,
  ): () => void {
    const keyedHash = this.#sign(name, password)
    const key = `${source} ${keyedHash}`
    const nowMs = this.#dependencies.monotonicMs()
    const guesser = this.#guesserOf(source, name)
    // The throttle comes first, because a remembered hash or a pending check would otherwise answer guesses at
    // full speed.
    const isAllowed = this.#throttle.allows(guesser, nowMs)
    const result = isAllowed ? this.#remembered(name, keyedHash) : 'throttled'
    if (result !== undefined) {
      done(result)
      return () => {}
    }
    let check = this.#checks.get(key)
    if (check === undefined) {
      const refund = this.#throttle.charge(guesser, nowMs)
      check = { key, name, password, keyedHash, refund, waiters: new Set([done]) }
      this.#checks.set(key, check)
      const displaced = this.#queue.add(source, check)
      if (displaced !== undefined) this.#finish(displaced, 'busy')
      this.#hashNext()
    } else if (check.waiters.size < waitersPerCheckMax) check.waiters.add(done)
    else done('busy')
    return () => this.#cancel(check, done)
  }

  /** Applies the password throttle to a SCRAM attempt. `login` is undefined if its proof was wrong. */
  throttle(source: string, name: string, login: Login | undefined): PasswordResult {
    const guesser = this.#guesserOf(source, name)
    const nowMs = this.#dependencies.monotonicMs()
    if (!this.#throttle.allows(guesser, nowMs)) return 'throttled'
    if (login === undefined) this.#throttle.charge(guesser, nowMs)
    return login ?? 'wrong'
  }

  /** Returns the throttle's key. It is a hash, because the name may be long, or be a password in the wrong field. */
  #guesserOf(source: string, name: string): string {
    return this.#sign('throttle', source, name)
  }

  #sign(...claims: string[]): string {
    this.#key ??= this.#dependencies.nonce()
    return signClaims(this.#key, claims)
  }

  #cancel(check: Check, waiter: (result: PasswordResult) => void): void {
    if (!check.waiters.delete(waiter) || check.waiters.size > 0) return
    this.#queue.delete(check)
    this.#forget(check)
  }

  #forget(check: Check): void {
    if (this.#checks.get(check.key) === check) this.#checks.delete(check.key)
  }

  #remembered(name: string, keyedHash: string): Login | undefined {
    // A password for the other SCRAM mechanism may have been set since, and only that one counts now.
    const isChecked = (credential: Credential): boolean =>
      credential.verifier.kind !== 'scram' ||
      credential.verifier.hash === this.#dependencies.parametersOf(name).hash
    const found = this.#credentialsOf(name).find(
      (each) => equalSecrets(keyedHash, this.#verified.get(each.verifier) ?? '') && isChecked(each),
    )
    return found && { user: name, credential: found.id }
  }

  #hashNext(): void {
    const check = this.#isHashing ? undefined : this.#queue.take()
    if (check === undefined) return
    this.#isHashing = true
    const { hashPassword = hashSync, parametersOf } = this.#dependencies
    const parameters = parametersOf(check.name)
    const hashed = (salted: Uint8Array): void => {
      invariant(this.#isHashing, 'only a running hash ends')
      this.#isHashing = false
      try {
        this.#finish(check, this.#resultOf(check, parameters, salted))
      } finally {
        this.#hashNext()
      }
    }
    hashPassword(check.password, parameters.salt, hashed, parameters)
  }

  /**
   * Uses the current table, because the user may have changed while the hash was computed. During a rotation, the old
   * and the new password share the salt, so one hash checks both.
   */
  #resultOf(
    { name, keyedHash, refund }: Check,
    parameters: HashParameters,
    salted: Uint8Array,
  ): PasswordResult {
    if (!isSameParameters(parameters, this.#dependencies.parametersOf(name))) return 'busy'
    const { hash, storedKey } = scramVerifier(parameters, salted)
    const found = this.#credentialsOf(name).find((each) =>
      equalSecrets(storedKey, scramVerifierOf(each, hash)?.storedKey ?? ''),
    )
    if (found === undefined) return 'wrong'
    refund()
    this.#verified.set(found.verifier, keyedHash)
    return { user: name, credential: found.id }
  }

  #finish(check: Check, result: PasswordResult): void {
    this.#forget(check)
    for (const waiter of check.waiters) {
      check.waiters.delete(waiter)
      waiter(result)
    }
  }

  #credentialsOf(name: string): readonly Credential[] {
    return this.#dependencies.current.table?.users.get(name)?.credentials ?? []
  }
}

function hashSync(
  password: string,
  salt: string,
  done: (salted: Uint8Array) => void,
  parameters: Omit<HashParameters, 'salt'>,
): void {
  done(saltedPassword(password, { ...parameters, salt }))
}
