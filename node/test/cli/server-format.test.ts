import { existsSync, mkdtempSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, beforeEach, describe, expect, test } from 'vitest'
import { UsageError } from '../../src/cli/common/errors.ts'
import { addressList, runFormat } from '../../src/cli/server/server.ts'
import { latestLevel } from '../../src/limits/level.ts'
import { createNodeDisk } from '../../src/storage/disk/disk-node.ts'
import { readIdentitySync } from '../../src/storage/folder/identity.ts'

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
