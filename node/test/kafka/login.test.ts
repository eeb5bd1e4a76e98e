import { createHash, createHmac, pbkdf2Sync } from 'node:crypto'
import { describe, expect, test } from 'vitest'
import { kafkaErrors as errors } from '../../src/api/kafka-errors.ts'
import {
  ada,
  everybody,
  rotatedCredential,
  script,
  secrets,
  session,
  shop,
} from '../doors/guarded-door.ts'
import {
  DoorRig,
  fetchFrame,
  framed,
  frameOf,
  lengthOf,
  produceFrame,
  type RigLink,
} from './door-rig.ts'

/** The node's token, the error code, or undefined if the node sent nothing. */
type Answer = string | number | undefined

/** Sends the handshake, and returns a function that exchanges one token. */
function begin(link: RigLink, mechanism: string, version = 1): (token: string) => Answer {
  expect(link.ask('SaslHandshake', version, { mechanism })?.errorCode).toBe(0)
  return (token) => {
    const authBytes = Buffer.from(token)
    if (version === 0) return link.exchange(framed(authBytes))?.toString()
    const response = link.ask('SaslAuthenticate', 2, { authBytes })
    return response && (response.errorCode || Buffer.from(response.authBytes).toString())
  }
}

const saltedPasswords = new Map<string, Buffer>()

interface LoginOptions {
  readonly version?: number
  /** Changes the final SCRAM message before it is signed. */
  readonly edit?: (message: string) => string
}

/** Returns `ok`, the error code, or undefined if the node sent nothing. */
function logIn(
  link: RigLink,
  mechanism: string,
  [user, password]: readonly [string, string],
  { version, edit = String }: LoginOptions = {},
): Answer {
  const send = begin(link, mechanism, version)
  if (mechanism === 'PLAIN') {
    const answer = send(`\0${user}\0${password}`)
    return answer === '' ? 'ok' : answer
  }
  const bits = Number(mechanism.slice(-3))
  const hash = `sha${bits}`
  const first = `n=${user},r=mine`
  const challenge = String(send(`n,,${first}`))
  const [nonce, salt = '', iterations] = challenge.split(',').map((field) => field.slice(2))
  const key = hash + salt + password
  const salted =
    saltedPasswords.get(key) ??
    pbkdf2Sync(password, Buffer.from(salt, 'base64'), Number(iterations), bits / 8, hash)
  saltedPasswords.set(key, salted)
  const hmac = (secret: Buffer, text: string) => createHmac(hash, secret).update(text).digest()
  const final = edit(`c=biws,r=${nonce}`)
  const signed = [first, challenge, final].join()
  const clientKey = hmac(salted, 'Client Key')
  const signature = hmac(createHash(hash).update(clientKey).digest(), signed)
  const proof = Buffer.from(clientKey.map((byte, index) => byte ^ signature[index]!))
  const answer = send(`${final},p=${proof.toString('base64')}`)
  return answer === `v=${hmac(hmac(salted, 'Server Key'), signed).toString('base64')}`
    ? 'ok'
    : answer
}

const asAda = ['ada', secrets.chosen] as const
const asShop = ['shop', secrets.generated] as const
const scram = 'SCRAM-SHA-256'

describe.each(['PLAIN', scram, 'SCRAM-SHA-512'])('%s', (mechanism) => {
  test.each([0, 1])(
    'logs a user in after handshake version %i, and refuses a wrong password',
    (version) => {
      const rig = new DoorRig('locked')
      const [right, wrong] = [rig.connect(), rig.connect()]
      expect(logIn(right, mechanism, asAda, { version })).toBe('ok')
      expect(logIn(wrong, mechanism, ['ada', 'guess'], { version })).toBe(
        version === 0 ? undefined : 58,
      )
      for (const link of [right, wrong]) link.send(fetchFrame(0))
      rig.pass(6000)
      expect([right.isClosed, wrong.isClosed]).toEqual([false, true])
      expect(rig.started.map(({ caller }) => caller.login?.user)).toEqual(['ada'])
      for (const event of ['audit.login', 'audit.login-failed'])
        expect(rig.access.logged(event)).toMatchObject([{ user: 'ada', door: 'kafka' }])
    },
  )

  test('logs in a client that takes half a minute for each step', () => {
    const rig = new DoorRig('locked')
    const link = rig.connect()
    const ask = link.ask.bind(link)
    link.ask = (...request) => {
      rig.pass(30_000)
      return ask(...request)
    }
    expect(link.ask('ApiVersions', 3, {})?.errorCode).toBe(0)
    expect(logIn(link, mechanism, asAda)).toBe('ok')
  })

  test('accepts both passwords during a rotation, and then closes the connection of the old one', () => {
    const rig = new DoorRig('locked')
    rig.access.change([{ ...ada, credentials: [...ada.credentials, rotatedCredential] }])
    const [old, rotated] = [rig.connect(), rig.connect()]
    expect(logIn(old, mechanism, asAda)).toBe('ok')
    expect(logIn(rotated, mechanism, ['ada', secrets.rotated])).toBe('ok')
    rig.access.change([{ ...ada, credentials: [rotatedCredential] }])
    expect([old.isClosed, rotated.isClosed]).toEqual([true, false])
  })

  test('shares the throttle of the NATS door, sends no error when throttled, and exempts generated passwords', () => {
    const rig = new DoorRig('locked')
    for (const user of ['ada', 'shop']) {
      for (const pass of ['a', 'b', 'c', 'd']) rig.access.attempt({ user, pass })
      expect(logIn(rig.connect(), mechanism, [user, 'guess'])).toBe(
        errors.SASL_AUTHENTICATION_FAILED,
      )
    }
    expect(logIn(rig.connect(), mechanism, asAda)).toBeUndefined()
    expect(rig.closings.at(-1)).toMatchObject({ reason: 'login-unjudged' })
    expect(logIn(rig.connect(), mechanism, asShop)).toBe('ok')
    expect(logIn(rig.connect('10.0.0.9:1'), mechanism, asAda)).toBe('ok')
    rig.pass(2000)
    expect(logIn(rig.connect(), mechanism, asAda)).toBe('ok')
  })

  test('logs neither an unknown name nor a password, and accepts a token only with PLAIN', () => {
    const rig = new DoorRig('locked')
    expect(logIn(rig.connect(), mechanism, ['mistyped', 'guess'])).toBe(
      errors.SASL_AUTHENTICATION_FAILED,
    )
    expect(logIn(rig.connect(), mechanism, ['script', secrets.token])).toBe(
      mechanism === 'PLAIN' ? 'ok' : 58,
    )
    expect(JSON.stringify(rig.access.memory.log.records)).not.toMatch(/mistyped|guess|e3a1/)
  })

  test('gets no error from a node that has no access table yet', () => {
    const link = new DoorRig('unknown').connect()
    expect([logIn(link, mechanism, asAda), link.isClosed]).toEqual([undefined, true])
  })
})

describe('SCRAM', () => {
  test('gives each name without a password a stable salt that depends on the cluster secret', () => {
    const rig = new DoorRig('locked')
    const saltOf = (name: string) =>
      String(begin(rig.connect(), scram)(`n,,n=${name},r=x`)).split(',')[1]!
    const salts = ['ada', 'script', 'device', 'nobody'].map(saltOf)
    expect([new Set(salts).size, new Set(salts.map(({ length }) => length)).size]).toEqual([4, 1])
    expect(saltOf('nobody')).toBe(salts[3])
    rig.access.accepted = ['cd'.repeat(32)]
    expect(saltOf('nobody')).not.toBe(salts[3])
  })

  test.each([
    ['r=', 'r=mine', 'ok'],
    ['r=mine', 'r=other', errors.SASL_AUTHENTICATION_FAILED],
    ['c=biws', 'c=eSws', errors.SASL_AUTHENTICATION_FAILED],
  ])('answers a final message in which %s is %s with %s', (from, to, expected) => {
    const edit = (message: string) => message.replace(from, to)
    expect(logIn(new DoorRig('locked').connect(), scram, asAda, { edit })).toBe(expected)
  })

  test('does not admit a user who is removed between the two messages', () => {
    const rig = new DoorRig('locked')
    const edit = (message: string) => {
      rig.access.change([shop])
      return message
    }
    expect(logIn(rig.connect(), scram, asAda, { edit })).toBeUndefined()
  })
})

describe('a locked node', () => {
  test.each([
    ['PLAIN', `shop\0ada\0${secrets.chosen}`],
    ['PLAIN', `\0ada\0${secrets.chosen}\0`],
    ['PLAIN', ''],
    [scram, 'n,a=shop,n=ada,r=x'],
    [scram, 'p=tls-exporter,,n=ada,r=x'],
  ])('refuses the %s message %j', (mechanism, token) => {
    expect(begin(new DoorRig('locked').connect(), mechanism)(token)).toBe(
      errors.SASL_AUTHENTICATION_FAILED,
    )
  })

  test('serves only small ApiVersions and SASL requests before the login, for ten minutes', () => {
    const rig = new DoorRig('locked')
    const halfway = rig.connect()
    begin(halfway, scram)('n,,n=ada,r=x')
    halfway.send(fetchFrame(0))
    rig.connect().send(lengthOf(65_537))
    expect(
      rig.connect().ask('SaslAuthenticate', 1, { authBytes: new Uint8Array() })?.errorCode,
    ).toBe(errors.ILLEGAL_SASL_STATE)
    const slow = rig.connect()
    expect(slow.ask('ApiVersions', 3, {})?.errorCode).toBe(0)
    expect(slow.ask('SaslHandshake', 1, { mechanism: 'GSSAPI' })).toEqual({
      errorCode: errors.UNSUPPORTED_SASL_MECHANISM,
      mechanisms: ['PLAIN', scram, 'SCRAM-SHA-512', 'OAUTHBEARER'],
    })
    rig.pass(601_000)
    const reasons = ['login-refused', 'frame-too-large', 'protocol-error', 'connect-timeout']
    expect(rig.closings).toMatchObject(reasons.map((reason) => ({ reason })))
    expect([rig.started, rig.door.connections]).toEqual([[], 0])
  })

  test('holds requests back while a password is hashed, and allows no second login', () => {
    const rig = new DoorRig('locked')
    const link = rig.connect()
    begin(link, 'PLAIN')
    const authBytes = Buffer.from(`ada\0ada\0${secrets.chosen}`)
    link.send(frameOf('SaslAuthenticate', 1, { authBytes }), fetchFrame(1))
    expect(rig.started).toEqual([])
    rig.pass(20)
    rig.answer(0)
    expect(link.answered()).toEqual([0, 1])
    expect(link.ask('SaslHandshake', 1, { mechanism: 'PLAIN' })?.errorCode).toBe(
      errors.ILLEGAL_SASL_STATE,
    )
  })

  test("does not let one user's half-sent requests stall another user", () => {
    const rig = new DoorRig('locked')
    const connect = (user: readonly [string, string]) => {
      const link = rig.connect()
      expect(logIn(link, 'PLAIN', user)).toBe('ok')
      return link
    }
    const stalled = [1, 2, 3].map(() => connect(asShop).send(lengthOf(100 * 2 ** 20)))
    for (const user of [asShop, asAda]) connect(user).send(produceFrame(0, { bytes: 100_000 }))
    expect(rig.servedUsers).toEqual(['ada'])
    for (const link of stalled) link.hangUp()
    rig.answer(0)
    expect(rig.servedUsers).toEqual(['ada', 'shop'])
    rig.answer(1)
    expect(rig.door.context.budget.usedBytes).toBe(0)
  })

  test('closes the oldest pending login of the busiest address, and limits logged-in connections separately', () => {
    const rig = new DoorRig('locked', { loginsWaitingMax: 3, connectionsMax: 1 })
    const user = rig.connect('10.0.0.9:1')
    const crowd = [1, 2, 3].map(() => rig.connect())
    expect(crowd.map(({ isClosed }) => isClosed)).toEqual([true, false, false])
    expect(logIn(user, 'PLAIN', asShop)).toBe('ok')
    expect(logIn(crowd[1]!, 'PLAIN', asShop)).toBeUndefined()
  })

  test.each([
    ['is removed', script],
    ['loses a grant', { ...shop, grants: [] }],
  ])('sends nothing to the waiting Fetch of a user who %s', (_what, remaining) => {
    const rig = new DoorRig('locked')
    const link = rig.connect()
    logIn(link, 'PLAIN', asShop)
    link.send(fetchFrame(0))
    rig.access.change([remaining])
    rig.answer(0, 100)
    expect([link.answered(), link.isClosed]).toEqual([[], true])
  })
})

describe('a cluster that is not locked', () => {
  test.each(['open', 'auditing'] as const)(
    'admits a wrong PLAIN login but no wrong SCRAM login when %s',
    (mode) => {
      const rig = new DoorRig(mode)
      expect(logIn(rig.connect(), 'PLAIN', ['ada', 'guess'])).toBe('ok')
      expect(logIn(rig.connect(), scram, ['ada', 'guess'])).toBe(errors.SASL_AUTHENTICATION_FAILED)
      expect(rig.door.anonymousClients).toBe(1)
      expect(rig.access.logged('audit.login-failed')).toHaveLength(mode === 'open' ? 0 : 2)
    },
  )

  test('closes every connection without a login when it is locked', () => {
    const rig = new DoorRig('auditing')
    const links = [rig.connect(), rig.connect(), rig.connect().send(fetchFrame(0))]
    logIn(links[0]!, scram, asAda)
    rig.access.change(everybody)
    expect(links.map(({ isClosed }) => isClosed)).toEqual([false, true, true])
  })
})

test.each(['strict', 'locked'] as const)(
  'a %s node with a certificate accepts TLS, and only a strict one requires it',
  (mode) => {
    const rig = new DoorRig(mode)
    rig.access.hasCertificate = true
    const hello = Uint8Array.of(0x16, 3, 1)
    const secure = rig.connect().send(hello)
    secure.handshake!.secured(session)
    expect(logIn(secure, scram, asAda)).toBe('ok')
    expect(rig.connect().ask('ApiVersions', 3, {}) === undefined).toBe(mode === 'strict')
    rig.connect().send(hello).hangUp()
    expect(rig.closings.at(-1)).toMatchObject({ text: expect.stringContaining('may not trust') })
  },
)
