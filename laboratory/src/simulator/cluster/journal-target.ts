// The place to which the continuous backup of a fault plan writes, which is a directory on a simulated disk or a
// simulated bucket. Checkers read it through views that meet no faults and leave the run as it is.
import { keyedRandom, type Random } from '@quorate/actors'
import type { EventOwner } from '@quorate/actors/testing'
import type { BackupFolder } from '@quorate/backup/files/reader'
import { type BucketFaults, SimulatedBucket } from '../devices/simulated-bucket.ts'
import { SimulatedContent } from '../devices/simulated-content.ts'
import { SimulatedDisk } from '../devices/simulated-disk.ts'
import type { PlanJournal } from '../plan/plan-journal.ts'
import type { SimulatedCluster } from './cluster.ts'

/** One process's access to the target. */
export interface TargetAccess extends BackupFolder {
  /** Calls `kill` at the process's `count`-th request or change from now on. It replaces the last such call, and 0 means never. */
  killAt(count: number, kill: () => void): void
  /** Ends the access. What is in progress may still take effect. */
  close(): void
}

export interface JournalTarget {
  /** Called with the path of a file as soon as readers can see it. It may be called again for the same file. */
  appeared: (path: string) => void
  open(owner: EventOwner): TargetAccess
  /** Returns what a reader sees now. */
  visible(): BackupFolder
  /** Returns what would survive the worst possible power cut now. */
  durable(): BackupFolder
  /** Works like `visible`, but the reader meets the faults that a restore must survive. */
  unreliable(): BackupFolder
  /** Returns true if the file's content would survive a power cut, and its name too unless `name` is `unsynced`. */
  isDurable(path: string, name?: 'unsynced'): boolean
  /** Makes all changes fail, or ends that. */
  setOutage(isOut: boolean): void
  heal(): void
  /** Changes the content of a stored file, or deletes the file. */
  replace(path: string, bytes: Uint8Array | undefined): void
}

export class DirectoryTarget implements JournalTarget {
  appeared: JournalTarget['appeared'] = () => {}
  readonly #folder = '/backups'
  readonly #disk: SimulatedDisk

  constructor({ simulation }: SimulatedCluster) {
    const { random } = simulation
    const latency = { latencyMinMs: 0.1, latencyMaxMs: 20 }
    this.#disk = new SimulatedDisk({ name: 'journal', scheduler: simulation, random, ...latency })
  }

  open(owner: EventOwner): TargetAccess {
    const disk = this.#disk.process(owner)
    const [renameSync, rename] = [disk.renameSync.bind(disk), disk.rename.bind(disk)]
    disk.renameSync = (from, to) => {
      renameSync(from, to)
      this.appeared(to)
    }
    disk.rename = (from, to, done) =>
      rename(from, to, (error) => {
        if (error === undefined) this.appeared(to)
        done(error)
      })
    const killAt = (count: number, kill: () => void): void =>
      this.#disk.crashPoints.set({ operation: count, when: count % 2 ? 'after' : 'before' }, kill)
    return { disk, folder: this.#folder, killAt, close: () => {} }
  }

  /** Ends all processes that use the directory. A rename that was in progress may take effect. */
  crash(kind: 'kill' | 'power'): void {
    this.#disk.crashPoints.clear()
    this.#disk.crash(kind)
    for (const path of this.#pathsIn(this.#folder).reverse()) this.appeared(path)
  }

  visible(): BackupFolder {
    return { disk: this.#disk.process(), folder: this.#folder }
  }

  durable(): BackupFolder {
    return { disk: this.#disk.syncedView(), folder: this.#folder }
  }

  unreliable(): BackupFolder {
    return this.visible()
  }

  isDurable(path: string, name?: 'unsynced'): boolean {
    const { tree } = this.#disk
    const file = name === 'unsynced' ? tree.find(path) : tree.findSynced(path)
    return file instanceof SimulatedContent && file.syncedSize === file.size
  }

  setOutage(isOut: boolean): void {
    this.#disk.capacityBytes = isOut ? this.#disk.usedBytes() : Number.POSITIVE_INFINITY
  }

  heal(): void {
    this.setOutage(false)
    this.#disk.crashPoints.clear()
  }

  replace(path: string, bytes: Uint8Array | undefined): void {
    const disk = this.#disk.process()
    if (disk.existsSync(path)) disk.removeSync(path)
    if (bytes === undefined) return
    const file = disk.openSync(path, 'create')
    file.writeSync(bytes, 0)
    file.close()
  }

  #pathsIn(path: string): string[] {
    const { tree } = this.#disk
    if (tree.find(path) instanceof SimulatedContent) return [path]
    return (tree.list(path) ?? []).flatMap((name) => this.#pathsIn(`${path}/${name}`))
  }
}

const bucketName = 'journal'
const root = `s3://${bucketName}/`
const prefix = 'prod'
/** A blocking reader needs no events, because its requests end at once. */
const noScheduler = { nowMs: 0, at: () => undefined }
/** These faults are too rare to exhaust the retries of a request. */
const readerFaults: BucketFaults = {
  ...{ failShare: 0.03, lostReplyShare: 0.03, stallShare: 0.03, stallMsMax: 5_000 },
  shufflesListings: true,
}

export class BucketTarget implements JournalTarget {
  appeared: JournalTarget['appeared'] = () => {}
  readonly bucket: SimulatedBucket
  /** The checkers read the bucket with their own random generator, so that adding a check does not change the run. */
  readonly #viewRandom: Random

  constructor({ simulation, plan }: SimulatedCluster, journal: PlanJournal) {
    const { random } = simulation
    const share = journal.storeFaultPerMille / 1000 / 4
    this.#viewRandom = keyedRandom(`journal-views/${plan.seed}`)
    this.bucket = new SimulatedBucket({ name: bucketName, scheduler: simulation, random })
    this.bucket.faults = {
      ...{ failShare: share, lostReplyShare: share, stallShare: share, lateShare: share },
      ...{ stallMsMax: journal.storeDelayMsMax, lateMsMax: journal.storeDelayMsMax },
      shufflesListings: share > 0,
    }
    this.bucket.afterEffect = ({ kind, key }) => {
      simulation.note(`bucket ${kind} ${key}`)
      if (kind === 'put') this.appeared(root + key)
    }
  }

  open(owner: EventOwner): TargetAccess {
    const { disk, folder, store } = this.bucket.process(prefix, { owner })
    const killAt = (count: number, kill: () => void): void => store.killAtRequest(count, kill)
    return { disk, folder, killAt, close: () => store.kill() }
  }

  visible(): BackupFolder {
    return this.#copy({})
  }

  durable(): BackupFolder {
    return this.visible()
  }

  unreliable(): BackupFolder {
    return this.#copy(readerFaults)
  }

  isDurable(path: string): boolean {
    return this.bucket.objects.has(path.slice(root.length))
  }

  setOutage(isOut: boolean): void {
    const isRefusal = this.bucket.options.random.integer('journal/outage', 3) === 0
    const outage = isRefusal ? 'refused' : 'unreachable'
    this.bucket.faults = { ...this.bucket.faults, outage: isOut ? outage : undefined }
  }

  heal(): void {
    this.bucket.faults = { shufflesListings: this.bucket.faults.shufflesListings === true }
  }

  replace(path: string, bytes: Uint8Array | undefined): void {
    const key = path.slice(root.length)
    if (bytes === undefined) this.bucket.objects.delete(key)
    else this.bucket.objects.set(key, { bytes, storedAtMs: this.bucket.nowMs })
  }

  #copy(faults: BucketFaults): BackupFolder {
    const options = { name: bucketName, scheduler: noScheduler, random: this.#viewRandom }
    const copy = new SimulatedBucket(options)
    for (const [key, object] of this.bucket.objects) copy.objects.set(key, object)
    copy.faults = faults
    const { disk, folder } = copy.process(prefix)
    return { disk, folder }
  }
}
