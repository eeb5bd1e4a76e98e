// One `backup create --every` under a supervisor, which starts it again whenever it has ended. It runs the real journal
// and the real full backups, and tells the ledger what they ask of the cluster and what they claim.
import { eventClass } from '@quorate/actors/testing'
import { type TakenOutcome, takenBackupOf } from '@quorate/backup/continuous/backup-schedule'
import {
  backUpContinuously,
  type ContinuousOutcome,
  type RunningJournal,
} from '@quorate/backup/continuous/continuous-backup'
import type { Keep } from '@quorate/backup/files/prune'
import { backUpCluster } from '@quorate/backup/online/online-backup'
import { incomplete } from '@quorate/backup/online/run'
import { joinChunks, QuorateError } from '@quorate/protocol'
import type { RequestNode } from '@quorate/protocol/private'
import type { HistoryPoint } from '../../simulator/checkers/commit-history.ts'
import { BackupWitness } from '../../simulator/cluster/backup-witness.ts'
import type { SimulatedCluster } from '../../simulator/cluster/cluster.ts'
import type { JournalTarget, TargetAccess } from '../../simulator/cluster/journal-target.ts'
import type { PlanBackup } from '../../simulator/plan/plan-backup.ts'
import type { PlanJournal } from '../../simulator/plan/plan-journal.ts'
import type { JournalLedger } from '../checkers/journal-ledger.ts'
import { SimulatedClient } from '../clients/simulated-client.ts'

/** What the commands of one run share. */
export interface CommandContext {
  readonly cluster: SimulatedCluster
  readonly plan: PlanJournal & Pick<PlanBackup, 'bytesPerSecond' | 'keep'>
  readonly target: JournalTarget
  readonly ledger: JournalLedger
  /** The full backup that holds the lock of a directory. A bucket has no lock. */
  readonly lock: { holder?: FullBackup | undefined }
  count(what: string): void
  /** Called when a full backup has ended, whether or not it has succeeded. */
  backupEnded(): void
}

interface FullBackup {
  readonly command: JournalCommand
  readonly access: TargetAccess
  stop(): void
  done(outcome: TakenOutcome): void
}

/** One process of the command. */
interface CommandProcess {
  readonly runId: string
  readonly access: TargetAccess
  journal?: RunningJournal
  child?: FullBackup | undefined
  /** The moment at which it was told to finish, if it was. */
  finishing?: HistoryPoint
  /** The time of the last cut. */
  cutMs: number
  /** True from the end of a round until the next cut. */
  isBetweenRounds: boolean
}

const restartMs = 300
const connectPollMs = 50
/** The errors with which a command or a full backup may fail while there are faults, or before an upgrade. */
const excusedCodes: ReadonlySet<string> = new Set([
  ...['QUORATE_BACKUP_INCOMPLETE', 'QUORATE_UNSUPPORTED', 'QUORATE_BUCKET_FAILED'],
  ...['QUORATE_BACKUP_DISK_FULL', 'QUORATE_BACKUP_IN_USE'],
])
const decoder = new TextDecoder()

export class JournalCommand {
  readonly client: SimulatedClient
  /** If true, the command is started again after it has ended. */
  isSupervised = true
  /** The moment at which the last round began whose point is stored. It is undefined once the process is ending. */
  upToDate: HistoryPoint | undefined
  /** The last obstacle or error. */
  failure = 'it makes no progress'
  /** How the last process has ended by itself. */
  outcome: ContinuousOutcome | undefined
  readonly #context: CommandContext
  readonly #witness: BackupWitness
  #process: CommandProcess | undefined

  constructor(name: string, context: CommandContext) {
    this.#context = context
    this.#witness = context.cluster.witness(BackupWitness)
    this.client = new SimulatedClient(name, context.cluster)
  }

  get isRunning(): boolean {
    return this.#process !== undefined
  }

  /** The accesses to the target of the command and its full backup. */
  get accesses(): TargetAccess[] {
    return [this.#process?.access, this.#process?.child?.access].flatMap((each) => each ?? [])
  }

  start(): void {
    const { client } = this
    if (client.host.crashed) client.startAgain()
    else client.connect()
    const begin = (): void => {
      if (client.connected) this.#begin()
      else client.host.setTimer(begin, connectPollMs)
    }
    begin()
  }

  /** Works like SIGTERM. */
  finish(): void {
    const running = this.#process
    if (running === undefined || running.finishing !== undefined || this.client.host.paused) return
    running.finishing = this.#witness.now()
    this.upToDate = undefined
    this.killChild()
    running.journal?.finish()
  }

  /** Works like SIGKILL. The caller must also crash the disk of a directory. */
  kill(): void {
    const { cluster, lock } = this.#context
    const running = this.#process
    if (this.client.host.crashed) return
    this.#process = undefined
    this.upToDate = undefined
    if (lock.holder?.command === this) lock.holder = undefined
    this.client.crash()
    running?.access.close()
    running?.child?.access.close()
    cluster.simulation.at(cluster.simulation.nowMs + restartMs, eventClass.timer, () => {
      if (this.isSupervised) this.start()
    })
  }

  /** Ends the full backup, if one is in progress. */
  killChild(): void {
    const child = this.#process?.child
    if (child === undefined || this.client.host.paused) return
    child.access.close()
    child.stop()
    child.done({ error: incomplete('the process for the full backup was killed') })
  }

  #begin(): void {
    const { cluster, plan, target, ledger, count } = this.#context
    const { host } = this.client
    const runId = cluster.simulation.random.integer('journal/run', 2 ** 32).toString(16)
    const running: CommandProcess = {
      ...{ runId: runId.padStart(8, '0'), access: target.open(host) },
      ...{ cutMs: 0, isBetweenRounds: false },
    }
    this.#process = running
    this.outcome = undefined
    this.#trace({ started: running.runId })
    const isAlive = (): boolean => this.#process === running
    running.journal = backUpContinuously(
      {
        ...this.#options(running.access),
        ...{ runId: running.runId, everyMs: plan.everyMs, reportEveryMs: 2 * plan.everyMs },
        ...{ backupEveryMs: plan.backupEveryMs, objectBytesMax: plan.objectBytesMax || undefined },
        prunes: plan.keepMs + plan.keep > 0,
        wallMs: () => host.wallMs(),
        request: this.#watched(running),
        takeBackup: (done) => this.#takeBackup(running, done),
        warn: (warning) => this.#trace({ warning }),
        stored: ({ name }) => {
          this.#trace({ stored: name })
          ledger.stored(name)
        },
        upToDate: () => {
          running.isBetweenRounds = true
          count('rounds')
          const started = ledger.reported(running.runId, running.cutMs, 'a round')
          if (running.finishing === undefined) this.upToDate = started
        },
      },
      (outcome) => {
        if (isAlive()) this.#ended(running, outcome)
      },
    )
  }

  #options({ disk, folder }: TargetAccess) {
    const waiting = (obstacle: string): void => {
      this.failure = obstacle
      this.#trace({ obstacle })
    }
    const bytesPerSecond = this.#context.plan.bytesPerSecond || Number.POSITIVE_INFINITY
    const pauseMs = 'growing' as const
    return { disk, folder, host: this.client.host, bytesPerSecond, pauseMs, waiting }
  }

  #watched(running: CommandProcess): RequestNode {
    const { ledger, count } = this.#context
    const { requestNode } = this.client.core
    return (request, done) => {
      if (this.#process !== running) return
      if (request.verb === 'backup-recent') count('bursts')
      const isRead = request.verb === 'backup-read' || request.verb === 'backup-recent'
      if (isRead && running.isBetweenRounds) count('reads ahead of a cut')
      if (request.verb === 'backup-done') {
        count('reports')
        ledger.reported(running.runId, (request.body as { timeMs: number }).timeMs, 'backup-done')
      }
      if (request.verb !== 'backup-cut') return requestNode(request, done)
      running.isBetweenRounds = false
      const started = this.#witness.now()
      return requestNode(request, (error, reply) => {
        if (error === undefined) {
          running.cutMs = JSON.parse(decoder.decode(joinChunks(reply!))).timeMs
          ledger.cutTaken(running.runId, { timeMs: running.cutMs, started })
        }
        done(error, reply)
      })
    }
  }

  #ended({ finishing }: CommandProcess, outcome: ContinuousOutcome): void {
    const { cluster, ledger, count } = this.#context
    this.outcome = outcome
    if ('error' in outcome) this.#failed('the journal', outcome.error)
    else if (finishing === undefined) cluster.alarms.push('the journal ends by itself')
    else {
      count('last points')
      ledger.claimed(finishing, 'the exit code 0')
    }
    this.kill()
  }

  #takeBackup(running: CommandProcess, done: (outcome: TakenOutcome) => void): void {
    const { cluster, plan, target, lock, count } = this.#context
    const { host, core } = this.client
    const child: FullBackup = {
      command: this,
      access: target.open(host),
      stop: () => {},
      done: (outcome) => {
        if (this.#process !== running || running.child !== child) return
        running.child = undefined
        if (lock.holder === child) lock.holder = undefined
        child.access.close()
        if ('error' in outcome) this.#failed('a full backup', outcome.error)
        this.#context.backupEnded()
        host.nextTurn(() => done(outcome))
      },
    }
    running.child = child
    // The lock of a paused process becomes stale, so that another run can take it over.
    if (plan.bucket === 0 && lock.holder?.command.client.host.paused === false) {
      child.done({ error: new QuorateError('QUORATE_BACKUP_IN_USE', 'it holds the lock') })
      return
    }
    lock.holder = child
    const started = this.#witness.now()
    const options = {
      ...this.#options(child.access),
      ...{ request: core.requestNode, keep: this.#keep(), hasJournal: true as const },
      // With few files per run, a busy log gets files that span its segments.
      ...(plan.objectBytesMax > 0 && { fileBytesMax: plan.objectBytesMax, filesPerRun: 4 }),
      lock: { isHeld: () => plan.bucket === 1 || lock.holder === child, name: running.runId },
    }
    child.stop = backUpCluster(options, (outcome) => {
      if ('error' in outcome) return child.done(outcome)
      const { backup, pruned } = outcome.value
      this.#trace({ backup: backup.manifest.id, removed: pruned?.removedBackups })
      count('full backups')
      if (pruned?.removedBackups.length)
        count(`prunings of a ${plan.bucket ? 'bucket' : 'directory'}`)
      if (pruned?.blockedBy.length) cluster.alarms.push(`pruning is blocked: ${pruned.blockedBy}`)
      cluster.alarms.push(...this.#witness.history.checkCut(backup.manifest, started))
      child.done({ value: takenBackupOf(outcome.value) })
    })
  }

  #keep(): Keep | undefined {
    const { plan, ledger } = this.#context
    const { keepMs: durationMs } = plan
    if (durationMs === 0) return plan.keep || undefined
    const nowMs = (): number => {
      const wallMs = Math.floor(this.client.host.wallMs())
      ledger.prunes(wallMs - durationMs, durationMs)
      return wallMs
    }
    return { durationMs, nowMs }
  }

  #failed(what: string, error: unknown): void {
    const isExcused = error instanceof QuorateError && excusedCodes.has(error.code)
    this.failure = error instanceof Error && !isExcused ? String(error.stack) : String(error)
    this.#trace({ failed: what, error: this.failure })
    this.#context.count(`failures of ${what}`)
    if (!isExcused) this.#context.cluster.alarms.push(`${what} fails unexpectedly: ${this.failure}`)
  }

  #trace(fields: object): void {
    this.#context.cluster.trace('call.journal', { client: this.client.name, ...fields })
  }
}
