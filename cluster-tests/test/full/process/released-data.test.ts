// Nodes and the client of each release leave unfinished work of every kind in their data directories.
// Nodes and the client of this checkout then open those directories and finish the work. After a clean
// stop the state comes from checkpoints; after a crash it comes from replaying the write-ahead log.

import { dirname } from 'node:path'
import * as library from '@quorate/client'
import { latestLevel } from 'quorate/internal'
import {
  differences,
  filesOfKind,
  PlannedCluster,
  quorateScript,
  waitUntil,
} from 'quorate/laboratory'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { ReleasedClient } from '../../../src/released/released-client.ts'
import { releasedProblem, releasedScript } from '../../../src/released/released-program.ts'
import { levelOf, releases } from '../../../src/released/releases.ts'
import {
  leaveTransactions,
  transactionTopic,
  type UnfinishedTransactions,
} from '../../../src/released/unfinished-transactions.ts'
import { allWork, type WorkName, workOf } from '../../../src/released/work/all-work.ts'
import { type WorkContext, workContext } from '../../../src/released/work/work.ts'

const cases = releases.flatMap((release) =>
  (['SIGTERM', 'SIGKILL'] as const).map((signal) => ({ ...release, signal })),
)

/** A node logs these when it cannot read a file. It may recover from peers, which would hide the fault. */
const unreadable =
  /^(?:checkpoint\.unusable|storage\.damaged|wal\.batches-lost|replica\.(?:amnesiac|state-lost|tail-unknown)|\w+\.halted)$/

describe.skipIf(releasedProblem() !== undefined).each(cases)(
  'data of $version after $signal',
  ({ signal, ...release }) => {
    const works = workOf(release)
    const hasTransactions = release.level >= levelOf.heldRecords
    const notes = new Map<WorkName, unknown>()
    let cluster: PlannedCluster
    let released: ReleasedClient
    let client: library.Client
    let transactions: UnfinishedTransactions
    /** For each node, the files that the release has left, as paths below its data directory. */
    let left: { readonly segments: string[]; readonly checkpoints: string[] }[]

    const contextOf = (name: string): WorkContext =>
      workContext({ library, client, waitUntil }, name)

    async function leaveWork(): Promise<void> {
      const begin = async (work: WorkName) =>
        notes.set(work, await released.call('begin', work, work))
      await Promise.all(
        works.map((work) => released.call('createTopic', work, allWork[work].topicOptions)),
      )
      await Promise.all(works.filter((work) => !allWork[work].beginsLast).map(begin))
      if (hasTransactions) {
        transactions = await leaveTransactions(cluster, await cluster.connect(), released, signal)
      }
      await Promise.all(works.filter((work) => allWork[work].beginsLast).map(begin))
      await Promise.all(
        cluster.nodes.filter(({ running }) => running).map((node) => node.kill(signal)),
      )
    }

    beforeAll(async () => {
      cluster = await PlannedCluster.start({ script: releasedScript(release) })
      released = await ReleasedClient.connect(release, cluster.servers)
      await leaveWork()
      left = cluster.nodes.map(({ data }) => ({
        segments: filesOfKind(data, 'segment'),
        checkpoints: filesOfKind(data, 'checkpoint'),
      }))
      await Promise.all(
        [...cluster.nodes].map(({ id }) => cluster.restartWith(id, { script: quorateScript })),
      )
      client = await cluster.connect()
      const isLatest = async () => (await client.admin.clusterStatus()).level === latestLevel
      await cluster.waitUntil('the cluster has the latest level', isLatest)
      for (const { topic, partitions } of await client.admin.listTopics()) {
        for (let at = 0; at < partitions; at += 1) await cluster.leaderOf(client, topic, at)
      }
    }, 180_000)

    afterAll(async () => {
      await released?.stop()
      await cluster?.stop()
    })

    test('the release has left segments, and checkpoints of the work only if it stopped cleanly', () => {
      for (const { segments, checkpoints } of left) {
        expect(segments).not.toEqual([])
        const replicas = new Set(checkpoints.map((path) => dirname(path))).size
        if (signal === 'SIGTERM') expect(replicas).toBeGreaterThan(works.length)
        // Only the topic with small segments has a checkpoint, from the end of a segment.
        else expect(replicas).toBe(1)
      }
    })

    test.concurrent.each(works)('is finished with the exact result: %s', async (work) => {
      await allWork[work].finish(contextOf(work), notes.get(work))
    })

    if (hasTransactions) {
      test.concurrent('an open and a committed transaction deliver each record once', () =>
        transactions.finish(contextOf(transactionTopic)))
    }

    test('no node has found a file that it cannot read, and all replicas agree', async () => {
      for (const { topic, replicas } of await client.admin.listTopics()) {
        const agree = async () =>
          differences(await client.admin.describeTopic(topic), replicas).length === 0
        await cluster.waitUntil(`the replicas of ${topic} agree`, agree)
      }
      const events = cluster.nodes.flatMap((node) => node.events())
      expect(events.filter(({ event = '' }) => unreadable.test(event))).toEqual([])
    })
  },
)
