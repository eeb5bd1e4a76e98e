// Rebuilds plans from data directories whose nodes do not run. pasted-commands.test.ts, securing.test.ts and
// released-data.test.ts do it with running nodes, and replace a node with the result.
import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, statSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { createNodeDisk } from '@quorate/node/storage/disk/disk.io'
import { readIdentitySync, writeIdentitySync } from '@quorate/node/storage/folder/identity'
import type { ClusterPlan } from '@quorate/node/storage/folder/plan'
import { QuorateError } from '@quorate/protocol'
import { afterEach, beforeEach, expect, type MockInstance, test, vi } from 'vitest'
import { runRebuildPlan } from '../src/cluster/rebuild-plan.ts'
import { readPlanFile, writePlanFile } from '../src/common/plan-file.ts'
import { runAuthority, runIssue } from '../src/server/cert.ts'
import { runFormat } from '../src/server/server.ts'

const connection = vi.hoisted(() => ({ withClient: vi.fn() }))
vi.mock('../src/common/connection.ts', () => connection)

let root: string
let rebuilt: string
let data: string
let stderr: MockInstance

beforeEach(() => {
  root = mkdtempSync(join(tmpdir(), 'quorate-rebuild-'))
  rebuilt = join(root, 'new', 'plan.json')
  data = join(root, 'data')
  mkdirSync(dirname(rebuilt))
  connection.withClient.mockRejectedValue(new QuorateError('QUORATE_CONNECTION_FAILED', 'n1'))
  stderr = vi.spyOn(process.stderr, 'write').mockReturnValue(true)
  vi.spyOn(process.stdout, 'write').mockReturnValue(true)
})
afterEach(() => {
  vi.restoreAllMocks()
  rmSync(root, { recursive: true, force: true })
})

/** Formats `data` from a new plan with these changes, and returns that plan. */
async function format(changes: Partial<ClusterPlan> = {}, secure = false): Promise<ClusterPlan> {
  const file = join(root, 'plan.json')
  await runFormat({ newPlan: file, nodes: 'a:4222,b:4222,c:4222', secure })
  const plan = { ...readPlanFile(file), joined: [], ...changes }
  writePlanFile(file, plan)
  await runFormat({ plan: file, node: 'n2', data })
  stderr.mockClear()
  return plan
}

const rebuild = () => runRebuildPlan(rebuilt, { data, server: '', output: 'table' })
const printed = () => stderr.mock.calls.join('')
const replacement = {
  id: 'n2',
  incarnation: 'e'.repeat(16),
  address: 'd:4222',
  metadataReplicaId: 9,
  sinceIndex: 40,
}

test('the rebuilt plan equals the lost one, only its owner can read it, and it is never overwritten', async () => {
  const plan = await format()
  await rebuild()
  expect(readPlanFile(rebuilt)).toEqual(plan)
  expect(statSync(rebuilt).mode & 0o777).toBe(0o600)
  expect(printed()).toMatch(/^warning: no node answers, so .* that n2 last knew[^\n]*\n$/)
  await expect(rebuild()).rejects.toMatchObject({ cause: { code: 'QUORATE_DATA_EXISTS' } })
})

test('a replacement that has not caught up keeps the members from which it was formatted', async () => {
  const plan = await format({ joined: [replacement], left: ['n3'] })
  await rebuild()
  expect(readPlanFile(rebuilt)).toEqual(plan)
})

test('the members that the cluster reports replace those of the data directory', async () => {
  const plan = await format()
  const members = [{ ...plan.nodes[0], metadataReplicaId: 1, sinceIndex: 0 }, replacement]
  connection.withClient.mockResolvedValue({ clusterId: plan.clusterId, members })
  await rebuild()
  expect(readPlanFile(rebuilt)).toEqual({ ...plan, joined: [replacement], left: ['n3'] })
  expect(printed()).toBe('')
})

test('the plan has the current address of a founding node, unless a restore still needs the old one', async () => {
  const plan = await format()
  const nodes = plan.nodes.map((node) => (node.id === 'n1' ? { ...node, address: 'e:4333' } : node))
  const members = nodes.map((node, at) => ({ ...node, metadataReplicaId: at + 1, sinceIndex: 0 }))
  connection.withClient.mockResolvedValue({ clusterId: plan.clusterId, members })
  await rebuild()
  expect(readPlanFile(rebuilt)).toEqual({ ...plan, nodes })

  const disk = createNodeDisk()
  const identity = readIdentitySync(disk, data)
  const sha256 = 'a'.repeat(64)
  const origins = [{ clusterId: 'b'.repeat(16), lastIndex: 1, isTagged: true }]
  const restore = {
    backupId: '1',
    manifestSha256: sha256,
    metadataSha256: sha256,
    timeMs: 1,
    origins,
  }
  for (const file of [rebuilt, join(data, 'identity'), join(data, 'wal/identity')])
    rmSync(file, { force: true })
  writeIdentitySync(disk, data, { ...identity, plan: { ...identity.plan, restore } })
  await rebuild()
  expect(readPlanFile(rebuilt).nodes).toEqual(plan.nodes)
  expect(printed()).toContain('n1, n3 may still have to be formatted from the backup')
})

test('no plan is written if the cluster refuses the secret, or another cluster answers', async () => {
  await format()
  connection.withClient.mockRejectedValue(new QuorateError('QUORATE_AUTHENTICATION', 'refused'))
  await expect(rebuild()).rejects.toMatchObject({ code: 'QUORATE_AUTHENTICATION' })
  connection.withClient.mockResolvedValue({ clusterId: 'f'.repeat(16), members: [] })
  await expect(rebuild()).rejects.toMatchObject({ code: 'QUORATE_WRONG_CLUSTER' })
  expect(existsSync(rebuilt)).toBe(false)
})

test('a plan that is rebuilt during a rotation has both secrets', async () => {
  const plan = await format({ nextSecret: 'b'.repeat(64) })
  await rebuild()
  expect(readPlanFile(rebuilt)).toEqual(plan)
  expect(printed()).toContain(`quorate cluster rotate-secret --plan ${rebuilt}`)
})

test('a lost authority can only get a successor, and stays trusted beside it', async () => {
  const { authority, ...plan } = await format({}, true)
  await rebuild()
  expect(readPlanFile(rebuilt)).toEqual(plan)
  expect(printed()).toContain('cannot be recovered, unless you still have the old plan')
  await expect(runAuthority({ plan: rebuilt })).rejects.toThrow('add a successor with --new')
  await runAuthority({ plan: rebuilt, new: true })
  const certificates = readPlanFile(rebuilt).authority?.certificates
  expect(certificates).toEqual([authority?.certificates[0], expect.any(String)])
  await runIssue({ plan: rebuilt, data })
  expect(readFileSync(join(data, 'tls.pem'), 'utf8')).toContain(certificates?.[1])
})
