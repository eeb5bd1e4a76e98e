// Nodes and the client of each release leave unfinished work of every kind in their data directories.
// Nodes and the client of this checkout then open those directories and finish the work. After a clean
// stop the state comes from checkpoints; after a crash it comes from replaying the write-ahead log.
// After a crash, the directories are also salvaged into a backup, and the work is finished on a restored node.
// After a clean stop, the release's own command writes that backup, if it has one.
// The full tier opens the data of every release, and leaves the backups of all but the newest to the long tier.

import { readFileSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import * as library from '@quorate/client'
import { latestLevel } from '@quorate/node/limits/level'
import {
  differences,
  filesOfKind,
  PlannedCluster,
  quorateScript,
  runCommand,
  waitUntil,
} from 'quorate/laboratory'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { isLongTier } from '../../../../scripts/testing/tier.ts'
import { partitionStates, rewritten } from '../../../src/released/checkpoint-states.ts'
import { ReleasedClient } from '../../../src/released/released-client.ts'
import { releasedScript } from '../../../src/released/released-program.ts'
import { isNewest, levelOf, type Release, releases } from '../../../src/released/releases.ts'
import {
  leaveTransactions,
  transactionTopic,
  type UnfinishedTransactions,
} from '../../../src/released/unfinished-transactions.ts'
import { allWork, type ReleaseWorkName, workOf } from '../../../src/released/work/all-work.ts'
import { type WorkContext, workContext } from '../../../src/released/work/work.ts'
import { needs } from '../../support/needs.ts'

const cases = releases
  .flatMap((release) =>
    (['SIGTERM', 'SIGKILL'] as const).map((signal) => {
      const canBeBackedUp = signal === 'SIGKILL' || release.level >= levelOf.backups
      const isTierOfBackup = isNewest(release) ? !isLongTier : isLongTier
      return { ...release, signal, isBackedUp: canBeBackedUp && isTierOfBackup }
    }),
  )
  .filter(({ isBackedUp }) => isBackedUp || !isLongTier)

/** A node logs these when it cannot read a file. It may recover from peers, which would hide the fault. */
const unreadable =
  /^(?:checkpoint\.unusable|storage\.damaged|wal\.batches-lost|replica\.(?:amnesiac|state-lost|tail-unknown)|\w+\.halted)$/

interface Unfinished {
  readonly notes: ReadonlyMap<ReleaseWorkName, unknown>
  /** Undefined for a release without transactions. */
  readonly transactions: UnfinishedTransactions | undefined
}

/** Begins all work that the release can do, and then stops its nodes with `signal`. */
async function leaveWork(
  cluster: PlannedCluster,
  released: ReleasedClient,
  release: Release,
  signal: 'SIGTERM' | 'SIGKILL',
): Promise<Unfinished> {
  const works = workOf(release)
  const notes = new Map<ReleaseWorkName, unknown>()
  const begin = async (work: ReleaseWorkName) =>
    notes.set(work, await released.call('begin', work, work))
  await Promise.all(
    works.map((work) => released.call('createTopic', work, allWork[work].topicOptions)),
  )
  await Promise.all(works.filter((work) => !allWork[work].beginsLast).map(begin))
  await cluster.waitUntil('every node has ended a segment', () =>
    cluster.nodes.every(
      ({ data }) =>
        filesOfKind(data, 'segment').length > 1 && filesOfKind(data, 'checkpoint').length > 0,
    ),
  )
  const transactions =
    release.level >= levelOf.heldRecords
      ? await leaveTransactions(cluster, await cluster.connect(), released, signal)
      : undefined
  await Promise.all(works.filter((work) => allWork[work].beginsLast).map(begin))
  await Promise.all(cluster.nodes.filter(({ running }) => running).map((node) => node.kill(signal)))
  return { notes, transactions }
}

const planIn = (file: string) => JSON.parse(readFileSync(file, 'utf8'))

/** Writes a second plan beside the cluster's own, from the data directory of its first node. */
async function rebuildPlan({ planFile, nodes }: PlannedCluster): Promise<void> {
  await succeed('cluster', 'rebuild-plan', `${planFile}.rebuilt`, '--data', nodes[0]!.data)
}

/** Starts this checkout on the data directories, and returns a client once every partition has a leader. */
async function startCurrentNodes(cluster: PlannedCluster): Promise<library.Client> {
  await Promise.all(
    [...cluster.nodes].map(({ id }) => cluster.restartWith(id, { script: quorateScript })),
  )
  const client = await cluster.connect()
  const isLatest = async () => (await client.admin.clusterStatus()).level === latestLevel
  await cluster.waitUntil('the cluster has the latest level', isLatest)
  for (const { topic, partitions } of await client.admin.listTopics()) {
    for (let at = 0; at < partitions; at += 1) await cluster.leaderOf(client, topic, at)
  }
  return client
}

/** Runs a command of this checkout, and returns its output. */
function succeed(...words: string[]): Promise<string> {
  return succeedWith(quorateScript, ...words)
}

async function succeedWith(...scriptAndWords: string[]): Promise<string> {
  const options = { timeoutMs: 60_000 }
  const { exitCode, stdout, stderr } = await runCommand(process.execPath, scriptAndWords, options)
  expect(exitCode, stderr).toBe(0)
  return stdout
}

/**
 * Merges the stopped nodes into one backup directory, and returns its path. They were killed together, so any one of
 * them may lack the last acknowledged records. Each has every log, unless the transactions have left partitions with a
 * single replica.
 */
async function salvage(
  cluster: PlannedCluster,
  { transactions }: Unfinished,
  script: string,
): Promise<string> {
  const backup = join(cluster.folder, 'backup')
  for (const node of cluster.nodes) {
    const partial = transactions === undefined || node === cluster.nodes.at(-1) ? [] : ['--partial']
    await succeedWith(script, 'backup', 'create', backup, '--data', node.data, ...partial)
  }
  return backup
}

/** Replaces the data of a cluster of one node, which has never run, with the backup, and starts it. */
async function restoreInto(cluster: PlannedCluster, backup: string): Promise<void> {
  const { id, address, data } = cluster.node('n1')
  const plan = join(cluster.folder, 'restore.json')
  rmSync(data, { recursive: true })
  const format = ['server', 'format', '--backup', backup]
  await succeed(...format, '--new-plan', plan, '--nodes', address, '--yes')
  await succeed(...format, '--plan', plan, '--node', id, '--data', data)
  await cluster.restart(id)
}

/** Declares the tests of a node that is restored from the salvaged backup of a release's data. */
function describeRestored(
  release: Release,
  left: () => Unfinished & { readonly backup: string },
): void {
  describe.concurrent('salvaged and restored', () => {
    let restored: PlannedCluster
    let ofRestored: library.Client
    const restoredContext = (name: string): WorkContext => ({
      ...workContext({ library, client: ofRestored, waitUntil }, name),
      isRestored: true,
    })

    beforeAll(async () => {
      restored = await PlannedCluster.format({ nodes: 1, kafka: true })
      await restoreInto(restored, left().backup)
      ofRestored = await restored.connect()
    }, 180_000)

    afterAll(() => restored?.stop())

    test('the backup verifies, and its report finds nothing torn', async () => {
      const { backups } = JSON.parse(await succeed('backup', 'verify', left().backup, '-o', 'json'))
      const report = { transactions: [], deadLetters: [] }
      expect(backups).toMatchObject([{ kind: 'salvaged', level: release.level, report }])
    })

    test.each(workOf(release))('is finished with the exact result: %s', async (work) => {
      await allWork[work].finish(restoredContext(work), left().notes.get(work))
    })

    if (release.level >= levelOf.heldRecords) {
      test('the committed transaction is complete, and the open one is not visible', () =>
        left().transactions!.finishRestored(restoredContext(transactionTopic)))
    }
  })
}

function filesLeftIn(data: string): { readonly segments: string[]; readonly states: Buffer[] } {
  return { segments: filesOfKind(data, 'segment'), states: partitionStates(data) }
}

async function untilReplicasAgree(cluster: PlannedCluster, client: library.Client): Promise<void> {
  for (const { topic, replicas } of await client.admin.listTopics()) {
    const agree = async () =>
      differences(await client.admin.describeTopic(topic), replicas).length === 0
    await cluster.waitUntil(`the replicas of ${topic} agree`, agree)
  }
}

describe.each(cases)(
  'data of $commit after $signal',
  needs('git-history'),
  ({ signal, isBackedUp, ...release }) => {
    const works = workOf(release)
    let cluster: PlannedCluster
    let released: ReleasedClient
    let client: library.Client
    let unfinished: Unfinished
    let backup: string
    /** What the release has left in the data directory of each node. */
    let left: ReturnType<typeof filesLeftIn>[]

    const contextOf = (name: string): WorkContext =>
      workContext({ library, client, waitUntil }, name)

    beforeAll(async () => {
      const kafka = release.level >= levelOf.kafkaGroups
      cluster = await PlannedCluster.start({ script: releasedScript(release), kafka })
      released = await ReleasedClient.connect(release, cluster.servers)
      // A running node of the release cannot list the members, so its data directory is read in both cases.
      if (signal === 'SIGTERM') await rebuildPlan(cluster)
      unfinished = await leaveWork(cluster, released, release, signal)
      if (signal === 'SIGKILL') await rebuildPlan(cluster)
      left = cluster.nodes.map(({ data }) => filesLeftIn(data))
      const script = signal === 'SIGKILL' ? quorateScript : releasedScript(release)
      if (isBackedUp) backup = await salvage(cluster, unfinished, script)
      client = await startCurrentNodes(cluster)
    }, 180_000)

    afterAll(async () => {
      await released?.stop()
      await cluster?.stop()
    })

    test('the release has left segments, and checkpoints of the work only if it stopped cleanly', () => {
      for (const { segments, states } of left) {
        expect(segments).not.toEqual([])
        if (signal === 'SIGTERM') expect(states.length).toBeGreaterThanOrEqual(works.length)
        // A checkpoint is written when a segment ends, which happens only in `records` and `compacted-topic`.
        else expect(states).toHaveLength(works.includes('compacted-topic') ? 2 : 1)
      }
    })

    test("the cluster plan is rebuilt from the release's data directory", () => {
      const { planFile } = cluster
      expect(planIn(`${planFile}.rebuilt`)).toEqual({ ...planIn(planFile), joined: [] })
    })

    test('every partition checkpoint is loaded whole', () => {
      for (const state of left.flatMap(({ states }) => states)) {
        expect(rewritten(state, release.level).toString('hex')).toBe(state.toString('hex'))
      }
    })

    test.concurrent.each(works)('is finished with the exact result: %s', async (work) => {
      await allWork[work].finish(contextOf(work), unfinished.notes.get(work))
    })

    if (release.level >= levelOf.heldRecords) {
      test.concurrent('an open and a committed transaction deliver each record once', () =>
        unfinished.transactions!.finish(contextOf(transactionTopic)))
    }

    if (isBackedUp) describeRestored(release, () => ({ ...unfinished, backup }))

    test('no node has found a file that it cannot read, and all replicas agree', async () => {
      await untilReplicasAgree(cluster, client)
      const events = cluster.nodes.flatMap((node) => node.events())
      expect(events.filter(({ event = '' }) => unreadable.test(event))).toEqual([])
    })
  },
)
