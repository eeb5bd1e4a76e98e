// Leaves two multi-partition transactions unfinished, one in each phase of the two-phase commit. Their
// topic has one replica per partition, so a transaction stops exactly where it needs a node that is away.
// The coordinator of a transaction is the partition that gets the most bytes.
import assert from 'node:assert/strict'
import type { Client } from '@quorate/client'
import type { LocalNode, PlannedCluster } from 'quorate/laboratory'
import type { ReleasedClient } from './released-client.ts'
import { readAtLeast, type WorkContext } from './work/work.ts'

export const transactionTopic = 'unfinished-transactions'

/** A participant's record is larger than all other held records together, so a metric shows it. */
const participantBytes = 10_000
const ofParticipant = (value: string): string => value.padEnd(participantBytes, '.')
const ofCoordinator = (value: string): string => value.padEnd(2 * participantBytes, '.')

export interface UnfinishedTransactions {
  /** Waits for both transactions, once all nodes run again, and asserts the exact records. */
  finish(context: WorkContext): Promise<void>
  /** Asserts the exact records in a restored cluster, which the client of the open transaction cannot reach. */
  finishRestored(context: WorkContext): Promise<void>
}

/** Stops one node with `signal` and leaves it stopped. The released client must stay alive. */
export async function leaveTransactions(
  cluster: PlannedCluster,
  observer: Client,
  released: ReleasedClient,
  signal: 'SIGTERM' | 'SIGKILL',
): Promise<UnfinishedTransactions> {
  await released.call('createTopic', transactionTopic, { partitions: 2, replicas: 1 })
  // A first transaction makes the client learn the routes and the cluster time.
  await released.call('transact', transactionTopic, ['first', 'first'])
  const survivor = await cluster.leaderOf(observer, transactionTopic, 0)
  const stopped = await cluster.leaderOf(observer, transactionTopic, 1)
  assert.notEqual(survivor.id, stopped.id)
  const holdsRecord = (node: LocalNode): Promise<boolean> =>
    cluster.waitUntil(`${node.id} holds the record of a participant`, async () => {
      return ((await node.metric('quorate_held_bytes')) ?? 0) >= participantBytes
    })
  const transact = (...values: string[]): Promise<void> => {
    const ended = released.call('transact', transactionTopic, values)
    // `finish` reports the error, which must not count as unhandled until then.
    ended.catch(() => {})
    return ended
  }

  // The coordinator commits only after the participant has stopped, so it cannot release the record.
  survivor.signal('SIGSTOP')
  const committed = transact(ofCoordinator('committed'), ofParticipant('committed'))
  await holdsRecord(stopped)
  await stopped.kill(signal)
  survivor.signal('SIGCONT')
  await cluster.waitUntil('the coordinator has committed', async () => {
    const [end] = await observer.admin.offsets(transactionTopic, { at: 'latest', partitions: [0] })
    return end?.offset === 2
  })

  // The participant holds its record, and the coordinator is on the node that has stopped.
  const open = transact(ofParticipant('open'), ofCoordinator('open'))
  await holdsRecord(survivor)

  return {
    async finish(context) {
      const read = async (partition: number): Promise<string[]> =>
        (await readAtLeast(context, 3, partition)).map((value) => value.replace(/\.+$/, ''))
      assert.deepEqual(await read(0), ['first', 'committed', 'open'])
      // Concurrent transactions have no order.
      assert.deepEqual((await read(1)).sort(), ['committed', 'first', 'open'])
      await Promise.all([committed, open])
    },
    async finishRestored(context) {
      for (const partition of [0, 1]) {
        const values = await readAtLeast(context, 2, partition)
        assert.deepEqual(
          values.map((value) => value.replace(/\.+$/, '')),
          ['first', 'committed'],
        )
      }
    },
  }
}
