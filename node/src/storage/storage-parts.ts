// Starts and closes the parts of a running node's storage: the five actors that own files, the
// scrubber, the free-space monitor, and the state that they share. storage.ts uses them.
import type { ActorRef } from '@quorate/actors'
import type { WorkName } from '../observe/background-work.ts'
import { IoGate } from '../scheduling/io-gate.ts'
import type { Disk, DiskError } from './disk/disk.ts'
import { DiskSpaceActor, type DiskSpaceMessage } from './disk/disk-space.ts'
import { OpenFiles } from './disk/open-files.ts'
import { Pending } from './disk/pending.ts'
import { Remover } from './disk/remover.ts'
import { FileWatch } from './file-watch.ts'
import type { Identity } from './folder/identity.ts'
import { ManifestActor, type ManifestMessage } from './folder/manifest-store.ts'
import type { StorageSettings } from './folder/options.ts'
import { HardStateActor, type HardStateMessage } from './hard-state/hard-state.ts'
import type { OpenedStore } from './recovery/open.ts'
import {
  noScrubYet,
  ScrubberActor,
  type ScrubberMessage,
  type ScrubFinding,
  type ScrubMetrics,
} from './scrubber.ts'
import { AppendersActor, type AppendersMessage } from './segments/appenders.ts'
import { SegmentActor, type SegmentMessage } from './segments/segment-writer.ts'
import type { EntryCache } from './shard-log/entry-cache.ts'
import { LogReader } from './shard-log/log-reader.ts'
import type { MovedConfiguration, ShardLogState } from './shard-log/shard-log.ts'
import type { Spawner, StorageMetrics } from './storage.ts'
import { WalActor, type WalMessage } from './wal/wal.ts'
import type { StorageEvent } from './wal/wal-recovery.ts'

export interface StorageParts {
  readonly disk: Disk
  readonly folder: string
  readonly identity: Identity
  readonly settings: StorageSettings
  readonly hardState: ActorRef<HardStateMessage>
  readonly manifest: ActorRef<ManifestMessage>
  readonly wal: ActorRef<WalMessage>
  readonly segments: ActorRef<SegmentMessage>
  readonly appends: ActorRef<AppendersMessage>
  readonly scrubber: ActorRef<ScrubberMessage>
  readonly space: ActorRef<DiskSpaceMessage>
  /** The actor objects, for reading their state and metrics directly. */
  readonly walActor: WalActor
  readonly segmentActor: SegmentActor
  readonly appenders: AppendersActor
  /** Metrics that are kept here because their actors may be restarted. */
  readonly scrub: ScrubMetrics
  readonly found: { freeBytes: number | undefined; totalBytes: number | undefined }
  /** It is undefined on a simulated disk. */
  readonly watch: FileWatch | undefined
  readonly reader: LogReader
  readonly openFiles: OpenFiles
  readonly remover: Remover
  /** Background work that only `close` waits for. */
  readonly pending: Pending
}

/** The services that the storage components need from storage.ts. */
export interface PartsOwner {
  readonly logs: () => readonly ShardLogState[]
  readonly copyForward: (log: ShardLogState, from: number, to: number, written?: () => void) => void
  /** Stores a configuration in the hard state, and calls `done` once it is durable. */
  readonly settleConfiguration: (
    log: ShardLogState,
    moved: MovedConfiguration,
    done: () => void,
  ) => void
  /** Reports that the storage component named `part` has found the disk full, or has found free space again. */
  readonly diskFull: (part: string, full: boolean) => void
  /** Reports a permanent error in a write or fsync of the WAL, the hard state or the manifest. The node must exit. */
  readonly failed: (error: DiskError) => void
  /** Returns true once storage has been told to close. */
  readonly isStopping: () => boolean
  /** Reports that background work has failed and will be retried. */
  readonly workFailed: (work: WorkName, error: unknown) => void
  /** Reports that a damaged segment has been rewritten. */
  readonly rewritten: (path: string) => void
  readonly scrubFound: (finding: ScrubFinding) => void
  readonly event: (event: StorageEvent) => void
}

/**
 * The options for the actors that write files. Durability depends on them, so a failure escalates
 * instead of restarting them. A large mailbox is safe, because new records are refused when storage
 * falls behind.
 */
const spawnOptions = { capacity: 1_000_000, onFailure: 'escalate' } as const
/**
 * The options for the scrubber and the free-space monitor. They only read, so they can restart
 * after a failure. The delay before a restart is short, because a clean shutdown waits for them.
 */
const monitorOptions = { restartDelayMaxMs: 1000 } as const

export function startParts(
  disk: Disk,
  folder: string,
  settings: StorageSettings,
  opened: OpenedStore,
  spawner: Spawner,
  owner: PartsOwner,
): StorageParts {
  const { identity } = opened.store
  const { failed, isStopping } = owner
  const workFailed = (error: unknown) => owner.workFailed('segments', error)
  const gate = new IoGate(settings.backgroundIoMax)
  const openFiles = new OpenFiles(disk, settings.openFilesMax)
  const pending = new Pending()
  const remover = new Remover(disk, openFiles, pending)
  const shared = { disk, folder, identity, settings, remover, openFiles, pending }
  const hardStateActor = createHardState(disk, settings, opened, owner)
  const hardState = spawner.spawn('hard-state', () => hardStateActor, spawnOptions)
  const manifestActor = new ManifestActor(opened.manifest, {
    disk,
    folder,
    failed,
    isStopping,
    workFailed,
    retryMs: settings.diskRetryMs,
    diskFull: (full) => owner.diskFull('manifest', full),
  })
  const manifest = spawner.spawn('manifest', () => manifestActor, spawnOptions)
  const walActor = new WalActor(opened.wal, {
    ...shared,
    manifest,
    failed,
    isStopping,
    workFailed,
    fileFilled: () => {
      segments.reply({ type: 'work' })
      appenders.listAll()
    },
    diskFull: (full) => owner.diskFull('wal', full),
    movesNeedSpace: (): boolean => segmentActor.needsSpace,
  })
  const wal = spawner.spawn('wal', () => walActor, spawnOptions)
  const writers = { ...shared, gate, wal, walActor, manifest, manifestActor }
  const segmentParts = startSegments(writers, opened, spawner, owner)
  const { segments, segmentActor, appenders } = segmentParts
  const reader = new LogReader(gate, openFiles, pending)
  const watch =
    disk.guard &&
    new FileWatch(disk.guard, {
      disk,
      folder,
      files: () => [...hardStateActor.files, ...walActor.files.listed.map(({ file }) => file)],
      writeManifest: (done) => manifest.reply({ type: 'change', change: (same) => same, done }),
      event: owner.event,
    })
  const monitors = startMonitors({ ...shared, gate, walActor, watch }, spawner, owner)
  const refs = { hardState, manifest, wal }
  return { ...shared, ...refs, ...segmentParts, ...monitors, walActor, reader, watch }
}

type Shared = Pick<StorageParts, 'disk' | 'folder' | 'identity' | 'settings' | 'openFiles'>

type Writers = Shared &
  Pick<StorageParts, 'remover' | 'wal' | 'walActor' | 'manifest'> & {
    readonly gate: IoGate
    readonly manifestActor: ManifestActor
  }

/** Starts the two actors that write segments: one moves entries from the WAL, and one appends new entries. */
function startSegments(
  writers: Writers,
  { store }: OpenedStore,
  spawner: Spawner,
  owner: PartsOwner,
): Pick<StorageParts, 'segments' | 'segmentActor' | 'appends' | 'appenders'> {
  const { wal, walActor, manifestActor } = writers
  const workFailed = (error: unknown): void => owner.workFailed('segments', error)
  const segmentActor = new SegmentActor({
    ...writers,
    ...owner,
    walFiles: walActor.files,
    walBytes: () => walActor.metrics.bytes,
    manifestBytes: () => manifestActor.sizeBytes,
    stopAppending: (log): boolean => appenders.stop(log),
    diskFull: (full) => owner.diskFull('segments', full),
    workFailed,
  })
  const segments = spawner.spawn('segments', () => segmentActor, spawnOptions)
  const appenders = new AppendersActor(store.replicas, {
    ...writers,
    toWal: (request) => {
      if (walActor.enqueue(request)) wal.reply({ type: 'flush' })
    },
    walFiles: walActor.files,
    copyForward: owner.copyForward,
    segments,
    segmentActor,
    workFailed,
  })
  const appends = spawner.spawn('appenders', () => appenders, spawnOptions)
  return { segments, segmentActor, appends, appenders }
}

/**
 * Starts the scrubber and the free-space monitor. They restart after a failure, so their results
 * are stored outside the actors.
 */
function startMonitors(
  shared: Shared & Pick<StorageParts, 'walActor' | 'watch'> & { readonly gate: IoGate },
  spawner: Spawner,
  owner: PartsOwner,
): Pick<StorageParts, 'scrubber' | 'space' | 'scrub' | 'found'> {
  const { gate, walActor, settings } = shared
  const scrub = noScrubYet()
  const scrubOptions = {
    ...shared,
    bytesPerSecond: settings.scrubBytesPerSecond,
    cycleMs: settings.scrubCycleMs,
    logs: owner.logs,
    // Pause if more than one batch is waiting for the WAL, or other background IO is queued.
    busy: () => walActor.metrics.pendingBytes > settings.walBatchBytesMax || gate.waiting > 0,
    found: owner.scrubFound,
    probe: settings.probe,
    metrics: scrub,
  }
  const createScrubber = () => new ScrubberActor(scrubOptions)
  const scrubber = spawner.spawn('scrubber', createScrubber, monitorOptions)
  const found: StorageParts['found'] = { freeBytes: undefined, totalBytes: undefined }
  const spaceOptions = {
    ...shared,
    reserveBytes: settings.diskReserveBytes,
    // Two emptied WAL files are kept for reuse. Any others are deleted, which makes up for their move.
    dueBytes: () => Math.min(walActor.files.fullBytes.live, 2 * settings.walFileBytes),
    everyMs: settings.diskRetryMs,
    ticked: () => shared.watch?.check(),
    belowReserve: (below: boolean) => owner.diskFull('reserve', below),
    found: (freeBytes: number, totalBytes: number | undefined) => {
      found.freeBytes = freeBytes
      found.totalBytes = totalBytes
    },
    probe: settings.probe,
  }
  const space = spawner.spawn('disk-space', () => new DiskSpaceActor(spaceOptions), monitorOptions)
  return { scrubber, space, scrub, found }
}

function createHardState(
  disk: Disk,
  settings: StorageSettings,
  { hard }: OpenedStore,
  { failed, diskFull, workFailed }: PartsOwner,
): HardStateActor {
  return new HardStateActor(hard, {
    disk,
    retryMs: settings.diskRetryMs,
    failed,
    workFailed: (error) => workFailed('segments', error),
    diskFull: (full) => diskFull('hard-state', full),
  })
}

export function metricsOf(
  parts: StorageParts,
  cache: EntryCache,
  diskFull: boolean,
): StorageMetrics {
  const { walActor, segmentActor, scrub, found } = parts
  const { batches, bytes, entries, seals, pendingBytes, writes } = walActor.metrics
  return {
    walOutstandingSinceMs: parts.appenders.oldestSinceMs(writes.sinceMs),
    walWriteMs: (nowMs) => writes.typicalMs(nowMs),
    walWriteSeconds: walActor.metrics.writeSeconds,
    walBatches: batches,
    walSeals: seals,
    walBytes: bytes,
    walEntries: entries,
    walFiles: walActor.files.count,
    pendingBytes,
    cachedBytes: cache.bytes,
    ringBytes: cache.ring.usedBytes,
    ...segmentActor.metrics,
    diskFull,
    diskFreeBytes: found.freeBytes,
    diskTotalBytes: found.totalBytes,
    scrub,
  }
}

/**
 * Closes the parts of storage, each before those that it sends work to: the scrubber, the
 * free-space monitor, appenders, segments, WAL, hard state and manifest. Cached read-only files are closed
 * last. Deleted files are restored first, because closing them would discard their content.
 */
export function closeParts(parts: StorageParts, done: () => void): void {
  const { scrubber, space, appends, wal, segments, hardState, manifest, openFiles, pending } = parts
  const closeManifest = (): void => {
    close(manifest, () => {
      pending.whenIdle(() => {
        openFiles.close()
        done()
      })
    })
  }
  // Wait for WAL reads and checkpoint writes in progress before closing the files.
  const closeFiles = (): void => close(wal, () => close(hardState, closeManifest))
  const closeWatch = (): void => (parts.watch ? parts.watch.close(closeFiles) : closeFiles())
  const closeSegments = (): void => close(segments, () => pending.whenIdle(closeWatch))
  close(scrubber, () => close(space, () => close(appends, closeSegments)))
}

function close(
  ref: ActorRef<{ readonly type: 'close'; readonly done: () => void }>,
  done: () => void,
): void {
  ref.reply({ type: 'close', done })
}
