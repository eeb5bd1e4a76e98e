// Work that consumer groups leave unfinished: a cursor with gaps and a failed attempt, dead letters,
// parked records, and counts of unhandled records.
import assert from 'node:assert/strict'
import type { DeadLetter, ManualMessage } from '@quorate/client'
import { levelOf } from '../releases.ts'
import { drain, type ReleaseWork, readAll, readAtLeast, sendAll, workContext } from './work.ts'

export const cursor: ReleaseWork<void> = {
  level: levelOf.groups,
  async begin(context) {
    const { client, topic, group } = context
    await sendAll(context, ['a', 'b', 'c', 'd', 'e', 'f'])
    const retry = { attempts: 5, backoff: ['1s'] } as const
    const taken = new Map<string, ManualMessage<string>>()
    for await (const message of client.stream(topic, { group, retry })) {
      if (taken.set(message.value, message).size < 6) continue
      for (const value of ['a', 'c', 'e']) await taken.get(value)!.ack()
      await taken.get('d')!.fail(new Error('the first attempt fails'))
      // Leaving the loop gives back b and f, which does not count as an attempt.
      break
    }
    await sendAll(context, ['g'])
    await client.admin.pauseGroup(group)
  },
  async finish(context) {
    const { client, topic, group, waitUntil } = context
    const described = await waitUntil(`the lag of ${group} is known`, async () => {
      const [found] = await client.admin.describeGroup(group)
      return found?.lag !== undefined && found
    })
    const retry = { attempts: 5, backoffMs: [1000] }
    assert.partialDeepStrictEqual(described, { paused: true, lag: 4, retry })
    await client.admin.resumeGroup(group)
    assert.deepEqual(await drain(context), ['b#1', 'd#2', 'f#1', 'g#1'])
    const { partitions } = await client.admin.resetGroup(group, topic, { to: 'earliest' })
    const before = context.isRestored ? { repeated: 7 } : { from: 7 }
    assert.partialDeepStrictEqual(partitions, [{ partition: 0, ...before, to: 0 }])
  },
}

export const deadLetters: ReleaseWork<readonly DeadLetter[]> = {
  level: levelOf.heldRecords,
  async begin(context) {
    const { library, client, group } = context
    await sendAll(context, ['good', 'replayed', 'deleted'])
    await drain(context, ({ value }) => {
      if (value !== 'good') throw new library.TerminalError(`cannot handle ${value}`)
    })
    await readAtLeast(workContext(context, `$dlq.${group}`), 2)
    const letters = await client.admin.listDeadLetters(group)
    assert.deepEqual(letters.map(({ value }) => value).sort(), ['deleted', 'replayed'])
    return letters
  },
  async finish(context, before) {
    const { client, group } = context
    assert.partialDeepStrictEqual(await client.admin.listDeadLetters(group), before)
    assert.equal((await client.admin.deleteDeadLetters(group, { key: 'deleted' })).count, 1)
    assert.equal((await client.admin.replayDeadLetters(group, {})).count, 1)
    assert.deepEqual(await drain(context), ['replayed#1'])
    assert.deepEqual(await client.admin.listDeadLetters(group), [])
    const copies = await readAll(workContext(context, `$dlq.${group}`))
    assert.deepEqual(copies.sort(), ['deleted', 'replayed'])
  },
}

export const parkedRecords: ReleaseWork<void> = {
  level: levelOf.backlogTools,
  async begin(context) {
    const { client, group } = context
    // The first consumer creates the group.
    await drain(context)
    await sendAll(context, ['a', 'replayed', 'b', 'dropped'])
    assert.equal((await client.admin.parkGroup(group, { key: ['replayed', 'dropped'] })).count, 2)
    assert.deepEqual(await drain(context), ['a#1', 'b#1'])
  },
  async finish(context) {
    const { client, group } = context
    const parked = await client.admin.listParked(group)
    assert.deepEqual(
      parked.map(({ offset, value }) => `${offset} ${value}`),
      ['1 replayed', '3 dropped'],
    )
    assert.equal((await client.admin.dropParked(group, { key: 'dropped' })).count, 1)
    assert.equal((await client.admin.replayParked(group, {})).count, 1)
    assert.deepEqual(await drain(context), ['replayed#1'])
    assert.deepEqual(await client.admin.listParked(group), [])
  },
}

export const unhandledRecords: ReleaseWork<void> = {
  level: levelOf.unhandledCounts,
  async begin(context) {
    const { client, topic, group } = context
    await drain(context)
    await sendAll(context, ['skipped'])
    await client.admin.resetGroup(group, topic, { to: 'latest' })
    await sendAll(context, ['dropped', 'replayed'])
    await client.admin.parkGroup(group, {})
    await client.admin.dropParked(group, { key: 'dropped' })
    await client.admin.replayParked(group, {})
  },
  async finish(context) {
    const { client, topic, group, waitUntil } = context
    assert.deepEqual(await drain(context), ['replayed#1'])
    const unhandled = await waitUntil(
      `the counts of ${group} are known`,
      async () => (await client.admin.describeGroup(group))[0]?.unhandled,
    )
    assert.partialDeepStrictEqual(unhandled, { skipped: 1, dropped: 1, expired: 0 })
    for (const [offset, state] of ['skipped', 'dropped', 'settled'].entries()) {
      // Like the counts, a state is unknown while the restarted nodes take their partitions back.
      const traced = await waitUntil(`the state of offset ${offset} is known`, async () => {
        const [trace] = await client.admin.trace(topic, { partition: 0, offset })
        return trace?.groups.find((each) => each.group === group)?.state
      })
      assert.equal(traced, state)
    }
  },
}
