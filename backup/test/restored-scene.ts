// A simulated cluster that a test backs up and restores, and uses through the real client library.
import { setImmediate as nextTurn } from 'node:timers/promises'
import type { SimulatedHost } from '@quorate/actors/testing'
import { type Client, type StreamOptions, type Topic, topic } from '@quorate/client'
import { byteLinkOpener, connectWith } from '@quorate/client/testing'
import { userHost, userNetwork } from '@quorate/laboratory/testing/user-connection'
import type { Disk } from '@quorate/node/storage/disk/disk'
import { newPlan } from '@quorate/node/storage/folder/plan'
import { expect } from 'vitest'
import { TestCluster, type TestClusterOptions } from '../../node/test/node/cluster.ts'
import type { Backup } from '../src/files/reader.ts'
import { BackupWriter } from '../src/files/writer.ts'
import { restoreNode } from '../src/restore/restore-node.ts'
import { planRestore } from '../src/restore/restore-plan.ts'
import { backupDisk, takeBackup } from './take-backup.ts'

export const jobs = topic<string>('jobs')
/** A restore after this time gives offsets of 16 digits. */
export const decadesMs = 40 * 365 * 86_400_000

export class RestoredScene {
  readonly cluster: TestCluster
  /** The client of the current cluster. A restore replaces it. */
  client!: Client
  /** The warnings of all clients so far. */
  readonly warnings: string[] = []
  readonly #disk: Disk
  #clientHost!: SimulatedHost
  #skippedMs = 0
  #isTouched = false

  private constructor(nodes: number, options: TestClusterOptions) {
    this.cluster = TestCluster.ready('gaps', nodes, options)
    this.#disk = backupDisk(this.cluster)
  }

  /** Runs a test, and lets simulated time pass whenever it waits. */
  static async run(
    nodes: number,
    body: (scene: RestoredScene) => Promise<void>,
    options: TestClusterOptions = {},
  ): Promise<void> {
    const scene = new RestoredScene(nodes, options)
    const { simulation, defects } = scene.cluster
    let isOver = false
    const ended = scene.#connect().then(() => body(scene))
    const end = (): void => {
      isOver = true
    }
    ended.then(end, end)
    for (await nextTurn(); !isOver; await nextTurn()) {
      if (simulation.nowMs > 600_000) throw new Error(`the test is stuck; defects: ${defects}`)
      scene.#isTouched = false
      simulation.runUntilTrue(() => scene.#isTouched, simulation.nowMs + 1000)
    }
    expect(defects).toEqual([])
    await ended
  }

  readonly #touch = (): void => {
    this.#isTouched = true
  }

  async #connect(): Promise<void> {
    const { cluster } = this
    const { random } = cluster.simulation
    const machine = cluster.clientProcess()
    this.#clientHost = machine.host
    machine.host.jumpWall(this.#skippedMs)
    const host = userHost(machine.host, this.#touch)
    const linkOpener = byteLinkOpener(userNetwork(machine.network, this.#touch), host, random)
    const servers = cluster.names.map((name) => cluster.node(name).address)
    const warn = (code: string, text: string) => void this.warnings.push(`${code}: ${text}`)
    this.client = await connectWith({ servers, host, random, linkOpener, warn })
  }

  get nowMs(): number {
    return this.#clientHost.wallMs()
  }

  sleep(forMs: number): Promise<void> {
    const host = userHost(this.#clientHost, this.#touch)
    return new Promise((resolve) => host.setTimer(resolve, forMs))
  }

  async until(condition: () => boolean | Promise<boolean>): Promise<void> {
    for (const untilMs = this.nowMs + 60_000; !(await condition()); await this.sleep(100))
      if (this.nowMs > untilMs) throw new Error(`not within a minute: ${condition}`)
  }

  backUp(): Backup {
    const folder = `/${this.cluster.plan.clusterId}`
    return takeBackup(this.cluster, { disk: this.#disk, folder }).backup
  }

  /** Publishes a salvaged backup that has the logs of some topics from `older`, and all others from `newer`. */
  mix(newer: Backup, older: Backup, isOlder: (topicId: number) => boolean): Backup {
    const { disk, folder, manifest } = newer
    const shards = [
      ...manifest.shards.filter(({ shard }) => !isOlder(shard.topicId)),
      ...older.manifest.shards.filter(({ shard }) => isOlder(shard.topicId)),
    ]
    const { clusterId } = manifest
    const writer = new BackupWriter({ disk, folder, clusterId, lock: { isHeld: () => true } })
    return writer.publish({ ...manifest, kind: 'salvaged', shards })
  }

  /** Kills the cluster and its client, and restores the backup after `laterMs`. */
  async restore(backup: Backup = this.backUp(), laterMs: number = decadesMs): Promise<void> {
    const { cluster } = this
    const { random } = cluster.simulation
    const { disk, folder, manifest } = backup
    const request = { backupFolder: folder, backupId: manifest.id, nowMs: this.nowMs + laterMs }
    this.#skippedMs += laterMs
    this.#clientHost.crash()
    const hex = (digits: number): string =>
      Array.from({ length: digits }, () => random.integer('format', 16).toString(16)).join('')
    const { plan } = planRestore(disk, newPlan(cluster.plan.nodes, hex), request)
    cluster.refound(plan, (...node) => restoreNode(...node, { disk, folder }))
    for (const name of cluster.names) {
      cluster.node(name).skipTime(this.#skippedMs)
      cluster.start(name)
    }
    cluster.untilReady()
    cluster.pass(2000)
    await this.#connect()
  }

  /** Sends each letter as a record of `jobs`, and returns their offsets. */
  async send(letters: Iterable<string>, key?: string): Promise<number[]> {
    const producer = this.client.producer()
    const sent = [...letters].map((each) => producer.send(jobs, each, { key: key ?? each }))
    return (await Promise.all(sent)).map(({ offset }) => offset)
  }

  /** Returns the letters that a stream reads up to the end. */
  async read(options: StreamOptions = {}, source: Topic<never, string> = jobs): Promise<string> {
    let letters = ''
    for await (const { value } of this.client.stream(source, { ...options, until: 'end' }))
      letters += value
    return letters
  }

  async group() {
    return (await this.client.admin.describeGroup('g'))[0]!
  }

  /** Consumes as the group `g` until it has no lag, and returns what the handler got. Capitals fail terminally. */
  async drain(): Promise<string> {
    let letters = ''
    const options = { group: 'g', retry: { attempts: 1 }, onError: () => {} }
    const consumer = await this.client.consume(jobs, options, ({ value }) => {
      letters += value
      // The error has no stack, so that a stored backup contains no path of the machine that made it.
      if (/[A-Z]/.test(value)) throw Object.assign(new Error('a capital'), { stack: '' })
    })
    await this.sleep(1000)
    await this.until(async () => (await this.group()).lag === 0)
    await consumer.close()
    return letters
  }
}
