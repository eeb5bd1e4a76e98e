// A secure cluster whose continuous backup writes to a real S3 server, and the machines of a second site, as
// docs/operating/second-site.md describes them. The tests of the runbooks that read a bucket start from here.
import { basename } from 'node:path'
import { CreateBucketCommand, ListObjectsV2Command } from '@aws-sdk/client-s3'
import { isPointName, timeOfName } from '@quorate/backup/journal/names'
import { waitUntil } from 'quorate/laboratory'
import { expect, onTestFinished } from 'vitest'
import {
  type S3Server,
  type S3ServerKind,
  s3Environment,
  startS3Server,
} from '../../src/process/s3-server.ts'
import { Runbook } from './page-blocks.ts'
import { backups, RunbookMachine, RunbookSite } from './runbook-site.ts'

export const secondSitePage = 'docs/operating/second-site.md'
const patiently = { timeoutMs: 60_000, everyMs: 200 }

/** The machines in one place. */
export interface Place {
  readonly nodes: readonly RunbookMachine[]
  /** The machine that runs the continuous backup. */
  readonly backup: RunbookMachine
}

export class BucketSite extends RunbookSite {
  readonly first: Place = { nodes: this.machines, backup: new RunbookMachine(this, 50) }
  readonly second: Place = {
    nodes: [1, 2, 3].map((number) => new RunbookMachine(this, number, 'second')),
    backup: new RunbookMachine(this, 50, 'second'),
  }
  #server!: S3Server

  /** Installs the cluster, and starts its continuous backup. */
  static async open(kind: S3ServerKind): Promise<BucketSite> {
    const server = await startS3Server(kind)
    onTestFinished(() => server.stop())
    await server.client.send(new CreateBucketCommand({ Bucket: 'acme' }))
    const site = new BucketSite()
    site.#server = server
    // The login is only in bucket.env, so a command fails if its runbook has not loaded that file.
    site.environment = s3Environment(server.endpoint)
    site.saveBucketSettings(site.desk, 'bucket.env')
    await site.install()
    await site.desk.paste(backups('user add backup'))
    const { backup } = site.first
    site.prepareBackupMachine(backup)
    site.desk.copyTo(backup, 'backup.json', '/etc/quorate/backup.json')
    await backup.paste(backups('enable --now quorate-journal'))
    return site
  }

  saveBucketSettings(machine: RunbookMachine, path = '/etc/quorate/bucket.env'): void {
    const settings = Object.entries(this.#server.environment)
    machine.write(path, settings.map(([name, value]) => `${name}=${value}\n`).join(''))
  }

  prepareBackupMachine(machine: RunbookMachine): void {
    this.saveBucketSettings(machine)
    machine.saveUnit('quorate-journal', backups('--every'))
  }

  /** Follows the steps of "Set up the standby" that only save files, and returns the rest of that runbook. */
  prepareMachines({ nodes, backup }: Place): Runbook {
    const runbook = new Runbook(secondSitePage, 'Set up the standby')
    const unit = runbook.next('[Service]')
    for (const machine of nodes) {
      this.saveBucketSettings(machine)
      machine.saveUnit('quorate-standby', unit)
    }
    this.prepareBackupMachine(backup)
    return runbook
  }

  /** Follows "Set up the standby" at the second site. */
  async setUpStandby(): Promise<void> {
    const runbook = this.prepareMachines(this.second)
    await onEach(this.second, runbook.next('enable --now quorate-standby'))
    await untilPrepared(this.second, runbook.last('journalctl'), this.clusterIdIn('plan.json'))
  }

  clusterIdIn(plan: string): string {
    return JSON.parse(this.desk.read(plan)).clusterId
  }

  /** Waits until the prefix has a restore point that was cut after this call, and returns its time. */
  async untilNewPoint(prefix: string, { backup }: Place): Promise<number> {
    const sinceMs = Date.now()
    const newPointMs = async (): Promise<number | undefined> => {
      const listing = new ListObjectsV2Command({ Bucket: 'acme', Prefix: `${prefix}/journal/` })
      const { Contents = [] } = await this.#server.client.send(listing)
      const names = Contents.map(({ Key }) => basename(Key!)).filter(isPointName)
      return names.map(timeOfName).find((timeMs) => timeMs > sinceMs)
    }
    const options = { ...patiently, explain: () => backup.journal }
    return waitUntil(`${prefix} has a new restore point`, newPointMs, options)
  }
}

/** Pastes the lines on all nodes' machines of a place at once. */
export async function onEach({ nodes }: Place, script: string): Promise<void> {
  await Promise.all(nodes.map((machine) => machine.pasteAsOwn(script)))
}

/** Repeats a `journalctl` command on each node's machine until it shows that the standby has prepared this cluster. */
export async function untilPrepared(
  place: Place,
  command: string,
  clusterId: string,
): Promise<void> {
  const prepared = new RegExp(`^prepared [1-9]\\d* partitions of cluster ${clusterId} as of`, 'm')
  for (const machine of place.nodes) {
    const isPrepared = async () => prepared.test((await machine.paste(command)).stdout)
    const options = { ...patiently, explain: () => machine.journal }
    await waitUntil('the standby has prepared the data', isPrepared, options)
  }
}

/** Returns the time that the command which writes a cluster plan prints for its restore point. */
export function restoredTimeIn(output: string): string {
  return /as of (\S+Z)/.exec(output)?.[1] ?? expect.unreachable(output)
}
