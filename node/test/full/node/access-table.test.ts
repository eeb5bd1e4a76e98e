// How nodes confirm, store and pass on the users and the lock. Random fault plans add crashes to this.
// Guarantee 63.

import { tryToken } from '@quorate/laboratory/self-test/clients/token-login'
import { afterEach, describe, expect, test } from 'vitest'
import { tokenVerifier } from '../../../src/access/verifiers.ts'
import { backlogLevel } from '../../../src/limits/level.ts'
import { limits } from '../../../src/limits/limits.ts'
import { readAccessSync } from '../../../src/storage/folder/access-file.ts'
import { readIdentitySync } from '../../../src/storage/folder/identity.ts'
import { readMembersSync } from '../../../src/storage/folder/members-file.ts'
import { verifyStorage } from '../../../src/storage/offline/verify.ts'
import type { TestClient } from '../../node/client.ts'
import { TestCluster } from '../../node/cluster.ts'

let cluster: TestCluster
let logins = 0
const path = '/data/access'
const tokenOf = (name: string) => `token-of-${name}`
const asAda = () => ({ auth_token: tokenOf('ada') })

afterEach(() => {
  expect(cluster.defects).toEqual([])
  const logged = JSON.stringify([...cluster.nodes.values()].map(({ records }) => records))
  expect(logged).not.toContain(tokenVerifier(tokenOf('ada')).sha256)
})

function addUser(by: TestClient, name: string, more: object = {}) {
  const credential = tokenVerifier(tokenOf(name))
  return by.call('user-set', undefined, { name, create: true, credential, ...more })
}

/** Adds the administrator ada through an anonymous connection, and returns a connection of hers. */
function administrator(node = 'n1'): TestClient {
  const first = cluster.client(node)
  expect(addUser(first, 'ada', { role: 'admin' })).not.toHaveProperty('error')
  first.hangUp()
  return cluster.client(node, asAda)
}

/** Also adds the user bob, and locks the cluster. */
function lockedBy(node = 'n1'): TestClient {
  const ada = administrator(node)
  addUser(ada, 'bob')
  expect(ada.call('lock', undefined, { locked: true, force: true })).not.toHaveProperty('error')
  return ada
}

/** Returns whom the node takes the client with this user's token for. See `tryToken`. */
function login(node: string, name: string): string | undefined {
  logins += 1
  const id = `login${logins}`
  const results: (string | undefined)[] = []
  const network = cluster.network.host(id, cluster.simulation.host(id))
  tryToken(network, cluster.node(node).address, tokenOf(name), `_INBOX.${node}.${name}`, (user) =>
    results.push(user),
  )
  cluster.until('the login is checked', () => results.length > 0)
  return results[0]
}

const fileOf = (node: string) =>
  readAccessSync(cluster.node(node).disk.syncedView(), '/data', cluster.plan.clusterId)
const levelOf = (node: string) =>
  readIdentitySync(cluster.node(node).disk.syncedView(), '/data').formatVersion
const hasTable = (node: string) =>
  cluster
    .node(node)
    .broker?.ready()
    .some(({ name, ok }) => name === 'access-table-known' && ok)

function startAlone(node: string): void {
  for (const name of cluster.names) cluster.crash(name, 'power')
  cluster.start(node)
  cluster.pass(10)
}

describe('a change of users', () => {
  test('is on every disk when it is answered, and holds after a restart without a quorum', () => {
    cluster = TestCluster.ready('confirmed', 3)
    const ada = lockedBy('n2')
    expect(ada.call('user-remove', undefined, { name: 'bob' })).toEqual({ unconfirmed: [] })
    for (const node of cluster.names) {
      startAlone(node)
      expect([login(node, 'ada'), login(node, 'bob')]).toEqual(['ada', undefined])
    }
    const alone = cluster.client('n3', asAda)
    expect(alone.call('user-list', undefined)).toEqual({
      locked: true,
      users: [{ name: 'ada', role: 'admin', grants: [], credentials: ['token'] }],
    })
  })

  test('names a node that is down after 5 s, which later gets a large table from a peer without a quorum', () => {
    cluster = TestCluster.ready('spread', 5)
    const ada = lockedBy()
    const on = (at: number) => `${'s'.repeat(250)}.${at}`
    const grant = Array.from({ length: 100 }, (_, at) => ({ right: 'publish', on: on(at) }))
    cluster.crash('n5')
    const credential = (name: string) => tokenVerifier(tokenOf(name))
    const names = Array.from({ length: 40 }, (_, at) => `user-${at + 10}`)
    for (const name of names) {
      ada.askJson('user-set', undefined, {
        name,
        create: true,
        credential: credential(name),
        grant,
      })
    }
    const beganMs = cluster.simulation.nowMs
    expect(ada.call('user-remove', undefined, { name: 'bob' })).toEqual({ unconfirmed: ['n5'] })
    expect(cluster.simulation.nowMs - beganMs).toBeGreaterThanOrEqual(limits.accessConfirmMs)

    const listed: string[][] = []
    for (let after: string | undefined = ''; after !== undefined;) {
      const page = ada.call('user-list', undefined, { after })
      listed.push(page.users.map(({ name }: { name: string }) => name))
      after = page.next
    }
    expect(listed.length).toBeGreaterThan(1)
    expect(listed.flat()).toEqual(['ada', ...names])

    startAlone('n5')
    expect(login('n5', 'bob')).toBe('bob')
    cluster.start('n1')
    cluster.pass(1500)
    expect([login('n5', 'bob'), login('n5', 'user-49')]).toEqual([undefined, 'user-49'])
    expect(fileOf('n5')).toEqual(fileOf('n1'))
  })

  test('takes effect at a node that cannot write it, which confirms it only once it can', () => {
    cluster = TestCluster.ready('full', 3)
    const ada = lockedBy()
    const { disk } = cluster.node('n3')
    disk.fail({ operation: 'write', path: /access/, code: 'ENOSPC', times: 1000 })
    expect(ada.call('user-remove', undefined, { name: 'bob' })).toEqual({ unconfirmed: ['n3'] })
    expect(login('n3', 'bob')).toBeUndefined()
    expect(cluster.events('n3', 'access.save-failed')).toHaveLength(1)
    disk.clearFaults()
    cluster.pass(600)
    expect(fileOf('n3')).toEqual(fileOf('n1'))
  })

  test.each(['a removed admin', 'a client without a login'])(
    'is refused if %s asks a node that has missed the latest change',
    (who) => {
      cluster = TestCluster.ready('stale', 3)
      const ada = administrator()
      addUser(ada, 'eve', { role: 'admin' })
      const isEve = who === 'a removed admin'
      if (isEve) ada.call('lock', undefined, { locked: true, force: true })
      const eve = cluster.client('n3', () => (isEve ? { auth_token: tokenOf('eve') } : {}))
      for (const node of ['n1', 'n2']) cluster.network.cut('n3', node)
      cluster.pass(3000)
      if (isEve) ada.call('user-remove', undefined, { name: 'eve' })
      else ada.call('lock', undefined, { locked: true, force: true })
      const credential = tokenVerifier(tokenOf('spare'))
      eve.askJson('user-set', undefined, { name: 'spare', create: true, role: 'admin', credential })
      eve.askJson('lock', undefined, { locked: false })
      cluster.pass(10)
      cluster.network.healAll()
      cluster.pass(limits.adminTimeoutMs)
      expect(eve.closed).toBe(true)
      expect([login('n1', 'spare'), login('n3', 'spare')]).toEqual([undefined, undefined])
    },
  )

  test('stops a removed admin from deleting a topic through a node that has missed it', () => {
    cluster = TestCluster.ready('stale-delete', 3)
    const ada = administrator()
    addUser(ada, 'eve', { role: 'admin' })
    ada.create('orders')
    ada.call('lock', undefined, { locked: true, force: true })
    const eve = cluster.client('n3', () => ({ auth_token: tokenOf('eve') }))
    for (const node of ['n1', 'n2']) cluster.network.cut('n3', node)
    cluster.pass(3000)
    ada.call('user-remove', undefined, { name: 'eve' })
    eve.askJson('delete', 'orders', {})
    cluster.pass(10)
    cluster.network.healAll()
    cluster.pass(limits.adminTimeoutMs)
    expect(ada.call('describe', 'orders', {}).error).toBeUndefined()
  })

  test('is refused with the reason if a grant or an NKey is not valid', () => {
    cluster = TestCluster.ready('invalid', 1)
    const client = cluster.client('n1')
    const refusal = (more: object) => addUser(client, 'bob', more).error.message
    expect(refusal({ grant: [{ right: 'publish', on: '$Q.>' }] })).toMatch('is not a core subject')
    const credential = { kind: 'nkey', publicKey: `U${'A'.repeat(55)}` }
    expect(refusal({ credential })).toMatch('wrong checksum')
    expect(refusal({ revoke: Array(101).fill({ right: 'produce', on: 'a' }) })).toMatch(
      '101 grants',
    )
    expect(client.call('user-list', undefined, { name: 'bob' }).error.code).toBe(
      'QUORATE_UNKNOWN_USER',
    )
  })
})

test('locking needs force while a node has an anonymous client, has audited a refusal, or is down', () => {
  cluster = TestCluster.ready('obstacles', 3)
  const ada = administrator()
  const lock = () => ada.call('lock', undefined, { locked: true })
  const anonymous = cluster.client('n2')
  login('n2', 'nobody')
  cluster.crash('n3')
  expect(lock().error.message).toMatch(
    /n2 has 1 client without a login, n2 audited .* 0 seconds ago, n3 did not answer; use --force/,
  )
  anonymous.hangUp()
  cluster.start('n3')
  cluster.pass(limits.lockQuietMs - 5000)
  expect(lock().error.message).toMatch(/out: n2 audited [^,]*$/)
  cluster.pass(5000)
  expect(lock()).toEqual({ unconfirmed: [] })
  expect(login('n2', 'nobody')).toBeUndefined()
  // Repeating the request succeeds, although there is a new refusal.
  expect(lock()).toEqual({ unconfirmed: [] })
})

describe('a node whose file is damaged or missing', () => {
  test('does not take the older table of a peer, and admits nobody until there is a quorum', () => {
    cluster = TestCluster.ready('damaged', 5)
    const ada = lockedBy()
    cluster.crash('n5')
    ada.call('user-remove', undefined, { name: 'bob' })
    cluster.crash('n1')
    cluster.node('n1').disk.damage.apply({ kind: 'flip', path })
    startAlone('n1')
    cluster.start('n5')
    cluster.pass(8000)
    expect(cluster.events('n1', 'access.table-lost')).toHaveLength(1)
    expect([hasTable('n1'), login('n1', 'ada'), login('n1', 'bob')]).toEqual([
      false,
      undefined,
      undefined,
    ])
    cluster.start('n2')
    cluster.until('n1 is ready', () => cluster.isReady('n1'))
    expect([login('n1', 'ada'), login('n1', 'bob')]).toEqual(['ada', undefined])
  })

  test.each([
    [1, 'delete', 'missing'],
    [3, 'flip', 'damaged'],
  ] as const)(
    'restores it from the metadata if all %i nodes have lost it',
    (count, kind, state) => {
      cluster = TestCluster.ready('all-damaged', count)
      lockedBy()
      const before = fileOf('n1')
      const verified = () =>
        verifyStorage(cluster.node('n1').disk.process(), '/data').ranges.find(
          ({ file }) => file === path,
        )?.state
      for (const node of cluster.names) cluster.crash(node)
      expect(verified()).toBe('good')
      for (const node of cluster.names) cluster.node(node).disk.damage.apply({ kind, path })
      expect(verified()).toBe(state)
      for (const node of cluster.names) cluster.start(node)
      expect(login('n1', 'nobody')).toBeUndefined()
      cluster.untilReady()
      cluster.pass(100)
      for (const node of cluster.names) expect(fileOf(node)).toEqual(before)
    },
  )
})

describe('no node is open in a locked cluster', () => {
  test('if the cluster plan is locked', () => {
    cluster = new TestCluster('planned', 3)
    cluster.plan = { ...cluster.plan, locked: true }
    cluster.form('n1')
    cluster.pass(10)
    expect([hasTable('n1'), login('n1', 'nobody')]).toEqual([true, undefined])
  })

  test('if it is added from a cluster plan of an older feature level', () => {
    cluster = TestCluster.ready('added', 3, { level: backlogLevel })
    cluster.pass(1000)
    cluster.agree('node-add', 'n4', lockedBy())
    cluster.network.cut('n4', 'n1')
    cluster.network.cut('n4', 'n2')
    cluster.network.cut('n4', 'n3')
    cluster.form('n4')
    cluster.pass(3000)
    expect([levelOf('n4'), login('n4', 'nobody')]).toEqual([backlogLevel, undefined])
    cluster.network.healAll()
    while (!cluster.isReady('n4')) expect(login('n4', 'nobody')).toBeUndefined()
    expect(login('n4', 'bob')).toBe('bob')
  })

  test('once it reaches a peer, if it was being removed and missed the upgrade', () => {
    cluster = TestCluster.ready('missed', 5, { level: backlogLevel, levelMax: backlogLevel })
    const first = cluster.client('n1')
    // A replica that cannot move keeps the node in the cluster.
    for (const at of [1, 2, 3, 4, 5]) first.create(`single-${at}`, { replicas: 1 })
    cluster.crash('n5')
    first.call('node-remove', undefined, { node: 'n5' })
    for (const node of cluster.names.slice(0, 4)) {
      cluster.stop(node)
      cluster.start(node, { levelMax: 6 })
      cluster.until('it is ready', () => cluster.isReady(node))
    }
    cluster.pass(1000)
    lockedBy()
    cluster.start('n5', { levelMax: 6 })
    cluster.until('its level is raised', () => levelOf('n5') > backlogLevel)
    cluster.until('it has the table', () => login('n5', 'nobody') === undefined, 2000)
    expect([login('n5', 'nobody'), login('n5', 'bob')]).toEqual([undefined, 'bob'])
  })
})

test('an open cluster with an added node stays open during its upgrade, and writes the file before the level', () => {
  cluster = TestCluster.ready('upgraded', 3, { level: backlogLevel, levelMax: backlogLevel })
  cluster.join('node-add', 'n4', cluster.client('n1'))
  cluster.untilReady()
  cluster.pass(100)
  expect(fileOf('n4')).toBe('missing')
  for (const node of cluster.names) cluster.crash(node)
  cluster.start('n4', { levelMax: 6 })
  cluster.pass(10)
  const client = cluster.client('n4')
  cluster.node('n4').disk.fail({ operation: 'write', path: /access/, code: 'ENOSPC', times: 3 })
  for (const node of ['n1', 'n2', 'n3']) cluster.start(node, { levelMax: 6 })
  cluster.until('the level is raised', () => levelOf('n4') > backlogLevel)
  expect(fileOf('n4')).toMatchObject({ index: 0, locked: false })
  client.create('orders')
  expect(client.produce('orders', 'a')).toMatchObject({ offset: 0 })
})

test('an open cluster keeps its clients if the raise to the new level is interrupted and there is no metadata leader', () => {
  cluster = TestCluster.ready('interrupted', 5, { level: backlogLevel, levelMax: backlogLevel })
  for (const node of cluster.names) cluster.crash(node)
  for (const node of cluster.names) cluster.start(node, { levelMax: 6 })
  const { disk } = cluster.node('n5')
  disk.fail({ operation: 'write', path: /access/, code: 'ENOSPC', times: 1000 })
  cluster.until('the level of n1 is raised', () => levelOf('n1') > backlogLevel)
  for (const node of cluster.names) cluster.crash(node)
  disk.clearFaults()
  cluster.start('n5', { levelMax: 6 })
  cluster.pass(10)
  const client = cluster.client('n5')
  cluster.start('n1', { levelMax: 6 })
  cluster.until('the level of n5 is raised', () => levelOf('n5') > backlogLevel)
  cluster.pass(1000)
  expect([client.closed, login('n5', 'nobody')]).toEqual([false, ''])
})

test('a single node that cannot write the file stays open at its level, and accepts sends', () => {
  cluster = TestCluster.ready('single', 1, { level: backlogLevel, levelMax: backlogLevel })
  cluster.client('n1').create('orders')
  cluster.stop('n1')
  cluster.start('n1', { levelMax: 6 })
  cluster.node('n1').disk.fail({ operation: 'write', path: /access/, code: 'ENOSPC', times: 1000 })
  cluster.untilReady()
  cluster.pass(2000)
  expect(cluster.client('n1').produce('orders', 'a')).toMatchObject({ offset: 0 })
  expect([levelOf('n1'), cluster.events('n1', 'access.save-failed').length]).toEqual([
    backlogLevel,
    1,
  ])
})

test('a node records a new address in its data directory, where a command with --data finds it', () => {
  cluster = new TestCluster('moved', 1)
  const address = '10.0.0.1:5222'
  cluster.start('n1', { bind: () => ({ listen: address, advertise: address }) })
  cluster.untilReady()
  cluster.pass(100)
  expect(readMembersSync(cluster.node('n1').disk.syncedView(), '/data')?.nodes).toMatchObject([
    { address },
  ])
})
