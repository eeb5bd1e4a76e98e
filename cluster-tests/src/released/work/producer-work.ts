// Work that producers leave unfinished: delayed records, undecided half messages, and idempotency keys
// that must still be recognised. Transactions that stay open need nodes to fail, so they are in
// ../unfinished-transactions.ts.
import assert from 'node:assert/strict'
import type { Decision } from '@quorate/client'
import { levelOf } from '../releases.ts'
import { type ReleaseWork, readAll, readAtLeast, sendAll } from './work.ts'

export const idempotencyKeys: ReleaseWork<void> = {
  level: levelOf.heldRecords,
  async begin(context) {
    await sendAll(context, ['plain'])
    await context.client.producer().send(context.topic, 'once', { idempotencyKey: 'order-1' })
  },
  async finish(context) {
    const producer = context.client.producer()
    const send = (value: string) =>
      producer.send(context.topic, value, { idempotencyKey: 'order-1' })
    assert.partialDeepStrictEqual(await send('once'), { offset: 1, duplicate: true })
    await assert.rejects(send('another'), { code: 'QUORATE_IDEMPOTENCY_MISMATCH' })
    assert.deepEqual(await readAll(context), ['plain', 'once'])
  },
}

/**
 * One record is due soon and must be delivered. The other is due in an hour and must still be waiting,
 * which holds however long the test takes between the two halves.
 */
export const delayedRecords: ReleaseWork<{ readonly laterId: string; readonly dueAt: Date }> = {
  level: levelOf.heldRecords,
  beginsLast: true,
  async begin({ client, topic }) {
    const producer = client.producer()
    const later = await producer.send(topic, 'later', { delay: '1h' })
    const soon = await producer.send(topic, 'soon', { delay: '4s' })
    return { laterId: later.id, dueAt: soon.deliverAt }
  },
  async finish(context, { laterId, dueAt }) {
    const { client, topic } = context
    assert.deepEqual(await readAtLeast(context, 1), ['soon'])
    const [firstDue] = await client.admin.offsets(topic, { at: { time: dueAt } })
    const [end] = await client.admin.offsets(topic, { at: 'latest' })
    const offset = context.isRestored ? end!.offset - 1 : 0
    assert.equal(firstDue?.offset, offset, 'the record was appended before it was due')
    assert.equal(await client.producer().cancel(laterId), true)
  },
}

export const halfMessages: ReleaseWork<Readonly<Record<string, string>>> = {
  level: levelOf.heldRecords,
  async begin({ client, topic, group }) {
    const half = await client.halfMessages(topic, { producerGroup: group, check: () => 'unknown' })
    const ids: Record<string, string> = {}
    await half.send('decided', () => {})
    for (const value of ['by-operator', 'by-check', 'rolled-back']) {
      const sent = half.send(value, (id) => {
        ids[value] = id
        throw new Error('the result of the work is not known')
      })
      await assert.rejects(sent, { code: 'QUORATE_UNDECIDED' })
    }
    await half.close()
    return ids
  },
  async finish(context, ids) {
    const { client, topic, group, waitUntil } = context
    const undecided = async (): Promise<string[]> =>
      (await client.admin.listTransactions())
        .filter(({ producerGroup }) => producerGroup === group)
        .map(({ id }) => id)
    assert.deepEqual((await undecided()).sort(), Object.values(ids).sort())
    assert.deepEqual(await readAll(context), ['decided'])
    await client.admin.decideTransaction(ids['by-operator']!, 'commit')
    // Only an operator can roll back a restored half message.
    if (context.isRestored) await client.admin.decideTransaction(ids['rolled-back']!, 'rollback')
    const half = await client.halfMessages(topic, {
      producerGroup: group,
      check: ({ id, value }): Decision =>
        id === ids['by-check'] && value === 'by-check' ? 'commit' : 'rollback',
    })
    // A new leader waits about 10 s for the original sender before it asks another member.
    const isDecided = async (): Promise<boolean> => (await undecided()).length === 0
    await waitUntil('every half message is decided', isDecided, { timeoutMs: 30_000 })
    await half.close()
    assert.deepEqual(await readAtLeast(context, 3), ['decided', 'by-operator', 'by-check'])
  },
}

export const transactions: ReleaseWork<void> = {
  level: levelOf.heldRecords,
  topicOptions: { partitions: 2 },
  async begin({ client, topic }) {
    await client.producer().transaction((send) => {
      for (const partition of [0, 1]) send(topic, 'first', { partition })
    })
  },
  async finish(context) {
    const { client, topic } = context
    await client.producer().transaction((send) => {
      for (const partition of [0, 1]) send(topic, 'second', { partition })
    })
    for (const partition of [0, 1]) {
      assert.deepEqual(await readAtLeast(context, 2, partition), ['first', 'second'])
    }
  },
}
