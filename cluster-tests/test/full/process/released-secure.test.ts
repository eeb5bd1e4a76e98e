// Rolling upgrades of a secure cluster, over direct connections and over a fabric. The release creates the cluster,
// its certificates, its users and its timers, and this checkout continues with all of them.

import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { connect as connectNats } from '@nats-io/transport-node'
import { type Client, connect, topic } from '@quorate/client'
import { NatsServer } from '@quorate/laboratory/self-test/processes/nats-server'
import { latestLevel } from '@quorate/node/limits/level'
import { freePorts } from '@quorate/node/mesh/free-ports.io'
import { LocalNode, quorateScript, RecordedLoad, runCommand, waitUntil } from 'quorate/laboratory'
import { expect, type TestContext, test } from 'vitest'
import { casesOfTier } from '../../../../scripts/testing/tier.ts'
import { ReleasedClient } from '../../../src/released/released-client.ts'
import { releasedScript } from '../../../src/released/released-program.ts'
import { isNewest, levelOf, releases } from '../../../src/released/releases.ts'
import { natsServerCommand } from '../../../src/stock-clients/nats-server.ts'
import { stoppedAfterwards } from '../../process/support.ts'
import { needs } from '../../support/needs.ts'

const ids = ['n1', 'n2', 'n3']
const [partitions, everyMs] = [3, 200]

const cases = casesOfTier(
  releases
    .filter(({ level }) => level >= levelOf.users)
    .flatMap((release) => ['direct connections', 'a fabric'].map((way) => ({ ...release, way }))),
  (each) => isNewest(each) && each.way === 'direct connections',
)

/** A folder with the files and processes of a secure cluster. */
class Site {
  readonly folder = mkdtempSync(join(tmpdir(), 'quorate-released-'))
  readonly nodes = new Map<string, LocalNode>()
  /** The address of each node. Over a fabric, nothing listens there. */
  addresses: string[] = []
  nats: NatsServer | undefined

  get servers(): string[] {
    return this.nats ? [this.nats.url] : this.addresses.map((address) => `tls://${address}`)
  }

  get #way(): string[] {
    return this.nats ? ['--fabric', this.nats.url] : []
  }

  async run(script: string, line: string): Promise<string> {
    const words = [script, ...line.split(' ')]
    const options = { folder: this.folder, timeoutMs: 60_000 }
    const { exitCode, stdout, stderr } = await runCommand(process.execPath, words, options)
    expect(exitCode, stderr).toBe(0)
    return stdout
  }

  /** Runs a command that connects to the cluster. */
  ask(script: string, line: string): Promise<string> {
    return this.run(script, [line, ...this.#way].join(' '))
  }

  async start(script: string, id: string): Promise<void> {
    const [data, http] = [join(this.folder, id), `127.0.0.1:${(await freePorts(1))[0]}`]
    const start = ['server', 'start', '--data', data, '--http', http, ...this.#way]
    const node = new LocalNode({
      id,
      address: '',
      http,
      data,
      command: [process.execPath, script, ...start],
    })
    this.nodes.set(id, node)
    node.start()
  }

  async untilReady(id: string): Promise<void> {
    const node = this.nodes.get(id)!
    await waitUntil(`${id} is ready`, () => node.ready(), {
      timeoutMs: 60_000,
      explain: () => node.lastWords(),
    })
  }

  async connect(credentials: string, finished: TestContext['onTestFinished']): Promise<Client> {
    const login = { credentials: join(this.folder, credentials) }
    const nats = this.nats && (await connectNats({ servers: this.servers }))
    finished(() => nats?.close())
    const client = await (nats ? connect(nats, login) : connect(this.servers, login))
    finished(() => client.close({ signal: AbortSignal.abort() }))
    return client
  }

  async stop(): Promise<void> {
    await Promise.all([...this.nodes.values()].map((node) => node.stop()))
    await this.nats?.stop()
    rmSync(this.folder, { recursive: true, force: true })
  }
}

// Guarantee 26.
test.for(cases)(
  'a secure cluster of $commit is upgraded under load over $way: no send is refused, and users and timers stay',
  { ...needs('git-history', 'nats-server'), timeout: 400_000 },
  async ({ way, ...release }, { onTestFinished }) => {
    const released = releasedScript(release)
    const site = stoppedAfterwards(new Site(), onTestFinished)
    const isFabric = way === 'a fabric'
    if (isFabric)
      site.nats = await NatsServer.start(join(site.folder, 'nats'), { program: natsServerCommand })
    site.addresses = (await freePorts(3)).map((port) => `127.0.0.1:${port}`)
    await site.run(
      released,
      `server format --new-plan plan.json --secure --nodes ${site.addresses}`,
    )
    for (const id of ids)
      await site.run(released, `server format --plan plan.json --node ${id} --data ${id}`)
    for (const id of ids) await site.start(released, id)
    for (const id of ids) await site.untilReady(id)
    await site.ask(released, 'user add ada --role admin --plan plan.json --out ada.json')
    await site.ask(released, 'user add shop --produce new --credentials ada.json --out shop.json')

    const client = await site.connect('ada.json', onTestFinished)
    const wayIn = { credentials: join(site.folder, 'ada.json'), isFabric }
    const older = stoppedAfterwards(
      await ReleasedClient.connect(release, site.servers, wayIn),
      onTestFinished,
    )
    for (const name of ['new', 'old']) await older.call('createTopic', name, { partitions })
    const works = ['timers', 'schedules'] as const
    for (const work of works) {
      await older.call('createTopic', work)
      await older.call('begin', work, work)
    }
    await older.call('startLoad', { topic: 'old', partitions, everyMs })
    const load = new RecordedLoad(client, { topic: 'new', partitions, everyMs })
    stoppedAfterwards(load, onTestFinished).start()

    for (const id of ids) {
      const canStop = async () => (await client.admin.canStop(id)).canStop
      await waitUntil(`${id} can be stopped`, canStop, { timeoutMs: 60_000 })
      await site.nodes.get(id)!.kill('SIGTERM')
      await site.start(quorateScript, id)
      await site.untilReady(id)
    }
    const isLatest = async () => (await client.admin.clusterStatus()).level === latestLevel
    await waitUntil('the cluster has the latest level', isLatest, { timeoutMs: 60_000 })
    const upgradedMs = performance.now()
    await waitUntil('records flow', () => load.ackedSince(upgradedMs) >= 10, { timeoutMs: 60_000 })

    await load.stop()
    expect([load.acked, await load.problems()]).toEqual([load.sent, []])
    const { sent, acked, problems } = await older.call('judgeLoad', 'old')
    expect([acked, problems]).toEqual([sent, []])
    expect(sent).toBeGreaterThan(0)
    for (const work of works) await older.call('finish', work, work, undefined)

    const shop = (await site.connect('shop.json', onTestFinished)).producer()
    await shop.send(topic('new'), 'granted')
    await expect(shop.send(topic('old'), 'not granted')).rejects.toMatchObject({
      code: 'QUORATE_PERMISSION',
    })
    await site.ask(released, 'cluster status --credentials ada.json')
  },
)
