// Tests that a user's id matches a certificate in every usual spelling, and that no name can pose as another.
import { X509Certificate } from 'node:crypto'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { namesInCertificate, normalizeCertificateId } from '@quorate/node/text/certificate-names'
import { normalSpelling } from '@quorate/node/text/distinguished-name'
import fc from 'fast-check'
import { afterAll, expect, test } from 'vitest'
import {
  type CertificateRequest,
  ClientCertificates,
} from '../../src/process/client-certificates.ts'

const folder = mkdtempSync(join(tmpdir(), 'quorate-names-'))
const authority = await ClientCertificates.create(folder)
afterAll(() => rmSync(folder, { recursive: true }))

async function namesOf(request: CertificateRequest) {
  return namesInCertificate(new X509Certificate((await authority.issue(request)).cert).raw)
}

test('a subject matches as Kafka, keytool and openssl print it', async () => {
  const { subjects } = await namesOf({
    subject: [{ O: ['Acme, Inc.'] }, { CN: ['Müller'] }, { E: ['m@a.io'] }],
  })
  const kafka = '1.2.840.113549.1.9.1=#16066d40612e696f,CN=Müller,O=Acme\\, Inc.'
  const normal = 'emailAddress=m@a.io,CN=Müller,O=Acme\\, Inc.'
  expect(subjects).toEqual([kafka, normal])
  for (const pasted of [
    kafka,
    normal,
    `User:${kafka}`,
    'EMAILADDRESS=m@a.io, CN=Müller, O="Acme, Inc."',
    'subject=O = "Acme, Inc.", CN = M\\C3\\BCller, emailAddress = m@a.io\n',
    '  Subject: O = "Acme, Inc.", CN = M\\C3\\BCller, emailAddress = m@a.io',
    'subject=O=Acme\\, Inc., CN=Müller, emailAddress=m@a.io',
    'subject=emailAddress=m@a.io,CN=M\\C3\\BCller,O=Acme\\, Inc.',
    '/O=Acme, Inc./CN=M\\xC3\\xBCller/emailAddress=m@a.io',
  ])
    expect(normalizeCertificateId(pasted), pasted).toBe(normal)
})

test('the order and the case of a subject count, and a DNS name has no case', () => {
  const given = ['CN=a,O=b', 'O=b,CN=a', 'CN=A,O=b', 'spiffe://acme/Shop?a=b', 'urn:acme:shop']
  expect(given.map(normalizeCertificateId)).toEqual(given)
  expect(['DNS:Shop.Acme.test.', 'URI:urn:a', 'o=b+cn=a'].map(normalizeCertificateId)).toEqual([
    'shop.acme.test',
    'urn:a',
    'CN=a+O=b',
  ])
})

test('a name with separators, or with the form of another kind, poses as no other name', async () => {
  const names = await namesOf({
    subject: [{ CN: ['admin,O=Acme\nOU=x'] }],
    uris: ['CN=admin', 'admin.acme.test', 'spiffe://acme/a,URI:spiffe://acme/admin'],
    dnsNames: ['CN=admin', 'spiffe://acme/admin', 'a.test, DNS:admin.test', 'admin.test\0.a.test'],
  })
  expect(names).toEqual({
    uris: ['spiffe://acme/a,URI:spiffe://acme/admin'],
    dnsNames: [],
    subjects: ['CN=admin\\,O\\=Acme\\0aOU\\=x'],
  })
})

test('an empty subject is no name', async () => {
  expect((await namesOf({ subject: [], uris: ['urn:a'] })).subjects).toEqual([])
})

test('every subject is read back from its spelling unchanged', () => {
  const unit = fc.constantFrom(...' ,+="\\#/;a0üC\n\0\u00a0\ufeff😀', 'CN=', ' = ')
  const type = fc.constantFrom('2.5.4.3', '2.5.4.5', '1.2.3')
  const part = fc.array(fc.record({ type, text: fc.string({ unit, maxLength: 4 }) }), {
    minLength: 1,
    maxLength: 2,
  })
  fc.assert(
    fc.property(fc.array(part, { minLength: 1, maxLength: 3 }), (name) => {
      expect(normalizeCertificateId(normalSpelling(name))).toBe(normalSpelling(name))
    }),
    { numRuns: 300 },
  )
})

test.for([
  ['', 'is not a name'],
  ['shop service', 'is not a name'],
  ['shop@acme.test', 'is not a name'],
  ['10.0.0.1', 'cannot match the address 10.0.0.1'],
  ['certs/shop.pem', 'not a certificate or its file'],
  ['-----BEGIN CERTIFICATE-----\nMIIB==', 'not a certificate or its file'],
  ['CN=shop,O=Acme, Inc.', '"Inc." is not NAME=VALUE'],
  ['NAME=shop', 'NAME is not a known attribute'],
  ['CN=\\ff', 'are not UTF-8'],
] as const)('the id %j is refused', ([given, why]) => {
  expect(() => normalizeCertificateId(given)).toThrow(why)
})

test('an id of more than 512 characters is refused', () => {
  expect(() => normalizeCertificateId(`CN=${'x'.repeat(510)}`)).toThrow('longer than 512')
})
