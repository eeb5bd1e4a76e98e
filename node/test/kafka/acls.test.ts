// Creates, lists and deletes Kafka's ACLs on a locked cluster, and checks what they allow.
import fc from 'fast-check'
import { afterAll, beforeAll, expect, test } from 'vitest'
import { allowedBy } from '../../src/access/rights.ts'
import { tokenVerifier } from '../../src/access/verifiers.ts'
import { type AclBinding, aclsOf, grantOfBinding } from '../../src/handlers/kafka/acl-bindings.ts'
import { limits } from '../../src/limits/limits.ts'
import { oneRecord, RightsRig } from '../access/rights-rig.ts'
import { AccessClient, acl, anyAcl, patternTypes, upsertion } from './access-rig.ts'
import { errorIn } from './topics-rig.ts'

let rig: RightsRig
let admin: AccessClient

beforeAll(() => {
  rig = new RightsRig(1, { kafka: true, autoCreateTopics: true }).lock()
  admin = AccessClient.as(rig, rig.addUser(['admin']))
  admin.create('orders')
})
afterAll(() => expect(rig.cluster.defects).toEqual([]))

const describeUser = (name: string) => rig.owner.call('user-list', { name }).users[0]
const userNames = (): string[] =>
  rig.owner.call('user-list').users.map(({ name }: { name: string }) => name)
const aclsFor = (user: string) => admin.acls({ principal: `User:${user}` })
const asSet = (acls: readonly AclBinding[]) => new Set(acls.map((each) => JSON.stringify(each)))

function allow(user: string, ...texts: string[]): void {
  expect(errorIn(admin.createAcls(...texts.map((text) => acl(user, text))))).toBe('NONE')
}

function clientWith(...texts: string[]): AccessClient {
  const user = rig.addUser([])
  allow(user, ...texts)
  return AccessClient.as(rig, user)
}

const topicOperations = [
  'READ',
  'WRITE',
  'CREATE',
  'DELETE',
  'ALTER',
  'ALTER_CONFIGS',
  'DESCRIBE',
  'DESCRIBE_CONFIGS',
  'ALL',
]
const textsOf = (operations: string[], type: string, names: string[]) =>
  operations.flatMap((operation) => names.map((name) => `${operation} ${type} ${name}`))
const freeNames = ['a', '*', 'a*b', 'a.>', 'a PREFIXED', '* PREFIXED', 'a* PREFIXED', 'ü. PREFIXED']
const servedAcl = fc
  .tuple(
    fc.constantFrom('ada', 'bob', 'CN=shop,O=Acme', 'spiffe://acme/shop'),
    fc.constantFrom(
      ...textsOf(topicOperations, 'topic', [
        'a',
        'a.b',
        '*',
        'a PREFIXED',
        'a. PREFIXED',
        'a.b PREFIXED',
      ]),
      ...textsOf(['READ', 'DESCRIBE', 'DELETE', 'ALL'], 'group', freeNames),
      ...textsOf(['WRITE', 'DESCRIBE', 'ALL'], 'txn', freeNames),
      ...textsOf(['CREATE', 'DESCRIBE_CONFIGS', 'IDEMPOTENT_WRITE'], 'cluster', ['kafka-cluster']),
    ),
  )
  .map(([user, text]) => acl(user, text))

test('ACLs read back as they were created, and deleting them leaves the others and no user behind', () => {
  const before = userNames()
  fc.assert(
    fc.property(
      fc.array(servedAcl, { minLength: 2, maxLength: 40, size: 'max' }),
      ([first, ...rest]) => {
        const created = asSet([first!, ...rest])
        expect(errorIn(admin.createAcls(first!, ...rest))).toBe('NONE')
        const others = (acls: AclBinding[]) =>
          acls.filter(({ principal }) => !/^User:user/.test(principal))
        expect(others(admin.acls())).toHaveLength(created.size)
        expect(asSet(others(admin.acls()))).toEqual(created)
        expect(admin.deleteAcls(first!)).toEqual([first])
        created.delete(JSON.stringify(first))
        expect(asSet(others(admin.acls()))).toEqual(created)
        admin.request('DeleteAcls', { filters: rest })
        expect(userNames()).toEqual(before)
      },
    ),
    { numRuns: 12 },
  )
})

test('an ACL with any name is refused, or reads back and covers exactly the names that it does in Kafka', () => {
  const name = fc.string({ unit: fc.constantFrom('a', 'b', '.', '*', '>', ' '), maxLength: 4 })
  const kinds = fc.constantFrom(
    ['READ topic', 'consume'],
    ['DESCRIBE topic', 'describe'],
    ['ALL group', 'group'],
    ['WRITE txn', 'transactional-id'],
  ) as fc.Arbitrary<readonly [string, 'consume']>
  let accepted = 0
  fc.assert(
    fc.property(kinds, name, fc.boolean(), ([text, right], resourceName, isPrefix) => {
      const binding = { ...acl('ada', text), resourceName, patternType: isPrefix ? 4 : 3 }
      let grants: ReturnType<typeof grantOfBinding>['grant'][]
      try {
        grants = [grantOfBinding(binding).grant]
      } catch (error) {
        expect(error).toMatchObject({ code: 'QUORATE_INVALID_ARGUMENT' })
        return
      }
      accepted += 1
      expect(aclsOf({ name: 'ada', grants, credentials: [] }).map((each) => each.binding)).toEqual([
        binding,
      ])
      for (const on of ['a', 'b', 'ab', 'a.b', 'a.b.a', 'ab.a', 'b.a']) {
        const inKafka = isPrefix ? on.startsWith(resourceName) : [on, '*'].includes(resourceName)
        expect(allowedBy({ grants }, { right, on }) !== undefined, on).toBe(inKafka)
      }
    }),
    { numRuns: 1000 },
  )
  expect(accepted).toBeGreaterThan(250)
})

const attempts: Record<string, (by: AccessClient) => unknown> = {
  read: (by) => by.fetchAt({ topic: 'orders' }),
  write: (by) => by.wait(by.askProduce('orders', oneRecord)),
  create: (by) => by.create('orders-new', {}, {}, true),
  delete: (by) => by.remove('orders-gone'),
  truncate: (by) => by.deleteRecords('orders', 0),
  grow: (by) => by.grow('orders', 9, { validateOnly: true }),
  configure: (by) => by.replaceConfigs('orders', {}, true),
  describe: (by) => [by.topic('orders'), by.describe('orders')],
}

test.for([
  ['READ', 'read describe'],
  ['WRITE', 'write describe'],
  ['CREATE', 'create'],
  ['DELETE', 'delete truncate describe'],
  ['ALTER', 'grow describe'],
  ['ALTER_CONFIGS', 'configure describe'],
  ['DESCRIBE', 'describe'],
  ['DESCRIBE_CONFIGS', 'describe'],
  ['ALL', Object.keys(attempts).join(' ')],
])('%s on topics allows only: %s', ([operation, expected]) => {
  const user = rig.addUser([])
  allow(user, `${operation} topic ord PREFIXED`)
  const by = AccessClient.as(rig, user)
  const allowed = Object.keys(attempts).filter(
    (name) => errorIn(attempts[name]!(by)) !== 'TOPIC_AUTHORIZATION_FAILED',
  )
  expect(allowed.join(' ')).toBe(expected)
  const native = rig.connect(user, 'n1').code('delete.orders-gone')
  expect(native).toBe(operation === 'ALL' ? 'QUORATE_UNKNOWN_TOPIC' : 'QUORATE_PERMISSION')
})

test('CREATE lets a producer create its topic on first use, and on the cluster it covers every topic', () => {
  expect(errorIn(clientWith('WRITE topic auto').topic('auto', true))).toBe(
    'UNKNOWN_TOPIC_OR_PARTITION',
  )
  expect(errorIn(clientWith('WRITE topic auto', 'CREATE topic auto').topic('auto', true))).toBe(
    'NONE',
  )
  const creator = clientWith('CREATE cluster')
  expect(errorIn(creator.create('any.name', {}, {}, true))).toBe('NONE')
  expect(creator.names()).toEqual([])
})

test('DESCRIBE on a group or a transactional id does not allow using it', () => {
  const by = clientWith('DESCRIBE group g', 'DESCRIBE txn t', 'WRITE topic orders')
  admin.request('FindCoordinator', { coordinatorKeys: ['g'] })
  rig.cluster.pass(1000)
  expect(
    [
      by.request('DescribeGroups', { groups: ['g'] }),
      by.request('Heartbeat', { groupId: 'g', memberId: 'm', generationId: 1 }),
      by.request('DeleteGroups', { groupNames: ['g'] }),
      by.request('DescribeTransactions', { transactionalIds: ['t'] }),
      by.request('InitProducerId', { transactionalId: 't', transactionTimeoutMs: 1000 }),
    ].map(errorIn),
  ).toEqual([
    'NONE',
    'GROUP_AUTHORIZATION_FAILED',
    'GROUP_AUTHORIZATION_FAILED',
    'TRANSACTIONAL_ID_NOT_FOUND',
    'TRANSACTIONAL_ID_AUTHORIZATION_FAILED',
  ])
})

const read = acl('eve', 'READ topic orders')

test.for<[string, AclBinding]>([
  ['permission type DENY', { ...read, permissionType: 2 }],
  ['host "10.0.0.1"', { ...read, host: '10.0.0.1' }],
  ['User:*', acl('*', 'READ topic orders')],
  ['User:ANONYMOUS', acl('ANONYMOUS', 'READ topic orders')],
  ['"john doe" is neither', acl('john doe', 'READ topic orders')],
  ['"NAME=shop" is neither', acl('NAME=shop', 'READ topic orders')],
  ['principal "Group:staff"', { ...read, principal: 'Group:staff' }],
  ['resource type delegation-token', acl('eve', 'DESCRIBE token t')],
  ['operation ALTER on a cluster', acl('eve', 'ALTER cluster')],
  ['operation ALL on a cluster', acl('eve', 'ALL cluster')],
  ['operation WRITE on a group', acl('eve', 'WRITE group g')],
  ['pattern type MATCH', acl('eve', 'READ topic a MATCH')],
  ['"logs.*"', acl('eve', 'READ topic logs.*')],
  ['"app-*" is not supported', acl('eve', 'READ group app-*')],
  ['too long', acl('eve', `DESCRIBE group ${'g'.repeat(250)}`)],
])('a request is refused as a whole, and its error says %s', ([words, refused]) => {
  const result = { errorCode: 42, errorMessage: expect.stringContaining(words) }
  expect(admin.createAcls(read, refused)).toEqual([result, result])
  expect(userNames()).not.toContain('eve')
})

test('a request that exceeds a limit of one user changes no other user', () => {
  const many = (count: number, operation: string) =>
    Array.from({ length: count }, (_, at) => acl('greedy', `${operation} topic t${at}`))
  const full = [...many(limits.userGrantsMax, 'WRITE'), ...many(limits.userAclGrantsMax, 'CREATE')]
  expect(errorIn(admin.createAcls(...full))).toBe('NONE')
  for (const text of ['READ topic more', 'DESCRIBE topic more'])
    expect(admin.createAcls(read, acl('greedy', text))[0]!.errorMessage).toContain('the limit is')
  expect(userNames()).not.toContain('eve')
  expect(admin.deleteAcls({ principal: 'User:greedy' })).toHaveLength(full.length)
})

test('grants are listed as the ACLs that equal them, and other grants survive the deletion of all ACLs', () => {
  const unlisted = ['consume *', 'consume a.*.b', 'consume *.a.>', 'publish news']
  const user = rig.addUser([
    'produce >',
    'consume logs.>',
    'consume app-*',
    'group *',
    'manage-group g',
    ...unlisted,
  ])
  const listed = [
    'WRITE topic *',
    'READ topic logs. PREFIXED',
    'READ topic app- PREFIXED',
    'READ group *',
    'DELETE group g',
  ]
  expect(asSet(admin.deleteAcls({ principal: `User:${user}` }))).toEqual(
    asSet(listed.map((text) => acl(user, text))),
  )
  expect(
    describeUser(user)
      .grants.map(Object.values)
      .map((words: string[]) => words.join(' ')),
  ).toEqual(unlisted)
})

test('parallel requests neither lose an ACL nor bring a deleted part of manage back', () => {
  const clients = [admin, AccessClient.as(rig, rig.addUser(['admin']))]
  const created = ['READ topic a', 'WRITE topic a'].map((text) => acl('CN=twice', text))
  const creations = clients.map((by, at) => by.ask('CreateAcls', { creations: [created[at]!] }))
  expect(creations.map((each) => errorIn(admin.wait(each)))).toEqual(['NONE', 'NONE'])
  expect(asSet(aclsFor('CN=twice'))).toEqual(asSet(created))

  const user = rig.addUser(['manage orders'])
  const parts = ['CREATE', 'DELETE', 'ALTER', 'ALTER_CONFIGS'].map((each) =>
    acl(user, `${each} topic orders`),
  )
  expect(aclsFor(user)).toEqual(parts)
  const deletions = clients.map((by, at) => by.ask('DeleteAcls', { filters: [parts[at]!] }))
  expect(deletions.map((each) => errorIn(admin.wait(each)))).toEqual(['NONE', 'NONE'])
  expect(aclsFor(user)).toEqual(parts.slice(2))
  expect(errorIn(AccessClient.as(rig, user).remove('orders'))).toBe('TOPIC_AUTHORIZATION_FAILED')
})

test('filters select ACLs as in Kafka', () => {
  const texts = [
    'READ topic f.x',
    'WRITE topic f. PREFIXED',
    'READ topic *',
    'READ topic f',
    'ALL group f.x',
  ]
  allow('filtered', ...texts)
  const found = (filter: object) =>
    admin
      .acls({ principal: 'User:filtered', ...filter })
      .map((each) =>
        texts.findIndex((text) => JSON.stringify(acl('filtered', text)) === JSON.stringify(each)),
      )
  expect(found({ resourceType: 2, resourceName: 'f.x', patternType: patternTypes.MATCH })).toEqual([
    0, 1, 2,
  ])
  expect(found({ resourceName: 'f.x' })).toEqual([0, 4])
  expect(found({ patternType: patternTypes.PREFIXED })).toEqual([1])
  expect(found({ resourceName: '*', patternType: patternTypes.LITERAL })).toEqual([2])
  expect(found({ operation: 3 })).toEqual([0, 2, 3])
  expect([found({ permissionType: 2 }), found({ host: '10.0.0.1' })]).toEqual([[], []])
  expect(
    errorIn(admin.request('DeleteAcls', { filters: [anyAcl, { ...anyAcl, operation: 0 }] })),
  ).toBe('INVALID_REQUEST')
  expect(found({})).toHaveLength(5)
})

test('the rights from ACLs are described, explained and revoked like other grants', () => {
  allow('early', 'WRITE topic orders', 'ALL group billing')
  const grants = [
    { right: 'produce', on: 'orders' },
    { right: 'acl', on: 'ALL group billing' },
  ]
  expect(describeUser('early')).toEqual({ name: 'early', grants, credentials: [] })
  const explain = (right: string, on: string) =>
    rig.owner.call('explain', { user: 'early', right, on })
  expect(explain('group', 'billing')).toMatchObject({ allowed: true, grants: [grants[1]] })
  expect(explain('acl', 'DESCRIBE topic orders')).toMatchObject({
    allowed: true,
    grants: [grants[0]],
  })
  expect(explain('acl', 'DELETE topic orders')).toMatchObject({
    allowed: false,
    grants: [{ right: 'acl' }],
  })

  const credential = tokenVerifier('early')
  expect(rig.owner.ask('user-set', { name: 'early', create: true, credential }).text).toContain(
    'user rotate early',
  )
  rig.owner.call('user-set', { name: 'early', credential })
  const connected = AccessClient.as(rig, 'early')
  rig.owner.call('user-set', { name: 'early', revoke: [grants[1]] })
  rig.cluster.until('the connection is closed', () => connected.closed)
  expect(aclsFor('early')).toEqual([acl('early', 'WRITE topic orders')])
  for (const on of ['WRITE topic orders', 'FLY topic orders', 'DESCRIBE topic $kafka', 'orders'])
    expect(rig.owner.code('user-set', { name: 'early', grant: [{ right: 'acl', on }] })).toBe(
      'QUORATE_INVALID_ARGUMENT',
    )
})

test('a subject stands for the user with that certificate, who is created if there is none', () => {
  allow('CN=Till 1,O=Acme', 'READ topic orders')
  const created = userNames().find((name) => /^Till-1-[0-9a-f]{8}$/.test(name))!
  expect(describeUser(created)).toMatchObject({
    certificates: ['CN=Till 1,O=Acme'],
    grants: [{ right: 'consume', on: 'orders' }],
  })

  const [name, id] = ['web', 'CN=web,O=Acme']
  rig.owner.call('user-set', { name, create: true, credential: { kind: 'certificate', id } })
  for (const each of [id, name]) allow(each, 'READ topic orders')
  for (const each of [id, name]) expect(aclsFor(each)).toEqual([acl(each, 'READ topic orders')])
  expect(describeUser(name).grants).toEqual([{ right: 'consume', on: 'orders' }])
  rig.owner.call('user-set', { name, revoke: describeUser(name).grants })
  expect([...aclsFor(id), ...aclsFor(name)]).toEqual([])

  allow(id, 'WRITE topic orders')
  rig.owner.call('user-set', {
    name,
    credential: { kind: 'certificate', id: 'CN=new' },
    finishRotation: true,
  })
  expect([aclsFor(id), aclsFor(name)]).toEqual([[], [acl(name, 'WRITE topic orders')]])
  admin.deleteAcls({ principal: 'User:web' })
  expect(userNames()).toContain(name)
})

test('every spelling of a subject stands for one user, and an ACL reads back with its own', () => {
  const name = 'webshop'
  const credential = { kind: 'certificate', id: 'EMAILADDRESS=m@a.io, cn=web' }
  rig.owner.call('user-set', { name, create: true, credential })
  expect(describeUser(name).certificates).toEqual(['emailAddress=m@a.io,CN=web'])
  const before = userNames()
  const inKafka = '1.2.840.113549.1.9.1=#16066d40612e696f,CN=web'
  allow(inKafka, 'READ topic orders')
  admin.setQuotas(inKafka, { producer_byte_rate: 2048 })
  expect(userNames()).toEqual(before)
  expect(describeUser(name)).toMatchObject({ grants: [{ right: 'consume', on: 'orders' }] })
  expect(aclsFor(inKafka)).toEqual([acl(inKafka, 'READ topic orders')])
  const components = [{ entityType: 'user', matchType: 0, match: inKafka }]
  expect(admin.request('DescribeClientQuotas', { components, strict: true }).entries).toMatchObject(
    [{ entity: [{ entityName: inKafka }], values: [{ value: 2048 }] }],
  )
  expect(admin.deleteAcls({ principal: `User:${inKafka}` })).toHaveLength(1)

  const unmatchable = { kind: 'certificate', id: 'shop service' }
  expect(rig.owner.ask('user-set', { name, credential: unmatchable }).text).toContain('not a name')
})

test('a cluster without users takes no ACLs, so that MirrorMaker leaves it open', () => {
  const openRig = new RightsRig(1, { kafka: true })
  const mirror = new AccessClient(openRig.cluster)
  expect(mirror.createAcls(read)).toEqual([
    { errorCode: 54, errorMessage: expect.stringContaining('quorate user add') },
  ])
  expect([mirror.acls(), openRig.owner.call('user-list').users]).toEqual([[], []])
  openRig.addUser(['admin'])
  expect(errorIn(mirror.createAcls(read))).toBe('NONE')
})

test('below feature level 8, every change is refused by name, and queries work', () => {
  const oldRig = new RightsRig(1, { kafka: true, level: 7, levelMax: 7 })
  const old = new AccessClient(oldRig.cluster)
  const name = oldRig.addUser([])
  const refusal = [{ errorCode: 35, errorMessage: expect.stringContaining('level 8') }]
  expect(old.createAcls(read)).toMatchObject(refusal)
  expect(old.setPasswords(upsertion('eve', 256, 'secret'))).toMatchObject(refusal)
  expect(old.setQuotas(null, { producer_byte_rate: 2048 })).toMatchObject(refusal)
  expect(old.acls()).toEqual([])
  for (const change of [
    { grant: [{ right: 'acl', on: 'DESCRIBE topic orders' }] },
    { quota: { produceRate: 2048 } },
    { credential: { kind: 'certificate', id: 'CN=shop' } },
  ])
    expect(oldRig.owner.ask('user-set', { name, ...change }).text).toContain('level 8')
})
