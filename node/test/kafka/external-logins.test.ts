// Logs in at the Kafka door with client certificates and with the tokens of an issuer, and lets those tokens expire.
import { expiryOf } from '@quorate/laboratory/simulator/devices/simulated-issuer'
import { chunksOf } from '@quorate/protocol'
import fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import { tokenLengthMax } from '../../src/access/external-identity.ts'
import { kafkaErrors as errors } from '../../src/api/kafka-errors.ts'
import { readResponse } from '../../src/doors/kafka/wire/reader.ts'
import { job, pod, secrets } from '../doors/guarded-door.ts'
import { DoorRig, fetchFrame, framed, frameOf, produceFrame } from './door-rig.ts'
import { bearerMessage } from './support.ts'

const ofPod = { uris: ['spiffe://test/pod'] }
const oauth = { mechanism: 'OAUTHBEARER' }
const accepted = { errorCode: 0, authBytes: expect.objectContaining({ length: 0 }) }

const tokenOf = (rig: DoorRig, lifetimeMs = 60_000, claims = {}) =>
  rig.access.issuer.issue({ sub: 'job', ...claims }, lifetimeMs)

/** Returns a connection of the user `job`, and the time until its token expires. */
function loggedIn(rig: DoorRig, lifetimeMs = 10_000) {
  const link = rig.connect()
  const token = tokenOf(rig, lifetimeMs)
  expect(link.presentToken(token)).toMatchObject(accepted)
  return { link, token, leftMs: () => expiryOf(token) - rig.access.issuer.wallMs }
}

describe('a client certificate', () => {
  test('logs a client in at its first request, even if that is large', () => {
    const rig = new DoorRig('strict')
    const link = rig.connectWith(ofPod)
    expect(link.ask('ApiVersions', 3, {})?.errorCode).toBe(0)
    link.send(produceFrame(0, { bytes: 100_000 }))
    rig.connectWith(ofPod).send(fetchFrame(0))
    expect(rig.servedUsers).toEqual(['pod', 'pod'])
    expect(rig.door.context.strangers.size).toBe(1)
    expect(rig.access.logged('audit.login')).toMatchObject([
      { user: 'pod', subject: 'spiffe://test/pod', door: 'kafka' },
    ])
    rig.access.change([job])
    expect(link.isClosed).toBe(true)
  })

  test.each([
    [{ problem: 'it has expired' }, 'certificate is refused: it has expired'],
    [{ dnsNames: ['a.example'], subjects: ['CN=a'] }, 'no user has a name'],
    [{ dnsNames: ['a.example'], subjects: ['CN=a'] }, 'a.example; CN=a'],
  ])('%j is refused, and the log says: %s', (certificate, text) => {
    const rig = new DoorRig('locked')
    for (const frame of [fetchFrame(0), produceFrame(0), produceFrame(0, { bytes: 100_000 })])
      expect(rig.connectWith(certificate).send(frame).isClosed).toBe(true)
    const closing = { reason: 'login-refused', text: expect.stringContaining(text) }
    expect([rig.started, rig.closings]).toMatchObject([[], [closing, closing, closing]])
  })

  test.each([ofPod, { problem: 'it has expired' }])('%j is ignored after SASL', (certificate) => {
    const rig = new DoorRig('locked')
    const link = rig.connectWith(certificate)
    link.presentToken(tokenOf(rig))
    link.send(produceFrame(0))
    expect([rig.servedUsers, rig.access.logged('audit.login-failed')]).toEqual([['job'], []])
  })

  test('does not replace a SASL login that is malformed, refused or unfinished', () => {
    const rig = new DoorRig('locked')
    const links = ['PLAIN', 'OAUTHBEARER', 'OAUTHBEARER', 'PLAIN'].map((mechanism, index) => {
      const link = rig.connectWith(ofPod)
      link.ask('SaslHandshake', 1, { mechanism })
      if (index < 3) link.authenticate(index < 2 ? 'malformed' : bearerMessage('wrong'))
      return link.send(produceFrame(0))
    })
    expect([rig.started, links.filter(({ isClosed }) => !isClosed)]).toEqual([[], []])
  })
})

describe('OAUTHBEARER', () => {
  test.each([
    'n,,|auth=Bearer TOKEN||',
    'n,,|auth=bearer  TOKEN|logicalCluster=a=b|traceId=1||',
    'n,a=a-team,|host=kafka|port=9092|auth=Bearer TOKEN||',
    'n,a=CN=3Dme=2CO=3Dus,|auth=Bearer TOKEN||',
    'n,"a=a-team,|auth=Bearer TOKEN||',
  ])('accepts the message %s', (form) => {
    const rig = new DoorRig('locked')
    const link = rig.connect()
    const token = tokenOf(rig, 60_000, { sub: 'CN=me,O=us', groups: ['team'] })
    link.ask('SaslHandshake', 1, oauth)
    const message = form.replaceAll('|', '\x01').replace('TOKEN', token)
    expect(link.authenticate(message)).toMatchObject(accepted)
    expect(rig.access.logged('audit.login')).toMatchObject([
      { user: 'a-team', subject: 'CN=me,O=us' },
    ])
  })

  test.each([
    'n,a=ada,|auth=Bearer TOKEN||',
    'p=tls-exporter,,|auth=Bearer TOKEN||',
    'n,,|auth=Basic TOKEN||',
    'n,,|auth=Bearer TOKEN|auth=Bearer TOKEN||',
    'n,,|auth=Bearer TOKEN|',
    'TOKEN',
  ])('refuses the message %s, and logs no token', (form) => {
    const rig = new DoorRig('locked')
    const link = rig.connect()
    link.ask('SaslHandshake', 1, oauth)
    const response = link.authenticate(
      form.replaceAll('|', '\x01').replaceAll('TOKEN', tokenOf(rig)),
    )
    expect([response?.errorCode, link.isClosed]).toEqual([errors.SASL_AUTHENTICATION_FAILED, true])
    expect(JSON.stringify([response, rig.access.memory.log.records])).not.toContain('eyJ')
  })

  test('reports a refused token in a challenge, and fails the login whatever follows', () => {
    const rig = new DoorRig('locked')
    for (const reply of ['\x01', bearerMessage(tokenOf(rig))]) {
      const link = rig.connect()
      const challenge = link.presentToken(tokenOf(rig, -2000))
      expect(challenge).toMatchObject({ errorCode: 0, sessionLifetimeMs: 0 })
      expect(JSON.parse(String(Buffer.from(challenge!.authBytes)))).toEqual({
        status: 'invalid_token',
      })
      expect(link.authenticate(reply)?.errorCode).toBe(errors.SASL_AUTHENTICATION_FAILED)
      expect(link.isClosed).toBe(true)
    }
    expect(rig.access.logged('audit.login-failed')).toMatchObject([
      { reason: 'the token has expired', subject: 'job' },
    ])
  })

  test("accepts the longest token, the cluster's own tokens, and handshake version 0", () => {
    const rig = new DoorRig('locked')
    const longest = tokenOf(rig, 60_000, { padding: 'x'.repeat((tokenLengthMax * 3) / 4) })
    expect(rig.connect().presentToken(longest)).toMatchObject(accepted)
    expect(rig.connect().presentToken(secrets.token)).toMatchObject({
      ...accepted,
      sessionLifetimeMs: 0,
    })
    const old = rig.connect()
    old.ask('SaslHandshake', 0, oauth)
    expect(old.exchange(framed(Buffer.from(bearerMessage(tokenOf(rig)))))).toHaveLength(0)
    old.send(fetchFrame(0))
    expect(rig.servedUsers).toEqual(['job'])
  })

  test('gives no error for a token that the node cannot check, so that the client tries again', () => {
    const rig = new DoorRig('locked')
    rig.access.issuer.isDown = true
    expect(rig.connect().presentToken(tokenOf(rig))).toBeUndefined()
    expect(rig.closings).toMatchObject([{ reason: 'login-unjudged' }])
  })
})

describe('a login that expires', () => {
  test('reports its lifetime with OAUTHBEARER and PLAIN, within the range of a timer', () => {
    const rig = new DoorRig('locked')
    rig.access.issuer.delayMsMax = 0
    const [link, token] = [rig.connect(), tokenOf(rig)]
    link.ask('SaslHandshake', 1, { mechanism: 'PLAIN' })
    const leftMs = expiryOf(token) - rig.access.issuer.wallMs
    expect(link.authenticate(`\0job\0${token}`)?.sessionLifetimeMs).toBe(leftMs)
    const lasting = tokenOf(rig, 365 * 86_400_000)
    expect(rig.connect().presentToken(lasting)?.sessionLifetimeMs).toBe(2 ** 31 - 1)
  })

  // Guarantee 98.
  test('is renewed while requests are in flight, and while others arrive between the SASL messages', () => {
    const rig = new DoorRig('locked')
    const { link } = loggedIn(rig)
    const authBytes = Buffer.from(bearerMessage(tokenOf(rig)))
    link.send(
      produceFrame(1),
      frameOf('SaslHandshake', 1, oauth, 2),
      produceFrame(3, { bytes: 100_000 }),
      frameOf('SaslAuthenticate', 2, { authBytes }, 4),
    )
    for (const position of [0, 1]) rig.answer(position)
    rig.pass(30_000)
    const frames = link.frames()
    expect(frames.map((frame) => frame.readInt32BE())).toEqual([1, 2, 3, 4])
    const { body } = readResponse({ api: 'SaslAuthenticate', version: 2 }, chunksOf(frames[3]!))
    expect(body.sessionLifetimeMs).toBeGreaterThan(59_000)
    link.send(produceFrame(5))
    expect([rig.servedUsers, rig.closings]).toEqual([['job', 'job', 'job'], []])
  })

  test('can be renewed again and again with the same token, which does not extend it', () => {
    const rig = new DoorRig('locked')
    const { link, token, leftMs } = loggedIn(rig, 1000)
    while (leftMs() > 50) expect(link.presentToken(token)).toMatchObject(accepted)
    rig.pass(50)
    expect([link.send(produceFrame(0)).isClosed, rig.started]).toEqual([true, []])
  })

  // Guarantee 98.
  test('answers the requests in progress however long they take, and starts no other', () => {
    const rig = new DoorRig('locked')
    const { link, leftMs } = loggedIn(rig)
    rig.pass(leftMs() - 1)
    link.send(produceFrame(1))
    rig.pass(1)
    link.send(produceFrame(2), produceFrame(3))
    rig.pass(20_000)
    expect(link.isClosed).toBe(false)
    rig.answer(0)
    expect([link.answered(), link.ended, rig.started.length]).toEqual([[1], true, 1])
    expect(rig.closings).toMatchObject([
      { reason: 'login-expired', text: expect.stringContaining('the user job') },
    ])
  })

  test('ends a quiet connection within a second, without a warning', () => {
    const rig = new DoorRig('locked')
    const { link, leftMs } = loggedIn(rig)
    rig.pass(leftMs() - 1)
    expect(link.isClosed).toBe(false)
    rig.pass(1001)
    expect([link.isClosed, rig.closings]).toEqual([true, []])
    expect(rig.access.logged('kafka.connection-idle')).toHaveLength(1)
  })

  test('can be renewed after a response that outlasted it, however slowly the client gets its token', () => {
    const rig = new DoorRig('locked')
    const { link } = loggedIn(rig)
    link.send(fetchFrame(0))
    rig.pass(20_000)
    rig.answer(0)
    rig.pass(900)
    link.frames()
    expect(link.ask('SaslHandshake', 1, oauth)?.errorCode).toBe(0)
    rig.pass(20_000)
    expect(link.authenticate(bearerMessage(tokenOf(rig)))).toMatchObject(accepted)
    link.send(fetchFrame(1))
    expect(rig.servedUsers).toEqual(['job', 'job'])
  })

  test('ends if a renewal is never finished', () => {
    const rig = new DoorRig('locked', { connectDeadlineMs: 5000 })
    const { link, leftMs } = loggedIn(rig)
    link.ask('SaslHandshake', 1, oauth)
    rig.pass(leftMs() + 6000)
    expect(rig.closings).toMatchObject([{ reason: 'login-expired' }])
  })

  test('keeps its old expiry if the node cannot check the new token', () => {
    const rig = new DoorRig('locked')
    const { link, leftMs } = loggedIn(rig)
    rig.access.issuer.isDown = true
    rig.access.issuer.rotateKey()
    const beforeMs = leftMs()
    const response = link.presentToken(tokenOf(rig))
    expect(response).toMatchObject(accepted)
    expect(response?.sessionLifetimeMs).toBeLessThan(beforeMs)
    rig.pass(leftMs())
    expect([link.send(produceFrame(0)).isClosed, rig.started]).toEqual([true, []])
  })

  test.each(['locked', 'auditing'] as const)(
    'cannot be renewed as another user, with a wrong token or with another mechanism on a %s node',
    (mode) => {
      const rig = new DoorRig(mode)
      for (const token of [tokenOf(rig, 60_000, { sub: 'x', groups: 'team' }), 'wrong']) {
        const { link } = loggedIn(rig)
        link.presentToken(token)
        expect(link.send(produceFrame(0)).isClosed).toBe(true)
      }
      expect(rig.started).toEqual([])
      expect(loggedIn(rig).link.ask('SaslHandshake', 1, { mechanism: 'PLAIN' })?.errorCode).toBe(
        errors.ILLEGAL_SASL_STATE,
      )
    },
  )
})

// For a longer search with other cases, set FUZZ_RUNS and PROPERTY_SEED.
const numRuns = Math.ceil(Number(process.env['FUZZ_RUNS'] ?? 1000) / 4)

test('no exchange without a valid token or certificate reaches an adapter of a locked node', {
  timeout: 60_000 + 50 * numRuns,
}, () => {
  const { issuer } = new DoorRig().access
  const valid = issuer.issue({ sub: 'job' }, 60_000)
  const tokens = fc.constantFrom(
    issuer.issue({ sub: 'job' }, -2000),
    issuer.issue({ sub: 'stranger' }, 60_000),
    `${valid}0`,
    valid.replace(/\w+$/, ''),
  )
  const parts = fc.constantFrom('n,,', 'n,a=job,', '\x01', '\x01\x01', 'auth=Bearer ', '\0job\0')
  const message = fc.oneof(
    tokens.map(bearerMessage),
    tokens.map((token) => `\0job\0${token}`),
    fc.array(fc.oneof(parts, tokens, fc.string({ unit: 'binary' }))).map((all) => all.join('')),
  )
  const certificate = fc.constantFrom(undefined, { problem: 'it has expired' }, { uris: ['job'] })
  const exchange = fc.record({
    certificate,
    mechanism: fc.constantFrom('OAUTHBEARER', 'OAUTHBEARER', 'PLAIN', 'EXTERNAL'),
    version: fc.nat(1),
    messages: fc.array(message, { maxLength: 3 }),
    last: fc.constantFrom(fetchFrame(0), produceFrame(0)),
  })
  const property = fc.property(exchange, ({ certificate, mechanism, version, messages, last }) => {
    const rig = new DoorRig('locked')
    rig.access.change([job, pod])
    const frames = messages
      .map((each) => Buffer.from(each))
      .map((authBytes) =>
        version === 0 ? framed(authBytes) : frameOf('SaslAuthenticate', 2, { authBytes }),
      )
    const link = certificate ? rig.connectWith(certificate) : rig.connect()
    link.send(frameOf('SaslHandshake', version, { mechanism }), ...frames, last)
    rig.pass(6000)
    const failures = rig.access.logged('door.connection-failed')
    expect([rig.started, rig.door.connections, failures]).toEqual([[], 0, []])
  })
  fc.assert(property, { numRuns })
})
