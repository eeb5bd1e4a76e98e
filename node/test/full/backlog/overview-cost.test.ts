// Bounds the work behind the console's overview, which lists and diagnoses all groups.
import { topic } from '@quorate/client'
import { expect, onTestFinished, test, vi } from 'vitest'
import { MeshPeers } from '../../../src/doors/nats/peers.ts'
import { GroupReport } from '../../../src/partition/delivery/group-report.ts'
import { never, range, sceneOf } from '../../consuming/support/scene.ts'

test.each([1, 20])(
  'listing or diagnosing 100 groups on %i topics takes one page, one call to each node and no read',
  async (topicCount) => {
    const { client, cluster } = await sceneOf(3)
    const topics = range(topicCount).map((each) => topic<number>(`t${each}`))
    const producer = client.producer()
    for (const each of topics) {
      await client.admin.createTopic(each, { partitions: 3 })
      await Promise.all(range(3).map((partition) => producer.send(each, 1, { partition })))
    }
    await Promise.all(
      range(100).map((at) => client.consume(topics[at % topicCount]!, { group: `g${at}` }, never)),
    )
    // The leaders read the age of each backlog in the background.
    await cluster.advance(6000)

    onTestFinished(() => void vi.restoreAllMocks())
    const calls = vi.spyOn(MeshPeers.prototype, 'call')
    const states = vi.spyOn(GroupReport.prototype, 'state')
    const reads = vi.spyOn(GroupReport.prototype, 'describe')
    const groups = await client.admin.listGroups()
    expect(
      groups.filter(({ lag, oldestTimestampMs }) => lag === 3 && oldestTimestampMs),
    ).toHaveLength(100)
    expect((await client.admin.diagnose()).filter(({ group }) => group)).toHaveLength(100)

    const methods = calls.mock.calls.map(([, { name }]) => name)
    expect(methods.filter((name) => name === 'group-states')).toHaveLength(3)
    expect(methods.filter((name) => name === 'doctor-facts')).toHaveLength(3)
    // Each of the two requests may also ask for the latest metadata.
    expect(methods.length).toBeLessThanOrEqual(8)
    expect(reads.mock.calls.length).toBe(0)
    expect(states.mock.calls.length).toBe(2 * 300)
  },
)
