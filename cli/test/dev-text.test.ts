import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { shellLine, shellWord } from '@quorate/protocol/private'
import fc from 'fast-check'
import { afterAll, describe, expect, test } from 'vitest'
import { commandName, devHint, errorOfLine, lastWords, welcomeText } from '../src/dev/text.ts'

const nodes = ['n1', 'n2', 'n3'].map((id, index) => ({
  id,
  data: `/tmp/data/${id}`,
  address: `127.0.0.1:${4222 + index}`,
  http: `127.0.0.1:${8222 + index}`,
}))
const welcome = { nodes, folder: '/tmp/data', ephemeral: false, command: 'npx quorate' }

describe('what dev says when it is ready', () => {
  test('has lines to paste that need no --server on the default port', () => {
    const text = welcomeText(welcome)
    expect(text).toContain("\n  echo 'hello' | npx quorate produce orders -o json\n")
    expect(text).toContain('\n  npx quorate consume orders\n')
    expect(text).not.toContain('--server')
    expect(text).toContain('\n  npx quorate dev kill n3 --data /tmp/data ')
  })

  test('shows only TLS addresses and the login of a program if the cluster is secure', () => {
    const text = welcomeText({ ...welcome, credentials: '/tmp/data/admin.json' })
    expect(text).toContain('n1  tls://127.0.0.1:4222  https://127.0.0.1:8222\n')
    expect(text).toContain(
      `connect('tls://127.0.0.1:4222', { credentials: "/tmp/data/admin.json" })`,
    )
  })

  test('names the fabric in every line to paste, and no address of a node', () => {
    const fabric = { fabric: 'nats://hub:1', fabricName: 'me' }
    const onFabric = { ...welcome, nodes: nodes.map((node) => ({ ...node, fabric })) }
    expect(welcomeText(onFabric)).toContain('the cluster is open')
    const text = welcomeText({ ...onFabric, credentials: 'admin.json' })
    expect(text.match(/ --fabric nats:\/\/hub:1 --fabric-name me\b/g)).toHaveLength(4)
    expect(text).toContain(
      'connect(natsConnection, { fabricName: "me", credentials: "admin.json" })',
    )
    expect(text).not.toMatch(/:4222|isolate|is open/)
  })

  test('leaves --data out of a hint only where the default finds the cluster', () => {
    const usual = resolve('.quorate')
    expect(devHint('npx quorate', usual)('restart', 'n1')).toBe('npx quorate dev restart n1')
    expect(devHint('quorate', usual)('status')).toBe(
      `quorate dev status --data ${shellWord(usual)}`,
    )
    expect(devHint('npx quorate', '/my data')('heal')).toBe(
      "npx quorate dev heal --data '/my data'",
    )
  })

  test('says where npx finds the command', () => {
    expect(welcomeText(welcome)).toContain(`another terminal, in ${process.cwd()}:\n`)
    const installed = welcomeText({ ...welcome, command: 'quorate' })
    expect(installed).toContain('another terminal:\n')
  })

  test('names the server on any other port', () => {
    const moved = nodes.map((node) => ({ ...node, address: '127.0.0.1:5000' }))
    const text = welcomeText({ ...welcome, nodes: moved })
    expect(text).toContain('npx quorate consume orders --server nats://127.0.0.1:5000\n')
  })

  test('does not offer to kill the only node, and says when data go', () => {
    expect(welcomeText({ ...welcome, nodes: nodes.slice(0, 1) })).not.toContain('kill')
    expect(welcomeText(welcome)).toContain('data: /tmp/data (kept)')
    expect(welcomeText({ ...welcome, ephemeral: true })).toContain('(removed at the end)')
  })

  test('calls the command as it can be called', () => {
    const installed = 'file:///usr/lib/node_modules/quorate/dist/cli/dev.js'
    expect(commandName(installed, {})).toBe('quorate')
    expect(commandName(installed, { npm_config_user_agent: 'npm/11' })).toBe('npx quorate')
    expect(commandName('file:///src/quorate/cli/src/dev.ts', {})).toBe('npx quorate')
  })
})

describe('a command as a shell takes it', () => {
  test('keeps every word', () => {
    /** As a POSIX shell reads words in single quotes and bare words. */
    const read = (line: string) =>
      [...line.matchAll(/(?:'[^']*'|\\.|[^\s'])+/g)].map(([word]) =>
        word.replaceAll(/'([^']*)'|\\(.)/g, (_, quoted, escaped) => quoted ?? escaped),
      )
    fc.assert(
      fc.property(fc.array(fc.string({ maxLength: 12 }), { maxLength: 5 }), (words) => {
        expect(read(shellLine(words))).toEqual(words)
      }),
      { numRuns: 300, examples: [[['']], [["it's"]], [['a b', '$HOME', '"x"', '\\']]] },
    )
  })
})

describe('the last words of a node', () => {
  const folder = mkdtempSync(join(tmpdir(), 'quorate-dev-text-'))
  const log = join(folder, 'n1.log')
  afterAll(() => rmSync(folder, { recursive: true, force: true }))

  test('are its error, wherever that stands among log lines', () => {
    const before = 'QUORATE_DISK_FULL: of an earlier run\n'
    const error = 'QUORATE_PORT_IN_USE: another process listens on this port: 127.0.0.1:1'
    writeFileSync(log, `${before}{"event":"node.started"}\n${error}\nnext: do something\n{"a":1}\n`)
    expect(lastWords(log, before.length)).toBe(error)
  })

  test('are the last line that is no JSON when there is no error, and nothing for silence', () => {
    writeFileSync(log, 'Killed\n{"event":"x"}\n')
    expect(lastWords(log, 0)).toBe('Killed')
    expect(lastWords(log, 7)).toBeUndefined()
    expect(lastWords(log, 10_000)).toBeUndefined()
  })

  test('become the error they tell', () => {
    const line = 'QUORATE_PORT_IN_USE: another process listens on this port: 127.0.0.1:1'
    expect(errorOfLine(line)).toMatchObject({ code: 'QUORATE_PORT_IN_USE', detail: '127.0.0.1:1' })
    expect(errorOfLine('QUORATE_NO_SUCH_CODE: text')).toBeUndefined()
    expect(errorOfLine('Killed')).toBeUndefined()
    expect(errorOfLine(undefined)).toBeUndefined()
  })
})
