// Work with users. The cluster stays open, so that the other pieces of work need no login.
import assert from 'node:assert/strict'
import { createHash } from 'node:crypto'
import { levelOf } from '../releases.ts'
import { call, type ReleaseWork } from './work.ts'

const token = (text: string) =>
  ({ kind: 'token', sha256: createHash('sha256').update(text).digest('hex') }) as const

export const rotatedUser: ReleaseWork<void> = {
  level: levelOf.users,
  async begin({ client: { admin }, topic, group: name }) {
    const grant = [{ right: 'produce', on: topic.name }] as const
    const body = { name, create: true, role: 'monitor', grant, credential: token('old') } as const
    await call(admin, { verb: 'user-set', body })
    await call(admin, { verb: 'user-set', body: { name, credential: token('new') } })
  },
  async finish({ client: { admin }, topic, group: name }) {
    const { user } = await call(admin, { verb: 'user-set', body: { name, finishRotation: true } })
    const grants = [{ right: 'produce', on: topic.name }]
    assert.deepEqual(user, { name, role: 'monitor', grants, credentials: ['token'] })
    const again = call(admin, { verb: 'user-set', body: { name, credential: token('new') } })
    await assert.rejects(again, /already belongs to/)
    await call(admin, { verb: 'user-remove', body: { name } })
  },
}

const quota = { produceRate: 4096, consumeRate: 'unlimited', maxDiskBytes: 1e9 } as const

/** Leaves a default quota, and a user with a quota who is rotating from a certificate to an issuer's tokens. */
export const limitedUser: ReleaseWork<void> = {
  level: levelOf.quotas,
  async begin({ client: { admin }, group: name }) {
    const certificate = { kind: 'certificate', id: `CN=${name}` } as const
    const claim = { kind: 'oidc', claim: 'sub', value: name } as const
    const body = { name, create: true, credential: certificate, quota }
    await call(admin, { verb: 'user-set', body })
    await call(admin, { verb: 'user-set', body: { name, credential: claim } })
    await call(admin, { verb: 'default-quota', body: { quota: { maxConnections: 1000 } } })
  },
  async finish({ client: { admin }, group: name }) {
    const { users, defaultQuota } = await call(admin, { verb: 'user-list', body: { name } })
    const credentials = ['certificate', 'oidc']
    const names = { certificates: [`CN=${name}`], claims: [`sub=${name}`] }
    assert.deepEqual(users, [{ name, grants: [], credentials, ...names, quota }])
    assert.deepEqual(defaultQuota, { maxConnections: 1000 })
    await call(admin, { verb: 'user-remove', body: { name } })
  },
}
