// Tests that a node says so when it lacks the flags for the logins of some users.
import { expect, test } from 'vitest'
import { loginProblems } from '../../src/access/login-problems.ts'
import { openTable } from '../../src/access/table.ts'
import { RightsRig } from './rights-rig.ts'

test('the status and the audit log name the flag that a node lacks, once a user needs it', () => {
  const rig = new RightsRig(1).lock()
  const problems = () => rig.owner.call('status').nodes[0].loginProblems
  const add = (name: string, credential: object) =>
    rig.owner.call('user-set', { name, create: true, credential })
  expect(problems()).toBeUndefined()
  add('shop', { kind: 'certificate', id: 'shop.example.com' })
  expect(problems()).toEqual([expect.stringContaining('--client-ca')])
  add('till', { kind: 'oidc', claim: 'sub', value: 'till' })
  expect(problems()).toEqual([
    expect.stringContaining('--client-ca'),
    expect.stringContaining('--oidc-issuer'),
  ])

  rig.cluster.client('n1', () => ({}))
  rig.cluster.pass(100)
  const failed = rig.cluster
    .node('n1')
    .records.findLast(({ event }) => event === 'audit.login-failed')
  expect(failed?.fields['reason']).toContain('no --client-ca')
})

test('an issuer that cannot be reached is a problem', () => {
  const node = { verifiesCertificates: false, verifiesTokens: true, isIssuerFailing: true }
  expect(loginProblems(openTable, node)).toEqual([expect.stringContaining('oidc.fetch-failed')])
})
