// Checks what a continuous backup stores and reports. It learns of each file at the moment when readers can see it,
// and of each cut from the requests of the commands. Guarantees 93, 94 and 95.
import { dataPath, isBackupId } from '@quorate/backup/files/layout'
import { type BackupManifest, filesOf } from '@quorate/backup/files/manifest'
import { type BackupFolder, readBackup } from '@quorate/backup/files/reader'
import { type ObjectHeader, type PointLog, readHeader } from '@quorate/backup/journal/header'
import { isObjectName, lastPointName, objectPath, timeOfName } from '@quorate/backup/journal/names'
import {
  baseOf,
  choosePoint,
  isPartlyAfter,
  logsOfPoint,
  readPoint,
  timeOfPoint,
} from '@quorate/backup/journal/points'
import { shardKey } from '@quorate/node/storage/log/log-entry'
import { QuorateError } from '@quorate/protocol'
import type { CommitHistory, HistoryPoint } from '../../simulator/checkers/commit-history.ts'
import type { JournalTarget } from '../../simulator/cluster/journal-target.ts'

export interface LedgerContext {
  readonly target: JournalTarget
  readonly history: CommitHistory
  /** The number of backups that pruning keeps, or 0 if it keeps a period or everything. */
  readonly keptBackups: number
  violated(text: string): void
  count(what: string): void
}

/** A cut that a command has taken. */
export interface TakenCut {
  readonly timeMs: number
  /** The moment at which the command asked for it. */
  readonly started: HistoryPoint
}

export class JournalLedger {
  readonly #context: LedgerContext
  /** The headers of all objects that have been visible, in the order in which they appeared. */
  readonly #headers = new Map<string, ObjectHeader>()
  /** The manifests of all backups that have been visible, in the order of their ids. */
  #manifests: BackupManifest[] = []
  /** The cuts of each command, by its run id. */
  readonly #cuts = new Map<string, TakenCut[]>()
  /** The objects that a command has called stored. A power cut may take any other. */
  readonly #stored = new Set<string>()
  /** The backups that pruning may make the oldest. A point has expired if it lies before one of them, or equals it. */
  readonly #floors = new Set<BackupManifest>()
  /** Everything that was acknowledged before this moment has been reported as stored. */
  #reported: HistoryPoint | undefined

  constructor(context: LedgerContext) {
    this.#context = context
  }

  cutTaken(runId: string, cut: TakenCut): void {
    this.#cuts.set(runId, [...(this.#cuts.get(runId) ?? []), cut])
  }

  appeared(path: string): void {
    const name = path.slice(path.lastIndexOf('/') + 1)
    if (isBackupId(name) && !this.#manifests.some(({ id }) => id === name))
      this.#guarded(`backup ${name} is visible, but`, () => this.#backupAppeared(name))
    if (isObjectName(name) && !this.#headers.has(name))
      this.#guarded(`${name} is visible, but`, () => this.#objectAppeared(name, path))
  }

  stored(name: string): void {
    const { target, violated } = this.#context
    this.#stored.add(name)
    if (!this.#isExpired(name) && !target.isDurable(objectPath(target.durable(), name)))
      violated(`${name} is called stored before it is durable`)
  }

  /** Records that a run prunes by a period, and that its own clock puts the start of that period at `sinceMs`. */
  prunes(sinceMs: number, durationMs: number): void {
    const byClusterMs = (this.#manifests.at(-1)?.timeMs ?? 0) - durationMs
    for (const manifest of this.#manifests)
      if (manifest.timeMs <= Math.min(sinceMs, byClusterMs)) this.#floors.add(manifest)
  }

  /** Checks a command's claim that the cluster is stored up to the time of one of its cuts. Returns when that cut began. */
  reported(runId: string, timeMs: number, how: string): HistoryPoint | undefined {
    const cut = this.#cutOf(runId, timeMs)
    if (cut === undefined) this.#context.violated(`${how} names ${timeMs}, the time of no cut`)
    else this.claimed(cut.started, how)
    return cut?.started
  }

  /** Checks a command's claim that everything before a moment is stored. */
  claimed(moment: HistoryPoint, how: string): void {
    if (moment.number > (this.#reported?.number ?? 0)) this.#reported = moment
    this.#checkDefault(this.#context.target.durable(), `${how} reports what is not stored:`)
  }

  /** Returns the names of the points that must be restorable, oldest first. */
  keptPoints(): string[] {
    const { target } = this.#context
    const from = target.visible()
    const exists = (name: string): boolean => target.isDurable(objectPath(from, name))
    return [...this.#headers.values()]
      .filter(({ name, cut }) => cut !== undefined && (this.#stored.has(name) || exists(name)))
      .map(({ name }) => name)
      .filter((name) => !this.#isExpired(name))
  }

  /** Checks that the default choice is new enough, and that these points have everything that they need. */
  audit(names: readonly string[]): void {
    const from = this.#context.target.durable()
    this.#checkDefault(this.#context.target.visible(), 'a reported point is lost:')
    this.#checkDefault(from, 'a power cut could take a reported point:')
    for (const name of names) {
      this.#context.count('audited points')
      this.#guarded(`the point ${name} has not expired, but`, () => {
        const base = baseOf(from, readPoint(from, name)).manifest
        return this.#lacking(from, base, name) ?? this.#wrongChoiceAt(from, name)
      })
    }
  }

  /** Returns the objects that a reader of a point needs besides the backup `base`, newest first. */
  neededObjects(base: BackupManifest, name: string): string[] {
    const ends = new Map(base.shards.map(({ shard, end }) => [shardKey(shard), end.index]))
    const had = (log: Pick<PointLog, 'shard'>): number => ends.get(shardKey(log.shard)) ?? 0
    const behind = this.#logsOf(name).filter((log) => log.end.index > had(log))
    const open = new Set(behind.map(({ shard }) => shardKey(shard)))
    const names = [name]
    for (let header = this.#headers.get(name); header !== undefined;) {
      for (const range of header.ranges)
        if (range.state !== undefined || range.before.index <= had(range))
          open.delete(shardKey(range.shard))
      if (open.size === 0) return names
      names.push(header.previous ?? 'an object before the first')
      header = this.#headers.get(header.previous ?? '')
    }
    return names
  }

  #backupAppeared(id: string): string | undefined {
    const { target, keptBackups } = this.#context
    const from = target.visible()
    const { manifest } = readBackup(from, id)
    this.#manifests = [...this.#manifests, manifest].sort((a, b) => (a.id < b.id ? -1 : 1))
    if (keptBackups > 0 && this.#manifests.length >= keptBackups)
      for (const each of this.#manifests.slice(0, this.#manifests.length - keptBackups + 1))
        this.#floors.add(each)
    return undefined
  }

  #objectAppeared(name: string, path: string): string | undefined {
    const { target, history, count, violated } = this.#context
    if (!target.isDurable(path, 'unsynced')) return 'it is published before its content is synced'
    const visible = target.visible()
    const header = readHeader(visible, name)
    const { cut, ranges } = header
    this.#headers.set(name, header)
    count(cut === undefined ? 'partial objects' : 'points')
    if (ranges.some(({ state }) => state !== undefined)) count('objects that restart a log')
    if (cut === undefined) return undefined
    const started = this.#cutOf(name.slice(name.indexOf('-') + 1), cut.timeMs)?.started
    if (started === undefined) return 'its command has taken no such cut'
    for (const text of history.checkCut({ id: name, shards: cut.logs }, started)) violated(text)
    if (this.#isExpired(name)) return undefined
    const from = target.durable()
    return this.#lacking(from, baseOf(from, readPoint(visible, name)).manifest, name, 1)
  }

  /** Names a file that a point needs and that is not durable. It leaves out the newest `skipped` objects. */
  #lacking(
    from: BackupFolder,
    base: BackupManifest,
    name: string,
    skipped = 0,
  ): string | undefined {
    if (isPartlyAfter(base.shards, this.#logsOf(name)))
      return `it builds on backup ${base.id}, which ends after it`
    const objects = this.neededObjects(base, name).slice(skipped)
    const paths = objects.map((each) => objectPath(from, each))
    return this.#firstLost([...this.#pathsOf(from, base), ...paths])
  }

  /** The manifest is not among these paths, because it has been read from the view that is being checked. */
  #pathsOf(from: BackupFolder, { shards }: BackupManifest): string[] {
    return shards.flatMap(filesOf).map(({ sha256 }) => dataPath(from, sha256))
  }

  #firstLost(paths: readonly string[]): string | undefined {
    const lost = paths.find((path) => !this.#context.target.isDurable(path))
    return lost && `it needs ${lost}, which is not stored`
  }

  /** The time of a point must choose that point, or a backup that is no older. */
  #wrongChoiceAt(from: BackupFolder, name: string): string | undefined {
    const atMs = timeOfName(name)
    // Wrong clocks can give the points of two commands one time, which can then choose only one of them.
    if (lastPointName(from, atMs) !== name) return undefined
    const chosen = choosePoint(from, { atMs })
    const isOlder = timeOfPoint(chosen) < atMs && this.#isBehind(logsOfPoint(chosen), name)
    if (timeOfPoint(chosen) <= atMs && !isOlder) return undefined
    return `its time chooses ${chosen.journal?.name ?? chosen.base.manifest.id}`
  }

  #isBehind(logs: readonly PointLog[], name: string): boolean {
    return isPartlyAfter(this.#logsOf(name), logs) && !isPartlyAfter(logs, this.#logsOf(name))
  }

  #checkDefault(from: BackupFolder, failure: string): void {
    const reported = this.#reported
    if (reported === undefined) return
    this.#guarded(failure, () => {
      const point = choosePoint(from)
      const { manifest } = point.base
      const name = point.journal?.name
      const chosen = { id: name ?? manifest.id, shards: logsOfPoint(point) }
      const [old] = this.#context.history.checkCut(chosen, reported)
      if (old !== undefined) return `the default choice is too old, because ${old}`
      if (name !== undefined) return this.#lacking(from, manifest, name, 1)
      return this.#firstLost(this.#pathsOf(from, manifest))
    })
  }

  /** A clock that stands still gives several cuts the same time. A claim then stands for the last of them. */
  #cutOf(runId: string, timeMs: number): TakenCut | undefined {
    return this.#cuts.get(runId)?.findLast((cut) => cut.timeMs === timeMs)
  }

  #logsOf(name: string): readonly PointLog[] {
    const header = this.#headers.get(name)
    return (
      header?.cut?.logs ?? header?.ranges.map(({ shard, last }) => ({ shard, end: last })) ?? []
    )
  }

  #isExpired(name: string): boolean {
    const logs = this.#logsOf(name)
    return [...this.#floors].some(
      ({ shards }) => isPartlyAfter(shards, logs) || !isPartlyAfter(logs, shards),
    )
  }

  /** Runs a check that returns a problem or throws the error that a user would get. */
  #guarded(failure: string, check: () => string | undefined): void {
    let problem: string | undefined
    try {
      problem = check()
    } catch (error) {
      problem = error instanceof QuorateError ? error.message : String((error as Error).stack)
    }
    if (problem !== undefined) this.#context.violated(`${failure} ${problem}`)
  }
}
