// Issues the JWTs with which a NATS server in operator mode admits users, as the program `nsc` does.
import { nkeys } from '@nats-io/transport-node'

type KeyPair = ReturnType<typeof nkeys.createUser>

const unlimited = { subs: -1, data: -1, payload: -1 }

/** An operator with one account. */
export class NatsOperator {
  readonly #operator: KeyPair = nkeys.createOperator()
  readonly #account: KeyPair = nkeys.createAccount()

  /** The lines of a server's configuration that make it trust this operator. */
  get configuration(): string {
    const limits = { ...unlimited, conn: -1, wildcards: true }
    const account = signed(this.#operator, this.#account, { type: 'account', limits })
    return [
      `operator: "${signed(this.#operator, this.#operator, { type: 'operator' })}"`,
      'resolver: MEMORY',
      `resolver_preload: { ${this.#account.getPublicKey()}: "${account}" }`,
    ].join('\n')
  }

  /** Returns the credentials file of a new user, who may publish and subscribe to these subjects only. */
  credentials(publish: readonly string[], subscribe: readonly string[]): string {
    const user = nkeys.createUser()
    const rights = { pub: { allow: publish }, sub: { allow: subscribe } }
    return [
      '-----BEGIN NATS USER JWT-----',
      signed(this.#account, user, { type: 'user', ...unlimited, ...rights }),
      '------END NATS USER JWT------\n',
      '-----BEGIN USER NKEY SEED-----',
      Buffer.from(user.getSeed()).toString(),
      '------END USER NKEY SEED------\n',
    ].join('\n')
  }
}

function signed(issuer: KeyPair, subject: KeyPair, claims: object): string {
  const header = { typ: 'JWT', alg: 'ed25519-nkey' }
  const names = { iss: issuer.getPublicKey(), sub: subject.getPublicKey() }
  const body = { jti: names.sub, iat: 1, ...names, nats: { ...claims, version: 2 } }
  const text = [header, body]
    .map((part) => Buffer.from(JSON.stringify(part)).toString('base64url'))
    .join('.')
  return `${text}.${Buffer.from(issuer.sign(Buffer.from(text))).toString('base64url')}`
}
