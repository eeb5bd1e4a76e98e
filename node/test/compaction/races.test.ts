// What happens while a read or a deletion is still under way. Guarantee 83.
import { decodeBatch, splitBatches } from '@quorate/protocol'
import { expect, onTestFinished, test, vi } from 'vitest'
import { ShardLogState } from '../../src/storage/shard-log/shard-log.ts'
import { TopicsClient } from '../kafka/topics-rig.ts'
import { fetchReply } from '../node/client.ts'
import { TableRig } from './table-rig.ts'

test.each([
  ['an original record', 1],
  ['a survivor', 10],
])('a fetch of %s is repeated if a pass deletes its segment meanwhile', (_, rounds) => {
  const rig = new TableRig()
  rig.write([['cold', 'stays']])
  rig.churn(rounds)
  const { client, cluster } = rig
  const { read } = ShardLogState.prototype
  let resume: (() => void) | undefined
  let failure: Error | undefined
  const reading = vi.spyOn(ShardLogState.prototype, 'read')
  onTestFinished(() => reading.mockRestore())
  reading.mockImplementationOnce(function (this: ShardLogState, from, limit, done) {
    resume = () =>
      read.call(this, from, limit, (error, ...rest) => {
        failure = error
        done(error, ...rest)
      })
  })
  const fetching = client.askFetch(rig.topicId, 0, 0)
  cluster.until('the fetch reads the log', () => resume !== undefined)
  rig.churn(15)
  resume!()
  const reply = fetchReply(client.wait(fetching))
  expect(failure).toMatchObject({ code: 'QUORATE_OFFSET_OUT_OF_RANGE' })
  expect(reply.error).toBeUndefined()
  expect(decodeBatch(splitBatches(reply.batches)[0]!.bytes)[0]!.offset).toBe(0)
})

test('no pass covers only deleted records, whose segments retention may be removing', () => {
  const rig = new TableRig(1, { cleanupPolicy: 'compact,delete', minCompactionLagMs: 1000 })
  const fill = () => {
    for (let at = 0; at < 5; at += 1) rig.write([[`k${rig.written.length}`, 'v'.repeat(8000)]])
  }
  fill()
  rig.cluster.pass(1100)
  fill()
  const deleted = new TopicsClient(rig.cluster, 'n1').deleteRecords('table', 10)
  expect(deleted.errorCode).toBe(0)
  fill()
  rig.cluster.pass(100)
  // A replica reports `records` only once a pass has covered some offsets.
  expect(rig.state().records).toBeUndefined()
  expect(rig.read()).toEqual(rig.written.slice(10))
})
