// A backup has the whole access table, and a restored cluster starts with it.

import { scramVerifier } from '@quorate/node/access/verifiers'
import { sizeLevel } from '@quorate/node/limits/level'
import { expect, test } from 'vitest'
import { MetadataBuilder, restored } from '../../node/test/metadata/metadata-builder.ts'
import { restoredMetadata } from '../src/restore/restored-metadata.ts'

test('a restore keeps quotas, ACLs and every kind of credential', () => {
  const old = new MetadataBuilder().raiseTo(sizeLevel)
  const head = () => ({ requestId: old.requestId(), seenIndex: 0 })
  const scram = scramVerifier({ hash: 'sha512', salt: 'ab', iterations: 4096 }, new Uint8Array(64))
  const grant = { right: 'acl', on: 'DESCRIBE topic orders', principal: 'CN=shop' } as const
  old.request({
    kind: 'alter-users',
    ...head(),
    users: [
      { name: 'shop', certificate: 'CN=shop', grant: [grant] },
      { name: 'till', setScram: [scram] },
      { name: 'waiting', quota: { produceRate: 2048, maxDiskBytes: 1e9 } },
    ],
    defaultQuota: { maxConnections: 7 },
  })
  const credential = { kind: 'oidc', claim: 'sub', value: 'ada' } as const
  const unchanged = { grant: [], revoke: [], finishRotation: false }
  old.request({ kind: 'set-user', ...head(), name: 'ada', create: true, credential, ...unchanged })
  const table = old.machine.state.access.table()
  expect([table.users.size, table.defaultQuota]).toEqual([4, { maxConnections: 7 }])

  const plan = { ...old.plan, formatVersion: sizeLevel }
  const machine = restoredMetadata(restored(old.machine), plan, {
    cutTimeMs: 1e12,
    restoreTimeMs: 1e12,
  })
  expect(machine.state.access.table()).toEqual(table)
})
