// Says with which hash, salt and iterations the password for a name is checked. A SCRAM challenge shows them, and the time
// of a check depends on them. A name without a password therefore gets invented parameters that look like those of some
// user of the cluster, and are the same on all nodes.

import type { AccessTable, Credential, ScramHash, ScramVerifier } from './table.ts'
import {
  type HashParameters,
  passwordIterations,
  scramVerifierOf,
  signClaims,
} from './verifiers.ts'

/** What a stranger can observe of a password. */
interface Shape extends Pick<HashParameters, 'hash' | 'iterations'> {
  /** `shared` is quorate's own salt for both mechanisms, `java` is the text that Kafka's tools use, and a number is a length in bytes. */
  readonly salt: 'shared' | 'java' | number
}

const ownShape: Shape = { hash: 'sha256', iterations: passwordIterations, salt: 'shared' }
const shapesByTable = new WeakMap<AccessTable, readonly Shape[]>()

/**
 * Returns the parameters for a SCRAM login with `hash`. Without `hash`, it returns those for a password that is sent
 * whole. Such a check costs one slow hash, so it uses only the mechanism that was set last. `secret` keys the invented
 * parameters.
 */
export function parametersOf(
  table: AccessTable | undefined,
  secret: string,
  name: string,
  hash?: ScramHash,
): HashParameters {
  const credentials = table?.users.get(name)?.credentials ?? []
  const own = newestShape(credentials)
  // The parameters are invented for every name, so that a user's challenge takes no less time than a stranger's.
  const drawn = drawnShape(table, secret, name)
  const shape = own ?? drawn
  const wanted = hash ?? shape.hash
  const invented = inventedSalt(secret, name, wanted, shape.salt)
  const [real] = credentials.flatMap((each) => scramVerifierOf(each, wanted) ?? [])
  return { hash: wanted, salt: real?.salt ?? invented, iterations: (real ?? shape).iterations }
}

export function isSameParameters(left: HashParameters, right: HashParameters): boolean {
  return (
    left.hash === right.hash && left.salt === right.salt && left.iterations === right.iterations
  )
}

function newestShape(credentials: readonly Credential[]): Shape | undefined {
  for (const { verifier } of credentials.toSorted((a, b) => b.id - a.id)) {
    if (verifier.kind === 'password') return ownShape
    if (verifier.kind === 'scram') return shapeOf(verifier)
  }
  return undefined
}

function shapeOf({ hash, iterations, salt }: ScramVerifier): Shape {
  const bytes = Buffer.from(salt, 'hex')
  const isJava = /^[0-9a-z]{20,26}$/.test(bytes.toString('latin1'))
  return { hash, iterations, salt: isJava ? 'java' : bytes.byteLength }
}

/** Draws among the distinct shapes, so that a name keeps its shape while users come and go. */
function drawnShape(table: AccessTable | undefined, secret: string, name: string): Shape {
  const shapes = table === undefined ? [] : distinctShapes(table)
  const number = Number.parseInt(signClaims(secret, ['scram-shape', name]).slice(0, 8), 16)
  return shapes[number % shapes.length] ?? ownShape
}

function distinctShapes(table: AccessTable): readonly Shape[] {
  const known = shapesByTable.get(table)
  if (known !== undefined) return known
  const all = [...table.users.values()].flatMap(({ credentials }) => newestShape(credentials) ?? [])
  const byKey = new Map(all.map((each) => [`${each.hash} ${each.iterations} ${each.salt}`, each]))
  const shapes = [...byKey].sort(([a], [b]) => (a < b ? -1 : 1)).map(([, shape]) => shape)
  shapesByTable.set(table, shapes)
  return shapes
}

function inventedSalt(secret: string, name: string, hash: ScramHash, form: Shape['salt']): string {
  if (form === 'shared') return signClaims(secret, ['scram-salt', name]).slice(0, 32)
  const block = (at: number): string => signClaims(secret, ['scram-salt', name, hash, at])
  if (form === 'java') return Buffer.from(javaSalt(block(0) + block(1))).toString('hex')
  const blocks = Array.from({ length: Math.ceil(form / 32) }, (_, at) => block(at))
  return blocks.join('').slice(0, 2 * form)
}

/** Kafka's Java client writes 130 random bits in base 36. The last 19 digits are uniform, and those before them are not. */
function javaSalt(randomHex: string): string {
  const random = Buffer.from(randomHex, 'hex')
  const first = Math.floor((random.readUIntBE(0, 6) / 2 ** 48) * (2 ** 130 / 36 ** 19))
  const last = Array.from({ length: 19 }, (_, at) => random.readUIntBE(6 + 3 * at, 3) % 36)
  return [first, ...last].map((each) => each.toString(36)).join('')
}
