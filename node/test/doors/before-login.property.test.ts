// Fuzzes everything that a locked node parses before a login: the NATS parser, the options of CONNECT, NKeys,
// an issuer's token, the owner's proof and a peer's hello. For a longer search with other cases, run:
//   FUZZ_RUNS=200000 PROPERTY_SEED=7 npx vitest run node/test/doors/before-login

import { QuorateError } from '@quorate/protocol'
import { decodePublicNkey, encodePublicNkey } from '@quorate/protocol/private'
import fc from 'fast-check'
import { expect, test } from 'vitest'
import { ownerField, ownerLogin } from '../../src/access/owner.ts'
import { judgeHello, type MeshSelf, makeHello } from '../../src/mesh/handshake.ts'
import type { MeshAcceptor } from '../../src/mesh/inbox.ts'
import { connectLine, GuardedDoor, issuerAt, nkey, secrets, signed } from './guarded-door.ts'

const numRuns = Number(process.env['FUZZ_RUNS'] ?? 300)
const timeout = 30_000 + 20 * numRuns
/** The nonce of a door's first connection. */
const nonce = 'nonce-1'
/** A peer's hello needs a longer nonce than a door in memory has. */
const meshNonce = nonce.repeat(3)

function meshSelf(nodeId: string): MeshSelf {
  return {
    clusterId: 'c1',
    secrets: { proven: () => secrets.cluster, accepted: () => [secrets.cluster] },
    nodeId,
    incarnation: '1111111111111111',
    session: 7,
    address: '127.0.0.1:4222',
    levels: () => ({ level: 6, folderLevel: 6 }),
    version: '0.9.0',
  }
}

const acceptor: MeshAcceptor = {
  accept: (connect, doorNonce) => {
    const hello = judgeHello(
      meshSelf('n1'),
      () => '1111111111111111',
      connect['quorate_mesh'],
      doorNonce.repeat(3),
    )
    if (hello instanceof QuorateError) return { refused: hello }
    return { info: {}, peerLabel: 'n2/bulk', frame: () => {}, closed: () => {} }
  },
}

interface RightLogin {
  readonly who: string
  readonly fields: Readonly<Record<string, unknown>>
  /** The fields whose values the login depends on. A dot leads into an object. */
  readonly essential: readonly string[]
}

const asOwner = ownerLogin(
  [secrets.cluster],
  () => 'command',
  false,
)({ nonce, [ownerField]: true }, '')!
const helloFields = [
  'version',
  'clusterId',
  'nodeId',
  'incarnation',
  'session',
  'address',
  'target',
  'channel',
  'nonce',
  'proof',
  'level',
  'folderLevel',
]
/** It is longer than any other line may be. */
const issued = issuerAt(() => 0).issue({ sub: 'job', padding: 'x'.repeat(3500) }, 60_000)
const rightLogins: readonly RightLogin[] = [
  { who: 'ada', fields: { user: 'ada', pass: secrets.chosen }, essential: ['user', 'pass'] },
  { who: 'shop', fields: { user: 'shop', pass: secrets.generated }, essential: ['user', 'pass'] },
  { who: 'script', fields: { auth_token: secrets.token }, essential: ['auth_token'] },
  { who: 'job', fields: { auth_token: issued }, essential: ['auth_token'] },
  { who: 'job', fields: { user: 'job', pass: issued }, essential: ['pass'] },
  {
    who: 'device',
    fields: { nkey, sig: signed(nonce).toString('base64url') },
    essential: ['nkey', 'sig'],
  },
  {
    who: '$owner',
    fields: asOwner.fields,
    essential: [ownerField, `${ownerField}.nonce`, `${ownerField}.proofs`],
  },
  {
    who: 'a peer',
    fields: { quorate_mesh: makeHello(meshSelf('n2'), 'n1', 'bulk', 'c0'.repeat(16), meshNonce) },
    essential: ['quorate_mesh', ...helloFields.map((name) => `quorate_mesh.${name}`)],
  },
]

/** Sends the bytes to a new locked door in pieces, and returns who was admitted. It checks that nothing else went wrong. */
function admitted(bytes: Uint8Array, pieceBytes = bytes.byteLength): (string | undefined)[] {
  const door = new GuardedDoor({ acceptor, hasIssuer: true })
  const { memory } = door
  const { link } = door.greeted()
  for (let start = 0; start < bytes.byteLength; start += pieceBytes) {
    link.handlers.data(bytes.subarray(start, start + pieceBytes))
  }
  memory.pass(5000)
  const who = memory.door.peers > 0 ? ['a peer'] : door.users
  expect(link.ended || link.destroyed).toBe(who.length === 0)
  expect(memory.log.records.filter(({ level }) => level === 'error')).toEqual([])
  const told = JSON.stringify(memory.log.records) + link.heard()
  for (const secret of [...Object.values(secrets), issued.slice(40, 80)])
    expect(told).not.toContain(secret)
  link.hangUp()
  expect([memory.door.connections, memory.door.monitored(0).context.strangers.size]).toEqual([0, 0])
  return who
}

const lineOf = (fields: object): Uint8Array => Buffer.from(connectLine(fields))
const oddValue = fc.oneof(
  fc.jsonValue({ maxDepth: 2, stringUnit: 'binary' }),
  fc.constantFrom(
    '',
    'ada',
    '$owner',
    '__proto__',
    'constructor',
    '\ud800',
    'job',
    'eyJh.e30.',
    'eyJ'.padEnd(17_000, 'a.'),
    'x'.repeat(3000),
    2 ** 53,
    [''],
    { length: 1 },
    { toString: 1 },
  ),
  fc.uint8Array({ minLength: 32, maxLength: 32 }).map(encodePublicNkey),
  fc
    .uint8Array({ minLength: 64, maxLength: 64 })
    .map((bytes) => Buffer.from(bytes).toString('base64')),
)

test.each(rightLogins)('the undamaged login of $who is admitted', ({ who, fields }) => {
  expect(admitted(lineOf(fields), 7)).toEqual([who])
})

test('a login with another value in an essential field admits nobody', { timeout }, () => {
  const changes = fc.constantFrom(
    ...rightLogins.flatMap(({ fields, essential }) => essential.map((path) => ({ fields, path }))),
  )
  fc.assert(
    fc.property(changes, oddValue, ({ fields, path }, value) => {
      const [outer = '', inner] = path.split('.')
      const changed = {
        ...fields,
        [outer]: inner === undefined ? value : { ...Object(fields[outer]), [inner]: value },
      }
      fc.pre(connectLine(changed) !== connectLine(fields))
      expect(admitted(lineOf(changed))).toEqual([])
    }),
    { numRuns },
  )
})

test('arbitrary options and bytes admit nobody', { timeout }, () => {
  const names = [
    'user',
    'USER',
    'pass',
    'auth_token',
    'nkey',
    'sig',
    'jwt',
    'protocol',
    'verbose',
    '__proto__',
    ownerField,
    'quorate_mesh',
  ]
  const options = fc
    .array(fc.tuple(fc.constantFrom(...names), oddValue), { maxLength: 5 })
    .map((entries) => lineOf(Object.fromEntries(entries)))
  const words = fc.constantFrom(
    'CONNECT ',
    'PUB a 1',
    'HPUB a 1 2',
    'PING',
    '+OK',
    '-ERR ',
    'INFO ',
    '{}',
    '[',
    '\r\n',
    '\n',
    '\x16',
  )
  const lines = fc.array(words).map((parts) => Buffer.from(parts.join('')))
  fc.assert(
    fc.property(
      fc.oneof(options, lines, fc.uint8Array({ maxLength: 200 })),
      fc.integer({ min: 1, max: 5000 }),
      (bytes, pieceBytes) => {
        expect(admitted(bytes, pieceBytes)).toEqual([])
      },
    ),
    { numRuns },
  )
})

test('a login with damaged bytes admits nobody else', { timeout }, () => {
  const damage = fc.record({
    place: fc.nat(),
    removed: fc.nat(3),
    added: fc.uint8Array({ maxLength: 2 }),
  })
  fc.assert(
    fc.property(
      fc.constantFrom(...rightLogins),
      fc.array(damage, { minLength: 1, maxLength: 3 }),
      fc.integer({ min: 1, max: 600 }),
      ({ who, fields }, damages, pieceBytes) => {
        const bytes = [...lineOf(fields)]
        for (const { place, removed, added } of damages)
          bytes.splice(place % bytes.length, removed, ...added)
        expect([[], [who]]).toContainEqual(admitted(Uint8Array.from(bytes), pieceBytes))
      },
    ),
    { numRuns },
  )
})

test('an NKey decodes to its key, and not at all with one letter changed', { timeout }, () => {
  const key = fc.uint8Array({ minLength: 32, maxLength: 32 })
  fc.assert(
    fc.property(key, fc.nat(55), fc.constantFrom(...'AUZ27a1= '), (bytes, place, letter) => {
      const text = encodePublicNkey(bytes)
      const changed = text.slice(0, place) + letter + text.slice(place + 1)
      expect(decodePublicNkey(changed)).toEqual(changed === text ? bytes : undefined)
    }),
    { numRuns },
  )
})
