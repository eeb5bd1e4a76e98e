// Takes backups of a simulated cluster as `quorate backup create` does, through the core of the real client.
import { byteLinkOpener, clientCore, type LinkSecurity } from '@quorate/client/testing'
import { SimulatedDisk } from '@quorate/laboratory/simulator/devices/simulated-disk'
import type { Disk } from '@quorate/node/storage/disk/disk'
import type { TestCluster } from '../../node/test/node/cluster.ts'
import {
  type BackupOutcome,
  type BackupResult,
  backUpCluster,
  type OnlineBackupOptions,
} from '../src/online/online-backup.ts'
import { partialSteps } from '../src/online/partial-steps.ts'

export interface TestBackupOptions extends Partial<Omit<OnlineBackupOptions, 'host' | 'request'>> {
  readonly security?: LinkSecurity
  /** Wraps the function that sends the backup's requests, so that a test can watch or delay them. */
  around?(request: OnlineBackupOptions['request']): OnlineBackupOptions['request']
}

export interface RunningBackup {
  readonly disk: Disk
  readonly folder: string
  /** It is undefined while the backup runs. */
  outcome: BackupOutcome | undefined
  /** Lets time pass until the backup has ended. Throws its error if it has failed. */
  finish(): BackupResult
  stop(): void
}

/** Returns an empty disk for backups. Pass it as `disk` to put several backups into one directory. */
export function backupDisk({ simulation }: TestCluster): Disk {
  const { random } = simulation
  return new SimulatedDisk({ name: 'backups', scheduler: simulation, random }).process()
}

export function connectedCore(cluster: TestCluster, security: LinkSecurity = {}) {
  const { random } = cluster.simulation
  const { host, network } = cluster.clientProcess()
  const linkOpener = byteLinkOpener(network, host, random, { security: () => security })
  const servers = cluster.names.map((name) => cluster.node(name).address)
  const core = clientCore({ servers, host, random, linkOpener })
  let started: { readonly error: unknown } | undefined
  core.start((error) => {
    started = { error }
  })
  cluster.until('the backup is connected', () => started !== undefined)
  if (started?.error !== undefined) throw started.error
  return { host, core }
}

/** Connects a client and starts a backup, which runs while the test lets time pass. */
export function startBackup(cluster: TestCluster, options: TestBackupOptions = {}): RunningBackup {
  const { disk = backupDisk(cluster), folder = '/backup', security = {}, around } = options
  const { host, core } = connectedCore(cluster, security)
  const request = around?.(core.requestNode) ?? core.requestNode
  const defaults = { bytesPerSecond: Number.POSITIVE_INFINITY, lock: { isHeld: () => true } }
  const stop = backUpCluster(
    { ...defaults, ...options, partialSteps, disk, folder, host, request },
    (outcome) => {
      running.outcome = outcome
      core.close()
    },
  )
  const running: RunningBackup = {
    disk,
    folder,
    outcome: undefined,
    finish() {
      cluster.until('the backup has ended', () => running.outcome !== undefined, 300_000)
      const outcome = running.outcome!
      if ('error' in outcome) throw outcome.error
      return outcome.value
    },
    stop() {
      stop()
      core.close()
    },
  }
  return running
}

/** Takes a backup. The result's `backup` has its `disk`, its `folder` and its `manifest`. */
export function takeBackup(cluster: TestCluster, options: TestBackupOptions = {}): BackupResult {
  return startBackup(cluster, options).finish()
}
