// Runs `backup create --every` to a local S3 server, and looks at what it has stored there.
import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { globSync, statSync } from 'node:fs'
import { basename, join } from 'node:path'
import { isPointName, timeOfName } from '@quorate/backup/journal/names'
import { type LocalCluster, quorateScript, type S3Server, waitUntil } from '@quorate/cluster-tests'
import { disownProcess, ownProcess } from 'quorate/laboratory'
import { confineTo, peaksWithChildren } from '../process-usage.ts'

export const everySeconds = 5

/** The S3 server, the prefix of the backup, and the directory for the command's temporary files. */
export interface BenchBucket {
  readonly store: S3Server
  /** The directory in which the server, which is rclone, keeps its files. */
  readonly storeFolder: string
  readonly prefix: string
  readonly temporaryFolder: string
  /** The cores on which the command runs. */
  readonly cores: readonly number[]
}

export class RunningBackup {
  readonly pid: number
  readonly #child: ChildProcess
  readonly #exited: Promise<unknown>
  /** What the command has printed on standard error. */
  log = ''
  /** The peak memory of the child process that has taken the first full backup, or 0 if none was needed. */
  childPeakBytes = 0

  private constructor(child: ChildProcess, pid: number) {
    this.#child = child
    this.pid = pid
    ownProcess(pid)
    this.#exited = once(child, 'close').then(() => disownProcess(pid))
    child.stderr?.on('data', (text) => {
      this.log += text
    })
  }

  /** Resolves when the command has stored its first restore point. */
  static async start(
    cluster: LocalCluster,
    to: BenchBucket,
    environment: Readonly<Record<string, string>> = to.store.environment,
  ): Promise<RunningBackup> {
    const words = ['backup', 'create', `s3://${to.store.bucket}/${to.prefix}`]
    const flags = ['--every', `${everySeconds}s`, '--server', cluster.servers.join(',')]
    // The command inherits no variables, so it cannot use the AWS settings of whoever runs the benchmark.
    const env = { ...environment, TMPDIR: to.temporaryFolder }
    const child = spawn(process.execPath, [quorateScript, ...words, ...flags], {
      env,
      detached: true,
      stdio: ['ignore', 'ignore', 'pipe'],
    })
    await once(child, 'spawn')
    const backup = new RunningBackup(child, child.pid!)
    confineTo(to.cores, backup.pid)
    await waitUntil(
      'the backup has stored a restore point',
      () => {
        const [, childBytes = 0] = peaksWithChildren([backup.pid])
        backup.childPeakBytes = Math.max(backup.childPeakBytes, childBytes)
        return backup.log.includes('the newest restore point') || !backup.isRunning
      },
      { timeoutMs: 300_000, explain: () => backup.log },
    )
    backup.checkRunning()
    return backup
  }

  get isRunning(): boolean {
    return this.#child.exitCode === null && this.#child.signalCode === null
  }

  checkRunning(): void {
    if (!this.isRunning) throw new Error(`The continuous backup has ended:\n${this.log}`)
  }

  /** Kills the command and its child. A last restore point would only take time. */
  async kill(): Promise<void> {
    this.checkRunning()
    process.kill(-this.pid, 'SIGKILL')
    await this.#exited
  }
}

export interface StoredJournalObject {
  readonly isPoint: boolean
  /** The time in the object's name. */
  readonly timeMs: number
  /** The time at which the server last changed the object's file. */
  readonly storedMs: number
}

/** Returns the directory in which rclone keeps the journal's objects. */
export function journalFolder({ store, storeFolder, prefix }: BenchBucket): string {
  return join(storeFolder, 'data', store.bucket, prefix, 'journal')
}

/** Lists the journal's objects, oldest first. It looks at rclone's files, because a listing would make rclone hash them. */
export function journalObjects(to: BenchBucket): StoredJournalObject[] {
  return globSync(`${journalFolder(to)}/*/*`)
    .sort()
    .flatMap((path) => {
      const [name, stat] = [basename(path), statSync(path, { throwIfNoEntry: false })]
      const timeMs = timeOfName(name)
      if (stat === undefined || Number.isNaN(timeMs)) return []
      return [{ isPoint: isPointName(name), timeMs, storedMs: stat.ctimeMs }]
    })
}

/** Returns the age of the newest point that was stored at `atMs`. A backup is up to date at `startMs`. */
export function ageAt(
  objects: readonly StoredJournalObject[],
  startMs: number,
  atMs: number,
): number {
  const stored = objects.filter(({ isPoint, storedMs }) => isPoint && storedMs <= atMs)
  return atMs - Math.max(startMs, ...stored.map(({ timeMs }) => timeMs))
}
