import { mkdtempSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { ClusterMember, ClusterStatus, NodeStatus } from '@quorate/client'
import { membersOfPlan, newPlan, parsePlan, planNode } from '@quorate/node/storage/folder/plan'
import { outOfDateText, replacedText, twoHistoriesText } from '@quorate/node/text/out-of-date'
import { type ErrorCode, QuorateError } from '@quorate/protocol'
import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest'
import { needsAttention, nodeRows, statusLines } from '../src/cluster/cluster.ts'
import {
  moveText,
  nodeList,
  noMovesText,
  shardText,
  stopText,
  turnedMove,
} from '../src/cluster/moves.ts'
import {
  checkGone,
  drainText,
  replaceAs,
  runAddNode,
  runReplaceNode,
  whilePending,
} from '../src/cluster/nodes.ts'
import { waitUntilDone } from '../src/cluster/wait.ts'
import { UsageError } from '../src/common/errors.ts'
import { internalTopicWarnings, kafkaWarnings } from '../src/common/kafka-warnings.ts'
import { jsonText } from '../src/common/output.ts'
import {
  pendingNode,
  readPlanFile,
  withMembers,
  withoutNode,
  withPending,
  writePlanFile,
} from '../src/common/plan-file.ts'
import { withPlanLock } from '../src/common/plan-lock.ts'
import { describeFailure } from '../src/failure.ts'
import { createProgram } from '../src/program.ts'

const plan = newPlan(
  [1, 2, 3].map((n) => ({ id: `n${n}`, address: `10.0.0.${n}:4222` })),
  (digits) => 'a'.repeat(digits),
)
const fresh = 'b'.repeat(16)
const members = (...joined: ClusterMember[]): ClusterMember[] => [
  ...plan.nodes.map(({ id, incarnation, address }, at) => {
    return { id, incarnation, address, metadataReplicaId: at + 1, sinceIndex: 0 }
  }),
  ...joined,
]
const n4 = { id: 'n4', incarnation: fresh, address: 'h:4', metadataReplicaId: 1007, sinceIndex: 9 }

let folder: string
let file: string
beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'plan-'))
  file = join(folder, 'plan.json')
  writeFileSync(file, jsonText(plan))
})
afterEach(() => rmSync(folder, { recursive: true, force: true }))

describe('a plan file', () => {
  test('notes a node before the cluster is asked, and asks for the same again', () => {
    const pending = pendingNode(plan, 'n4', 'h:4', fresh)
    const noted = withPending(plan, pending)
    expect(parsePlan(jsonText(noted))).toEqual(noted)
    expect(pendingNode(noted, 'n4', 'h:44', 'c'.repeat(16))).toEqual({
      ...pending,
      address: 'h:44',
    })
    expect(withPending(noted, pending)).toEqual(noted)
    // One that is agreed to is not asked for again: it is replaced by another one.
    const agreed = withMembers(noted, members(n4))
    expect(pendingNode(agreed, 'n4', 'h:4', 'c'.repeat(16)).incarnation).toBe('c'.repeat(16))
  })

  test('has what the cluster says, also of nodes that came and went by other hands', () => {
    const there = withMembers(withPending(plan, pendingNode(plan, 'n4', 'h:4', fresh)), [
      ...members(n4).filter(({ id }) => id !== 'n2'),
      { ...n4, id: 'n5', sinceIndex: 11 },
    ])
    expect(there.joined!.map(({ id }) => id)).toEqual(['n4', 'n5'])
    expect(there.left).toEqual(['n2'])
    expect(planNode(there, 'n2')).toBeUndefined()
    expect(membersOfPlan(there).nodes.map(({ nodeId }) => nodeId)).toEqual(['n1', 'n3', 'n4', 'n5'])
    expect(parsePlan(jsonText(there))).toEqual(there)
  })

  test('forgets a node that was removed, until one of its name is added again', () => {
    const without = withoutNode(withMembers(plan, members(n4)), 'n4')
    expect(without.left).toEqual(['n4'])
    expect(planNode(without, 'n4')).toBeUndefined()
    const again = withPending(without, pendingNode(without, 'n4', 'h:4', fresh))
    expect(again.left).toBeUndefined()
    expect(planNode(withoutNode(plan, 'n1'), 'n1')).toBeUndefined()
  })

  test('is written whole and for nobody else to read', () => {
    const changed = withMembers(plan, members(n4))
    writePlanFile(file, changed)
    expect(readPlanFile(file)).toEqual(changed)
    expect(statSync(file).mode & 0o077).toBe(0)
    expect(() => writePlanFile(join(folder, 'none', 'plan.json'), plan)).toThrow(
      expect.objectContaining({ code: 'QUORATE_INVALID_ARGUMENT' }),
    )
    expect(() => readPlanFile(join(folder, 'none.json'))).toThrow(/none.json/)
  })
})

describe('joining', () => {
  const options = () => ({ server: 'nats://127.0.0.1:1', output: 'table' as const, plan: file })

  test.each([
    [{ address: undefined }, /--address/],
    [{ plan: undefined, address: 'h:4' }, /--plan/],
    [{ address: 'h' }, /h/],
    [{ address: 'h:0' }, /needs a port other than 0/],
  ])('with %j is a usage error before anything is done', async (wrong, text) => {
    const before = readFileSync(file, 'utf8')
    const run = runAddNode('n4', { ...options(), ...wrong } as never)
    await expect(run).rejects.toThrow(text)
    expect(readFileSync(file, 'utf8')).toBe(before)
  })

  test('with an unknown output format is a usage error before anything is done', async () => {
    const before = readFileSync(file, 'utf8')
    const words = [...'cluster add-node n4 --address h:4 -o xml'.split(' '), '--plan', file]
    const program = await createProgram({ QUORATE_SERVER: options().server }, undefined, words)
    await expect(program.parseAsync(words, { from: 'user' })).rejects.toThrow(/-o must be/)
    expect(readFileSync(file, 'utf8')).toBe(before)
  })

  test('takes a node id, and a node that is not in the plan yet', async () => {
    await expect(runAddNode('n 4', { ...options(), address: 'h:4' })).rejects.toThrow(UsageError)
    const known = runAddNode('n2', { ...options(), address: 'h:4' })
    await expect(known).rejects.toMatchObject({ code: 'QUORATE_NODE_EXISTS' })
    const unknown = runReplaceNode('n4', options())
    await expect(unknown).rejects.toMatchObject({ code: 'QUORATE_UNKNOWN_NODE' })
  })

  test.each([
    [runAddNode, 'n2'],
    [runReplaceNode, 'n4'],
  ])('reads the plan only once no other command is changing it (%#)', async (run, id) => {
    const printed = vi.spyOn(process.stderr, 'write').mockReturnValue(true)
    let refusal: Promise<unknown> | undefined
    await withPlanLock(file, async () => {
      refusal = run(id, { ...options(), address: 'h:4' }).catch((error) => error.message)
      await vi.waitUntil(() => printed.mock.calls.length > 0, { interval: 2 })
    })
    expect(printed).toHaveBeenCalledWith(expect.stringContaining('waiting for another command'))
    printed.mockRestore()
    expect(await refusal).toContain(`in ${file}`)
  })
})

test('a failure says that the plan has an unfinished change, and a refusal leaves none', async () => {
  const node = pendingNode(plan, 'n2', 'h:2', fresh)
  const context = { command: 'quorate cluster replace-node', verbose: false }
  const failWith = (code: ErrorCode) =>
    whilePending(file, plan, node, () => Promise.reject(new QuorateError(code))).catch(
      (error) => describeFailure(error, context).text,
    )
  expect(await failWith('QUORATE_NO_LEADER')).toMatch(
    /^QUORATE_NO_LEADER: .*plan.json now has an unfinished .*"A majority of the disks is lost"/s,
  )
  expect(readPlanFile(file).joined).toEqual([node])
  expect(await failWith('QUORATE_NODE_LEAVING')).not.toContain('unfinished')
  expect(readPlanFile(file)).toEqual(plan)
})

test('a replacement that was given up unheard is asked for as another one', async () => {
  const asked: string[] = []
  const answer = (code: ErrorCode) => async (incarnation: string) => {
    asked.push(incarnation)
    if (incarnation !== 'fresh') throw new QuorateError(code)
  }
  await replaceAs(['earlier', 'fresh'], answer('QUORATE_WRONG_NODE'))
  expect(asked).toEqual(['earlier', 'fresh'])
  const refused = replaceAs(['earlier', 'fresh'], answer('QUORATE_NODE_LEAVING'))
  await expect(refused).rejects.toMatchObject({ code: 'QUORATE_NODE_LEAVING' })
  expect(asked).toEqual(['earlier', 'fresh', 'earlier'])
})

test('a node that answers is not replaced, unless it is the new one already', () => {
  const up = { node: 'n2', up: true, incarnation: fresh, address: '10.0.0.2:4222' } as const
  const status = { nodes: [up as never, { node: 'n3', up: false } as const] }
  const other = 'c'.repeat(16)
  expect(() => checkGone({ id: 'n2', incarnation: other }, status)).toThrow(
    'n2 answers at 10.0.0.2',
  )
  checkGone({ id: 'n2', incarnation: fresh }, status)
  checkGone({ id: 'n3', incarnation: other }, status)
  checkGone({ id: 'n4', incarnation: other }, status)
})

describe('waiting', () => {
  const terminal = () => {
    const written: string[] = []
    return { written, write: (text: string) => written.push(text) > 0 }
  }

  test('says what is left on a terminal, and ends when nothing is', async () => {
    const left = ['two left', 'two left', undefined]
    const { written, ...screen } = terminal()
    const wait = waitUntilDone(
      { timeout: '30s' },
      async () => left.shift(),
      screen as unknown as NodeJS.WritableStream,
    )
    await wait
    expect(written).toEqual(['\r\u001b[Ktwo left', '\r\u001b[K'])
  })

  test('asks again after an error that may pass, and ends with one that will not', async () => {
    const answers = [new QuorateError('QUORATE_NO_LEADER'), undefined]
    const next = async () => {
      const answer = answers.shift()
      if (answer !== undefined) throw answer
      return undefined
    }
    await waitUntilDone({ timeout: '30s' }, next, undefined)
    const gone = async () => {
      throw new QuorateError('QUORATE_UNKNOWN_TOPIC', 't')
    }
    await expect(waitUntilDone({ timeout: '30s' }, gone, undefined)).rejects.toMatchObject({
      code: 'QUORATE_UNKNOWN_TOPIC',
    })
  })

  test('gives up in time, and says that the cluster does not', async () => {
    const wait = waitUntilDone({ timeout: '1ms' }, async () => 'one left', undefined)
    await expect(wait).rejects.toMatchObject({
      code: 'QUORATE_TIMEOUT',
      detail: 'one left; the operation continues in the background',
    })
    const wrong = waitUntilDone({ timeout: '7' }, async () => undefined, undefined)
    await expect(wrong).rejects.toThrow(UsageError)
  })
})

test('a leaving node is done when the cluster does not know it any more', () => {
  const status = { nodes: [{ node: 'n1' }, { node: 'n4' }], leaving: [], movesCount: 2 }
  expect(drainText('n4', { ...status, leaving: [{ node: 'n4', replicas: 3 }] })).toBe(
    'n4 has 3 replicas left, 2 partitions moving',
  )
  expect(drainText('n4', status)).toContain('0 replicas')
  expect(drainText('n9', status)).toBeUndefined()
})

test('a move is done when nobody of before is needed', () => {
  const replica = (node: string, role: string) => ({ node, replicaId: 1, role }) as never
  const state = (removing: string[], role: string) => ({
    partitionStates: [
      {
        partition: 3,
        leader: 'n1',
        term: 1,
        removing,
        replicas: [replica('n1', 'leader'), replica('n4', role)],
      },
    ],
  })
  expect(moveText(3, ['n1', 'n4'], state(['n2'], 'follower'))).toBe(
    'partition 3 is still moving off n2',
  )
  expect(moveText(3, ['n1', 'n4'], state(['n2'], 'unreachable'))).toContain('answers on n4')
  expect(moveText(3, ['n1', 'n4'], state([], 'follower'))).toBeUndefined()
  expect(moveText(9, ['n1', 'n4'], state(['n2'], 'follower'))).toBeUndefined()
})

test('whoever waits for a move hears that another one has taken its place', () => {
  const state = (nodes: readonly string[], removing: readonly string[] = []) => ({
    partitionStates: [
      {
        partition: 0,
        leader: 'n1',
        term: 1,
        removing,
        replicas: nodes.map((node) => ({ node, replicaId: 1, role: 'unreachable' as const })),
      },
    ],
  })
  const turned = turnedMove(0, ['n2', 'n4'])
  expect(turned(state(['n1', 'n2']))).toBeUndefined()
  expect(turned(state(['n2', 'n4', 'n1'], ['n1']))).toBeUndefined()
  expect(turned(state(['n1', 'n2', 'n4'], ['n4']))).toBeUndefined()
  expect(turned(state(['n1', 'n2']))).toBe('n1, n2')
})

test('lists of nodes, names of shards and the answer about a node are as people write them', () => {
  expect(nodeList('n1, n2,n3')).toEqual(['n1', 'n2', 'n3'])
  expect(() => nodeList(undefined)).toThrow(UsageError)
  expect(() => nodeList('n1,,n2')).toThrow(UsageError)
  expect(shardText({ topic: null, partition: 0 })).toBe('metadata')
  expect(shardText({ topic: 'orders', partition: 4 })).toBe('orders/4')
  const reply = { node: 'n2', canStop: true, checked: 7, groups: [], count: 0 }
  expect(stopText(reply)).toContain('can be stopped: its partitions and the metadata log would')
  const groups = [{ topic: null, partition: 0, reason: 'quorum' } as const]
  const refusal = { ...reply, canStop: false, count: 1 }
  expect(stopText(refusal)).toContain(': 1 partition would')
  expect(stopText({ ...refusal, groups })).toContain(': the metadata log would')
  expect(stopText({ ...refusal, groups, count: 3 })).toContain(
    ': 2 partitions and the metadata log',
  )
})

test('a rebalance that moves nothing says to add nodes if topics lack replicas', () => {
  const reducedTopics = [{ topic: 'orders', replicas: 1, replicasBeforeRestore: 3 }]
  const status = { nodes: [{ node: 'n1' }], leaving: [] } as unknown as ClusterStatus
  expect(noMovesText(status)).toContain('spread evenly')
  expect(noMovesText({ ...status, reducedTopics, reducedTopicsCount: 1 })).toMatch(
    /^nothing to move yet: .* orders \(1 of 3\); add nodes, and then run/,
  )
})

test('the status names what is on the move and what is missing, the first ones and how many more', () => {
  const status: ClusterStatus = {
    clusterId: 'c',
    answeredBy: 'n1',
    metadataLeader: 'n1',
    metadataTerm: 2,
    metadataVoters: ['n1', 'n2', 'n3'],
    topics: 1,
    nodes: [{ node: 'n2', up: false }],
    leaving: [{ node: 'n4', replicas: 2 }],
    moves: [{ topic: 'orders', partition: 0, replicas: ['n1', 'n2', 'n3'], removing: ['n4'] }],
    movesCount: 3,
    underReplicated: [
      { topic: null, partition: 0, voters: 3, missing: ['n2'] },
      { topic: 'orders', partition: 1, voters: 3, missing: ['n2', 'n3'] },
    ],
    underReplicatedCount: 2,
    levelHeldBy: ['n3'],
    rebalancing: true,
    lastBackup: { timeMs: Date.UTC(2027, 0, 31, 12), ageMs: 42_000 },
  }
  expect(statusLines(status)).toEqual([
    'cluster c: 1 topic, metadata leader n1 in term 2, level 1',
    'newest reported restore point: 2027-01-31T12:00:00Z, 42s ago (a continuous backup reports once a minute)',
    '~ the next feature level is waiting for n3 (unreachable, on an older version, or limited by --level-max)',
    '! n2 does not answer',
    '~ n4 is leaving: 2 replicas left',
    '~ replicas are being rebalanced',
    '~ orders/0 moves to n1, n2, n3; leaving: n4',
    '~ and 2 more moving partitions',
    '! metadata has 3 replicas; down or behind: n2',
    '! orders/1 has 3 replicas; down or behind: n2, n3',
  ])
  expect(needsAttention(status)).toBe(true)
  const onlyMoving = { ...status, nodes: [], underReplicated: [], underReplicatedCount: 0 }
  expect(needsAttention(onlyMoving)).toBe(false)
  expect(needsAttention({ ...onlyMoving, metadataLeader: null })).toBe(true)
  const away = ['n2', 'n3'].map((node) => ({ node, up: false as const }))
  expect(statusLines({ ...status, metadataLeader: null, nodes: away }).slice(1)).toEqual([
    '! no quorum: n1 cannot reach n2, n3, and may itself be the node that is cut off',
    '! ask another node with --server; if none has a quorum, start n2, n3 or repair the network; if a majority of the disks is lost for good, see "A majority of the disks is lost" in docs/operating/disasters.md',
  ])
})

test('a group that holds back retention is explained, with the command that says more', () => {
  const retentionHeld = [{ group: '5-0', reason: 'held-back-by-group: load' }]
  const lists = { halted: [], amnesiac: [], retentionHeld, damage: [] }
  const nodes = [{ node: 'n1', up: true, ready: true, replicas: 1, refusing: null, ...lists }]
  const status = {
    clusterId: 'c',
    metadataLeader: 'n1',
    metadataTerm: 2,
    topics: 1,
    nodes,
    moves: [],
    leaving: [],
    underReplicated: [],
  }
  expect(statusLines(status as unknown as ClusterStatus)).toContainEqual(
    expect.stringMatching(/^! n1: retention of 5-0 waits: .*compaction.*quorate doctor load$/),
  )
})

test('a node that has started without a metadata leader does not look empty', () => {
  const lists = { halted: [], amnesiac: [], retentionHeld: [], damage: [] }
  const n1 = { node: 'n1', up: true, ready: false, replicas: 0, refusing: null, ...lists }
  const nodes = [n1, { node: 'n2', up: false }] as unknown as NodeStatus[]
  const status = { clusterId: 'c', metadataLeader: null, metadataTerm: 2, topics: 0, nodes }
  expect(statusLines(status as unknown as ClusterStatus)[0]).toBe(
    "cluster c: no metadata leader in term 2, level 1; the topics and replicas on the nodes' disks are unknown until there is a leader",
  )
  expect(nodeRows(nodes, false).map(({ replicas }) => replicas)).toEqual(['unknown', undefined])
})

test.each([null, 'n1'])(
  'nodes that remember wrong addresses get the advice --peer once: metadata leader %s',
  (metadataLeader) => {
    const lists = { halted: [], amnesiac: [], retentionHeld: [], damage: [], refusing: null }
    const refusals = ['n1', 'n2'].map((node) => ({ node, reason: 'this is n1, not n2' }))
    const nodes = [
      { node: 'n1', up: true, ready: true, refusals, ...lists },
      { node: 'n2', up: false },
    ]
    const status = { metadataLeader, nodes, leaving: [], moves: [], underReplicated: [] }
    const text = statusLines(status as unknown as ClusterStatus).join('\n')
    expect(text.match(/--peer .*"Change a node's address"/g)).toHaveLength(1)
    expect(text).toContain('n2 has no link with n1')
    expect(text).not.toContain('n1 has no link with n1')
  },
)

describe('the status of nodes that are out of date', () => {
  const lists = { halted: [], amnesiac: [], retentionHeld: [], damage: [], refusing: null }
  const refused = 'refused by the peer: the node is not the one that was expected: '
  const linesAt = (answeredBy: string, text: (node: string) => string): string[] => {
    const pair = ['n2', 'n3']
    const nodes = ['n1', ...pair].map((node) => {
      if ((node === 'n1') !== (answeredBy === 'n1')) return { node, up: false }
      const state =
        node === 'n1'
          ? { refusals: pair.map((node) => ({ node, reason: refused + text(node) })) }
          : { outOfDate: text(node), refusals: [{ node: 'n1', reason: text(node) }] }
      return { node, up: true, ready: false, ...lists, ...state }
    })
    const status = { answeredBy, metadataLeader: null, nodes } as unknown as ClusterStatus
    return statusLines(status).filter((line) => /^!(?!.* is not ready)/.test(line))
  }

  test.each(['n1', 'n2'])(
    'explains two histories once, and ends with what to do: at %s',
    (node) => {
      const lines = linesAt(node, (each) => outOfDateText(each, 'n1', true))
      expect(lines.slice(-2)).toEqual([
        '! the data directories of n2 and n3 were formatted again or restored from an older copy, so acknowledged writes are missing there. n1 has the data from before. n2 and n3 have run without n1 since then, so there are two histories',
        '! do not delete or format any data directory, and see "A node is out of date" in docs/operating/disasters.md',
      ])
      expect(lines.slice(0, -2).join()).not.toMatch(/histories|disasters|refused by the peer/)
    },
  )

  test.each([
    [(node: string) => outOfDateText(node, 'n1'), /n2 and n3 were .* from before$/],
    [
      (node: string) => replacedText(node, 'n1'),
      /n2 and n3 have been replaced.* n1 has the current/,
    ],
    [
      (node: string) => twoHistoriesText('n4', node, 'n1'),
      /n1, n2 and n3 have run .* of n4\. Each/,
    ],
  ])('merges the other findings too (%#)', (text, expected) => {
    expect(linesAt('n2', text).at(-2)).toMatch(expected)
  })
})

test('damage of a node is named with its place until it is repaired', () => {
  const place = { file: 'seg-1', from: 100, to: 200, detail: 'entries cannot be read' }
  const node = {
    node: 'n1',
    up: true,
    incarnation: fresh,
    address: 'h:1',
    http: null,
    version: '1',
    ready: true,
    replicas: 3,
    leaders: 1,
    halted: [],
    amnesiac: [],
    retentionHeld: [],
    damage: [
      { state: 'faulty', group: '5-0', firstIndex: 7, lastIndex: 9, ...place },
      { state: 'unknown-tail', group: '6-0', ...place },
      { state: 'amnesiac', group: '7-0', ...place, detail: 'hard state' },
      { state: 'faulty', ...place, detail: 'header' },
    ],
    damageCount: 6,
    refusing: null,
    peersUp: [],
    timeAhead: { groups: 2, group: '5-0', aheadMs: 7300 * 86_400_000 },
  } as const
  const status = {
    clusterId: 'c',
    answeredBy: 'n1',
    metadataLeader: 'n1',
    metadataTerm: 2,
    metadataVoters: ['n1'],
    topics: 1,
    nodes: [node],
    leaving: [],
    moves: [],
    movesCount: 0,
    underReplicated: [],
    underReplicatedCount: 0,
    rebalancing: false,
  }
  expect(statusLines(status).slice(1)).toEqual([
    '! n1: entries 7 to 9 of 5-0 cannot be read (seg-1 bytes 100 to 200) and are fetched from other nodes',
    '! n1: its replica of 6-0 may have lost its latest entries; it gets them from its leader',
    '! n1: its replica of 7-0 is lost and is being replaced: hard state',
    '! n1: seg-1 bytes 100 to 200: header',
    '! n1: 2 more damaged ranges',
    '! n1: log time of 2 logs, 5-0 the furthest, is 7300 days ahead of the clock; the clock was set back, and log time never goes backwards',
  ])
})

describe('the status of a cluster with TLS', () => {
  const dayMs = 86_400_000
  const inDays = (days: number) => Date.now() + days * dayMs
  const lists = { halted: [], amnesiac: [], retentionHeld: [], damage: [], peersUp: [] }
  const node = (name: string, tls?: object) =>
    ({ node: name, up: true, ready: true, refusing: null, ...lists, tls }) as unknown as NodeStatus
  const linesOf = (locked: boolean, ...nodes: NodeStatus[]) => {
    const metadata = { metadataLeader: 'n1', metadataTerm: 2, metadataVoters: ['n1'] }
    const rest = { leaving: [], moves: [], underReplicated: [], topics: 1, clusterId: 'c' }
    return statusLines({ ...metadata, ...rest, nodes, locked } as unknown as ClusterStatus)
  }

  test('warns 30 days before a certificate or its issuer expires', () => {
    const lines = linesOf(
      true,
      node('n1', { strict: true, expiresMs: inDays(30.5), chainExpiresMs: inDays(99) }),
      node('n2', { strict: true, expiresMs: inDays(29.5), chainExpiresMs: inDays(99) }),
      node('n3', { strict: true, expiresMs: inDays(99), chainExpiresMs: inDays(1.5) }),
      node('n4', { strict: true, expiresMs: inDays(-1) }),
    )
    expect(lines).toEqual([
      expect.stringMatching(/level 1, locked$/),
      expect.stringMatching(/^! n2: its certificate expires in 29 days; run quorate cert issue/),
      expect.stringMatching(/^! n3: an issuer .* in 1 day; run quorate cert authority --new/),
      expect.stringMatching(/^! n4: its certificate has expired/),
    ])
  })

  test('warns about a short-lived certificate only in the last quarter of its lifetime', () => {
    const week = (left: number) => ({ validFromMs: inDays(left - 7), expiresMs: inDays(left) })
    const issuer = (from: number, to: number) => ({
      chainValidFromMs: inDays(from),
      chainExpiresMs: inDays(to),
    })
    const lines = linesOf(
      true,
      node('n1', { ...week(6.9), ...issuer(-10, 20) }),
      node('n2', week(1.8)),
      node('n3', week(1.7)),
      node('n4', { ...week(6.9), ...issuer(-3000, 20.5) }),
      node('n5', week(8)),
    )
    expect(lines.slice(1)).toEqual([
      expect.stringMatching(/^! n3: its certificate expires in 1 day;/),
      expect.stringMatching(/^! n4: an issuer .* in 20 days;/),
      expect.stringMatching(/^! n5: its certificate is not valid before /),
    ])
  })

  test('warns if a node is strict but the cluster is not locked', () => {
    const optional = node('n1', { strict: false, expiresMs: inDays(99) })
    expect(linesOf(false, optional)).toEqual([expect.stringMatching(/, not locked$/)])
    const strict = node('n2', { strict: true, expiresMs: inDays(99) })
    expect(linesOf(false, optional, strict)[1]).toMatch(/^! .*\(n2\).*quorate cluster lock$/)
  })

  test('names the nodes of each issuer if there are several, without calling it a problem', () => {
    const nodes = ['new', 'old', 'old'].map((issuer, index) =>
      node(`n${index + 1}`, { strict: true, expiresMs: inDays(99), issuer }),
    )
    expect(linesOf(true, ...nodes)[1]).toMatch(/^~ .*: "new" for n1; "old" for n2, n3$/)
    expect(linesOf(true, ...nodes.slice(1))).toHaveLength(1)
    expect(nodeRows(nodes)[0]).toMatchObject({ issuer: 'new' })
  })

  test('shows Kafka addresses and warnings only if a node has a Kafka port', () => {
    const plain: NodeStatus[] = [node('n2'), { node: 'n3', up: false }]
    expect(nodeRows(plain)[0]).not.toHaveProperty('kafka')
    expect(kafkaWarnings({ nodes: plain, level: 6 })).toEqual([])
    const nodes = [{ ...node('n1'), kafka: 'one:9092', brokerId: 1 }, ...plain]
    expect(nodeRows(nodes)[0]).toMatchObject({ brokerId: 1 })
    expect(nodeRows(nodes).map(({ kafka }) => kafka)).toEqual(['one:9092', 'off', undefined])
    // A node of an older version would refuse --kafka-listen.
    expect(kafkaWarnings({ nodes, level: 6 })).toEqual([expect.stringContaining('feature level 7')])
    expect(kafkaWarnings({ nodes, level: 7 })).toEqual([
      expect.stringMatching(/^! n2 .*--kafka-listen$/),
    ])
  })

  test("warns about a topic that has the name of one of Kafka's internal topics", () => {
    const topics = ['orders', '__consumer_offsets', '__consumer_offsets']
    expect(internalTopicWarnings({ nodes: [node('n1')] }, topics)).toEqual([])
    const nodes = [{ ...node('n1'), kafka: 'one:9092' }]
    expect(internalTopicWarnings({ nodes }, topics)).toEqual([
      expect.stringMatching(/^! __consumer_offsets .* quorate topic rm __consumer_offsets$/),
    ])
  })

  test('has columns for TLS only if a node has a certificate', () => {
    expect(nodeRows([node('n1')])[0]).not.toHaveProperty('tls')
    const secured = [true, false].map((strict) => node('n2', { strict, expiresMs: dayMs }))
    expect(nodeRows([node('n1'), ...secured, { node: 'n4', up: false }])).toMatchObject([
      { tls: 'off' },
      { tls: 'strict', expires: '1970-01-02' },
      { tls: 'optional' },
      { tls: undefined },
    ])
  })
})
