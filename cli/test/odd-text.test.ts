// Text from clients must not be able to control the terminal of whoever reads a log or the output of a command.

import { tokenVerifier } from '@quorate/node/access/verifiers'
import { answerHttp, type HttpSources } from '@quorate/node/doors/http/routes'
import { handlers } from '@quorate/node/handlers/modules'
import { pinoLog } from '@quorate/node/observe/log.io'
import { expect, test, vi } from 'vitest'
import { RightsRig } from '../../node/test/access/rights-rig.ts'
import { formatRows } from '../src/common/output.ts'
import { keyText } from '../src/common/text.ts'

const name = 'a\u009b2J\u202e\u2066\u2028\u007f\\\u001bü'
const raw = /[^\n -~ü]/

test('the log escapes control characters, and keeps the value', () => {
  const lines: string[] = []
  const log = pinoLog({ base: {}, stream: { write: (line) => void lines.push(line) } })
  log.error('door.test', { name, error: new Error(name) })
  expect(lines[0]).not.toMatch(raw)
  expect(JSON.parse(lines[0]!)).toMatchObject({ name, error: { message: name } })
})

test.each(['json', 'jsonl', 'table'] as const)('-o %s escapes control characters', (format) => {
  const text = formatRows(format, [{ name }], { name })
  expect(text).not.toMatch(raw)
  if (format !== 'table') expect(JSON.parse(text)).toEqual({ name })
})

test('/connz escapes control characters', () => {
  const sources = { nats: () => ({ connz: () => ({ name }) }) } as unknown as HttpSources
  const { body } = answerHttp('GET', '/connz', sources)
  expect(body).not.toMatch(raw)
  expect(JSON.parse(body)).toEqual({ name })
})

test('a table shows the spaces at the ends of a key', () => {
  expect(keyText({ key: ' a b ' })).toBe('\\u0020a b\\u0020')
})

test('no new user gets a name that a URL cannot contain, and an existing one keeps working', () => {
  const rig = new RightsRig(1).lock()
  const add = (user: string) => ({ name: user, create: true, credential: tokenVerifier(user) })
  for (const user of ['.', '..'])
    expect(rig.owner.ask('user-set', add(user)).text).toContain('choose another')
  expect(rig.owner.code('user-set', add('...'))).toBe('ok')

  // This is the command that an older version proposes.
  const spy = vi.spyOn(handlers, 'user-list')
  rig.owner.call('user-list')
  const { metadataLog, host } = spy.mock.calls[0]![0]
  const rest = { grant: [], revoke: [], finishRotation: false, seenIndex: 0 }
  const command = {
    kind: 'set-user',
    requestId: metadataLog.requestId(),
    ...add('..'),
    ...rest,
  } as const
  metadataLog.propose(command, host.monotonicMs() + 1000, () => {})
  rig.cluster.pass(500)
  rig.owner.call('user-set', { name: '..', role: 'monitor' })
  expect(rig.connect('..', 'n1').code('status')).toBe('ok')
  rig.owner.call('user-remove', { name: '..' })
  expect(rig.owner.code('user-list', { name: '..' })).toBe('QUORATE_UNKNOWN_USER')
})
