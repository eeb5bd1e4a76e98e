// Carries out the field `journal` of a fault plan. A continuous backup runs during the faults, must resume after
// healing, and is then stopped. At the end, a random point of it is restored onto new clusters. If a majority is lost,
// the backup that is salvaged from the survivors and the journal is restored instead.
import type { Backup, BackupFolder } from '@quorate/backup/files/reader'
import { lastPointName, timeOfName } from '@quorate/backup/journal/names'
import {
  choosePoint,
  type PointChoice,
  readPoint,
  timeOfPoint,
} from '@quorate/backup/journal/points'
import { unpackPoint } from '@quorate/backup/journal/unpack'
import { verifyBackup, verifyPoint } from '@quorate/backup/replay/verify'
import type { SalvageOptions } from '@quorate/backup/salvage/salvage'
import { shardKey } from '@quorate/node/storage/log/log-entry'
import { backupLevel } from '@quorate/protocol/private'
import { BackupWitness } from '../../simulator/cluster/backup-witness.ts'
import type { SimulatedCluster } from '../../simulator/cluster/cluster.ts'
import {
  BucketTarget,
  DirectoryTarget,
  type JournalTarget,
} from '../../simulator/cluster/journal-target.ts'
import { losses } from '../../simulator/plan/plan-backup.ts'
import { checkDamage } from '../checkers/journal-damage.ts'
import { JournalLedger } from '../checkers/journal-ledger.ts'
import type { Feature, FeatureContext, FeatureCounters, FeatureHooks, Phase } from './feature.ts'
import { type CommandContext, JournalCommand } from './journal-command.ts'
import { JournalFaults } from './journal-faults.ts'
import { JournalStandby } from './journal-standby.ts'
import { MajorityLoss } from './majority-loss.ts'
import {
  continuedTraffic,
  type RestoreSubject,
  restoreInTurn,
  scratchFolder,
} from './restored-run.ts'

/** The healed journal must have caught up within this time, which allows for a low rate. */
const resumeMs = 600_000
/** The time that the journal gets if nodes stay down, without which some partitions may have no leader. */
const hopeMs = 10_000
const lastPointMs = 30_000
/** Each audit during the run checks the oldest point that must be restorable, and this many random ones. */
const auditedPoints = 2
/** The last audit checks at most this many points. */
const finalPointsMax = 40

export const journalFeature: Feature = (context) =>
  context.plan.journal && new SimulatedJournal(context)

class SimulatedJournal implements FeatureHooks {
  readonly witness: BackupWitness
  readonly finish: Phase = ['the journal does not resume', () => this.#finish()]
  /** How often each notable thing has happened, such as a point or a kill. */
  readonly #tally: Record<string, number> = { journals: 1 }
  readonly #context: FeatureContext
  readonly #cluster: SimulatedCluster
  readonly #target: JournalTarget
  readonly #ledger: JournalLedger
  readonly #commands: readonly JournalCommand[]
  readonly #faults: JournalFaults
  readonly #standby: JournalStandby | undefined
  #salvaged: Backup | undefined

  readonly #count = (what: string, times = 1): void => {
    this.#tally[what] = (this.#tally[what] ?? 0) + times
  }

  constructor(context: FeatureContext) {
    const { cluster } = context
    const { bytesPerSecond, keep } = context.plan.backup!
    const plan = { ...context.plan.journal!, bytesPerSecond, keep }
    const count = this.#count
    const target = plan.bucket ? new BucketTarget(cluster, plan) : new DirectoryTarget(cluster)
    this.witness = cluster.witness(BackupWitness)
    const ledger = new JournalLedger({
      ...{ target, count, history: this.witness.history },
      keptBackups: plan.keepMs === 0 ? keep : 0,
      violated: (text) => cluster.alarms.push(text),
    })
    target.appeared = (path) => ledger.appeared(path)
    const audit = (): void => this.#audit(auditedPoints)
    const shared: CommandContext = {
      cluster,
      plan,
      target,
      ledger,
      count,
      lock: {},
      backupEnded: audit,
    }
    this.#context = context
    this.#cluster = cluster
    this.#target = target
    this.#ledger = ledger
    this.#commands = Array.from(
      { length: plan.writers },
      (_, at) => new JournalCommand(`journal${at + 1}`, shared),
    )
    this.#faults = new JournalFaults(shared, this.#commands, audit)
    this.#standby = plan.standbyEveryMs > 0 ? new JournalStandby(shared) : undefined
    if (this.#standby) count('journals with a standby')
    count(plan.bucket ? 'journals in a bucket' : 'journals in a directory')
    if (plan.writers > 1) count('journals with two writers')
  }

  prepare(): true {
    const { headStartMs } = this.#cluster.plan.journal!
    for (const command of this.#commands) command.start()
    this.#cluster.waitUntil(() => this.#commands.some(({ upToDate }) => upToDate), headStartMs)
    return true
  }

  start(): void {
    this.#standby?.start()
    this.#faults.start()
  }

  /**
   * Loses a majority if the plan says so. The survivors are salvaged into a copy of the bucket, because the journal goes
   * on when the lost nodes return.
   */
  stop(): void {
    const cluster = this.#cluster
    if (cluster.plan.backup!.loss === losses.none || cluster.violated) return
    let stored: ReturnType<typeof readPoint>['logs'] = []
    const open = (): Omit<SalvageOptions, 'data'> => {
      const copy = this.#target.visible()
      const latest = this.#ledger.keptPoints().at(-1)
      if (latest !== undefined) stored = readPoint(copy, latest).logs
      return { ...copy, lock: { isHeld: () => true }, scratch: scratchFolder() }
    }
    this.#salvaged = new MajorityLoss(cluster, open, this.#count).run()
    for (const { shard, end } of this.#salvaged.manifest.shards) {
      const key = shardKey(shard)
      if (stored.some((log) => shardKey(log.shard) === key && log.end.index > end.index))
        cluster.alarms.push(`the salvaged log ${key} ends before the latest point`)
    }
  }

  healed(): void {
    this.#faults.heal()
    if (this.#context.damages.beyond.length > 0) this.#end()
  }

  conclude(): string[] {
    const cluster = this.#cluster
    this.#end()
    if (this.#target instanceof BucketTarget) {
      this.#target.bucket.applyLateChanges()
      this.#count('faults of requests', this.#target.bucket.counters.faults)
    }
    this.#audit(finalPointsMax)
    if (this.#salvaged && !cluster.violated) return this.#restoreSalvaged(this.#salvaged)
    const points = this.#ledger.keptPoints()
    if (cluster.violated || points.length === 0) return [...cluster.violations]
    const scratch = scratchFolder()
    const name = points[this.#draw(points.length)]!
    const problems = [...new Set([name, points.at(-1)!])].flatMap(
      (each) => verifyPoint(this.#target.unreliable(), each, scratch).problems,
    )
    if (problems.length > 0) return problems.map(({ message }) => `a point is invalid: ${message}`)
    const draw = (bound: number): number => this.#draw(bound)
    const damage = { target: this.#target, ledger: this.#ledger, scratch, draw, count: this.#count }
    const violations = this.#restore(name, scratch)
    return violations.length > 0 ? violations : checkDamage(damage, name)
  }

  counters(): FeatureCounters {
    return { backup: this.#tally }
  }

  /** Waits until every command has stored a new point, and then lets each store its last one. */
  #finish(): string[] {
    const cluster = this.#cluster
    this.#context.finishUpgrade(backupLevel)
    const isWhole = cluster.away.size === 0
    const since = this.witness.now().number
    const late = (): JournalCommand | undefined =>
      this.#commands.find(
        ({ upToDate, isRunning }) => !isRunning || (upToDate?.number ?? 0) < since,
      )
    const hasResumed = cluster.waitUntil(() => !late(), isWhole ? resumeMs : hopeMs)
    const wrong = hasResumed ? [] : [`the journal does not resume: ${late()?.failure}`]
    for (const command of hasResumed ? this.#commands : []) {
      command.isSupervised = false
      command.finish()
      cluster.waitUntil(() => !command.isRunning, lastPointMs)
      if (command.outcome === undefined || 'error' in command.outcome)
        wrong.push(`the healed journal stores no last point: ${command.failure}`)
    }
    this.#end()
    return isWhole && !cluster.violated ? wrong : []
  }

  #end(): void {
    this.#standby?.stop()
    for (const command of this.#commands) {
      command.isSupervised = false
      this.#faults.kill(command, 'power')
    }
  }

  #audit(drawnMax: number): void {
    const points = this.#ledger.keptPoints()
    const chosen = points.splice(0, 1)
    while (points.length > 0 && chosen.length <= drawnMax)
      chosen.push(...points.splice(this.#draw(points.length), 1))
    this.#ledger.audit(chosen)
  }

  /** Restores a point by its time, as users do. It uses the name instead if the time chooses something else. */
  #restore(name: string, scratch: BackupFolder): string[] {
    const from = this.#target.unreliable()
    const byTime = { atMs: timeOfName(name) }
    const isChosen = lastPointName(from, byTime.atMs) === name && choosePoint(from, byTime).journal
    const choice: PointChoice = isChosen ? byTime : { backupId: name }
    const point = choosePoint(from, choice)
    const backup = unpackPoint(point, { scratch })
    const standby = this.#standby
    const format: RestoreSubject['format'] =
      standby && ((disk, plan, node) => standby.format(disk, plan, node, from, timeOfPoint(point)))
    const subject = { ...continuedTraffic(this.#context.earlier), backup, choice, format }
    const violations = restoreInTurn(this.#cluster, { ...subject, count: this.#count })
    if (this.#cluster.plan.backup!.restores > 0) this.#count('restored points')
    return violations
  }

  /** A run restores only one backup, because its Kafka clients keep their positions when they move to the new cluster. */
  #restoreSalvaged(backup: Backup): string[] {
    const { id } = backup.manifest
    const { problems } = verifyBackup(backup, id)
    if (problems.length > 0) return problems.map(({ message }) => `backup ${id}: ${message}`)
    const subject = { ...continuedTraffic(this.#context.earlier), backup, choice: { backupId: id } }
    return restoreInTurn(this.#cluster, { ...subject, count: this.#count })
  }

  #draw(bound: number): number {
    return this.#cluster.simulation.random.integer('journal/point', bound)
  }
}
