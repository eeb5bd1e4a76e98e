// A backup has the whole access table, and a restored cluster enforces it.

import { verifyingCertificate } from '@quorate/laboratory/simulator/devices/simulated-tls'
import { expect, test } from 'vitest'
import { oneRecord, RightsRig } from '../../node/test/access/rights-rig.ts'
import { AccessClient, acl, upsertion } from '../../node/test/kafka/access-rig.ts'
import { errorIn } from '../../node/test/kafka/topics-rig.ts'
import { restore } from './restore-rig.ts'
import { takeBackup } from './take-backup.ts'

test('a restored cluster has and enforces the quotas, the ACLs and every kind of credential', () => {
  const rig = new RightsRig(1, { kafka: true, issuer: true }).lock()
  const { cluster } = rig
  rig.create('orders')
  const admin = rig.addUser(['admin'])
  rig.loginKind = 'certificate'
  const shop = rig.addUser([])
  rig.loginKind = 'oidc'
  const job = rig.addUser(['consume orders'])
  const tools = AccessClient.as(rig, admin)
  const acls = [
    acl('till', 'WRITE topic orders'),
    acl(`spiffe://test/${shop}`, 'DESCRIBE topic orders'),
    acl('waiting', 'ALL group billing'),
  ]
  tools.createAcls(...acls)
  tools.setPasswords(upsertion('till', 512, 'secret'))
  tools.setQuotas('till', { producer_byte_rate: 1024 })
  rig.owner.call('default-quota', { quota: { maxConnections: 1 } })
  rig.owner.call('user-set', { name: admin, quota: { maxConnections: 'unlimited' } })
  const users = rig.owner.call('user-list')
  const login = { name: admin, fields: () => ({ auth_token: admin }) }

  restore(cluster, takeBackup(cluster, { security: { tls: false, login } }).backup, 1)

  expect(rig.connect(admin, 'n1').call('user-list')).toEqual(users)
  expect(AccessClient.as(rig, admin).acls()).toEqual(expect.arrayContaining(acls))
  const read = { partition: 0 }
  cluster.certificate = verifyingCertificate
  const byCertificate = rig.connect(shop, 'n1')
  expect(byCertificate.code('describe.orders')).toBe('ok')
  expect(byCertificate.code('read.orders', read)).toBe('QUORATE_PERMISSION')
  expect(rig.connect(job, 'n1').code('read.orders', read)).toBe('ok')
  expect(rig.connect(job, 'n1').client.closed).toBe(true)

  const till = new AccessClient(cluster)
  expect(till.logInWithScram(512, 'till', 'secret')).toBe(true)
  const sent = Array.from({ length: 20 }, () => till.wait(till.askProduce('orders', oneRecord)))
  expect(errorIn(sent)).toBe('NONE')
  expect(sent.at(-1)!.throttleTimeMs).toBeGreaterThan(0)
})
