// Sets and deletes SCRAM credentials as Kafka's tools do, and logs in with them.
import { afterAll, beforeAll, expect, test } from 'vitest'
import { passwordVerifier, tokenVerifier } from '../../src/access/verifiers.ts'
import { Login, RightsRig } from '../access/rights-rig.ts'
import { AccessClient, acl, upsertion } from './access-rig.ts'
import { errorIn } from './topics-rig.ts'

let rig: RightsRig
let adminName: string
let admin: AccessClient

beforeAll(() => {
  rig = new RightsRig(3, { kafka: true }).lock()
  adminName = rig.addUser(['admin'])
  admin = AccessClient.as(rig, adminName)
})
afterAll(() => expect(rig.cluster.defects).toEqual([]))

/** Logins go to another node than changes, which are answered only when every node has them. */
const connect = (node = 'n2') => new AccessClient(rig.cluster, node)
const describeUser = (name: string) => rig.owner.call('user-list', { name }).users[0]
const set = (...upsertions: ReturnType<typeof upsertion>[]) =>
  expect(errorIn(admin.setPasswords(...upsertions))).toBe('NONE')
const described = (name: string) =>
  admin.request('DescribeUserScramCredentials', { users: [{ name }] }).results[0]!
const ownPassword = passwordVerifier('own', 'ab'.repeat(16), false)

/** Returns the mechanisms with which the password is accepted. */
function accepted(user: string, password: string): string {
  const results = {
    256: connect().logInWithScram(256, user, password),
    512: connect().logInWithScram(512, user, password),
    PLAIN: connect().logIn(user, password) === 0,
  }
  return Object.entries(results)
    .flatMap(([name, isAccepted]) => (isAccepted ? name : []))
    .join(' ')
}

test.for([256, 512] as const)(
  'a password for SCRAM-SHA-%i works with that mechanism, PLAIN and NATS',
  (bits) => {
    const user = `only${bits}`
    const given = upsertion(user, bits, 'secret', 5000)
    set(given)
    expect([accepted(user, 'secret'), accepted(user, 'guess')]).toEqual([`${bits} PLAIN`, ''])
    expect(described(user).credentialInfos).toEqual([
      { mechanism: given.mechanism, iterations: 5000 },
    ])
    const nats = rig.cluster.client('n3', () => ({ user, pass: 'secret' }))
    expect(new Login(user, 'n3', nats).call('user-list', { name: user }).users).toEqual([
      { name: user, grants: [], credentials: ['password'], scram: [`SCRAM-SHA-${bits}`] },
    ])
    expect(rig.audit('change', { name: adminName, node: 'n1' }).at(-1)).toMatchObject({
      resource: `user ${user}, set SCRAM-SHA-${bits}`,
    })
  },
)

test('both mechanisms coexist, PLAIN follows the latest change, and only replaced logins end', () => {
  set(upsertion('both', 256, 'old'), upsertion('both', 512, 'old'))
  expect(accepted('both', 'old')).toBe('256 512 PLAIN')
  const [by256, by512] = [connect(), connect()]
  expect([
    by256.logInWithScram(256, 'both', 'old'),
    by512.logInWithScram(512, 'both', 'old'),
  ]).toEqual([true, true])
  set(upsertion('both', 256, 'new'))
  expect([accepted('both', 'old'), accepted('both', 'new')]).toEqual(['512', '256 PLAIN'])
  expect([by256.closed, by512.closed]).toEqual([true, false])
})

test('deleting a credential keeps the ACLs, and removes a user who has nothing else', () => {
  const right = acl('kept', 'READ topic orders')
  admin.createAcls(right)
  set(upsertion('kept', 512, 'secret'), upsertion('gone', 512, 'secret'))
  for (const user of ['kept', 'gone']) expect(errorIn(admin.deletePassword(user, 512))).toBe('NONE')
  expect(accepted('kept', 'secret')).toBe('')
  expect(admin.acls({ principal: 'User:kept' })).toEqual([right])
  expect(rig.owner.code('user-list', { name: 'gone' })).toBe('QUORATE_UNKNOWN_USER')
  expect([described('kept'), admin.deletePassword('kept', 512)].map(errorIn)).toEqual([
    'RESOURCE_NOT_FOUND',
    'RESOURCE_NOT_FOUND',
  ])
  const listed = admin.request('DescribeUserScramCredentials', { users: null }).results
  expect(listed.map(({ user }) => user)).not.toContain('kept')
})

test('a password from quorate is replaced for both mechanisms, but deleted for one', () => {
  for (const name of ['replaced', 'halved'])
    rig.owner.call('user-set', { name, create: true, credential: ownPassword })
  expect(described('halved').credentialInfos).toEqual(
    [1, 2].map((mechanism) => ({ mechanism, iterations: 16_384 })),
  )
  set(upsertion('replaced', 512, 'new'))
  admin.deletePassword('halved', 512)
  expect(connect().logInWithScram(256, 'replaced', 'own')).toBe(false)
  expect([accepted('replaced', 'new'), accepted('halved', 'own')]).toEqual([
    '512 PLAIN',
    '256 PLAIN',
  ])
})

test('both mechanisms are one credential in a rotation, which cannot add a second password', () => {
  const name = 'rotated'
  set(upsertion(name, 256, 'old'), upsertion(name, 512, 'old'))
  expect(rig.owner.ask('user-set', { name, credential: ownPassword }).text).toContain(
    'kafka-configs.sh',
  )
  rig.owner.call('user-set', { name, credential: tokenVerifier(name) })
  set(upsertion(name, 256, 'new'))
  expect(describeUser(name).credentials).toEqual(['password', 'token'])
  rig.owner.call('user-set', { name, finishRotation: true })
  expect(describeUser(name)).toEqual({ name, grants: [], credentials: ['token'] })
  rig.owner.call('user-set', { name, credential: tokenVerifier('second') })
  expect(admin.setPasswords(upsertion(name, 256, 'new'))[0]!.errorMessage).toContain(
    'finish or cancel',
  )
})

test('deleting one mechanism cannot hide the older password of a rotation', () => {
  const name = 'leaked'
  rig.owner.call('user-set', { name, create: true, credential: ownPassword })
  rig.owner.call('user-set', { name, credential: passwordVerifier('new', 'ab'.repeat(16), false) })
  expect(admin.deletePassword(name, 512)[0]!.errorMessage).toContain('finish or cancel')
  rig.owner.call('user-set', { name, finishRotation: true })
  expect(connect().logIn(name, 'own')).not.toBe(0)
})

const valid = upsertion('invalid', 256, 'secret')

test.for<[string, string, object]>([
  ['4095 iterations', 'UNACCEPTABLE_CREDENTIAL', { iterations: 4095 }],
  ['16385 iterations', 'UNACCEPTABLE_CREDENTIAL', { iterations: 16_385 }],
  ['has 0 bytes', 'UNACCEPTABLE_CREDENTIAL', { salt: Buffer.alloc(0) }],
  ['result of PBKDF2', 'UNACCEPTABLE_CREDENTIAL', { saltedPassword: Buffer.from('secret') }],
  ['names a certificate', 'UNACCEPTABLE_CREDENTIAL', { name: 'CN=shop' }],
  ['mechanism 3', 'UNSUPPORTED_SASL_MECHANISM', { mechanism: 3 }],
  ['twice', 'DUPLICATE_RESOURCE', { name: 'innocent' }],
])('a request is refused as a whole, and its error says %s', ([words, error, change]) => {
  const results = admin.setPasswords({ ...valid, name: 'innocent' }, { ...valid, ...change })
  expect([errorIn(results[0]), results[0]!.errorMessage]).toEqual([
    error,
    expect.stringContaining(words),
  ])
  expect(rig.owner.code('user-list', { name: 'innocent' })).toBe('QUORATE_UNKNOWN_USER')
})

test('the challenge for an unknown name looks like that of some user, and is the same on all nodes', () => {
  set(upsertion('rare', 512, 'secret', 7777))
  const seen = (bits: 256 | 512, name: string, node?: string) => {
    const { salt, iterations } = connect(node).challenge(bits, name)
    return `${iterations} ${salt.toString('latin1')}`
  }
  const strangers = Array.from({ length: 40 }, (_, at) => seen(512, `nobody${at}`))
  const likeRare = /^7777 [0-9a-z]{20,26}$/
  expect(strangers).toContainEqual(expect.stringMatching(likeRare))
  expect(new Set(strangers).size).toBe(40)
  expect(seen(512, 'nobody0', 'n3')).toBe(strangers[0])
  expect(seen(256, 'rare')).toMatch(likeRare)
})

test('credentials and ACLs are read back from disk after a crash', () => {
  set(upsertion('lasting', 512, 'secret'))
  const right = acl('CN=lasting', 'DESCRIBE topic orders')
  admin.createAcls(right)
  rig.cluster.crash('n3', 'power')
  rig.cluster.start('n3')
  rig.cluster.pass(3000)
  expect(connect('n3').logInWithScram(512, 'lasting', 'secret')).toBe(true)
  expect(AccessClient.as(rig, adminName, 'n3').acls({ principal: right.principal })).toEqual([
    right,
  ])
})
