import { expect, test } from 'vitest'
import { parseServerConfig } from '../../src/config/config.ts'
import { parseFabricUrls } from '../../src/fabric/fabric-urls.ts'

test('URLs get a scheme and a port, and one tls:// requires TLS from all', () => {
  expect(parseFabricUrls(['a.example, nats://[::1]:1/', 'nats://b'])).toEqual({
    urls: ['nats://a.example:4222', 'nats://[::1]:1', 'nats://b:4222'],
    requiresTls: false,
    login: undefined,
  })
  expect(parseFabricUrls(['nats://a,TLS://b:2']).requiresTls).toBe(true)
})

test.each([
  ['nats://ada:p%2Cw:d@a,nats://b', { user: 'ada', pass: 'p,w:d' }],
  ['nats://s3cret@a,nats://s3cret@b', { token: 's3cret' }],
])('the login of %s is taken out of the URLs', (given, login) => {
  expect(parseFabricUrls([given])).toMatchObject({
    urls: ['nats://a:4222', 'nats://b:4222'],
    login,
  })
})

test.each(['http://a', 'ws://a:1', 'nats://', 'nats://a:0', 'a:65536', 'nats://a/b', '::1'])(
  '%s is refused by name',
  (given) => {
    expect(() => parseFabricUrls([`nats://b,${given}`])).toThrow(`${given} is not the URL`)
  },
)

test.each([
  'http://ada:s3cret@a',
  'ada:s3cret@a',
  'nats://ada:s3cret,more@a',
  'nats://ada:s3cret/more@a',
  'nats://ada:s3cret%@a',
  'nats://ada:s3cret@a:port',
  'nats://ada:s3cret@a,nats://ada:other@b',
])('the error for %s does not show the password', (QUORATE_FABRIC) => {
  const parse = () =>
    parseServerConfig({ flags: { data: '/data' }, environment: { QUORATE_FABRIC } })
  expect(parse).toThrow(/^--fabric URL \(QUORATE_FABRIC\): /)
  expect(parse).not.toThrow(/s3cret/)
})
