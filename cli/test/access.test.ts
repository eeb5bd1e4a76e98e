// The logins of commands, and the parts of `user` and `acl` that need no cluster.
import { execFileSync } from 'node:child_process'
import { once } from 'node:events'
import {
  existsSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
import { type AddressInfo, createServer } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { PassThrough, Readable } from 'node:stream'
import { ownerField, verifyOwnerProof } from '@quorate/node/access/owner'
import { lackText, type Permission } from '@quorate/node/access/rights'
import { createNodeDisk } from '@quorate/node/storage/disk/disk.io'
import { formatNode } from '@quorate/node/storage/offline/format'
import { clusterIdField, QuorateError } from '@quorate/protocol'
import {
  encodePublicNkey,
  operationSender,
  type SecretLogin,
  secretLogin,
} from '@quorate/protocol/private'
import { afterAll, describe, expect, test, vi } from 'vitest'
import { questionOf, topicNote } from '../src/access/acl.ts'
import { newCredential, wantedCredential } from '../src/access/credential.ts'
import {
  checkOut,
  credentialsFor,
  currentServers,
  withCredentialsFile,
} from '../src/access/credentials-file.ts'
import { rightsText, topicNotes, userCommand } from '../src/access/grants.ts'
import { changedUsersText } from '../src/access/lock.ts'
import { CliCommand, type Environment } from '../src/common/command.ts'
import { type ClientOptions, targetFlags } from '../src/common/connection.ts'
import { randomPlan, writePlanFile } from '../src/common/plan-file.ts'
import { statusSource } from '../src/common/quorum.ts'
import { type Target, targetOf, withLoginAdvice } from '../src/common/target.ts'
import { describeFailure } from '../src/failure.ts'
import { createProgram } from '../src/program.ts'

const root = mkdtempSync(join(tmpdir(), 'quorate-access-'))
afterAll(() => rmSync(root, { recursive: true, force: true }))
const at = (name: string) => join(root, name)
const pem = (label: string) => `-----BEGIN ${label}-----\nAAAA\n-----END ${label}-----\n`
const authority = { certificates: [pem('CERTIFICATE')], key: pem('PRIVATE KEY') }
const plan = randomPlan([1, 2, 3].map((n) => ({ id: `n${n}`, address: `h${n}:1` })))
const nextSecret = 'b'.repeat(64)
writePlanFile(at('open'), plan)
writePlanFile(at('secure'), { ...plan, nextSecret, authority })
formatNode(createNodeDisk(), plan, 'n2', at('n2'))
for (const user of ['ada', 'bob']) {
  writeFileSync(at(user), JSON.stringify({ servers: [`tls://${user}:1`], user, password: 'p' }))
}

/** Parses the words as a client command does. A word after `@` names a file of this test. */
async function optionsOf(line: string, environment: Environment = {}, needsPlan = false) {
  const command = new CliCommand('quorate', environment).clientOptions().action(() => {})
  if (needsPlan) command.planOption('the plan')
  const words = line.split(' ').filter(Boolean)
  await command.parseAsync(
    words.map((word) => word.replace(/^@/, `${root}/`)),
    { from: 'user' },
  )
  return command.opts<ClientOptions>()
}

const failureText = (error: unknown) =>
  describeFailure(error, { command: 'quorate', verbose: true }).text

function refusal(permission: Permission): string {
  const { shown, remedy } = lackText(permission)
  return `user ada lacks ${shown}; grant ${remedy}`
}

describe('the target of a command', () => {
  const bob = { QUORATE_CREDENTIALS: at('bob') }
  const url = { QUORATE_SERVER: 'tls://eve:a,b/c@e:1,nats://eve:a,b/c@f:1' }

  test.each<[string, Environment, Partial<Target>]>([
    ['', {}, { kind: 'anonymous', servers: 'nats://127.0.0.1:4222' }],
    ['', { QUORATE_CREDENTIALS: '' }, { kind: 'anonymous' }],
    ['', bob, { user: 'bob', servers: 'tls://bob:1' }],
    ['', { ...bob, QUORATE_SERVER: 'e:1' }, { user: 'bob', servers: 'e:1' }],
    ['--server nats://127.0.0.1:4222', bob, { user: 'bob', servers: 'nats://127.0.0.1:4222' }],
    ['--credentials @ada', bob, { user: 'ada', servers: 'tls://ada:1' }],
    ['--plan @open', bob, { kind: 'owner', servers: 'h1:1,h2:1,h3:1' }],
    ['--plan @secure', bob, { kind: 'owner', servers: 'h1:1,h2:1,h3:1', ca: pem('CERTIFICATE') }],
    ['--data @n2', bob, { kind: 'owner', servers: 'h2:1,h1:1,h3:1' }],
    ['', url, { kind: 'url', servers: url.QUORATE_SERVER }],
    ['--credentials @ada', url, { user: 'ada', servers: 'tls://e:1,nats://f:1' }],
  ])('follows from "%s" and the environment (%#)', async (line, environment, expected) => {
    expect(await targetOf(await optionsOf(line, environment))).toMatchObject(expected)
  })

  test('has one login, but a command that updates the plan may log in with a file', async () => {
    const line = '--credentials @ada --plan @secure'
    await expect(optionsOf(line)).rejects.toThrow('--credentials and --plan are two ways to log in')
    expect(await targetOf(await optionsOf(line, {}, true))).toMatchObject({ user: 'ada' })
  })

  test('is the default server for the released commands that update a plan without an authority', async () => {
    const cluster = (await createProgram({})).commands.find((each) => each.name() === 'cluster')!
    const keeping = cluster.commands.filter((each) => each.opts()['keepsDefaultServer'])
    expect(keeping.map((each) => each.name())).toEqual(['add-node', 'replace-node', 'remove-node'])
    const serversOf = async (line: string) =>
      (await targetOf({ ...(await optionsOf(line)), keepsDefaultServer: true })).servers
    expect(await serversOf('--plan @open')).toBe('nats://127.0.0.1:4222')
    expect(await serversOf('--plan @secure')).toBe('h1:1,h2:1,h3:1')
  })

  test('is not read from a credentials file that is given as the plan', async () => {
    await expect(targetOf(await optionsOf('--plan @ada'))).rejects.toThrow(
      'take with --credentials',
    )
  })

  test('keeps TLS and the login when it moves on to other nodes', async () => {
    const { servers } = await targetOf({ ...(await optionsOf('', url)), addresses: ['x:1'] })
    expect(servers).toBe('tls://eve:a,b/c@x:1')
  })

  test('is repeated in suggested commands, as far as it came from flags', async () => {
    expect(targetFlags(await optionsOf('', bob))).toBe('')
    expect(targetFlags(await optionsOf('--plan p --server h:1'))).toBe(' --server h:1 --plan p')
  })

  const fabric = { QUORATE_FABRIC: 'nats://v:1', QUORATE_FABRIC_NAME: 'eu' }

  test.each<[string, Environment, ClientOptions['overFabric']]>([
    ['', { QUORATE_FABRIC: '', QUORATE_FABRIC_NAME: 'eu' }, undefined],
    ['', fabric, { fabric: 'nats://v:1', fabricName: 'eu' }],
    ['--fabric-name us', fabric, { fabric: 'nats://v:1', fabricName: 'us' }],
    ['--fabric f:1', { ...fabric, ...url }, { fabric: 'f:1', fabricName: 'eu' }],
    ['--server h:1', fabric, undefined],
  ])(
    'is on a fabric or not, by "%s" and the environment (%#)',
    async (line, environment, flags) => {
      const options = await optionsOf(line, environment)
      expect(options.overFabric).toEqual(flags)
      expect((await targetOf(options)).kind).toBe('anonymous')
    },
  )

  test.each<[string, Environment, string]>([
    ['--server h:1 --fabric f:1', {}, '--server and --fabric are two ways'],
    ['', { ...fabric, QUORATE_SERVER: 'h:1' }, 'QUORATE_SERVER and QUORATE_FABRIC are two ways'],
    ['--fabric-name eu', {}, '--fabric-name needs --fabric'],
  ])(
    'is refused if "%s" and the environment leave it open (%#)',
    async (line, environment, text) => {
      await expect(optionsOf(line, environment)).rejects.toThrow(text)
    },
  )

  test('on a fabric is repeated in suggested commands, as far as it came from flags', async () => {
    expect(targetFlags(await optionsOf('', fabric))).toBe('')
    expect(targetFlags(await optionsOf('--fabric f:1 --fabric-creds c --plan p', fabric))).toBe(
      ' --fabric f:1 --fabric-creds c --plan p',
    )
  })

  async function ownerOf(line: string): Promise<SecretLogin> {
    return Reflect.get((await targetOf(await optionsOf(line))).login, secretLogin)
  }

  test('may be a node without logins only if the plan has no authority', async () => {
    const [open, secure] = [await ownerOf('--plan @open'), await ownerOf('--plan @secure')]
    expect(open({}, '')).toBeUndefined()
    expect(() => secure({}, '')).toThrow('the node has no logins')
  })

  /** Runs a command against a server that greets with `info` and answers CONNECT with `answer`. */
  async function failureAt(info: object, answer: string, line: string) {
    let heard = ''
    const server = createServer((socket) => {
      socket.on('error', () => {}).write(`INFO ${JSON.stringify(info)}\r\n`)
      socket.on('data', (chunk) => {
        heard += chunk
        socket.end(answer)
      })
    }).listen(0, '127.0.0.1')
    await once(server, 'listening')
    const address = `127.0.0.1:${(server.address() as AddressInfo).port}`
    const words = [...line.split(' '), '--plan', at('open'), '--server', address]
    const program = await createProgram({})
    const failure = await program.parseAsync(words, { from: 'user' }).catch(failureText)
    server.close()
    return { failure, heard }
  }

  test.each(['user ls', 'acl explain ada admin', 'cluster lock'])(
    'of %s is told nothing unless it has the owner login',
    async (line) => {
      expect(await failureAt({}, '', line)).toEqual({
        failure: expect.stringContaining('the node has no logins'),
        heard: '',
      })
    },
  )

  test.each([
    ['cluster add-node n4 --address h4:1', 'f'.repeat(16), 'QUORATE_WRONG_CLUSTER'],
    ['cluster replace-node n2', 'f'.repeat(16), 'QUORATE_WRONG_CLUSTER'],
    ['cluster remove-node n2', 'f'.repeat(16), 'QUORATE_WRONG_CLUSTER'],
    ['cluster remove-node n2', plan.clusterId, 'QUORATE_AUTHENTICATION'],
  ])('of %s is told apart from a wrong secret by its cluster id (%#)', async (line, id, code) => {
    const info = { [ownerField]: true, nonce: 'n', [clusterIdField]: id }
    const { failure } = await failureAt(info, "-ERR 'Authorization Violation'\r\n", line)
    expect(failure).toContain(code)
  })

  test.each([plan.secret, nextSecret])(
    'accepts the plan during a rotation (%#)',
    async (secret) => {
      const { fields } = (await ownerOf('--plan @secure'))({ [ownerField]: true, nonce: 'n' }, '')!
      const secrets = { proven: () => secret, accepted: () => [secret] }
      expect(verifyOwnerProof(secrets, fields[ownerField], 'n', '')).toMatchObject({ secret })
    },
  )

  test.each<[string, QuorateError, string]>([
    ['', new QuorateError('QUORATE_AUTHENTICATION'), 'next: log in with --credentials FILE'],
    ['--credentials @ada', new QuorateError('QUORATE_AUTHENTICATION'), 'quorate user rotate ada'],
    ['--plan @open', new QuorateError('QUORATE_AUTHENTICATION'), 'has not been rotated'],
    [
      '--data @n2',
      new QuorateError('QUORATE_AUTHENTICATION'),
      'at h2:1,h1:1,h3:1, or pass --server',
    ],
    [
      '--credentials @ada',
      new QuorateError('QUORATE_PERMISSION', refusal({ right: 'consume', on: 'logs.>' })),
      "quorate user grant ada --consume 'logs.>'\n",
    ],
    [
      '--credentials @ada',
      new QuorateError('QUORATE_PERMISSION', refusal({ right: 'group', on: 'billing' })),
      'quorate user grant ada --group billing\n',
    ],
    [
      '--credentials @ada',
      new QuorateError(
        'QUORATE_PERMISSION',
        'user ada lacks consume on a source of $dlq.g; grant --consume on',
      ),
      "quorate acl explain ada consume '$dlq.g'\n",
    ],
    [
      '--credentials @ada',
      new QuorateError(
        'QUORATE_CONNECTION_FAILED',
        "h:1 (the node's certificate is from an unknown authority)",
      ),
      `next: quorate cert trust CA_FILE ${at('ada')},`,
    ],
    [
      '--credentials @ada',
      new QuorateError('QUORATE_PERMISSION', refusal({ right: 'describe', on: 'orders' })),
      'lacks any right on topic orders; grant --produce, --consume or --manage on it, or --role monitor\nnext: ask an admin to give one',
    ],
    [
      '--plan @secure',
      new QuorateError(
        'QUORATE_CONNECTION_FAILED',
        'h:1 (the node has no logins; upgrade it first)',
      ),
      'next: upgrade all nodes',
    ],
    [
      '--credentials @ada',
      new QuorateError('QUORATE_CONNECTION_FAILED', "h:1 (the node's certificate has expired)"),
      'quorate cert issue',
    ],
  ])('decides the advice for "%s" (%#)', async (line, error, advice) => {
    const target = await targetOf(await optionsOf(line))
    expect(failureText(withLoginAdvice(error, target))).toContain(advice)
  })
})

test.each([
  ['file', 'shop', false],
  ['file', 'ada', true],
  ['file', undefined, false],
  ['url', undefined, false],
  ['owner', undefined, true],
  ['anonymous', undefined, true],
] as const)('the status is asked only where it is allowed: %s %s', async (kind, user, isAsked) => {
  const clusterStatus = vi.fn()
  const explain = async ({ body }: { body: { user: string } }) => ({ allowed: body.user === 'ada' })
  const admin = { clusterStatus, [operationSender]: explain }
  await statusSource({ admin } as never, { kind, user })({})
  expect(clusterStatus).toHaveBeenCalledTimes(Number(isAsked))
})

test('an error that repeats the text of a node cannot control the terminal', () => {
  const text = failureText(new QuorateError('QUORATE_PERMISSION', 'a\u001b[2Jb\u009b\u202e'))
  expect(text).toContain('a\\u001b[2Jb\\u009b\\u202e')
  expect(text.replaceAll('\n', '')).not.toMatch(/\p{Cc}/u)
})

test('cluster lock names the users that were added or changed after it had shown them', () => {
  const user = (name: string, more = {}) => ({ name, grants: [], credentials: [], ...more })
  const shown = [user('ada'), user('bob'), user('gone')]
  expect(changedUsersText(shown, shown.slice(0, 2))).toBe('')
  const text = changedUsersText(shown, [user('ada'), user('bob', { role: 'admin' }), user('eve')])
  expect(text).toMatch(/^warning: .*\nbob +admin.*\neve/s)
  expect(text).not.toContain('ada')
})

test('a topic grant gets a note if it is * or names no existing topic', async () => {
  const grants = [
    ...['orders', 'oders', '*', 'app-*', 'logs.>'].map((on) => ({ right: 'produce', on }) as const),
    { right: 'group', on: 'billing' } as const,
  ]
  const notes = (listTopics: () => Promise<unknown>) =>
    topicNotes({ admin: { listTopics } } as never, grants)
  expect(await notes(async () => [{ topic: 'orders' }])).toMatch(
    /^note: '\*' matches only .*\nnote: there is no topic oders;.*\n$/,
  )
  expect(await notes(() => Promise.reject(new Error('no answer')))).not.toContain('no topic')
})

test('a grant on __dlq.billing gets a note about dead letters, unless a real topic has that name', async () => {
  const notes = (topic: string) =>
    topicNotes({ admin: { listTopics: async () => [{ topic }] } } as never, [
      { right: 'consume', on: '__dlq.billing' },
    ])
  expect(await notes('orders')).toContain("consume '$dlq.billing'")
  expect(await notes('__dlq.billing')).toBe('')
})

test.each([
  ['user add ada --consume a.txt b.txt', "quote patterns such as 'logs.>'"],
  ['user grant ada --consume a.txt b.txt', "quote patterns such as 'logs.>'"],
  ['user add ada --consume logs.', "quote a pattern, as in 'logs.>'"],
  ['user rotate ada --finish --cancel', 'give either --finish or --cancel'],
  ['user rotate ada --cancel --token', '--cancel makes no credential'],
])('the mistake in "%s" is explained', async (line, advice) => {
  const words = line.split(' ')
  const program = await createProgram({ QUORATE_SERVER: 'http://nowhere' }, undefined, words)
  await expect(program.parseAsync(words, { from: 'user' })).rejects.toThrow(advice)
})

describe('a new credential', () => {
  const piped = (text: string) =>
    wantedCredential(
      { passwordStdin: true },
      { input: Readable.from([Buffer.from(text)]), output: new PassThrough() },
    )

  test('is a password of 128 bits or a token of 256 bits', () => {
    expect(newCredential({}).secret.password).toMatch(/^[0-9a-f]{32}$/)
    expect(newCredential({ kind: 'token' }).secret.token).toMatch(/^[0-9a-f]{64}$/)
  })

  test('keeps the salt and the kind of the credential that it follows', () => {
    const user = { name: 'ada', grants: [], salt: 'a'.repeat(32) }
    const chosen = { kind: 'password', password: 'a chosen password' } as const
    expect(newCredential(chosen, { ...user, credentials: ['password'] }).verifier).toMatchObject({
      salt: user.salt,
      generated: false,
    })
    expect(newCredential({}, { ...user, credentials: ['token'] }).verifier.kind).toBe('token')
    expect(() => newCredential({}, { ...user, credentials: ['nkey'] })).toThrow('with --nkey')
  })

  test.each(['', '\n', '\r\n'])('does not include the line end %j of the input', async (end) => {
    expect((await piped(` twelve chars ${end}`)).password).toBe(' twelve chars ')
  })

  test.each([
    ['\n', 'is empty'],
    ['hunter2hunt\n', 'too short'],
    ['hunter2'.repeat(19), 'too long'],
    ['hunter2hunter2\n\n', 'one line of printable ASCII'],
    ['hunter2hunter2ü', 'one line of printable ASCII'],
  ])('is refused for the input %j, which is not shown', async (text, problem) => {
    const failure = failureText(await piped(text).catch((error) => error))
    expect(failure).toContain(problem)
    expect(failure).not.toContain('hunter2')
  })

  test('is typed twice on a terminal, which does not show it', async () => {
    const typed = (keys: string) => {
      const input = Object.assign(new PassThrough(), { isTTY: true, setRawMode: vi.fn() })
      const output = new PassThrough()
      input.write(keys)
      return { input, output, wanted: wantedCredential({ passwordStdin: true }, { input, output }) }
    }
    const { input, output, wanted } = typed('hunter2hunter2\rhunter2hunter2\r')
    expect((await wanted).password).toBe('hunter2hunter2')
    expect(input.setRawMode.mock.calls).toEqual([[true], [false]])
    expect((await output.end().toArray()).join('')).toBe('password: \nthe same password again: \n')
    await expect(typed('hunter2hunter2\rhunter2hunter3\r').wanted).rejects.toThrow('differ')
    await expect(typed('hunter\u0003').wanted).rejects.toThrow('nothing was changed')
  })

  test('may be a public NKey', async () => {
    const nkey = encodePublicNkey(new Uint8Array(32))
    const { verifier } = newCredential(await wantedCredential({ nkey }))
    expect(verifier).toEqual({ kind: 'nkey', publicKey: nkey })
  })

  const seed = 'SUAAOBYHA4DQOBYHA4DQOBYHA4DQOBYHA4DQOBYHA4DQOBYHA4DQOBZ5FE'
  test.each([
    `user add ada --nkey ${seed}`,
    `user add ${seed}`,
    `user add ada --token ${seed}`,
    `user rotate ada --password-stdin ${seed}`,
    `user add ada --password ${seed}`,
    `user add ada --password=${seed}`,
    `user add ada:${seed}`,
    `user ls --server ada:${seed}@nowhere`,
  ])('is not shown when it is given as in: %s', async (line) => {
    const words = line.split(' ')
    const program = await createProgram({ QUORATE_SERVER: 'http://nowhere' }, undefined, words)
    const error = await program.parseAsync(words, { from: 'user' }).catch((thrown) => thrown)
    expect(error).toMatchObject({ name: 'UsageError' })
    expect(failureText(error)).not.toContain(seed.slice(0, 10))
  })
})

describe('the file of --out', () => {
  const content = credentialsFor({ servers: 'nats://eve:hunter2@h:1, g:2', ca: 'PEM' }, 'ada', {
    token: 't',
  })
  const failing = (name: string, error: Error) =>
    withCredentialsFile(at(name), content, 'CHECK', () => Promise.reject(error)).catch(failureText)

  test.each([
    ['a node has moved', 'tls://a:1,tls://b:1', true, 'tls://moved:1,tls://b:1,tls://c:1'],
    ['all addresses are current', 'c:1,b:1', true, 'c:1,b:1'],
    ['they lead through a tunnel', 'tunnel:1,tunnel:2', true, 'tunnel:1,tunnel:2'],
    ['--server names them', 'a:1,b:1', false, 'a:1,b:1'],
  ])('has the right addresses if %s', async (_, servers, isServerDefault, expected) => {
    const members = ['moved:1', 'b:1', 'c:1'].map((address) => ({ address }))
    const client = { admin: { [operationSender]: async () => ({ members }) } } as never
    const target = { servers, source: 'ada.json' }
    expect(await currentServers(client, target, { isServerDefault })).toBe(expected)
  })

  test('is complete and private before the request, and has nothing of the admin', async () => {
    await withCredentialsFile(at('out'), content, '', async () => {
      expect(statSync(at('out')).mode & 0o777).toBe(0o600)
      expect(JSON.parse(readFileSync(at('out'), 'utf8'))).toEqual({
        servers: ['tls://h:1', 'tls://g:2'],
        user: 'ada',
        token: 't',
        ca: 'PEM',
      })
    })
  })

  test('replaces no file and follows no link', async () => {
    symlinkSync(at('behind'), at('link'))
    for (const name of ['ada', 'link']) {
      expect(() => checkOut(at(name))).toThrow('is never overwritten')
      expect(await failing(name, new Error('the request was sent'))).toContain('EEXIST')
    }
    expect(readFileSync(at('ada'), 'utf8')).toContain('"password":"p"')
    expect(existsSync(at('behind'))).toBe(false)
  })

  test.each(['QUORATE_USER_EXISTS', 'QUORATE_PERMISSION'] as const)(
    'is removed after %s',
    async (code) => {
      expect(await failing(code, new QuorateError(code))).toContain(code)
      expect(existsSync(at(code))).toBe(false)
    },
  )

  test('is kept, with an explanation, if the outcome is unknown', async () => {
    const text = await failing(
      'unknown',
      new QuorateError('QUORATE_TIMEOUT', '', { outcome: 'unknown' }),
    )
    expect(text).toMatch(
      /then: .*unknown was kept, because the change may have taken effect; if CHECK/,
    )
    expect(existsSync(at('unknown'))).toBe(true)
  })
})

describe('acl explain', () => {
  test.each([
    ['produce orders', { right: 'produce', on: 'orders' }],
    ['consume group', { right: 'consume', on: 'group' }],
    ['group billing', { right: 'group', on: 'billing' }],
    ['consume group billing', { right: 'group', on: 'billing' }],
    ['backup', { right: 'backup' }],
    ['manage on group billing', { right: 'manage-group', on: 'billing' }],
    ['describe topic on', { right: 'describe', on: 'on' }],
    ['monitor', { right: 'monitor' }],
    ['role admin', { right: 'admin' }],
  ])('understands "%s"', (line, question) => {
    const [right, ...resource] = line.split(' ')
    expect(questionOf(right!, resource)).toEqual(question)
  })

  test.each(['produce', 'produce group billing', 'consume a b', 'admin orders'])(
    'refuses "%s"',
    (line) => {
      const [right, ...resource] = line.split(' ')
      expect(() => questionOf(right!, resource)).toThrow(
        expect.objectContaining({ name: 'UsageError' }),
      )
    },
  )

  test('says that it has judged a topic if the right also exists for groups', () => {
    expect(topicNote('consume', ['billing'])).toMatch(
      /the topic billing; .* consume group billing\n$/,
    )
    expect(topicNote('consume', ['group', 'billing']) + topicNote('produce', ['billing'])).toBe('')
  })

  test('prints a command that a shell passes on unchanged', async () => {
    const on = "a'$(b);.>"
    const flags = rightsText({ grants: [{ right: 'publish', on }] })
    const line = userCommand('grant', '-ada', flags, await optionsOf(''))
    const words = execFileSync('sh', ['-c', `printf '%s\\n' ${line}`], { encoding: 'utf8' })
    expect(words.trimEnd().split('\n').slice(3)).toEqual(['--publish', on, '--', '-ada'])
  })
})
