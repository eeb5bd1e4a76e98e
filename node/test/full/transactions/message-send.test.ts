// What handlers, batches and loops send together with their acks.
import { type Message, topic } from '@quorate/client'
import { runChaos } from '@quorate/laboratory/testing/index'
import { expect, test } from 'vitest'
import {
  type Job,
  jobs,
  never,
  numbersOf,
  outOfOrder,
  printed,
  range,
} from '../../consuming/support/scene.ts'
import {
  both,
  checkedCredits,
  credits,
  debits,
  ledgerOf,
  refusal,
  valuesOf,
} from '../../transactions/support/ledger.ts'

const retry = { backoff: 10 }
const sorted = (values: readonly unknown[]) => values.map(Number).sort((one, other) => one - other)

test('outputs come once and in the order of their key, among plain acks and failures', async () => {
  const { scene, read } = await ledgerOf()
  await scene.send(120, (number) => number % 4)
  await scene.member('a', { retry }, ({ value, attempt, send }) => {
    if (value.number % 3 > 0) send(credits, value)
    if (value.number % 10 === 0 && attempt === 1) throw new Error('again')
  })
  await scene.settled()
  const outputs = (await read(credits)) as Job[]
  expect(outOfOrder(outputs)).toEqual([])
  expect(sorted(numbersOf(outputs))).toEqual(range(120).filter((number) => number % 3 > 0))
  expect(scene.starts).toHaveLength(132)
})

test('a handler can send to the partition of its own message', async () => {
  const { scene } = await ledgerOf()
  await scene.send(1)
  await scene.member('a', {}, ({ value: { key, number }, send }) => {
    if (number < 9) send(jobs, { key, number: number + 1 })
  })
  await scene.settled()
  expect(numbersOf(scene.starts)).toEqual(range(10))
})

test.each(['key', 'partition'] as const)(
  'in a batch each message has its own transaction (by %s)',
  async (orderBy) => {
    const { scene, client, read } = await ledgerOf()
    await scene.send(12)
    const failed: number[] = []
    await client.consume(
      jobs,
      {
        group: 'g',
        orderBy,
        batch: 8,
        retry,
        onError: (_error, { offset }) => failed.push(offset),
      },
      (messages) => {
        for (const { offset, attempt, send, ack } of messages.toReversed()) {
          if (offset !== 2)
            send(credits, offset, { partition: offset === 5 && attempt === 1 ? 9 : 0 })
          if (offset % 2 === 0) void ack()
        }
      },
    )
    await scene.settled()
    const outputs = await read(credits)
    expect(orderBy === 'key' ? sorted(outputs) : outputs).toEqual(range(12).toSpliced(2, 1))
    expect(failed).toEqual([5])
  },
)

test('in a loop ack() tells how the transaction ended, and leaving waits for it', async () => {
  const { scene, client, read } = await ledgerOf()
  const lines = printed()
  await scene.send(2, () => 'one')
  for await (const { offset, attempt, send, ack, fail } of client.stream(jobs, {
    group: 'g',
    retry,
  })) {
    send(credits, `${offset}, attempt ${attempt}`)
    if (offset === 1) {
      void ack()
      break
    }
    if (attempt === 1) await fail(new Error('again'))
    else if (attempt === 2) {
      send(topic('nowhere'), 1)
      await expect(ack()).rejects.toMatchObject(refusal('UNKNOWN_TOPIC', 'nowhere'))
    } else await ack()
    expect(() => send(credits, 'late')).toThrow('is an `await` missing?')
  }
  expect(await read(credits)).toEqual(['0, attempt 3', '1, attempt 1'])
  expect(lines).toEqual([expect.stringContaining('attempt 2 of jobs/0/0 failed')])
})

test('each record that is refused fails the attempt, also when that is caught', async () => {
  const { scene, cluster, readBoth } = await ledgerOf()
  const slowly = checkedCredits(() => cluster.sleep(5))
  await scene.send(1)
  await scene.member('a', { retry, timeout: '1s' }, ({ attempt, send }) => {
    send(debits, attempt)
    if (attempt === 1) expect(() => send(credits, 1, { idempotencyKey: 'k' } as never)).toThrow()
    else send(attempt === 2 ? checkedCredits(never) : slowly, attempt === 3 ? 'a' : attempt)
  })
  await scene.settled()
  expect(scene.errors.map(({ error }) => error)).toMatchObject([
    refusal('INVALID_ARGUMENT', 'cannot have an `idempotencyKey`'),
    refusal('HANDLER_TIMEOUT', 'a schema did not finish', 'none'),
    refusal('SCHEMA_INVALID', 'no number'),
  ])
  expect(() => scene.starts[3]!.message.send(debits, 5)).toThrow(
    expect.objectContaining(refusal('TRANSACTION_ENDED', 'the handler of jobs/0/0 returned')),
  )
  expect(await readBoth()).toEqual([[4], [4]])
})

test('while outputs cannot be stored no more than `concurrency` are begun, and no attempt fails', async () => {
  const { scene, cluster, read } = await ledgerOf(3, 1)
  const holder = await cluster.leader(credits)
  await cluster.crash(holder)
  await scene.send(20)
  await scene.member('a', { retry, concurrency: 3 }, ({ offset, send }) => send(credits, offset))
  await cluster.advance('9s')
  expect(scene.starts).toHaveLength(3)
  await cluster.advance('20s')
  expect([scene.starts.length, scene.errors]).toEqual([3, []])
  expect(scene.warnings).toContainEqual(expect.stringMatching(/TRANSACTION_ABORTED.*credits\/0/))
  await cluster.restart(holder)
  await scene.settled()
  expect(sorted(await read(credits))).toEqual(range(20))
})

test('closing the client waits for the transactions of its handlers', async () => {
  const { scene, cluster, read } = await ledgerOf()
  const own = await cluster.connect()
  await scene.send(3)
  await scene.member(
    'a',
    {},
    ({ offset, send }) => cluster.sleep(100).then(() => send(credits, offset)),
    own,
  )
  await scene.started(3)
  await own.close()
  expect(sorted(await read(credits))).toEqual(range(3))
})

test('a member that was frozen while another handled its message sends nothing', async () => {
  const { scene, cluster, readBoth } = await ledgerOf()
  await scene.send(1)
  cluster.process('a', async ({ connect, sleep }) => {
    const work = ({ send }: Message<Job>) => sleep('1s').then(() => both('of a')(send))
    await (await scene.member('a', {}, work, await connect())).closed
  })
  await scene.started(1)
  await cluster.pause('a', { for: '40s' })
  await scene.member('b', {}, ({ send }) => both('of b')(send))
  await cluster.advance('42s')
  expect(scene.starts[0]!.message.signal.reason).toMatchObject({ code: 'QUORATE_LEASE_LOST' })
  expect(await readBoth()).toEqual([['of b'], ['of b']])
})

test('a test cluster takes no value for a duplicate that transactions have sent too', async () => {
  const { scene, cluster, producer, read } = await ledgerOf()
  await scene.send(1)
  await scene.member('a', {}, ({ send }) => send(credits, 'same'))
  await scene.settled()
  await producer.transaction(both('same'))
  await producer.send(credits, 'same')
  expect(await read(credits)).toHaveLength(3)
  cluster.check()
})

// Guarantee 50.
test('under chaos each message has one output, in the order of its key', async () => {
  await runChaos(
    'invoices',
    async (cluster, faults) => {
      const client = await cluster.connect()
      const outputs = topic<Job>('outputs', { key: ({ key }) => key })
      for (const each of [jobs, outputs]) await client.admin.createTopic(each, { partitions: 2 })
      await client.producer().transaction((send) => {
        for (const number of range(120)) send(jobs, { key: `k${number % 6}`, number })
      })
      for (const name of ['a', 'b']) {
        cluster.process(
          name,
          async ({ connect, sleep, signal }) => {
            const options = {
              group: 'g',
              signal,
              retry: { ...retry, attempts: 'unlimited' },
              onError: () => {},
            } as const
            const consumer = await (await connect()).consume(
              jobs,
              options,
              async ({ value, send }) => {
                await sleep(200)
                send(outputs, value)
              },
            )
            await consumer.closed
          },
          { restartAfter: 500 },
        )
      }
      await cluster.underFaults(faults, () => {})
      const read = () => cluster.sleep('1s').then(() => valuesOf({ client }, outputs))
      await cluster.until(async () => (await read()).length >= 120, { within: '90s' })
      const all = await read()
      expect(sorted(numbersOf(all))).toEqual(range(120))
      expect(outOfOrder(all)).toEqual([])
    },
    { runs: 2, seed: 1, shrinkFor: 0 },
  )
})
