// Logins with a client certificate or an issuer's token at the NATS door, and a user's limit of connections.

import { describe, expect, test } from 'vitest'
import { tokenLengthMax } from '../../src/access/external-identity.ts'
import type { ClientCertificate } from '../../src/api/client-certificate.ts'
import { jsonReply, type WireRequest } from '../../src/doors/nats/wire.ts'
import {
  connectLine,
  GuardedDoor,
  type GuardedOptions,
  infosIn,
  job,
  outcomeOf,
  refusal,
  secrets,
  session,
} from './guarded-door.ts'
import type { MemoryLink } from './memory-door.ts'

const expired = "-ERR 'User Authentication Expired'\r\n"
const tooMany = "-ERR 'maximum connections exceeded'\r\n"
const write = (inbox: number): string => `PUB $Q.1.write _INBOX.a.${inbox} 0\r\n\r\n`
const publish = (bytes: number): string => `PUB other ${bytes}\r\n${'x'.repeat(bytes)}\r\n`
const pod = { uris: ['spiffe://test/pod'], dnsNames: [], subjects: [] }

/** A door with an issuer, whose handlers answer only when the test says so. */
class IssuerDoor extends GuardedDoor {
  readonly requests: WireRequest[]

  constructor(options: GuardedOptions = {}) {
    const requests: WireRequest[] = []
    super({ hasIssuer: true, api: (request) => void requests.push(request), ...options })
    this.requests = requests
  }

  fields(lifetimeMs = 10_000, claims: object = {}): object {
    return { auth_token: this.issuer.issue({ sub: 'job', ...claims }, lifetimeMs) }
  }

  /** Logs in as `job` for 10 s, and subscribes to an inbox and to `news`. */
  logIn(): MemoryLink {
    const link = this.connect(this.fields())
    link.say('SUB _INBOX.a.* 1\r\nSUB news 2\r\n')
    this.memory.pass(10)
    expect(outcomeOf(link)).toBe('admitted')
    return link
  }

  passUntil(atMs: number): void {
    this.memory.simulation.runUntil(atMs)
  }

  attemptWith(clientCertificate: ClientCertificate, fields: object): string {
    this.hasCertificate = true
    const { link } = this.greeted()
    link.say('\x16hello')
    link.handshake!.secured({ ...session, clientCertificate })
    link.say(`${connectLine(fields)}PING\r\n`)
    return outcomeOf(link)
  }
}

describe('a client certificate', () => {
  test.each([
    ['logs in its user', pod, {}, ['pod']],
    ['yields to other credentials', pod, { auth_token: secrets.token }, ['script']],
    ['does not make up for wrong credentials', pod, { auth_token: 'wrong' }, []],
    ['of no user is refused', { ...pod, uris: ['spiffe://test/other'] }, {}, []],
    ['with a problem is refused', { ...pod, uris: [], problem: 'it has expired' }, {}, []],
  ])('%s', (_name, certificate, fields, users) => {
    const door = new IssuerDoor()
    expect(door.attemptWith(certificate, fields)).toBe(users.length > 0 ? 'admitted' : 'refused')
    expect(door.users).toEqual(users)
  })
})

describe('a token of the issuer', () => {
  test('may have the greatest length, which no other line may', () => {
    const door = new IssuerDoor()
    const fields = door.fields(10_000, { padding: 'x'.repeat(tokenLengthMax * 0.74) })
    const { link, info } = door.greeted()
    const line = `${connectLine(fields)}PING\r\n`
    for (let at = 0; at < line.length; at += 1000) link.say(line.slice(at, at + 1000))
    door.memory.pass(10)
    expect([info['quorate_relogin'], outcomeOf(link)]).toEqual([true, 'admitted'])
    link.say(`SUB ${'a'.repeat(5000)} 1\r\n`)
    expect(link.heard()).toBe("-ERR 'maximum control line exceeded'\r\n")
  })

  test('is refused if it has expired, is forged or names no user', () => {
    const door = new IssuerDoor()
    const forged = { auth_token: `${door.issuer.issue({ sub: 'job' }, 10_000)}0` }
    for (const fields of [door.fields(-1000), forged, door.fields(10_000, { sub: 'nobody' })])
      expect(door.attempt(fields)).toBe('refused')
  })

  // Guarantee 98.
  test('ends its connection at the expiry, after the requests in progress are answered', () => {
    const door = new IssuerDoor()
    const link = door.logIn()
    const publisher = door.connect(door.fields(60_000))
    door.passUntil(9999)
    link.say(`${write(1)}PUB $Q.1.fetch _INBOX.a.2 0\r\n\r\n`)
    door.passUntil(10_002)
    link.say(write(3))
    publisher.say('PUB news 2\r\nhi\r\n')
    door.memory.pass(500)
    expect([door.requests.length, link.heard(), link.ended]).toEqual([2, '', false])
    door.requests[0]!.respond(jsonReply('stored'))
    door.memory.pass(10)
    expect([link.heard(), link.ended]).toEqual([
      `MSG _INBOX.a.1 1 8\r\n"stored"\r\n${expired}`,
      true,
    ])
  })

  test('ends its connection within 2 s even if a request is never answered', () => {
    const door = new IssuerDoor()
    const link = door.logIn()
    link.say(write(1))
    door.passUntil(12_020)
    expect(link.heard()).toBe(expired)
  })
})

describe('a second CONNECT', () => {
  test('extends the login, and leaves subscriptions and requests alone', () => {
    const door = new IssuerDoor()
    const link = door.logIn()
    door.issuer.delayMsMax = 1000
    // This token also matches a user whose name sorts first.
    const fields = door.fields(19_000, { groups: ['team'] })
    link.say(`${write(1)}${connectLine(fields)}PING\r\n${write(2)}`)
    expect([door.requests.length, link.heard()]).toEqual([2, ''])
    door.passUntil(19_999)
    link.say('PUB news 2\r\nhi\r\n')
    for (const request of door.requests) request.respond(jsonReply(1))
    expect(link.heard()).toMatch(/^PONG\r\nMSG news .*MSG _INBOX.a.1 .*MSG _INBOX.a.2 /s)
    expect(door.users).toEqual(['job'])
    door.passUntil(20_002)
    expect(link.heard()).toBe(expired)
  })

  test.each([
    ['of another user', 20_000, { sub: 'other', groups: ['team'] }],
    ['that has expired', -1000, {}],
  ])('with a token %s ends the connection', (_name, lifetimeMs, claims) => {
    const door = new IssuerDoor()
    const link = door.logIn()
    link.say(`${connectLine(door.fields(lifetimeMs, claims))}PING\r\n`)
    door.memory.pass(20)
    expect([link.heard(), link.ended]).toEqual([refusal, true])
  })

  test.each([
    ['counts if the issuer returns in time', 5000, ''],
    ['extends nothing while the issuer is down', 11_000, expired],
  ])('that cannot be judged %s', (_name, downUntilMs, heard) => {
    const door = new IssuerDoor()
    const link = door.logIn()
    door.issuer.rotateKey()
    door.issuer.isDown = true
    link.say(`${connectLine(door.fields(60_000))}PING\r\n`)
    door.passUntil(downUntilMs)
    door.issuer.isDown = false
    door.passUntil(15_000)
    expect(link.heard()).toBe(`PONG\r\n${heard}`)
  })

  test('has only one token checked at a time, and then the newest', () => {
    const door = new IssuerDoor()
    const link = door.logIn()
    for (let count = 1; count <= 50; count += 1) link.say(connectLine(door.fields(count * 1000)))
    door.passUntil(50_000)
    expect([door.issuer.counts.verified, link.heard()]).toEqual([3, ''])
  })

  test('with a token does not remove the subscriptions of a client of an open cluster', () => {
    const door = new IssuerDoor({ mode: 'open' })
    const link = door.logIn()
    link.say(`${connectLine(door.fields())}PUB news 2\r\nhi\r\n`)
    expect(link.heard()).toBe('MSG news 2 2\r\nhi\r\n')
  })
})

describe('a quota', () => {
  test('refuses a connection beyond its limit until another one closes, and evicts the newest when it is lowered', () => {
    const door = new IssuerDoor()
    door.change([{ ...job, quota: { maxConnections: 2 } }])
    const [first, second] = [door.logIn(), door.logIn()]
    const refused = door.connect(door.fields())
    door.memory.pass(10)
    expect([refused.heard(), refused.ended]).toEqual([tooMany, true])
    first.hangUp()
    const third = door.logIn()
    door.change([{ ...job, quota: { maxConnections: 1 } }])
    door.memory.pass(10)
    expect([second.heard(), third.heard()]).toEqual(['', tooMany])
  })

  test('lets a PING and a new token pass waiting requests, but a PONG confirms earlier publishes', () => {
    const door = new IssuerDoor()
    door.change([{ ...job, quota: { produceRate: 1024 } }])
    const link = door.logIn()
    const large = `PUB $Q.1.write _INBOX.a.1 20000\r\n${'x'.repeat(20_000)}\r\n`
    link.say(`${large}${large}${connectLine(door.fields(60_000))}PING\r\n`)
    door.memory.pass(10)
    expect([door.requests.length, link.heard()]).toEqual([1, 'PONG\r\n'])
    link.say('PUB news 2\r\nhi\r\nPING\r\n')
    door.passUntil(37_000)
    expect([door.requests.length, link.heard()]).toEqual([2, ''])
    door.passUntil(39_000)
    expect(link.heard()).toBe('MSG news 2 2\r\nhi\r\nPONG\r\n')
  })

  test('refuses the waiting requests when the token expires, so that their outcome is known', () => {
    const door = new IssuerDoor()
    door.change([{ ...job, quota: { produceRate: 1024 } }])
    const link = door.logIn()
    link.say(`PUB other 20000\r\n${'x'.repeat(20_000)}\r\n${write(1)}`)
    door.passUntil(30_000)
    expect(link.heard()).toMatch(/QUORATE_OVERLOADED.*produce rate.*Authentication Expired/s)
    expect([door.requests, door.memory.door.context.waitingRoom.bytes]).toEqual([[], 0])
  })

  // Guarantee 99.
  test.each([
    ['its token expires', () => {}],
    [
      'its limit of connections is lowered',
      (door: IssuerDoor) =>
        door.change([{ ...job, quota: { produceRate: 1024, maxConnections: 1 } }]),
    ],
    ['the node stops', (door: IssuerDoor) => door.memory.door.dismissClients(() => {})],
  ])('serves the waiting messages of a connection that ends because %s', (_name, end) => {
    const door = new IssuerDoor()
    door.change([{ ...job, quota: { produceRate: 1024 } }])
    door.connect(door.fields(60_000))
    door.memory.pass(10)
    const link = door.logIn()
    link.say(`${publish(50_000)}${publish(1).repeat(600)}`)
    end(door)
    door.passUntil(11_100)
    const { counts, quotas } = door.memory.door.context
    expect([link.ended, counts.throttledDrops]).toEqual([true, 0])
    expect(quotas.usage()[0]?.produce.bytes).toBe(50_005 + 600 * 6)
  })

  test('does not let a user exceed its rate without bound by ending its logins, and reports the loss', () => {
    const door = new IssuerDoor()
    door.change([{ ...job, quota: { produceRate: 1024 } }])
    const { counts, quotas } = door.memory.door.context
    quotas.charge({ login: { user: 'job', credential: 0 } }, 'produce', 17 * 2 ** 20)
    const link = door.logIn()
    link.say(publish(1).repeat(3))
    door.passUntil(12_100)
    expect([link.heard(), counts.throttledDrops]).toEqual([expired, 1])
    expect(door.memory.log.records.at(-1)).toMatchObject({
      event: 'door.throttled-dropped',
      fields: { user: 'job', messages: 3 },
    })
  })

  test('drops the waiting messages of a user that is removed, and reports that', () => {
    const door = new IssuerDoor()
    door.change([{ ...job, quota: { produceRate: 1024 } }])
    door.logIn().say(`${publish(50_000)}PUB $Q.1.produce.orders 1\r\nx\r\n`)
    door.change([])
    door.memory.pass(100)
    const { counts, waitingRoom } = door.memory.door.context
    expect([door.requests, counts.throttledDrops, waitingRoom.bytes]).toEqual([[], 1, 0])
  })

  // Guarantee 99.
  test('serves the messages of a client that has left for as long as they need, and sends nothing more to it', () => {
    const door = new IssuerDoor()
    door.change([{ ...job, quota: { produceRate: 1024 } }])
    const [leaving, staying] = [door.connect(door.fields(1e6)), door.connect(door.fields(1e6))]
    door.memory.pass(10)
    for (const link of [leaving, staying]) link.say('SUB work workers 1\r\n')
    leaving.say(`${publish(500_000)}${'PUB work 1\r\nx\r\n'.repeat(20)}`)
    leaving.hangUp()
    for (let minute = 0; minute < 9; minute += 1) {
      staying.say('PONG\r\n')
      door.memory.pass(60_000)
    }
    expect(staying.heard().match(/MSG work/g)).toHaveLength(20)
    expect(door.memory.door.clients).toBe(1)
  })

  test.each([{}, { name: 'quorate-client', quorate_level: 8 }])(
    'bounds the memory of the waiting requests of many connections with %j',
    (options) => {
      const door = new IssuerDoor({ limits: { requestBytesMax: 2 ** 20 } })
      door.change([{ ...job, quota: { produceRate: 1024 } }])
      const links = Array.from({ length: 20 }, () => door.connect({ ...options, ...door.fields() }))
      door.memory.pass(10)
      const request = `PUB $Q.1.write _INBOX.a.1 100000\r\n${'x'.repeat(100_000)}\r\n`
      for (const link of links) link.say(request)
      expect(door.memory.door.context.waitingRoom.bytes).toBeLessThan(700_000)
    },
  )

  test('counts core messages for their subscriber, without using up its rate', () => {
    const door = new IssuerDoor()
    door.change([{ ...job, quota: { consumeRate: 1024 } }])
    door.logIn().say(`PUB news 20000\r\n${'x'.repeat(20_000)}\r\n`)
    expect(door.memory.door.context.quotas.usage()).toMatchObject([
      { produce: { bytes: 20_004 }, consume: { bytes: 20_000, isThrottled: false } },
    ])
  })

  test('is told to the client library when it changes', () => {
    const door = new IssuerDoor()
    const own = { name: 'quorate-client', quorate_level: 8, protocol: 1 }
    const link = door.connect({ ...own, ...door.fields() })
    door.memory.pass(10)
    door.change([{ ...job, quota: { produceRate: 2048 } }])
    door.memory.pass(3000)
    const rates = infosIn(link.heard()).map((info) => info['quorate_produce_rate'])
    expect(rates).toEqual([undefined, 2048])
  })
})
