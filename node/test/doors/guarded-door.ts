// A door in memory that has users, a cluster secret and optionally a certificate. A password hash takes 14 ms
// of simulated time.

import { createHash, generateKeyPairSync, pbkdf2Sync, sign } from 'node:crypto'
import { keyedRandom } from '@quorate/actors'
import { SimulatedIssuer } from '@quorate/laboratory/simulator/devices/simulated-issuer'
import { encodePublicNkey, type Verifier } from '@quorate/protocol/private'
import { Audit } from '../../src/access/audit.ts'
import { Guard } from '../../src/access/guard.ts'
import { Logins } from '../../src/access/logins.ts'
import { CurrentAccess, type User } from '../../src/access/table.ts'
import { passwordIterations, passwordVerifier, tokenVerifier } from '../../src/access/verifiers.ts'
import { MemoryDoor, type MemoryDoorOptions, type MemoryLink } from './memory-door.ts'

export const secrets = {
  chosen: 'correct horse battery',
  rotated: 'another horse battery',
  generated: '6f1c0de2b7a94853a1e0c4d9f2b8e735',
  token: 'e3a1'.repeat(16),
  cluster: 'ab'.repeat(32),
} as const
export const hashMs = 14
export const refusal = "-ERR 'Authorization Violation'\r\n"
export const certificate = { context: 'context', expiresMs: 0 }
export const session = { exporter: 'e0'.repeat(32), version: 'TLSv1.3' }

const salt = '5a'.repeat(16)
const keys = generateKeyPairSync('ed25519')
export const nkey = encodePublicNkey(
  keys.publicKey.export({ type: 'spki', format: 'der' }).subarray(-32),
)
export const signed = (nonce: string): Buffer => sign(null, Buffer.from(nonce), keys.privateKey)

function user(name: string, id: number, verifier: Verifier, more: Partial<User> = {}): User {
  return { name, grants: [], credentials: [{ id, verifier }], ...more }
}

export const rotatedCredential = { id: 9, verifier: passwordVerifier(secrets.rotated, salt, false) }
export const ada = user('ada', 1, passwordVerifier(secrets.chosen, salt, false), { role: 'admin' })
export const shop = user('shop', 2, passwordVerifier(secrets.generated, salt, true), {
  role: 'monitor',
  grants: [{ right: 'subscribe', on: 'orders' }],
})
export const script = user('script', 3, tokenVerifier(secrets.token))
export const device = user('device', 4, { kind: 'nkey', publicKey: nkey })
export const job = user('job', 5, { kind: 'oidc', claim: 'sub', value: 'job' }, { role: 'admin' })
export const team = user('a-team', 6, { kind: 'oidc', claim: 'groups', value: 'team' })
export const pod = user('pod', 7, { kind: 'certificate', id: 'spiffe://test/pod' })
export const everybody = [ada, shop, script, device]

/** The real hashes of the right passwords. Wrong ones get a cheap hash, which is just as wrong. */
const hashes = new Map<string, Uint8Array>(
  [secrets.chosen, secrets.rotated].map((password) => [
    password + salt,
    pbkdf2Sync(password, Buffer.from(salt, 'hex'), passwordIterations, 32, 'sha256'),
  ]),
)

export interface GuardedOptions extends MemoryDoorOptions {
  /** The default is `locked`. A `strict` node has an unlocked table. */
  readonly mode?: 'open' | 'auditing' | 'locked' | 'unknown' | 'strict'
  /** Makes the door trust the tokens of its `issuer`, and adds the users that log in by a token or a certificate. */
  readonly hasIssuer?: boolean
}

/** Returns an issuer whose clock is the simulated time `nowMs`. */
export function issuerAt(nowMs: () => number): SimulatedIssuer {
  return new SimulatedIssuer({
    get nowMs() {
      return nowMs()
    },
    random: keyedRandom('issuer'),
  })
}

export class GuardedDoor {
  readonly memory: MemoryDoor
  readonly current: CurrentAccess
  readonly issuer: SimulatedIssuer
  /** The passwords that have been hashed, in order. */
  readonly hashed: string[] = []
  accepted: string[] = [secrets.cluster]
  hasCertificate: boolean
  /** While this is true, no hash is ever finished. */
  isStalled = false
  #index = 0

  constructor({ mode = 'locked', hasIssuer, ...options }: GuardedOptions = {}) {
    this.issuer = issuerAt(() => this.memory.simulation.nowMs)
    const users = hasIssuer ? [...everybody, job, team, pod] : everybody
    this.current = new CurrentAccess(undefined, mode === 'strict')
    this.hasCertificate = mode === 'strict'
    if (mode !== 'unknown') this.change(mode === 'open' ? [] : users, mode === 'locked')
    this.memory = new MemoryDoor({
      otherNodes: () => ['10.0.0.2:4222'],
      ...options,
      access: (host, log) => {
        const guard = new Guard(this.current, new Audit(log, host))
        const logins = new Logins({
          guard,
          host,
          secrets: { proven: () => this.accepted[0]!, accepted: () => this.accepted },
          nonce: () => 'key',
          tokenVerifier: hasIssuer ? this.issuer.verifier(host) : undefined,
          hashPassword: (password, salt, done) => {
            this.hashed.push(password)
            const hash =
              hashes.get(password + salt) ?? createHash('sha256').update(password).digest()
            if (!this.isStalled) host.setTimer(() => done(hash), hashMs)
          },
        })
        return { guard, logins, certificate: () => (this.hasCertificate ? certificate : undefined) }
      },
    })
  }

  change(users: readonly User[], locked = true): void {
    this.#index += 1
    const byName = new Map(users.map((each) => [each.name, each]))
    this.current.adopt({ index: this.#index, locked, users: byName })
  }

  /** Opens a link, and returns it with its first INFO. */
  greeted(peer?: string): { link: MemoryLink; info: Record<string, unknown> } {
    const link = this.memory.link(peer)
    return { link, info: infosIn(link.heard())[0]! }
  }

  /** Opens a link, and sends CONNECT and PING on it. No time passes. */
  connect(fields: object, peer?: string): MemoryLink {
    const { link } = this.greeted(peer)
    link.say(`${connectLine(fields)}PING\r\n`)
    return link
  }

  /** Connects, waits for one hash, and returns the outcome. */
  attempt(fields: object, peer?: string): Outcome {
    const link = this.connect(fields, peer)
    this.memory.pass(hashMs)
    return outcomeOf(link)
  }

  /** The users of the connected clients, in order. An anonymous client is undefined. */
  get users(): (string | undefined)[] {
    const { clients } = this.memory.door.monitored(0)
    return clients.map(({ conversation }) => conversation.caller.login?.user)
  }

  logged(event: string): unknown[] {
    return this.memory.log.records
      .filter((each) => each.event === event)
      .map(({ fields }) => fields)
  }
}

export type Outcome = 'admitted' | 'refused' | 'closed' | 'waiting'

/** Says what has become of a link that sent CONNECT and PING. With `closed`, the door has sent nothing. */
export function outcomeOf(link: MemoryLink): Outcome {
  const heard = link.heard()
  const isOver = link.ended || link.destroyed
  if (heard === '') return isOver ? 'closed' : 'waiting'
  if (heard === refusal && isOver) return 'refused'
  if (heard.includes('PONG') && !heard.includes('-ERR') && !isOver) return 'admitted'
  throw new Error(`the door sent ${JSON.stringify(heard)}`)
}

export function connectLine(fields: object): string {
  return `CONNECT ${JSON.stringify({ verbose: false, ...fields })}\r\n`
}

export function infosIn(heard: string): Record<string, unknown>[] {
  return [...heard.matchAll(/^INFO (.*)$/gm)].map((match) => JSON.parse(match[1]!))
}
