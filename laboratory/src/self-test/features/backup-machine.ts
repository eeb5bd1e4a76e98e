// The machine that takes the backups of a simulated cluster, with its own disk and client. It runs the real online
// backup, and checks each result against the cluster's history. Guarantees 72 and 73.

import { checkPresent } from '@quorate/backup/files/data-file'
import { manifestsName } from '@quorate/backup/files/layout'
import { filesOf } from '@quorate/backup/files/manifest'
import { type Backup, type BackupFolder, backupIds, readBackup } from '@quorate/backup/files/reader'
import { backUpCluster, type OnlineBackupOptions } from '@quorate/backup/online/online-backup'
import { verifyBackup } from '@quorate/backup/replay/verify'
import type { Disk } from '@quorate/node/storage/disk/disk'
import { QuorateError } from '@quorate/protocol'
import { BackupWitness } from '../../simulator/cluster/backup-witness.ts'
import type { SimulatedCluster } from '../../simulator/cluster/cluster.ts'
import { SimulatedDisk } from '../../simulator/devices/simulated-disk.ts'
import { SimulatedClient } from '../clients/simulated-client.ts'

type Limits = Pick<OnlineBackupOptions, 'bytesPerSecond' | 'keep' | 'waiting'>

const folder = '/backups'
const unlimited: Limits = { bytesPerSecond: Number.POSITIVE_INFINITY }
/** A backup must succeed or fail within this time. It allows for several steps that are each retried for a minute. */
const backupMs = 600_000
/** The errors with which a backup may fail while there are faults, or before the cluster has been upgraded. */
const excusedCodes: ReadonlySet<string> = new Set([
  'QUORATE_BACKUP_INCOMPLETE',
  'QUORATE_UNSUPPORTED',
])

export class BackupMachine {
  readonly client: SimulatedClient
  /** Why the last backup that failed did so. */
  failure = 'it does not end'
  readonly #cluster: SimulatedCluster
  readonly #disk: SimulatedDisk
  readonly #count: (what: string) => void
  /** Stops the backup in progress. It is undefined while there is none. */
  #stop: (() => void) | undefined

  constructor(cluster: SimulatedCluster, count: (what: string) => void) {
    const { simulation: scheduler } = cluster
    this.#cluster = cluster
    this.#count = count
    this.#disk = new SimulatedDisk({ name: 'backup', scheduler, random: scheduler.random })
    this.client = new SimulatedClient('backup', cluster)
  }

  /** The backup directory, as a new process sees it. */
  get directory(): BackupFolder & Pick<OnlineBackupOptions, 'lock'> {
    return { disk: this.#watched(this.#disk.process()), folder, lock: { isHeld: () => true } }
  }

  /** Starts a backup. None may be in progress. `done` gets undefined if it fails. */
  begin(limits: Limits, done: (backup: Backup | undefined) => void): void {
    const { alarms, simulation } = this.#cluster
    const backups = this.#cluster.witness(BackupWitness)
    const { host, core } = this.client
    const started = backups.now()
    let cuts = 0
    const cutTaken = (): void => this.#count(cuts++ === 0 ? 'cuts' : 'repeated cuts')
    const waiting = (obstacle: string): void => {
      this.#cluster.trace('call.backup', { obstacle })
      limits.waiting?.(obstacle)
    }
    const options = { ...this.directory, ...limits, host, request: core.requestNode }
    this.#stop = backUpCluster({ ...options, cutTaken, waiting }, (outcome) => {
      this.#stop = undefined
      if ('error' in outcome) {
        this.#failed(outcome.error)
        done(undefined)
        return
      }
      const { backup, reusedBytes, pruned } = outcome.value
      simulation.note(`backup ${backup.sha256}`)
      this.#cluster.trace('call.backup', { id: backup.manifest.id })
      this.#count(reusedBytes > 0 ? 'incremental backups' : 'full backups')
      if (pruned?.removedBackups.length) this.#count('prunings')
      alarms.push(...backups.history.checkCut(backup.manifest, started))
      done(backup)
    })
  }

  /** Cuts the machine's power if a backup is in progress, and returns whether one was. */
  cutPower(): boolean {
    const stop = this.#stop
    if (stop === undefined) return false
    this.#stop = undefined
    this.#disk.crash('power')
    stop()
    this.#count('interrupted backups')
    return true
  }

  /** Takes a backup and waits for it. One that is in progress is interrupted. Returns undefined if it fails. */
  take(): Backup | undefined {
    const results: (Backup | undefined)[] = []
    this.cutPower()
    this.begin(unlimited, (backup) => results.push(backup))
    this.#cluster.waitUntil(() => results.length > 0, backupMs)
    return results[0]
  }

  /** Verifies one of the backups in the directory, and returns it. Returns undefined if there is none. */
  verify(choose: (ids: readonly string[]) => string | undefined): Backup | undefined {
    const { directory } = this
    const id = choose(backupIds(directory))
    if (id === undefined) return undefined
    const { backup, problems } = verifyBackup(directory, id)
    this.#cluster.alarms.push(...problems.map(({ message }) => `backup ${id}: ${message}`))
    return backup
  }

  #failed(error: unknown): void {
    const isExcused = error instanceof QuorateError && excusedCodes.has(error.code)
    this.failure = error instanceof Error && !isExcused ? String(error.stack) : String(error)
    this.#cluster.trace('call.backup', { error: this.failure })
    this.#count('failed backups')
    if (!isExcused) this.#cluster.alarms.push(`a backup fails unexpectedly: ${this.failure}`)
  }

  /** Checks, whenever a manifest gets its name, that a power cut at that moment could take none of its files. */
  #watched(disk: Disk): Disk {
    const rename = disk.renameSync.bind(disk)
    disk.renameSync = (from, to) => {
      rename(from, to)
      const [, id] = to.split(`${folder}/${manifestsName}/`)
      if (id === undefined) return
      const { shards } = readBackup({ disk, folder }, id).manifest
      const synced = { disk: this.#disk.syncedView(), folder }
      try {
        for (const file of shards.flatMap(filesOf)) checkPresent(synced, file)
      } catch (error) {
        this.#cluster.alarms.push(`backup ${id} is published before its data is synced: ${error}`)
      }
    }
    return disk
  }
}
