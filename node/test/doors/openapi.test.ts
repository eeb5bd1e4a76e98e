import { readFileSync } from 'node:fs'
import { errorTable, type Verb, verbTable } from '@quorate/protocol'
import { httpRoutes } from '@quorate/protocol/private'
import { Validator } from '@seriousme/openapi-schema-validator'
import { expect, test } from 'vitest'
import { statusOfCode } from '../../src/doors/http/statuses.ts'
import { openApiDoor } from './http-api-door.ts'

const forTheLibrary = 'It is a step of the client library, which talks to each leader itself.'
const forTheBackupCommand = 'Only `quorate backup create` can turn the replies into a backup.'
const needsThePlan = 'The command that uses it also needs the cluster plan or a data directory.'
const withoutRoute: { readonly [Each in Verb]?: string } = {
  produce: '`send` does the same, and more.',
  next: '`receive` does the same, and more.',
  offsets: '`describe` has the first and last offsets, and `read` seeks by time.',
  'find-key':
    'It takes the hash of an idempotency key, and a repeated `send` finds the same record.',
  write: forTheLibrary,
  fetch: forTheLibrary,
  producer: forTheLibrary,
  route: forTheLibrary,
  leader: forTheLibrary,
  session: forTheLibrary,
  take: forTheLibrary,
  settle: forTheLibrary,
  transact: forTheLibrary,
  clock: forTheLibrary,
  checks: forTheLibrary,
  members: needsThePlan,
  'node-add': needsThePlan,
  'node-replace': needsThePlan,
  'node-remove': needsThePlan,
  'node-give-up': needsThePlan,
  'backup-logs': forTheBackupCommand,
  'backup-read': forTheBackupCommand,
  'backup-recent': forTheBackupCommand,
  'backup-cut': forTheBackupCommand,
  'backup-done': forTheBackupCommand,
  lock: 'The command first checks that it will lock nobody out.',
  secret: 'Only the owner may do it, who cannot log in over HTTP.',
}

test('every operation either has a route or a reason to have none', () => {
  const routed = new Set<string>(Object.values(httpRoutes).map(({ verb }) => verb))
  const verbs = verbTable.map(({ verb }) => verb).filter((verb) => !routed.has(verb))
  expect(verbs.toSorted()).toEqual(Object.keys(withoutRoute).toSorted())
})

test('the served document is valid OpenAPI 3.1, with every route and only standard keywords', async () => {
  const { ask } = await openApiDoor()
  const { json: document, bytes } = await ask('GET openapi.json')
  const validator = new Validator()
  expect(await validator.validate(document)).toEqual({ valid: true })
  expect(validator.version).toBe('3.1')
  const json = bytes.toString()
  for (const id of Object.keys(httpRoutes)) expect(json).toContain(`"operationId":"${id}"`)
  expect(json).not.toMatch(
    /"(?:nullable|ignoreInvalid|isArgument|checkSpelling|encoding)":|"enum":\[\]/,
  )
  expect(Object.keys(document.components.schemas)).toEqual(
    expect.arrayContaining(['Sent', 'ReceivedMessage']),
  )
})

test('every enumeration in the document states its type, which generators need', async () => {
  const { ask } = await openApiDoor()
  const enumerations: object[] = []
  JSON.parse((await ask('GET openapi.json')).bytes.toString(), (_name, value) => {
    if (Array.isArray(value?.enum)) enumerations.push(value)
    return value
  })
  expect(enumerations).toContainEqual({ type: 'boolean', enum: [true] })
  expect(enumerations.filter((each) => !('type' in each))).toEqual([])
})

test('the reference explains every status that an error can have', () => {
  const page = readFileSync(new URL('../../../docs/reference/http-api.md', import.meta.url), 'utf8')
  for (const { code } of errorTable) expect(page, code).toContain(`\n| ${statusOfCode[code]} |`)
})
