// Single guarantees that need nodes or clients of a release beside those of this checkout.

import { connect as connectNats, headers } from '@nats-io/transport-node'
import { connect, topic } from '@quorate/client'
import { latestLevel } from '@quorate/node/limits/level'
import { PlannedCluster, quorate, quorateScript } from 'quorate/laboratory'
import { describe, expect, onTestFinished, test } from 'vitest'
import { casesOfTier } from '../../../../scripts/testing/tier.ts'
import { ReleasedClient } from '../../../src/released/released-client.ts'
import { releasedScript } from '../../../src/released/released-program.ts'
import { isNewest, releases } from '../../../src/released/releases.ts'
import { plannedCluster, stoppedAfterwards } from '../../process/support.ts'
import { needs } from '../../support/needs.ts'

describe('two versions', needs('git-history'), () => {
  // Guarantee 27.
  test.each(casesOfTier(releases, isNewest))(
    'where another cluster takes an address, neither the current client nor that of $commit writes or reads its topics',
    async (release) => {
      const first = await plannedCluster({ nodes: 1 })
      const [home] = first.nodes
      const client = await connect(first.servers)
      onTestFinished(() => client.close({ signal: AbortSignal.abort() }))
      const orders = topic('orders', { codec: 'text' })
      await client.admin.createTopic('earlier', { partitions: 1 })
      await client.admin.createTopic('orders', { partitions: 1 })
      const older = stoppedAfterwards(await ReleasedClient.connect(release, first.servers))
      await older.call('send', 'orders', 'of the older client')
      await client.producer().send(orders, 'of the client')
      expect(await older.call('read', 'orders')).toHaveLength(2)
      await home!.kill('SIGTERM')
      const second = await PlannedCluster.format({ nodes: 1 })
      stoppedAfterwards(second)
      const listen = ['--listen', home!.address]
      const other = second.nodes[0]!
      await second.restartWith(other.id, { arguments: listen })
      const paying = await connect(home!.address)
      onTestFinished(() => paying.close({ signal: AbortSignal.abort() }))
      const names = ['payments', 'refunds', 'invoices', 'accounts']
      for (const name of names) {
        await paying.admin.createTopic(name, { partitions: 1 })
        await paying.producer().send(topic(name, { codec: 'text' }), 'a payment')
      }
      const code = 'QUORATE_WRONG_CLUSTER'
      await expect(client.producer().send(orders, 'lost?')).rejects.toMatchObject({ code })
      const reading = client.stream(orders, { until: 'end' })[Symbol.asyncIterator]()
      await expect(reading.next()).rejects.toMatchObject({ code })
      await expect(older.call('send', 'orders', 'lost?')).rejects.toThrow('QUORATE_')
      await expect(older.call('read', 'orders')).rejects.toThrow('QUORATE_')
      for (const name of names) {
        const stored: string[] = []
        const all = paying.stream(topic(name, { codec: 'text' }), { until: 'end' })
        for await (const { value } of all) stored.push(value)
        expect(stored).toEqual(['a payment'])
      }
    },
  )

  test('a topic can be declared at a node of version 0.2.0', async () => {
    const script = releasedScript(releases[2]!)
    const cluster = stoppedAfterwards(await PlannedCluster.format({ nodes: 1, script }))
    await cluster.restartWith(cluster.nodes[0]!.id, { script })
    const { admin } = await cluster.connect()
    await admin.declareTopic('orders', { partitions: 1, retention: 5000 })
    for (const retention of [9000, 5000]) {
      const declared = await admin.declareTopic('orders', { partitions: 1, retention })
      expect(declared.retentionMs).toBe(9000)
    }
    for (const name of ['orders', 'new']) {
      const declared = admin.declareTopic(name, { partitions: 1, cleanupPolicy: 'compact' })
      await expect(declared).rejects.toThrow('no cleanupPolicy until all nodes are upgraded')
    }
  })

  test('a plain client sends to a leader of version 0.2.0, and fails its messages with a reason', async () => {
    const script = releasedScript(releases[1]!)
    const cluster = stoppedAfterwards(await PlannedCluster.format({ script }))
    await Promise.all(
      [...cluster.nodes].map(({ id }) =>
        cluster.restartWith(id, { script: id === 'n1' ? quorateScript : script }),
      ),
    )
    const client = await cluster.connect()
    await client.admin.createTopic('jobs', { partitions: 3, replicas: 1 })
    const leaders = await Promise.all([0, 1, 2].map((at) => cluster.leaderOf(client, 'jobs', at)))
    const nats = await connectNats({ servers: cluster.node('n1').address })
    onTestFinished(() => nats.close())
    const ask = (subject: string, body: string, options = {}) =>
      nats.request(subject, body, { timeout: 10_000, ...options })
    const given = headers()
    given.set('q-partition', `${leaders.findIndex(({ id }) => id !== 'n1')}`)
    given.set('q-ttl', '1h')
    const sent = await ask('$Q.1.send.jobs', 'job', { headers: given })
    expect(sent.json()).toMatchObject({ offset: 0 })
    for (const [at, words] of ['{"reason":"x","delay":1}', '{"reason":"x"}'].entries()) {
      let lease = ''
      await cluster.waitUntil(`attempt ${at + 1}`, async () => {
        const { headers: fields } = await ask('$Q.1.next.mail.jobs', '')
        lease = fields?.get('q-ack') ?? ''
        return fields?.get('q-attempt') === `${at + 1}`
      })
      expect((await ask(lease, `-NAK ${words}`)).json()).toEqual({ ok: true })
    }
  })

  test('level 4 refuses what it cannot store; then a node at its limit of memory degrades all', async () => {
    // The oldest release formats a cluster at level 1, from where it can be raised to any level.
    const cluster = stoppedAfterwards(
      await PlannedCluster.format({ script: releasedScript(releases[0]!) }),
    )
    const held = { script: quorateScript, arguments: ['--level-max', '4'] }
    await Promise.all([...cluster.nodes].map(({ id }) => cluster.restartWith(id, held)))
    const client = await cluster.connect()
    const { admin } = client
    const [logs, producer] = [topic('logs'), client.producer()]
    const reaches = (level: number) =>
      cluster.waitUntil(`level ${level}`, async () => (await admin.clusterStatus()).level === level)
    await reaches(4)
    await admin.createTopic(logs, { partitions: 1 })
    await (await client.consume(logs, { group: 'index' }, () => {})).close()
    await Promise.all([1, 2].map((value) => producer.send(logs, value)))
    for (const call of [
      () => admin.parkGroup('index'),
      () => admin.degrade({ below: 'high' }),
      () => admin.alterTopic(logs, { importance: 'low' }),
    ])
      await expect(call()).rejects.toMatchObject({ message: expect.stringContaining('level 5') })
    expect(await admin.trace(logs, { partition: 0, offset: 0 })).toHaveLength(1)

    for (const { id } of [...cluster.nodes]) {
      await cluster.node(id).stop()
      await cluster.restartWith(id, {
        script: quorateScript,
        arguments: id === 'n3' ? ['--degrade-memory-bytes', '1'] : [],
      })
    }
    await reaches(latestLevel)
    await admin.parkGroup('index', { ids: ['logs/0/0'] })
    await admin.alterTopic(logs, { importance: 'low' })
    // Leadership may still move after the restarts, so every node has to know.
    for (const node of cluster.nodes) {
      const isDegraded = async () => (await node.metric('quorate_degraded')) === 1
      await cluster.waitUntil(`${node.id} is degraded`, isDegraded)
    }
    const leader = await cluster.leaderOf(client, 'logs', 0)
    const refused = await quorate(['produce', 'logs', '--server', cluster.servers[0]!], {
      input: '3',
    })
    expect(refused.stderr).toMatch(/QUORATE_DEGRADED: .*n3: the process uses \d+MiB of memory/)
    expect(cluster.node('n3').events()).toContainEqual(
      expect.objectContaining({ event: 'node.strained' }),
    )
    const text = await (await fetch(`http://${leader.http}/metrics`)).text()
    expect(text).toMatch(/^quorate_intake_refusals_total [1-9]/m)
    expect(text).toMatch(/^quorate_group_parked_records\{group="index".*\} 1$/m)
    expect(text).toMatch(/^quorate_group_desired_members\{group="index".*\} 0\.25$/m)
  })
})
