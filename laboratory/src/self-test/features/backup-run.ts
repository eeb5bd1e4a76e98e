// Carries out the field `backup` of a fault plan. It takes online backups during the faults and after healing, may lose
// a majority of the nodes, and at the end restores one backup onto new clusters.
import type { Backup } from '@quorate/backup/files/reader'
import { BackupWitness } from '../../simulator/cluster/backup-witness.ts'
import type { SimulatedCluster } from '../../simulator/cluster/cluster.ts'
import type { Damages } from '../../simulator/cluster/damage.ts'
import { losses, type PlanBackup } from '../../simulator/plan/plan-backup.ts'
import { BackupMachine } from './backup-machine.ts'
import type { Feature, FeatureContext, FeatureCounters, FeatureHooks } from './feature.ts'
import { MajorityLoss } from './majority-loss.ts'
import { type ContinuedTraffic, continuedTraffic, restoreInTurn } from './restored-run.ts'

/** A power cut hits a backup at most this long after its start. */
const powerCutMsMax = 100
const levelWaitMs = 10_000

export const backupFeature: Feature = (context) => {
  const { backup, journal } = context.plan
  return backup && journal === undefined ? new SimulatedBackups(context, backup) : undefined
}

class SimulatedBackups implements FeatureHooks {
  readonly witness: BackupWitness
  /** How often each notable thing has happened, such as an incremental backup or a torn transaction. */
  readonly #tally: Record<string, number> = {}
  readonly #cluster: SimulatedCluster
  readonly #plan: PlanBackup
  readonly #damages: Damages
  readonly #machine: BackupMachine
  readonly #traffic: ContinuedTraffic
  #salvaged: Backup | undefined
  #isRepeating = false
  /** The number of backups that have been started during the faults. */
  #begun = 0

  readonly #count = (what: string, times = 1): void => {
    this.#tally[what] = (this.#tally[what] ?? 0) + times
  }

  constructor({ cluster, damages, earlier }: FeatureContext, plan: PlanBackup) {
    this.witness = cluster.witness(BackupWitness)
    this.#traffic = continuedTraffic(earlier)
    this.#damages = damages
    this.#cluster = cluster
    this.#plan = plan
    this.#machine = new BackupMachine(cluster, this.#count)
  }

  start(): void {
    this.#machine.client.connect()
    this.#isRepeating = this.#plan.everyMs > 0
    this.#beginLater()
  }

  /** Starts no more backups, and loses a majority if the plan says so. Call it while the workload still runs. */
  stop(): void {
    this.#isRepeating = false
    if (this.#plan.loss === losses.none || this.#cluster.violated) return
    const open = (): BackupMachine['directory'] => {
      this.#machine.cutPower()
      return this.#machine.directory
    }
    this.#salvaged = new MajorityLoss(this.#cluster, open, this.#count).run()
  }

  /**
   * Takes a last backup, restores one backup, and returns the violations. The last backup may fail only if nodes stay
   * down, and is left out if the cluster has had more damage than it must survive.
   */
  conclude(): string[] {
    const isWhole = this.#damages.beyond.length === 0
    const cluster = this.#cluster
    const machine = this.#machine
    const { random } = cluster.simulation
    machine.cutPower()
    const early = machine.verify((ids) => {
      const drawn = ids[random.integer('backup/restored', Math.max(ids.length, 1))]
      return this.#salvaged?.manifest.id ?? drawn
    })
    // A cluster that was formed at a low feature level rises by one level a second.
    if (isWhole && cluster.away.size === 0)
      cluster.waitUntil(() => this.witness.hasLevel, levelWaitMs)
    const last = isWhole ? machine.take() : undefined
    if (last !== undefined) machine.verify(() => last.manifest.id)
    if (cluster.violated) return [...cluster.violations]
    if (last === undefined && isWhole && cluster.away.size === 0)
      return [`the healed cluster cannot be backed up: ${machine.failure}`]
    const backup = early ?? last
    if (backup === undefined) return []
    const choice = { backupId: backup.manifest.id }
    return restoreInTurn(cluster, { ...this.#traffic, backup, choice, count: this.#count })
  }

  counters(): FeatureCounters {
    return { backup: this.#tally }
  }

  #beginLater(): void {
    this.#machine.client.host.setTimer(() => this.#begin(), this.#plan.everyMs)
  }

  #begin(): void {
    if (!this.#isRepeating) return
    const machine = this.#machine
    if (!machine.client.connected) {
      this.#beginLater()
      return
    }
    const { random } = this.#cluster.simulation
    const { bytesPerSecond, keep, powerCutPerMille, givesUp } = this.#plan
    const limits = { bytesPerSecond: bytesPerSecond || Infinity, keep: keep || undefined }
    const number = ++this.#begun
    const cutPower = (): void => {
      if (this.#isRepeating && number === this.#begun && machine.cutPower()) this.#beginLater()
    }
    const { host } = machine.client
    const waiting = (): void => {
      if (givesUp === 1) host.setTimer(cutPower, 0)
    }
    machine.begin({ ...limits, waiting }, () => this.#beginLater())
    if (random.integer('backup/power', 1000) < powerCutPerMille)
      host.setTimer(cutPower, random.integer('backup/power-after', powerCutMsMax))
  }
}
