// The clients of the releases meet a topic with `LogAppendTime` on a real node.
import { join } from 'node:path'
import * as current from '@quorate/client'
import { expect, test } from 'vitest'
import { releasedProgram } from '../../src/released/released-program.ts'
import { levelOf, releases } from '../../src/released/releases.ts'
import { plannedCluster } from '../process/support.ts'
import { needs } from '../support/needs.ts'

test.for(releases.filter(({ level }) => level >= levelOf.groups))(
  'the library of $commit sends to such a topic, its groups see the append time, and its streams fail by name',
  needs('git-history'),
  async (release) => {
    const cluster = await plannedCluster({ nodes: 1 })
    await using client = await cluster.connect()
    await client.admin.createTopic('events', { partitions: 1, timestampType: 'LogAppendTime' })
    const library: typeof current = await import(
      join(releasedProgram(release), 'client/src/index.ts')
    )
    const older = await library.connect([...cluster.servers])
    const events = library.topic('events', { codec: 'text' })
    const producer = older.producer()
    const beforeMs = Date.now()
    await Promise.all(
      [5000, 1000, 9000].map((timeMs) =>
        producer.send(events, 'a', { timestamp: new Date(timeMs) }),
      ),
    )
    const stored: number[] = []
    for await (const { timestamp } of client.stream(current.topic('events', { codec: 'text' }), {
      until: 'end',
    }))
      stored.push(timestamp.getTime())
    expect(stored.map((timeMs) => timeMs >= beforeMs)).toEqual([true, true, true])

    const handled: number[] = []
    await older.consume(events, { group: 'g' }, ({ offset, timestamp }) => {
      handled[offset] = timestamp.getTime()
    })
    await expect.poll(() => handled, { timeout: 20_000 }).toEqual(stored)
    const stream = older.stream(events, { until: 'end' })[Symbol.asyncIterator]()
    await expect(stream.next()).rejects.toMatchObject({
      code: 'QUORATE_UNSUPPORTED',
      message: expect.stringContaining('LogAppendTime'),
    })
    await older.close()
  },
)
