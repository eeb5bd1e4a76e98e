// Nodes and clients of the first released version beside those of this checkout, as processes.

import { type Client, connect, topic } from '@quorate/client'
import {
  PlannedCluster,
  quorate,
  quorateScript,
  RecordedLoad,
  runCommand,
} from 'quorate/laboratory'
import { beforeAll, describe, expect, onTestFinished, test } from 'vitest'
import { ReleasedClient } from '../../../src/released/released-client.ts'
import { releasedProblem, releasedProgram } from '../../../src/released/released-program.ts'
import { plannedCluster, stoppedAfterwards } from '../../process/support.ts'

const problem = releasedProblem()
const title = problem === undefined ? 'two versions' : `two versions (skipped: ${problem})`
const partitions = 3

/** Reads all that is stored, through whatever happens, and holds that offsets have no gap. */
class Follower {
  readonly counts: number[] = Array.from({ length: partitions }, () => 0)
  readonly #end = new AbortController()
  readonly #done: Promise<void>

  constructor(client: Client, name: string) {
    this.#done = this.#follow(client, name)
  }

  async #follow(client: Client, name: string): Promise<void> {
    const { signal } = this.#end
    const described = topic(name, { codec: 'text' })
    for await (const { partition, offset } of client.stream(described, { signal })) {
      expect(offset).toBe(this.counts[partition])
      this.counts[partition] = offset + 1
    }
  }

  get records(): number {
    return this.counts.reduce((sum, count) => sum + count, 0)
  }

  async stop(): Promise<void> {
    this.#end.abort()
    await this.#done.catch((error: unknown) => {
      if ((error as Error).name !== 'AbortError') throw error
    })
  }
}

describe.skipIf(problem !== undefined)(title, () => {
  let program: string
  let released: string

  beforeAll(() => {
    program = releasedProgram()
    released = `${program}/node/bin/quorate.js`
  })

  const releasedClient = async (servers: readonly string[]) =>
    stoppedAfterwards(await ReleasedClient.connect(program, servers))

  // Guarantee 26.
  test('a cluster is upgraded node by node under load, back, and up again: no send is refused, nothing is lost, repeated or out of order; then the released version refuses its folders', async () => {
    const cluster = await plannedCluster({ script: released })
    const client = await cluster.connect()
    for (const name of ['new', 'old']) {
      await client.admin.createTopic(name, { partitions, replicas: 3 })
    }
    const older = await releasedClient(cluster.servers)
    await older.load('old', partitions)
    const load = new RecordedLoad(client, { topic: 'new', partitions })
    load.start()
    const follower = new Follower(client, 'new')
    const restartAll = async (
      options: (id: string) => Parameters<typeof cluster.restartWith>[1],
    ) => {
      for (const id of ['n1', 'n2', 'n3']) {
        const canStop = async () => (await client.admin.canStop(id)).canStop
        await cluster.waitUntil(`${id} can be stopped`, canStop)
        await cluster.node(id).kill('SIGTERM')
        await cluster.restartWith(id, options(id))
      }
    }
    const level = async () => {
      const { level: reached, levelHeldBy } = await client.admin.clusterStatus()
      return { reached, levelHeldBy }
    }
    await restartAll((id) => ({
      script: quorateScript,
      arguments: id === 'n1' ? ['--level-max', '1'] : [],
    }))
    expect(await level()).toEqual({ reached: 1, levelHeldBy: ['n1'] })
    await restartAll(() => ({ script: released }))
    expect(await level()).toEqual({ reached: undefined, levelHeldBy: undefined })
    await restartAll(() => ({ script: quorateScript }))
    await cluster.waitUntil('the level is raised', async () => (await level()).reached === 5)
    const raisedMs = performance.now()
    await cluster.waitUntil('records flow', () => load.ackedSince(raisedMs) >= 50)
    await load.stop()
    expect(load.acked).toBe(load.sent)
    expect(await load.problems()).toEqual([])
    const { sent, acked, problems } = await older.judge()
    expect(problems).toEqual([])
    expect(acked).toBe(sent)
    expect(acked).toBeGreaterThan(load.acked / 10)
    await cluster.waitUntil('everything was read', () => follower.records === load.acked)
    await follower.stop()
    await cluster.node('n3').kill('SIGTERM')
    const { command } = cluster.node('n3')
    const [, , ...words] = command
    const refused = await runCommand(process.execPath, [released, ...words])
    expect(refused.exitCode).toBe(1)
    expect(refused.stderr).toContain('QUORATE_FORMAT_VERSION')
  })

  // Guarantee 27.
  test('where another cluster takes an address, clients of both versions neither write nor read its topics', async () => {
    const first = await plannedCluster({ nodes: 1 })
    const [home] = first.nodes
    const client = await connect(first.servers)
    onTestFinished(() => client.close({ signal: AbortSignal.abort() }))
    const orders = topic('orders', { codec: 'text' })
    await client.admin.createTopic('earlier', { partitions: 1 })
    await client.admin.createTopic('orders', { partitions: 1 })
    const older = await releasedClient(first.servers)
    await older.send('orders', 'of the older client')
    await client.producer().send(orders, 'of the client')
    expect(await older.read('orders')).toHaveLength(2)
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
    await expect(older.send('orders', 'lost?')).rejects.toThrow('QUORATE_')
    await expect(older.read('orders')).rejects.toThrow('QUORATE_')
    for (const name of names) {
      const stored: string[] = []
      const all = paying.stream(topic(name, { codec: 'text' }), { until: 'end' })
      for await (const { value } of all) stored.push(value)
      expect(stored).toEqual(['a payment'])
    }
  })

  test('level 4 refuses what it cannot store; then a node at its limit of memory degrades all', async () => {
    const cluster = stoppedAfterwards(await PlannedCluster.format({ script: released }))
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
    await reaches(5)
    await admin.parkGroup('index', { ids: ['logs/0/0'] })
    await admin.alterTopic(logs, { importance: 'low' })
    const leader = await cluster.leaderOf(client, 'logs', 0)
    await cluster.waitUntil('it is degraded', () => leader.metric('quorate_degraded'))
    const refused = await quorate(['produce', 'logs', '--server', cluster.servers[0]!], {
      input: '3',
    })
    expect(refused.stderr).toMatch(/QUORATE_DEGRADED: .*n3: it takes \d+MiB of memory/)
    expect(cluster.node('n3').events()).toContainEqual(
      expect.objectContaining({ event: 'node.strained' }),
    )
    const text = await (await fetch(`http://${leader.http}/metrics`)).text()
    expect(text).toMatch(/^quorate_intake_refusals_total [1-9]/m)
    expect(text).toMatch(/^quorate_group_parked_records\{group="index".*\} 1$/m)
    expect(text).toMatch(/^quorate_group_desired_members\{group="index".*\} 0\.25$/m)
  })
})
