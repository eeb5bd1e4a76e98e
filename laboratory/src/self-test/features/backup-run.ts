// Carries out the field `backup` of a fault plan. It takes online backups during the faults and after healing, may lose
// a majority of the nodes, and at the end restores one backup onto new clusters.
import { simulatedEpochMs } from '@quorate/actors/testing'
import type { Backup } from '@quorate/backup/files/reader'
import type { CommitHistory } from '../../simulator/checkers/commit-history.ts'
import { BackupWitness } from '../../simulator/cluster/backup-witness.ts'
import type { SimulatedCluster } from '../../simulator/cluster/cluster.ts'
import type { Damages } from '../../simulator/cluster/damage.ts'
import { TimerWitness } from '../../simulator/cluster/timer-witness.ts'
import { losses, type PlanBackup } from '../../simulator/plan/plan-backup.ts'
import { imageOf } from '../checkers/backup-image.ts'
import { BackupMachine } from './backup-machine.ts'
import { CompactionTraffic } from './compaction-traffic.ts'
import type { Feature, FeatureContext, FeatureCounters, FeatureHooks } from './feature.ts'
import { KafkaRun } from './kafka-run.ts'
import { MajorityLoss } from './majority-loss.ts'
import { type ContinuedTraffic, runRestored } from './restored-run.ts'

/** A power cut hits a backup at most this long after its start. */
const powerCutMsMax = 100
const levelWaitMs = 10_000

export const backupFeature: Feature = (context) =>
  context.plan.backup && new SimulatedBackups(context, context.plan.backup)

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
    this.#traffic = {
      kafka: earlier.find((each) => each instanceof KafkaRun),
      compaction: earlier.find((each) => each instanceof CompactionTraffic),
    }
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
    this.#cluster.trace('phase', { name: 'a majority is lost' })
    this.#salvaged = new MajorityLoss(this.#cluster, this.#machine, this.#count).run()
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
    return backup === undefined ? [] : this.#restore(backup)
  }

  counters(): FeatureCounters {
    return { backup: this.#tally }
  }

  #restore(backup: Backup): string[] {
    const { simulation } = this.#cluster
    const timers = this.#cluster.witness(TimerWitness)
    const { restores, ageMs, nodes } = this.#plan
    const siblings: CommitHistory[] = []
    if (restores === 0) return []
    this.witness.now()
    const order = {
      before: imageOf(backup),
      old: this.witness.history,
      siblings,
      count: this.#count,
    }
    // A restore assumes that its clock is not behind any that the old cluster has used.
    const ends = backup.manifest.shards.map(({ end }) => end.appendTimeMs)
    let timeMs = Math.max(
      timers.trueMs,
      this.witness.history.latestMs,
      backup.manifest.timeMs,
      ...ends,
    )
    timeMs += ageMs
    while (siblings.length < restores) {
      this.#cluster.trace('phase', { name: `backup ${backup.manifest.id} is restored` })
      const restored = runRestored(this.#cluster, { ...order, ...this.#traffic, timeMs })
      simulation.note(`restored ${restored.simulation.hash}`)
      if (restored.violated) return restored.violations.map((text) => `after a restore, ${text}`)
      this.#count(siblings.length === 0 ? `restores onto ${nodes}` : 'second restores')
      siblings.push(restored.witness(BackupWitness).history)
      timeMs = simulatedEpochMs + Math.ceil(restored.simulation.nowMs)
    }
    return []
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
