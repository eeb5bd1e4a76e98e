// A locked cluster of the newest release is upgraded while its partitions are busy. They then begin to append their
// records to segments that the release has written, and all nodes are killed in the middle of those appends.
import { topic } from '@quorate/client'
import { scrape } from '@quorate/laboratory/self-test/processes/node-metrics'
import { adminCredentialsIn } from '@quorate/laboratory/self-test/processes/planned-cluster'
import { latestLevel } from '@quorate/node/limits/level'
import { quorateScript } from 'quorate/laboratory'
import { expect, test } from 'vitest'
import { releasedScript } from '../../src/released/released-program.ts'
import { releases } from '../../src/released/releases.ts'
import { plannedCluster } from '../process/support.ts'
import { needs } from '../support/needs.ts'

const busy = topic('busy', { codec: 'bytes' })
const [recordBytes, recordsPerRound, partitions] = [16 * 1024, 64, 2]
const patiently = { timeout: 120_000, interval: 100 }

const valueFor = (number: number): Buffer => Buffer.alloc(recordBytes, `${number},`)

test(
  'busy partitions keep every record, once and in order, through an upgrade and a crash of all nodes',
  needs('git-history'),
  async () => {
    const cluster = await plannedCluster({ secure: true, script: releasedScript(releases.at(-1)!) })
    const client = await cluster.connect()
    await client.admin.createTopic(busy, { partitions })
    const producer = client.producer({ deliveryTimeout: '2m' })
    let [sent, isStopped] = [0, false]
    const send = () => producer.send(busy, valueFor(sent), { partition: sent++ % partitions })
    const sending = (async () => {
      while (!isStopped) await Promise.all(Array.from({ length: recordsPerRound }, send))
    })()
    const sendMore = async (records: number): Promise<void> => {
      const wanted = sent + records
      await Promise.race([sending, expect.poll(() => sent, patiently).toBeGreaterThan(wanted)])
    }

    await sendMore(4000)
    for (const { id } of [...cluster.nodes]) {
      await expect.poll(() => client.admin.canStop(id), patiently).toMatchObject({ canStop: true })
      await cluster.node(id).kill('SIGTERM')
      await cluster.restartWith(id, { script: quorateScript })
    }
    await expect
      .poll(() => client.admin.clusterStatus(), patiently)
      .toMatchObject({ level: latestLevel })

    const walBytes = async () =>
      (await scrape(cluster.node('n1').http, adminCredentialsIn(cluster.folder)))(
        'quorate_wal_bytes_total',
      )!
    await sendMore(2000)
    const before = await walBytes()
    await sendMore(4000)
    expect((await walBytes()) - before, 'most records bypass the WAL').toBeLessThan(
      2000 * recordBytes,
    )

    await Promise.all(cluster.nodes.map((node) => node.kill()))
    await Promise.all(cluster.nodes.map(({ id }) => cluster.restart(id)))
    await sendMore(2000)
    isStopped = true
    await sending

    const next = Array.from({ length: partitions }, (_, partition) => partition)
    for await (const { partition, value } of client.stream(busy, { until: 'end' })) {
      expect(valueFor(next[partition]!).equals(value), `record ${next[partition]}`).toBe(true)
      next[partition]! += partitions
    }
    expect(next).toEqual([sent, sent + 1])
  },
)
