// Tests that nobody is taken for somebody else, at the login or in the audit log, and that a refusal reveals no user.

import { createHash } from 'node:crypto'
import { Simulation } from '@quorate/actors/testing'
import { describe, expect, test } from 'vitest'
import { Audit } from '../../src/access/audit.ts'
import { credentialKey, loginByToken } from '../../src/access/external-identity.ts'
import { scramVerifier } from '../../src/access/verifiers.ts'
import { ConnectedCaller } from '../../src/api/caller.ts'
import { onBehalfHeader, onBehalfOf } from '../../src/doors/nats/on-behalf.ts'
import type { WireRequest } from '../../src/doors/nats/wire.ts'
import { recordingLog } from '../../src/observe/log.ts'
import { GuardedDoor, hashMs, job, outcomeOf } from '../doors/guarded-door.ts'

test('a number that JSON has rounded matches no user', () => {
  const key = credentialKey({ kind: 'oidc', claim: 'account', value: '9007199254740992' })!
  const claims = JSON.parse('{"account":9007199254740993}')
  const index = new Map([[key, { user: 'other', credential: 1 }]])
  expect(loginByToken(index, { subject: 'ada', expiresMs: 0, claims })).toBeUndefined()
})

describe('a password that looks like a token of the issuer', () => {
  const likeToken = 'eyJolly.good.show'
  const attempt = (door: GuardedDoor, user: string, pass: string) => {
    const link = door.connect({ user, pass })
    door.memory.pass(hashMs + door.issuer.delayMsMax)
    return outcomeOf(link)
  }

  test.each([true, false])('logs in a user that also has a claim (issuer: %s)', (hasIssuer) => {
    const door = new GuardedDoor({ hasIssuer })
    // This door hashes a password that it does not know with plain SHA-256.
    const salted = createHash('sha256').update(likeToken).digest()
    const verifier = scramVerifier({ hash: 'sha256', salt: '00', iterations: 4096 }, salted)
    door.change([{ ...job, credentials: [{ id: 9, verifier }, ...job.credentials] }])
    expect(attempt(door, 'job', likeToken)).toBe('admitted')
  })

  test.each([
    ['short', likeToken, 1],
    ['long', likeToken.padEnd(200, 'x'), 0],
  ])('costs the same for every name if it is wrong and %s', (_length, pass, hashes) => {
    const costs = ['job', 'ada', 'nobody'].map((user) => {
      const door = new GuardedDoor({ hasIssuer: true })
      return [attempt(door, user, pass), door.issuer.counts.refused, door.hashed.length]
    })
    expect(costs).toEqual(Array(3).fill(['refused', 1, hashes]))
  })
})

describe('the subject in the audit log', () => {
  const loginOf = (subject: string) => ({ user: 'staff', credential: 1, subject })

  test('reaches the leader that audits a change of a schedule', () => {
    const client = { door: 'http', peer: '10.0.0.9:1', login: loginOf('CN=Zoë,O=A&B') } as const
    const request = { caller: { isTrustedPeer: true }, headers: new Map([onBehalfHeader(client)]) }
    expect(onBehalfOf(request as unknown as WireRequest)?.login).toEqual({
      user: 'staff',
      subject: client.login.subject,
    })
  })

  test('is the new one after a connection has logged in again', () => {
    const log = recordingLog()
    const audit = new Audit(log, new Simulation('audit').host('n1'))
    const caller = new ConnectedCaller('kafka', 1, '10.0.0.9:1')
    for (const subject of ['ada', 'grace']) {
      caller.login = loginOf(subject)
      audit.continuedChange(caller, 'backup-read', 'backup', 'done')
      audit.frequentChange(caller, 'reset', 'group g', [{ name: 'p', from: '0', to: '1' }], 'done')
    }
    audit.flush()
    const subjects = log.records.map(({ fields }) => fields?.['subject'])
    expect(subjects).toEqual(['ada', 'ada', 'grace', 'grace'])
  })
})
