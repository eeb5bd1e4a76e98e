// Nodes whose data directories were formatted again from the old cluster plan, or restored from copies. The plans of
// the kind `sim-mistakes` combine these cases at random. Guarantee 80.

import { needsAttention, statusLines } from '@quorate/cli/cluster/cluster'
import { recordsOn } from '@quorate/laboratory/self-test/checkers/surviving-copies'
import { restoreSnapshot, snapshotOf } from '@quorate/laboratory/simulator/devices/disk-snapshot'
import type { ClusterStatus } from '@quorate/protocol'
import { afterEach, describe, expect, test } from 'vitest'
import { askBeforeFormat, type FormatAnswer } from '../../../src/mesh/format-question.ts'
import { readAgesSync } from '../../../src/storage/folder/age-file.ts'
import { type ClusterPlan, membersOfPlan } from '../../../src/storage/folder/plan.ts'
import { TestCluster, type TestClusterOptions } from '../../node/cluster.ts'

const runbook = '"A node is out of date" in docs/operating/disasters.md'
let cluster: TestCluster

afterEach(() => {
  expect(cluster.defects).toEqual([])
})

/** Starts three nodes, and returns the id of a topic with one record. */
function withRecord(seed: string, options?: TestClusterOptions): number {
  cluster = TestCluster.ready(seed, 3, options)
  return createAndSend('n1', '<first>')
}

function createAndSend(node: string, value: string): number {
  const client = cluster.client(node)
  const id = client.create('orders', { partitions: 1 })
  expect(client.produce('orders', value).error).toBeUndefined()
  cluster.pass(200)
  // Clients get the id with a tag for the cluster.
  return id % 2 ** 32
}

function powerOff(...names: string[]): void {
  for (const name of names) cluster.crash(name, 'power')
}

function start(...names: string[]): void {
  for (const name of names) cluster.start(name)
}

function formatAgain(...names: string[]): void {
  powerOff(...names)
  for (const name of names) cluster.form(name)
}

const statusAt = (name: string) => cluster.client(name).call('status', undefined) as ClusterStatus
const linesAt = (name: string) => statusLines(statusAt(name)).join('\n')
const ready = () => cluster.names.filter((name) => cluster.isReady(name))
const copyOf = (name: string) => snapshotOf(cluster.node(name).disk, '/data')!
const recordsOf = (name: string, topicId: number) => [
  ...recordsOn(cluster.node(name).disk, '/data', topicId),
]

function ask(asked: string, formatted: string, plan: ClusterPlan = cluster.plan): FormatAnswer {
  const member = (id: string) => membersOfPlan(plan).nodes.find(({ nodeId }) => nodeId === id)!
  const nodes = { asked: member(asked), formatted: member(formatted) }
  const question = { plan, secret: plan.secret, ...nodes, nonce: 'f'.repeat(32), timeoutMs: 2000 }
  let answer: FormatAnswer | undefined
  askBeforeFormat(cluster.clientProcess(asked).network, question, (given) => {
    answer = given
  })
  cluster.until('the question is answered', () => answer !== undefined)
  return answer!
}

describe('two nodes that are formatted again', () => {
  test.each([
    ['directly', {}],
    ['over a fabric', { fabric: {} }],
  ])('do not serve, and every status names the node with the data: %s', (_, options) => {
    withRecord('formatted', options)
    formatAgain('n2', 'n3')
    cluster.pass(4000)
    expect(ready()).toEqual([])
    expect(cluster.events('n2', 'raft.leader-elected')).toEqual([])
    expect(cluster.events('n3', 'raft.leader-elected')).toEqual([])
    expect(cluster.client('n2').produce('orders', 'second').error).toMatchObject({
      retriable: true,
      message: expect.stringContaining('n1 has the data'),
    })
    for (const name of cluster.names) {
      expect(linesAt(name)).toContain('n1 has the data')
      expect(linesAt(name)).toContain(runbook)
      expect(linesAt(name)).not.toMatch(/does not answer|replace-node|repair the network/)
    }
  })

  test('stop for good when the survivor returns, however old they have grown, and both sides keep their records', () => {
    const first = withRecord('two-histories')
    powerOff('n1')
    const before = recordsOf('n1', first)
    formatAgain('n2', 'n3')
    cluster.until('the pair is ready', () => ready().length === 2)
    const second = createAndSend('n2', '<second>')
    cluster.pass(25_000)
    start('n1')
    cluster.pass(3000)
    expect(ready()).toEqual([])
    for (const name of cluster.names) expect(linesAt(name)).toContain('there are two histories')

    // The runbook stops the survivor, and a supervisor may restart the others.
    powerOff('n1', 'n2', 'n3')
    start('n2', 'n3')
    cluster.pass(3000)
    expect(ready()).toEqual([])
    expect(before).toEqual(['<first> 0@0'])
    expect(recordsOf('n1', first)).toEqual(before)
    expect(recordsOf('n2', second)).toEqual(['<second> 0@0'])
  })

  test('do not serve if the old plan is from before they were replaced', () => {
    withRecord('replaced')
    const old = cluster.plan
    for (const name of ['n2', 'n3']) {
      powerOff(name)
      cluster.pass(3000)
      cluster.join('node-replace', name, cluster.client('n1'))
      cluster.untilReady()
      cluster.pass(3000)
    }
    expect(ask('n1', 'n2', old)).toBe('replaced')
    cluster.plan = old
    formatAgain('n2', 'n3')
    cluster.pass(3000)
    expect(ready()).toEqual([])
    expect(linesAt('n2')).toContain('n1 has the current data')
  })
})

test('a node announces its age within seconds, even if that has failed when a peer connected', () => {
  const probe = { reached: () => {}, provoke: (site: string) => site === 'background.gossip' }
  cluster = new TestCluster('failed-announcement', 3, { probe: () => probe })
  start('n1', 'n2')
  cluster.pass(3000)
  start('n3')
  cluster.pass(3000)
  expect(readAgesSync(cluster.node('n3').disk.process(), '/data').peers).toHaveLength(2)
})

test('an old copy and a node that was down cannot overwrite the node that has the data', () => {
  const topicId = withRecord('laggard')
  powerOff('n3', 'n2')
  const copy = copyOf('n2')
  start('n2')
  cluster.until('n2 is ready', () => ready().length === 2)
  cluster.pass(2000)
  expect(cluster.client('n1').produce('orders', '<only on n1>').error).toBeUndefined()
  powerOff('n1', 'n2')
  restoreSnapshot(cluster.node('n2').disk, '/data', copy)
  start('n2', 'n3')
  cluster.pass(4000)
  expect(cluster.client('n3').produce('orders', '<not on n1>').error).toBeUndefined()
  const before = recordsOf('n1', topicId)
  expect(before).toEqual(['<first> 0@0', '<only on n1> 0@1'])
  powerOff('n2')
  start('n1')
  cluster.pass(4000)
  expect(ready()).toEqual([])
  expect(recordsOf('n1', topicId)).toEqual(before)
  expect(linesAt('n3')).toContain('there are two histories')
})

test('snapshots from before the latest announcement are detected, even if all nodes lose power soon after it', () => {
  withRecord('snapshots')
  // After its restart, n1 saves its own age five seconds later than the others announce theirs.
  powerOff('n1')
  cluster.pass(5000)
  start('n1')
  cluster.pass(2000)
  const copies = new Map(['n2', 'n3'].map((name) => [name, copyOf(name)]))
  cluster.pass(5000)
  powerOff('n1', 'n2', 'n3')
  for (const [name, copy] of copies) restoreSnapshot(cluster.node(name).disk, '/data', copy)
  start('n1', 'n2', 'n3')
  cluster.pass(3000)
  expect(ready()).toEqual([])
  expect(linesAt('n2')).toContain('n1 has the data')
})

test('a stray node from another history does not stop a quorum that has kept its disks', () => {
  withRecord('stray')
  powerOff('n1', 'n2', 'n3')
  const real = copyOf('n2')
  formatAgain('n2', 'n3')
  cluster.pass(3000)
  powerOff('n2')
  restoreSnapshot(cluster.node('n2').disk, '/data', real)
  start('n1', 'n2')
  cluster.pass(5000)
  expect(ready()).toEqual(['n1', 'n2'])
  expect(cluster.client('n2').produce('orders', 'second').offset).toBe(1)
  expect(linesAt('n1')).toMatch(/! n2 still serves.*there are two histories/s)

  powerOff('n3')
  cluster.pass(3000)
  cluster.join('node-replace', 'n3', cluster.client('n1'))
  cluster.pass(12_000)
  expect(needsAttention(statusAt('n1'))).toBe(false)
})

test('a new cluster is formatted and started one node at a time, and then knows its nodes', () => {
  cluster = new TestCluster('one-by-one', 3)
  expect(ask('n2', 'n1')).toBe('no-answer')
  start('n1')
  cluster.pass(1000)
  expect(ask('n1', 'n2')).toBe('unseen')
  start('n2')
  cluster.until('two nodes are ready', () => ready().length === 2)
  createAndSend('n1', 'first')
  expect([ask('n1', 'n3'), ask('n2', 'n3')]).toEqual(['unseen', 'unseen'])
  start('n3')
  cluster.untilReady()
  cluster.pass(1000)
  expect(ask('n1', 'n3')).toBe('has-run')
  expect(cluster.events('n1', 'mesh.link-down')).toEqual([])
  expect(needsAttention(statusAt('n1'))).toBe(false)
})

test('the status says why a running node is refused, whichever side refuses', () => {
  withRecord('refused')
  powerOff('n3')
  cluster.plan = { ...cluster.plan, secret: 'a'.repeat(cluster.plan.secret.length) }
  cluster.form('n3')
  cluster.pass(3000)
  expect(linesAt('n1')).toMatch(/! n3 has no link with n1, n2: .*did not prove the cluster secret/)
  expect(linesAt('n3')).toMatch(/! n2 has no link with n3: .*did not prove the cluster secret/)
  expect(linesAt('n1') + linesAt('n3')).not.toContain('does not answer')
  powerOff('n3')
  cluster.pass(6000)
  expect(linesAt('n1')).toContain('! n3 does not answer')
})
