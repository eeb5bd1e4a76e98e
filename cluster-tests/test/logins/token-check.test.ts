// Tests the verdict on real signed tokens, and the reason that each refusal gives to the audit log.

import { keySetOf } from '@quorate/node/access/issuer/issuer-client.io'
import { TokenChecker } from '@quorate/node/access/issuer/token-check.io'
import { expect, test } from 'vitest'
import { type SignedClaims, SigningKey } from '../../src/process/signing-key.ts'

const iss = 'https://login.example.com'
const nowSeconds = Math.floor(Date.now() / 1000)
const claims = { iss, aud: 'quorate', sub: 'shop', exp: nowSeconds + 3600 }
const [key, second] = [new SigningKey(), new SigningKey()]
const keys = keySetOf([second.jwk(), key.jwk()])
const checker = new TokenChecker(iss, 'quorate')
const check = (changed: SignedClaims, header?: SignedClaims) =>
  checker.check(key.sign({ ...claims, ...changed }, header), keys)

test('a valid token gives its subject, its expiry and all its claims', async () => {
  const more = { aud: ['other', 'quorate'], groups: ['a'] }
  expect(await check(more)).toEqual({
    subject: 'shop',
    expiresMs: claims.exp * 1000,
    claims: { ...claims, ...more },
  })
})

test('a token may lack a key id, end its issuer with a slash, or come from a clock that is a little ahead', async () => {
  const nbf = Math.floor(Date.now() / 1000) + 30
  for (const result of [check({}, { kid: undefined }), check({ iss: `${iss}/` }), check({ nbf })])
    expect(await result).toMatchObject({ subject: 'shop' })
})

test('each kind of bad token is refused with its own reason', async () => {
  const { expired: _, ...bad } = key.badTokens(claims)
  const tokens = {
    ...bad,
    expired: key.sign({ ...claims, exp: nowSeconds - 100 }),
    withoutSubject: key.sign({ ...claims, sub: undefined }),
    emptySubject: key.sign({ ...claims, sub: '' }),
    withoutAudience: key.sign({ ...claims, aud: undefined }),
    longerIssuer: key.sign({ ...claims, iss: `${iss}.evil.test` }),
    ownKey: ((own) => own.sign(claims, { kid: undefined, jwk: own.jwk() }))(new SigningKey()),
    malformed: 'eyJhbGci.e30.AAAA',
  }
  const reasons: Record<string, unknown> = {}
  for (const [name, token] of Object.entries(tokens))
    reasons[name] = Reflect.get(Object(await checker.check(token, keys)), 'refused')
  expect(reasons).toEqual({
    expired: 'the token has expired',
    notYetValid: "the token is not valid yet; check the node's clock",
    withoutExpiry: 'the token has no valid claim exp',
    unsigned: 'the token is not signed with an RSA, ECDSA or Ed25519 key',
    wrongAlgorithm: 'the token is not signed with an RSA, ECDSA or Ed25519 key',
    foreign: `the token is not from the issuer ${iss}`,
    wrongIssuer: `the token is not from the issuer ${iss}`,
    longerIssuer: `the token is not from the issuer ${iss}`,
    forged: "the token's signature is wrong",
    ownKey: "the token's signature is wrong",
    wrongAudience: 'the token is not for the audience quorate',
    withoutAudience: 'the token has no valid claim aud',
    withoutSubject: 'the token has no valid claim sub',
    emptySubject: "the token's claim sub is not 1 to 512 characters",
    malformed: 'the token is malformed',
  })
})

test('a key that is missing, is meant for encryption or has been published whole is unknown', async () => {
  for (const published of [[], [{ ...key.jwk(), use: 'enc' }], [key.jwk('privateKey')]])
    expect(await checker.check(key.sign(claims), keySetOf(published))).toBe('unknown-key')
})

test('the order of the keys does not make two key sets differ', () => {
  expect(keySetOf([key.jwk(), second.jwk()])).toEqual(keys)
})
