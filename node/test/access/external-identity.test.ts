// Tests which user a verified certificate or token stands for.
import type { Verifier } from '@quorate/protocol/private'
import { expect, test } from 'vitest'
import {
  credentialKey,
  loginByCertificate,
  loginByToken,
} from '../../src/access/external-identity.ts'

function indexOf(users: Record<string, Verifier>) {
  return new Map(
    Object.entries(users).map(([user, verifier]) => [
      credentialKey(verifier)!,
      { user, credential: 1 },
    ]),
  )
}

const claim = (name: string, value: string): Verifier => ({ kind: 'oidc', claim: name, value })
const byClaim = indexOf({
  staff: claim('groups', 'staff'),
  admins: claim('groups', 'admins'),
  zoe: claim('sub', 'zoe'),
  mail: claim('email', 'ada@example.com'),
  pod: claim('kubernetes.io.serviceaccount.name', 'shop'),
  realm: claim('realm_access.roles', 'reader'),
  number: claim('level', '7'),
  split: claim('a', 'b=c'),
})

test.each<[string, Record<string, unknown>, string | undefined]>([
  ['one item of a list', { groups: ['other', 'staff'] }, 'staff'],
  ['the first name among several users', { groups: ['staff', 'admins'] }, 'admins'],
  ['the same, whatever the order in the token', { groups: ['admins', 'staff'] }, 'admins'],
  ['the subject before all other claims', { sub: 'zoe', groups: ['admins'] }, 'zoe'],
  ['a nested claim', { 'kubernetes.io': { serviceaccount: { name: 'shop' } } }, 'pod'],
  ['a nested list', { realm_access: { roles: ['reader'] } }, 'realm'],
  ['a number', { level: 7 }, 'number'],
  ['an address', { email: 'ada@example.com' }, 'mail'],
  ['no unverified address', { email: 'ada@example.com', email_verified: false }, undefined],
  ['no part of a value', { groups: 'admins staff' }, undefined],
  ['no other case', { groups: ['Admins'] }, undefined],
  ['no value under another claim', { name: 'zoe', 'a=b': 'c' }, undefined],
])('a token matches %s', (_title, claims, user) => {
  const token = { subject: String(claims['sub'] ?? 'someone'), expiresMs: 0, claims }
  expect(loginByToken(byClaim, token)?.user).toBe(user)
})

test('a client may choose among the users that its token matches, and no other', () => {
  const token = { subject: 'zoe', expiresMs: 0, claims: { sub: 'zoe', groups: ['staff'] } }
  const chosen = ['staff', 'zoe', 'admins'].map((name) => loginByToken(byClaim, token, name)?.user)
  expect(chosen).toEqual(['staff', 'zoe', undefined])
})

test('a certificate matches by URI, then by DNS name, then by subject', () => {
  const [uris, dnsNames, subjects] = [['spiffe://acme/shop'], ['shop.acme.test'], ['CN=shop']]
  const id = ([first]: string[]): Verifier => ({ kind: 'certificate', id: first! })
  const index = indexOf({ uri: id(uris), dns: id(dnsNames), cn: id(subjects) })
  const users = [
    { uris, dnsNames, subjects },
    { uris: [], dnsNames, subjects },
    { uris: ['spiffe://acme/other'], dnsNames: [], subjects },
    { uris: [], dnsNames: ['*.acme.test'], subjects: ['CN=shop,O=Other'] },
  ].map((certificate) => loginByCertificate(index, certificate)?.user)
  expect(users).toEqual(['uri', 'dns', 'cn', undefined])
})
