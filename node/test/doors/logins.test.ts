// Logins, their limits and the TLS upgrade at the NATS door, in simulated time.

import { QuorateError } from '@quorate/protocol'
import { describe, expect, test } from 'vitest'
import { ownerField, ownerLogin } from '../../src/access/owner.ts'
import { Throttle } from '../../src/access/throttle.ts'
import { jsonReply, type WireRequest } from '../../src/doors/nats/wire.ts'
import type { MeshAcceptor } from '../../src/mesh/inbox.ts'
import { sourceOf } from '../../src/scheduling/fair-queue.ts'
import {
  ada,
  certificate,
  connectLine,
  device,
  everybody,
  GuardedDoor,
  hashMs,
  infosIn,
  nkey,
  outcomeOf,
  refusal,
  rotatedCredential,
  script,
  secrets,
  session,
  shop,
  signed,
} from './guarded-door.ts'
import type { MemoryLink } from './memory-door.ts'

const asAda = { user: 'ada', pass: secrets.chosen }
const asShop = { user: 'shop', pass: secrets.generated }
const asScript = { auth_token: secrets.token }
const asPeer = { quorate_mesh: { proof: 'right' } }
const elsewhere = '10.9.9.9:1'

function times<Value>(count: number, make: (index: number) => Value): Value[] {
  return Array.from({ length: count }, (_unused, index) => make(index))
}

/** Accepts a peer whose proof is `right`, and records the exporter value of each attempt. */
function acceptor(exporters: string[] = []): MeshAcceptor {
  return {
    accept: (connect, _nonce, _close, exporter) => {
      exporters.push(exporter)
      const { proof } = connect['quorate_mesh'] as { proof: string }
      if (proof !== 'right') return { refused: new QuorateError('QUORATE_PERMISSION', 'wrong') }
      return { info: {}, peerLabel: 'n2/bulk', frame: () => {}, closed: () => {} }
    },
  }
}

function asOwner(door: GuardedDoor, secret: string = secrets.cluster, exporter = '') {
  const { link, info } = door.greeted()
  if (door.hasCertificate) upgrade(link)
  const login = ownerLogin([secret], () => 'command-nonce', false)(info, exporter)!
  link.say(`${connectLine(login.fields)}PING\r\n`)
  return { link, login }
}

function upgrade(link: MemoryLink): void {
  link.say('\x16hello')
  link.handshake!.secured(session)
}

describe('a locked node', () => {
  test.each([
    ['a chosen password', asAda, 'ada'],
    ['a generated password', asShop, 'shop'],
    ['a token', asScript, 'script'],
    ['a token as the password', { user: 'script', pass: secrets.token }, 'script'],
    ['a token beside empty fields', { ...asScript, user: '', pass: '', nkey: null }, 'script'],
    ['fields in upper case', { User: 'shop', PASS: secrets.generated }, 'shop'],
    ['an NKey in Base64', { nkey, sig: signed('nonce-1').toString('base64') }, 'device'],
    [
      'an NKey in URL-safe Base64',
      { nkey, sig: signed('nonce-1').toString('base64url') },
      'device',
    ],
  ])('admits %s', (_name, fields, user) => {
    const door = new GuardedDoor()
    expect(door.attempt(fields)).toBe('admitted')
    expect(door.users).toEqual([user])
    const record = { user, address: '127.0.0.1', door: 'nats', outcome: 'accepted', count: 1 }
    expect(door.logged('audit.login')).toEqual([record])
  })

  test.each([
    ['no credentials', {}, undefined],
    ['a wrong password', { user: 'ada', pass: secrets.rotated }, 'ada'],
    ['a missing password', { user: 'ada' }, 'ada'],
    ['a password in place of the name', { user: secrets.chosen, pass: 'ada' }, undefined],
    ['the token of another user', { user: 'shop', pass: secrets.token }, 'shop'],
    ['a password as a token', { auth_token: secrets.generated }, undefined],
    ['a public NKey as a token', { auth_token: nkey }, undefined],
    ['a public NKey as a password', { user: 'device', pass: nkey }, 'device'],
    [
      'the signature of another nonce',
      { nkey, sig: signed('nonce-2').toString('base64') },
      undefined,
    ],
    ['an NKey without a signature', { nkey }, undefined],
    ['the cluster secret as a password', { user: '$owner', pass: secrets.cluster }, undefined],
  ])('refuses %s, and logs no secret', (_name, fields, user) => {
    const door = new GuardedDoor()
    expect(door.attempt(fields)).toBe('refused')
    expect(door.logged('audit.login-failed')).toMatchObject([{ user, outcome: 'refused' }])
    const logged = JSON.stringify(door.memory.log.records)
    for (const secret of Object.values(secrets)) expect(logged).not.toContain(secret)
  })

  test.each([
    'PING',
    'PONG',
    '+OK',
    'INFO {}',
    'SUB a 1',
    'UNSUB 1',
    'PUB a 1000000',
    'GET / HTTP/1.1',
    '',
  ])('refuses %j before CONNECT, without waiting for more', (line) => {
    const door = new GuardedDoor()
    const { link } = door.greeted()
    link.say(`${line}\r\n${connectLine(asShop)}`)
    expect(outcomeOf(link)).toBe('refused')
  })

  test('closes a first line of more than 4,096 bytes before it ends', () => {
    const { link } = new GuardedDoor().greeted()
    link.say(`CONNECT {"name":"${'x'.repeat(4096)}`)
    expect(link.heard()).toBe("-ERR 'maximum control line exceeded'\r\n")
  })

  test('tells the other nodes and its version only after the login', () => {
    const { link, info } = new GuardedDoor().greeted()
    expect(info).toMatchObject({ auth_required: true, [ownerField]: true })
    expect(JSON.stringify(info)).not.toMatch(/10\.0\.0\.2|quorate_version|tls_/)
    link.say(`${connectLine({ ...asShop, protocol: 1 })}PING\r\n`)
    expect(link.heard()).toMatch(/^PONG\r\nINFO .*10\.0\.0\.2/)
  })

  test('keeps the user when a second CONNECT names another', () => {
    const door = new GuardedDoor()
    door.connect(asScript).say(connectLine(asAda) + connectLine(asShop))
    door.memory.pass(100)
    expect(door.users).toEqual(['script'])
  })

  test.each([
    [secrets.chosen, 'MSG a 1 2\r\nhi\r\nPONG\r\n'],
    ['wrong', refusal],
  ])('holds back what follows the password %j until it is checked', (pass, heard) => {
    const door = new GuardedDoor()
    const { link } = door.greeted()
    link.say(`${connectLine({ user: 'ada', pass })}SUB a 1\r\nPUB a 2\r\nh`)
    link.say('i\r\nPING\r\n')
    expect(link.paused).toBe(false)
    link.say('PONG\r\n'.repeat(1000))
    expect([link.heard(), link.paused]).toEqual(['', true])
    door.memory.pass(hashMs)
    expect([link.heard(), link.paused]).toEqual([heard, false])
  })

  test('closes silent, slow and unchecked connections after 5 s, without an error', () => {
    const door = new GuardedDoor()
    door.isStalled = true
    const links = [door.greeted().link, door.greeted().link, door.connect(asAda)]
    for (const byte of 'CONN') {
      links[1]!.say(byte)
      door.memory.pass(1000)
    }
    expect(links.map(outcomeOf)).toEqual(['waiting', 'waiting', 'waiting'])
    door.memory.pass(1000)
    expect(links.map(outcomeOf)).toEqual(['closed', 'closed', 'closed'])
    expect(door.memory.door.counts.ended['connect-timeout']).toBe(3)
  })

  test('lets a peer and a client in while strangers fill every place, also refused ones that stay', () => {
    const limits = { clientsMax: 2, connectionsReserve: 1, loginsWaitingMax: 10 }
    const door = new GuardedDoor({ limits, acceptor: acceptor() })
    const early = door.greeted().link
    const strangers = times(30, (index) =>
      index % 2 === 0 ? door.greeted(elsewhere).link : door.connect({}, elsewhere),
    )
    expect(strangers.map(({ destroyed }) => destroyed)).toEqual(times(30, (index) => index < 21))
    early.say(`${connectLine(asPeer)}PING\r\n`)
    expect(outcomeOf(early)).toBe('admitted')
    expect(door.attempt(asShop)).toBe('admitted')
    expect(door.attempt(asPeer)).toBe('admitted')
  })

  test('logs at most 20 warnings of a kind in a minute about strangers', () => {
    const door = new GuardedDoor({ acceptor: acceptor() })
    for (let count = 0; count < 100; count++) {
      door.greeted().link.say(`${secrets.generated}\r\n`)
      door.connect({ quorate_mesh: { proof: 'wrong' } })
      door.connect({ auth_token: `guess-${count}` })
    }
    expect(door.memory.log.records).toHaveLength(20 + 20 + 1)
    expect(JSON.stringify(door.memory.log.records)).not.toContain(secrets.generated.slice(0, 8))
    door.memory.pass(60_000)
    expect(door.logged('audit.login-failed')).toMatchObject([{ count: 1 }, { count: 99 }])
  })
})

describe('passwords', () => {
  const guess = (user: string, index: number) => ({ user, pass: `guess-${index}` })

  test.each(['ada', 'shop', 'script', 'device', 'nobody'])(
    'that are wrong for %s cost one hash, and five of them slow further attempts for ten minutes',
    (user) => {
      const door = new GuardedDoor()
      const tries = (count: number) => times(count, (index) => door.attempt(guess(user, index)))
      const fresh = [...times(5, () => 'refused'), 'closed']
      expect(tries(6)).toEqual(fresh)
      expect(door.hashed).toHaveLength(5)
      expect(door.attempt(guess(user, 0), elsewhere)).toBe('refused')
      expect(door.attempt(guess('other', 0))).toBe('refused')
      door.memory.pass(1900)
      expect(tries(1)).toEqual(['closed'])
      door.memory.pass(100)
      expect(tries(2)).toEqual(['refused', 'closed'])
      door.memory.pass(599_000)
      expect(tries(2)).toEqual(['refused', 'closed'])
      door.memory.pass(600_000)
      expect(tries(6)).toEqual(fresh)
    },
  )

  test('cannot be guessed faster in parallel, by hanging up, or against a remembered one', () => {
    const door = new GuardedDoor()
    expect(door.attempt(asAda)).toBe('admitted')
    for (let index = 0; index < 5; index++) door.connect(guess('ada', index)).hangUp()
    expect(door.attempt(asAda)).toBe('closed')
    door.memory.pass(2000)
    expect(times(3, () => door.attempt(asAda))).toEqual(times(3, () => 'admitted'))
    expect(door.hashed).toEqual([secrets.chosen, 'guess-0'])
  })

  test('cannot be guessed faster against a check that is in progress', () => {
    const door = new GuardedDoor()
    const victim = door.connect(asAda)
    for (let index = 0; index < 4; index++) door.connect(guess('ada', index))
    expect([door.attempt(asAda), outcomeOf(victim)]).toEqual(['closed', 'admitted'])
  })

  test('are audited once, even if the client hangs up before the result', () => {
    const door = new GuardedDoor()
    door.connect(guess('ada', 0)).hangUp()
    door.memory.pass(hashMs)
    expect(door.attempt(guess('nobody', 1))).toBe('refused')
    expect(door.logged('audit.login-failed')).toMatchObject([
      { user: 'ada', outcome: 'abandoned' },
      { user: undefined, outcome: 'refused' },
    ])
  })

  test('cost one hash for a hundred connections, and one more after a rotation', () => {
    const door = new GuardedDoor()
    const links = times(100, () => door.connect(asAda))
    links.shift()!.hangUp()
    door.memory.pass(hashMs)
    expect(new Set(links.map(outcomeOf))).toEqual(new Set(['admitted']))
    door.change([{ ...ada, credentials: [...ada.credentials, rotatedCredential] }])
    const asRotated = { user: 'ada', pass: secrets.rotated }
    expect([asRotated, asAda, asRotated].map((each) => door.attempt(each))).toEqual(
      times(3, () => 'admitted'),
    )
    expect(door.hashed).toEqual([secrets.chosen, secrets.rotated])
    door.change([{ ...ada, credentials: [rotatedCredential] }])
    expect(door.attempt(asAda)).toBe('refused')
  })

  test('are hashed one at a time, in turn by address', () => {
    const door = new GuardedDoor()
    for (let index = 0; index < 500; index++) door.connect(guess(`u${index}`, index), elsewhere)
    const link = door.connect(asAda)
    door.memory.pass(3 * hashMs)
    expect(outcomeOf(link)).toBe('admitted')
    expect(door.hashed).toEqual(['guess-0', 'guess-1', secrets.chosen, 'guess-2'])
  })

  test('in a flood with the same name and address do not delay a program', () => {
    const door = new GuardedDoor()
    door.isStalled = true
    for (let index = 0; index < 1500; index++) {
      door.connect(guess(['shop', 'script', `u${index}`][index % 3]!, index))
    }
    const logins = [asShop, asScript, { user: 'script', pass: secrets.token }]
    expect(logins.map((each) => outcomeOf(door.connect(each)))).toEqual(times(3, () => 'admitted'))
  })

  test.each([
    ['the credential', [{ ...ada, credentials: [rotatedCredential] }], 'refused'],
    ['the user', [shop], 'closed'],
  ])('do not admit if %s is removed during the hash', (_name, users, outcome) => {
    const door = new GuardedDoor()
    const link = door.connect(asAda)
    door.change(users)
    door.memory.pass(hashMs)
    expect(outcomeOf(link)).toBe(outcome)
  })

  test('take bounded memory in the throttle', () => {
    const throttle = new Throttle()
    for (let index = 0; index < 51_000; index++) throttle.charge(String(index), 0)
    expect(throttle.size).toBe(50_000)
  })

  test.each([
    ['10.1.2.3:4000', '10.1.2.3'],
    ['10.1.2.3', '10.1.2.3'],
    ['[::ffff:10.1.2.3]:4000', '10.1.2.3'],
    ['::FFFF:a01:203', '10.1.2.3'],
    ['[2001:db8:0:7:1:2:3:4]:4000', '2001:db8:0:7::/64'],
    ['[2001:0DB8::7:a:b:c:d]:1', '2001:db8:0:7::/64'],
    ['[fe80::1%eth0]:1', 'fe80:0:0:0::/64'],
  ])('from %s are limited as coming from %s', (peer, source) => {
    expect(sourceOf(peer)).toBe(source)
  })
})

describe('a node that is not locked', () => {
  test('ignores credentials and audits nothing while it has no users', () => {
    const door = new GuardedDoor({ mode: 'open' })
    expect(door.greeted().info).not.toHaveProperty('auth_required')
    expect(outcomeOf(door.connect(asAda))).toBe('admitted')
    expect(outcomeOf(asOwner(door).link)).toBe('admitted')
    expect(door.users).toEqual([undefined, '$owner'])
    expect([door.hashed, door.memory.log.records]).toEqual([[], []])
  })

  test('asks for logins once it has users, and serves failed, throttled and unchecked ones as anonymous', () => {
    const door = new GuardedDoor({ mode: 'open' })
    door.change(everybody, false)
    expect(door.greeted().info).toMatchObject({ auth_required: true })
    const logins = [asAda, {}, ...times(6, () => ({ user: 'ada', pass: 'wrong' }))]
    expect(logins.map((each) => door.attempt(each))).toEqual(times(8, () => 'admitted'))
    expect(door.memory.door.anonymousClients).toBe(7)
    expect(door.logged('audit.login-failed')).toMatchObject([
      { user: undefined, outcome: 'would-be-refused' },
      { user: 'ada', outcome: 'would-be-refused' },
      { user: 'ada', outcome: 'throttled' },
    ])
    door.isStalled = true
    const late = door.connect({ user: 'other', pass: 'wrong' })
    door.memory.pass(6000)
    expect(outcomeOf(late)).toBe('admitted')
  })

  test('admits only the owner and peers while it has no table, and refuses no user', () => {
    const door = new GuardedDoor({ mode: 'unknown', acceptor: acceptor() })
    expect([asShop, {}, asPeer].map((each) => door.attempt(each))).toEqual([
      'closed',
      'closed',
      'admitted',
    ])
    const { link } = door.greeted()
    link.say('PUB a 1000\r\n')
    expect(outcomeOf(link)).toBe('closed')
    expect(outcomeOf(asOwner(door).link)).toBe('admitted')
  })
})

describe('the owner', () => {
  test('gets the proof of the node before the first PONG', () => {
    const { link, login } = asOwner(
      new GuardedDoor({ mode: 'strict' }),
      secrets.cluster,
      session.exporter,
    )
    const heard = link.heard()
    expect(heard).toMatch(/^INFO .*\r\nPONG\r\n$/)
    expect(login.accepts(infosIn(heard)[0]!)).toBe(true)
  })

  test.each(['open', 'auditing', 'locked', 'unknown'] as const)(
    'is refused with a wrong secret in mode %s',
    (mode) => {
      expect(outcomeOf(asOwner(new GuardedDoor({ mode }), 'cd'.repeat(32)).link)).toBe('refused')
    },
  )

  test('is refused if its proof was made for another TLS session', () => {
    const { link } = asOwner(new GuardedDoor({ mode: 'strict' }), secrets.cluster, 'e1'.repeat(32))
    expect(outcomeOf(link)).toBe('refused')
  })

  test('is refused without TLS if the node has offered it, because the proof may have been relayed', () => {
    const door = new GuardedDoor()
    const logIn = ({ link, info }: ReturnType<GuardedDoor['greeted']>) => {
      const login = ownerLogin([secrets.cluster], () => 'command-nonce', false)(info, '')!
      link.say(`${connectLine(login.fields)}PING\r\n`)
      return link
    }
    const beforeOffer = door.greeted()
    door.hasCertificate = true
    expect(outcomeOf(logIn(beforeOffer))).toBe('admitted')
    expect(logIn(door.greeted()).heard()).toBe("-ERR 'Secure Connection - TLS Required'\r\n")
    expect(door.users).toHaveLength(1)
  })

  test('is served no further once its secret is no longer accepted', () => {
    const door = new GuardedDoor()
    const [busy, idle] = [asOwner(door).link, asOwner(door).link]
    door.accepted.push('cd'.repeat(32))
    door.memory.pass(1000)
    expect([busy, idle].map(outcomeOf)).toEqual(['admitted', 'admitted'])
    door.accepted.shift()
    busy.say('PING\r\n')
    expect(outcomeOf(busy)).toBe('closed')
    door.memory.pass(1000)
    expect(outcomeOf(idle)).toBe('closed')
  })
})

describe('a change of the access table', () => {
  const produce = { right: 'produce', on: 'orders' } as const
  const { role: _role, ...withoutRole } = shop

  test.each([
    ['is removed', [], true],
    ['is created again', [{ ...shop, credentials: [{ ...shop.credentials[0]!, id: 20 }] }], true],
    ['loses a grant', [{ ...shop, grants: [produce] }], true],
    ['loses its role', [withoutRole], true],
    ['gets a weaker role', [{ ...shop, role: 'metrics' }], true],
    ['gets a stronger role', [{ ...shop, role: 'operator' }], false],
    ['gains a grant', [{ ...shop, grants: [produce, ...shop.grants] }], false],
    [
      'gains a credential',
      [{ ...shop, credentials: [...shop.credentials, rotatedCredential] }],
      false,
    ],
  ] as const)(
    'in which a user %s closes only the connections that it must',
    (_name, users, isClosed) => {
      const door = new GuardedDoor()
      const links = [door.connect(asShop), door.connect(asScript)]
      for (const link of links) link.heard()
      door.change([...users, structuredClone(script), device])
      expect(links.map(outcomeOf)).toEqual([isClosed ? 'closed' : 'waiting', 'waiting'])
    },
  )

  test('closes a connection that loses a right which it gained after its login', () => {
    const door = new GuardedDoor()
    const link = door.connect(asScript)
    door.change([{ ...script, grants: [produce] }])
    expect(outcomeOf(link)).toBe('admitted')
    door.change([script])
    expect(outcomeOf(link)).toBe('closed')
  })

  test('that locks the cluster closes anonymous and waiting connections, without an error', () => {
    const door = new GuardedDoor({ mode: 'auditing', acceptor: acceptor() })
    const kept = [door.connect(asShop), door.connect(asPeer), asOwner(door).link]
    const closed = [
      door.connect({}),
      door.greeted().link,
      door.connect({ user: 'ada', pass: 'wrong' }),
    ]
    closed[1]!.say('PUB a 2\r\nh')
    closed[0]!.heard()
    door.change(everybody)
    closed[1]!.say('i\r\n')
    door.memory.pass(hashMs)
    expect(kept.map(outcomeOf)).toEqual(times(3, () => 'admitted'))
    expect(closed.map(outcomeOf)).toEqual(times(3, () => 'closed'))
    expect(door.memory.door.counts).toMatchObject({ messagesIn: 0, ended: { 'access-changed': 3 } })
  })

  test.each([
    ['user-remove', /^MSG _INBOX\.a 1 2\r\n\{\}\r\n$/],
    ['list', /^$/],
  ])(
    'lets a removed administrator receive the answer to %s only if it may be the cause',
    (verb, heard) => {
      const requests: WireRequest[] = []
      const door = new GuardedDoor({ api: (request) => requests.push(request) })
      const link = door.connect(asAda)
      door.memory.pass(hashMs)
      const request = `PUB $Q.1.${verb} _INBOX.a 2\r\n{}\r\n`
      link.say(`SUB _INBOX.a 1\r\nSUB news 2\r\n${request}`)
      link.heard()
      door.change([{ ...script, role: 'admin' }])
      link.say(request)
      door.connect(asScript).say('PUB news 0\r\n\r\n')
      expect(requests).toHaveLength(1)
      requests[0]!.respond(jsonReply({}))
      door.memory.pass(10)
      expect(link.heard()).toMatch(heard)
      expect(link.ended).toBe(true)
    },
  )
})

describe('TLS', () => {
  test('is offered as soon as the node has a certificate, and required by a strict node', () => {
    const door = new GuardedDoor({ mode: 'open' })
    expect(door.greeted().info).not.toHaveProperty('tls_available')
    door.hasCertificate = true
    expect(door.greeted().info).toMatchObject({ tls_available: true })
    expect(door.greeted().info).not.toHaveProperty('tls_required')
    expect(door.attempt({})).toBe('admitted')
    const { info } = new GuardedDoor({ mode: 'strict' }).greeted()
    expect(info).toMatchObject({ tls_required: true, auth_required: true })
  })

  test.each([asAda, asShop, asPeer])('is needed before a strict node looks at %j', (fields) => {
    const exporters: string[] = []
    const door = new GuardedDoor({ mode: 'strict', acceptor: acceptor(exporters) })
    const link = door.connect(fields)
    expect([link.heard(), link.ended]).toEqual([
      "-ERR 'Secure Connection - TLS Required'\r\n",
      true,
    ])
    expect([door.hashed, exporters, door.memory.log.records]).toEqual([[], [], []])
  })

  test('carries nothing from before the handshake into the session', () => {
    const door = new GuardedDoor({ mode: 'strict' })
    const { link } = door.greeted()
    const early = `\x16\r\n${connectLine(asShop)}`
    link.say(early)
    expect(link.handshake!.side).toEqual({ certificate, received: new TextEncoder().encode(early) })
    link.handshake!.secured(session)
    link.say('PING\r\n')
    expect(outcomeOf(link)).toBe('refused')
  })

  test('that fails, or that the client abandons, is counted and logged with its cause', () => {
    const door = new GuardedDoor({ mode: 'strict' })
    const [failed, distrusting, served] = times(3, () => door.greeted().link)
    failed!.say('\x16hello')
    failed!.handlers.closed(Object.assign(new Error(), { code: 'ERR_SSL_TLSV1_ALERT_UNKNOWN_CA' }))
    for (const link of [distrusting!, served!]) upgrade(link)
    served!.say(connectLine(asShop))
    for (const link of [distrusting!, served!, door.greeted().link]) link.hangUp()
    expect(door.logged('door.protocol-error')).toMatchObject([
      { from: '127.0.0.1:50000', kind: 'tls', text: 'ERR_SSL_TLSV1_ALERT_UNKNOWN_CA' },
      { kind: 'tls', text: expect.stringContaining('may not trust') },
    ])
    expect(door.memory.door.counts.ended['protocol-error']).toBe(2)
  })

  test('cannot start after other bytes, or twice', () => {
    const door = new GuardedDoor({ mode: 'open' })
    door.hasCertificate = true
    const [late, twice] = [door.greeted().link, door.greeted().link]
    late.say('SUB a')
    upgrade(twice)
    twice.handshake = undefined
    for (const link of [late, twice]) link.say('\x16hello')
    expect([late.handshake, twice.handshake]).toEqual([undefined, undefined])
  })

  test('gives a client the cluster id inside the session, and the mesh its exporter value', () => {
    const exporters: string[] = []
    const door = new GuardedDoor({ acceptor: acceptor(exporters) })
    door.hasCertificate = true
    const [client, peer] = [door.greeted().link, door.greeted().link]
    for (const link of [client, peer]) upgrade(link)
    client.say(`${connectLine({ ...asShop, protocol: 1 })}PING\r\n`)
    peer.say(connectLine(asPeer))
    door.connect(asPeer)
    expect(client.heard()).toMatch(/^PONG\r\nINFO .*"c1"/)
    expect(exporters).toEqual([session.exporter, ''])
    expect(door.memory.door.monitored(0).clients[0]!.facts.tls).toEqual(session)
  })

  test.each(['open', 'strict'] as const)(
    'writes nothing during a handshake in mode %s, and ends it after 5 s',
    (mode) => {
      const door = new GuardedDoor({ mode, limits: { pingIntervalMs: 1000 } })
      door.hasCertificate = true
      const { link } = door.greeted()
      link.say('\x16hello')
      door.memory.door.leave()
      door.memory.pass(4000)
      expect(outcomeOf(link)).toBe('waiting')
      door.memory.pass(1000)
      expect(outcomeOf(link)).toBe('closed')
    },
  )

  test('starts 200 handshakes a second in turn by address, and keeps at most 256 unfinished', () => {
    const door = new GuardedDoor({ mode: 'strict' })
    const hello = (peer?: string) => {
      const { link } = door.greeted(peer)
      link.say('\x16hello')
      return link
    }
    const established = hello(elsewhere)
    established.handshake!.secured(session)
    const flood = times(900, () => hello(elsewhere))
    const rightful = hello()
    const started = () => flood.filter(({ handshake }) => handshake !== undefined)
    door.memory.pass(50)
    expect(rightful.handshake).toBeDefined()
    door.memory.pass(949)
    expect(started()).toHaveLength(198)
    door.memory.pass(2000)
    expect(started().filter(({ destroyed }) => !destroyed)).toHaveLength(255)
    expect([rightful.destroyed, established.destroyed]).toEqual([false, false])
    flood.at(-1)!.say('x'.repeat(17_000))
    expect(flood.at(-1)!.destroyed).toBe(true)
  })
})
