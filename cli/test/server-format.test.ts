import { once } from 'node:events'
import { existsSync, mkdtempSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { type AddressInfo, createServer } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { latestLevel } from '@quorate/node/limits/level'
import { createNodeDisk } from '@quorate/node/storage/disk/disk.io'
import { readIdentitySync } from '@quorate/node/storage/folder/identity'
import { afterEach, beforeEach, describe, expect, onTestFinished, test } from 'vitest'
import { UsageError } from '../src/common/errors.ts'
import { readPlanFile } from '../src/common/plan-file.ts'
import { describeFailure } from '../src/failure.ts'
import { checkUnknown, hasRun } from '../src/server/format-check.ts'
import { addressList, runFormat } from '../src/server/server.ts'

let root: string
let plan: string

beforeEach(() => {
  root = mkdtempSync(join(tmpdir(), 'quorate-format-'))
  plan = join(root, 'plan.json')
})
afterEach(() => rmSync(root, { recursive: true, force: true }))

const nodes = '10.0.0.1:4222,10.0.0.2:4222,10.0.0.3:4222'

describe('server format', () => {
  test('writes a plan that only its owner can read, and never over another file', async () => {
    await runFormat({ newPlan: plan, nodes })
    expect(statSync(plan).mode & 0o777).toBe(0o600)
    const written = readFileSync(plan, 'utf8')
    const { formatVersion, clusterId, secret, nodes: planned } = JSON.parse(written)
    expect(formatVersion).toBe(latestLevel)
    expect(clusterId).toMatch(/^[0-9a-f]{16}$/)
    expect(secret).toMatch(/^[0-9a-f]{64}$/)
    expect(planned).toMatchObject([
      { id: 'n1', address: '10.0.0.1:4222', voter: true },
      { id: 'n2', address: '10.0.0.2:4222', voter: true },
      { id: 'n3', address: '10.0.0.3:4222', voter: true },
    ])
    await expect(() => runFormat({ newPlan: plan, nodes })).rejects.toThrow(
      expect.objectContaining({ code: 'QUORATE_DATA_EXISTS' }),
    )
    expect(readFileSync(plan, 'utf8')).toBe(written)
  })

  test('writes one zone for each node into the plan, and the data directory keeps them', async () => {
    await expect(runFormat({ newPlan: plan, nodes, zones: 'a,b' })).rejects.toThrow('takes 3 names')
    await expect(runFormat({ newPlan: plan, nodes, zones: 'a,,c' })).rejects.toThrow('not ""')
    await runFormat({ newPlan: plan, nodes, zones: 'eu-1a, eu-1b, eu-1c' })
    const data = join(root, 'n2')
    await expect(runFormat({ plan, node: 'n2', data, zones: 'a' })).rejects.toThrow(UsageError)
    await runFormat({ plan, node: 'n2', data })
    const stored = readIdentitySync(createNodeDisk(), data).plan.nodes
    expect(stored.map(({ zone }) => zone)).toEqual(['eu-1a', 'eu-1b', 'eu-1c'])
  })

  test('warns that it could not ask the other nodes if the connection to NATS fails', async () => {
    const server = createServer((socket) => socket.destroy()).listen(0, '127.0.0.1')
    onTestFinished(() => void server.close())
    await once(server, 'listening')
    const fabric = `nats://127.0.0.1:${(server.address() as AddressInfo).port}`
    await runFormat({ newPlan: plan, nodes })
    const note = await checkUnknown(readPlanFile(plan), 'n2', plan, { fabric, isRequired: true })
    expect(note).toMatch(
      /^warning: could not check whether n2 has run before, because the connection to NATS failed\ncause: cannot connect/,
    )
    expect(note).not.toContain('normal')
  })

  test('says what has answered if the other nodes refuse the plan', async () => {
    const info = { max_payload: 1024, nonce: 'a'.repeat(32), quorate_channels: ['core'] }
    const server = createServer((socket) => {
      socket.on('error', () => {}).write(`INFO ${JSON.stringify(info)}\r\n`)
      socket.once('data', () => socket.end("-ERR 'QUORATE_WRONG_CLUSTER: this is cluster c2'\r\n"))
    }).listen(0, '127.0.0.1')
    onTestFinished(() => void server.close())
    await once(server, 'listening')
    const address = `127.0.0.1:${(server.address() as AddressInfo).port}`
    await runFormat({ newPlan: plan, nodes })
    const planned = readPlanFile(plan)
    const here = { ...planned, nodes: planned.nodes.map((node) => ({ ...node, address })) }
    const note = await checkUnknown(here, 'n2', plan, undefined)
    expect(note).toMatch(/^warning: could not check whether n2 has run before/)
    expect(note).toContain(`cause: n3 at ${address}: refused by the peer: this is cluster c2\n`)
  })

  test('names the plan and both runbooks when it refuses a node that has run before', () => {
    const context = { command: 'quorate server format', verbose: false }
    const { text, exitCode } = describeFailure(hasRun('n2', 'n1', 'my plan.json'), context)
    expect(exitCode).toBe(1)
    expect(text).toMatch(/^QUORATE_NODE_EXISTS: n2 has run before/)
    expect(text).toContain("replace-node n2 --plan 'my plan.json'")
    expect(text).toMatch(/"A majority of the disks is lost".*\n.*"A node is out of date"/)
  })

  test('formats a folder for one node of the plan, once', async () => {
    await runFormat({ newPlan: plan, nodes })
    const data = join(root, 'n2')
    await runFormat({ plan, node: 'n2', data })
    expect(readIdentitySync(createNodeDisk(), data)).toMatchObject({
      nodeId: 'n2',
      clusterId: JSON.parse(readFileSync(plan, 'utf8')).clusterId,
    })
    await expect(() => runFormat({ plan, node: 'n2', data })).rejects.toThrow(
      expect.objectContaining({ code: 'QUORATE_DATA_EXISTS' }),
    )
    await expect(() => runFormat({ plan, node: 'n9', data: join(root, 'n9') })).rejects.toThrow(
      expect.objectContaining({ code: 'QUORATE_INVALID_ARGUMENT' }),
    )
    expect(existsSync(join(root, 'n9'))).toBe(false)
  })

  test('reads a plan as an editor saves it: with a mark, or in UTF-16', async () => {
    await runFormat({ newPlan: plan, nodes })
    const written = readFileSync(plan, 'utf8').replaceAll('\n', '\r\n')
    for (const encoding of ['utf8', 'utf16le'] as const) {
      writeFileSync(plan, `\ufeff${written}`, encoding)
      const data = join(root, encoding)
      await runFormat({ plan, node: 'n1', data })
      expect(readIdentitySync(createNodeDisk(), data).nodeId).toBe('n1')
    }
  })

  test('makes the folders above, and refuses the name of a file', async () => {
    await runFormat({ newPlan: plan, nodes })
    const data = join(root, 'var', 'lib', 'n1')
    await runFormat({ plan, node: 'n1', data })
    expect(readIdentitySync(createNodeDisk(), data).nodeId).toBe('n1')
    for (const wrong of [plan, join(plan, 'below')]) {
      await expect(() => runFormat({ plan, node: 'n1', data: wrong })).rejects.toThrow(
        expect.objectContaining({
          code: 'QUORATE_INVALID_ARGUMENT',
          detail: expect.stringContaining(wrong),
        }),
      )
    }
  })

  test.each([
    ['no JSON', 'QUORATE_INVALID_ARGUMENT'],
    [`{"formatVersion":${latestLevel + 1}}`, 'QUORATE_FORMAT_VERSION'],
    ['{"formatVersion":1}', 'QUORATE_INVALID_ARGUMENT'],
  ])('refuses the plan %j', async (text, code) => {
    writeFileSync(plan, text)
    const run = () => runFormat({ plan, node: 'n1', data: join(root, 'n1') })
    await expect(run).rejects.toThrow(expect.objectContaining({ code }))
  })

  test('says which file it cannot read or write', async () => {
    const missing = join(root, 'no', 'plan.json')
    for (const run of [
      () => runFormat({ plan: missing, node: 'n1', data: join(root, 'n1') }),
      () => runFormat({ newPlan: missing, nodes }),
    ]) {
      await expect(run).rejects.toThrow(
        expect.objectContaining({
          code: 'QUORATE_INVALID_ARGUMENT',
          detail: expect.stringContaining(missing),
        }),
      )
    }
  })

  test.each([
    {},
    { newPlan: 'p' },
    { plan: 'p' },
    { plan: 'p', node: 'n1' },
    { newPlan: 'p', nodes, plan: 'p' },
    { newPlan: 'p', nodes, tlsName: ['a'] },
    { plan: 'p', node: 'n1', data: 'd', secure: true },
  ])('calls %j a usage error', async (options) => {
    await expect(() => runFormat(options)).rejects.toThrow(UsageError)
  })

  test.each([
    ['a:1,b:2', '1, 3 or 5 addresses'],
    ['a:1,b:2,a:1', 'twice'],
    ['a:0', 'needs a port other than 0'],
    ['a', 'not host:port'],
    ['', 'not host:port'],
  ])('refuses the addresses %j', (text, words) => {
    expect(() => addressList(text)).toThrow(words)
  })
})
