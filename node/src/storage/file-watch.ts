// Checks that the files on which durability depends are still in the data directory, and that the
// node may still use them. Writes to a deleted file succeed, so nothing else would notice before the
// next start, when the data is gone. The WAL and the hard state are restored from their open
// descriptors, and the manifest from memory. Anything else is reported as a fault until it ends.
// The free-space monitor starts a check once a second, and a clean stop runs a last one.
import type { Disk, DiskError, DiskFile, Done, FileGuard } from './disk/disk.ts'
import { identityPaths } from './folder/identity.ts'
import { shardsFolder } from './folder/layout.ts'
import { manifestPaths } from './folder/manifest.ts'
import { walFolder } from './log-files/wal-file.ts'
import type { StorageEvent } from './wal/wal-recovery.ts'

export interface FolderFault {
  /** `lost` means that what the node writes would not survive a restart. With `inaccessible`, it would. */
  readonly kind: 'lost' | 'inaccessible'
  readonly file: string
  /** Says what has happened to `file`, and what the operator should do. */
  readonly detail: string
}

export interface FileWatchOptions {
  readonly disk: Disk
  readonly folder: string
  /** Returns the WAL files and hard-state files that the next start would read. */
  readonly files: () => readonly DiskFile[]
  /** Writes both copies of the manifest again. */
  readonly writeManifest: (done: () => void) => void
  readonly event: (event: StorageEvent) => void
}

type Found = (fault: FolderFault | undefined) => void
type Step = (found: Found) => void

export class FileWatch {
  /** The result of the last check. */
  fault: FolderFault | undefined
  readonly #options: FileWatchOptions
  readonly #guard: FileGuard
  /** The data directory and its `groups` directory. They stay open, so that no replacement can get their inode numbers. */
  readonly #folders: readonly DiskFile[]
  #checking = false
  #writingManifest = false
  #afterCheck: (() => void) | undefined

  constructor(guard: FileGuard, options: FileWatchOptions) {
    const { folder } = options
    this.#guard = guard
    this.#options = options
    this.#folders = [folder, shardsFolder(folder)].map((path) => guard.pinFolder(path))
  }

  /** Starts a check, unless one is in progress. */
  check(): void {
    if (this.#checking) return
    this.#checking = true
    const { folder, files } = this.#options
    const paths = [walFolder(folder), ...[...this.#folders, ...files()].map(({ path }) => path)]
    const steps: Step[] = [
      ...this.#folders.map((each) => this.#folderStep(each)),
      (found) => this.#checkIdentity(found),
      ...files().map((file) => this.#fileStep(file)),
      ...paths.map((path) => this.#accessStep(path)),
      ...manifestPaths(folder).map((path) => this.#manifestStep(path)),
    ]
    firstFault(steps, (fault) => {
      this.#checking = false
      this.#report(fault)
      this.#afterCheck?.()
    })
  }

  /** Runs a last check, which begins after any that is in progress. The files must stay open until `done` is called. */
  close(done: () => void): void {
    if (this.#checking) {
      this.#afterCheck = () => this.close(done)
      return
    }
    this.#afterCheck = () => {
      for (const each of this.#folders) each.close()
      done()
    }
    this.check()
  }

  #folderStep(folder: DiskFile): Step {
    return (found) => {
      this.#guard.checkPlace(folder, (error) => {
        found(isGone(error) ? lost(folder.path, 'the directory') : inaccessible(error))
      })
    }
  }

  /** One copy of the identity is enough, because the next start restores the other. */
  #checkIdentity(found: Found): void {
    const [first, second] = identityPaths(this.#options.folder)
    this.#guard.checkAccess(first, (error) => {
      if (!isGone(error)) found(undefined)
      else {
        this.#guard.checkAccess(second, (other) => {
          found(isGone(other) ? lost(first, 'the file') : undefined)
        })
      }
    })
  }

  #fileStep(file: DiskFile): Step {
    const restore: Step = (found) => {
      this.#restore(file, (failure) => {
        if (failure === undefined) this.#restored(file.path)
        found(failure && lost(file.path, 'the file', failure))
      })
    }
    return (found) => {
      this.#guard.checkPlace(file, (error) => {
        if (isGone(error)) this.#inOwnFolder(restore, found)
        else found(inaccessible(error))
      })
    }
  }

  /** Runs a step that writes, unless the directories have just been replaced and may belong to another node. */
  #inOwnFolder(step: Step, found: Found): void {
    firstFault([...this.#folders.map((each) => this.#folderStep(each)), step], found)
  }

  /** Restores a file, after creating the WAL's directory if that has been deleted too. */
  #restore(file: DiskFile, done: Done): void {
    const { disk, folder } = this.#options
    disk.makeFolder(walFolder(folder), () => {
      disk.syncFolder(folder, (error) => {
        if (error === undefined) this.#guard.restore(file, done)
        else done(error)
      })
    })
  }

  /** A missing file is no fault here: either it has just been recycled, or the next check restores it. */
  #accessStep(path: string): Step {
    return (found) => {
      this.#guard.checkAccess(path, (error) => {
        if (error === undefined || isGone(error)) found(undefined)
        else this.#confirmDenial(error, found)
      })
    }
  }

  /** access(2) ignores the capabilities of a process, so a denial counts only if creating or opening a file fails too. */
  #confirmDenial({ path }: DiskError, found: Found): void {
    const { disk, files } = this.#options
    const isFile = files().some((file) => file.path === path)
    const tried = isFile ? path : `${path}/access-check.tmp`
    disk.open(tried, isFile ? 'write' : 'create', (error, file) => {
      if (error === undefined) file.close()
      const isDenied = error?.code === 'EACCES' || error?.code === 'EIO'
      const fault = isDenied ? inaccessible(error, path) : undefined
      if (isFile) found(fault)
      else disk.remove(tried, () => found(fault))
    })
  }

  /** The check does not wait for the write, which takes as long as the disk is full. Closing the manifest waits for it. */
  #manifestStep(path: string): Step {
    const write: Step = (found) => {
      this.#writingManifest = true
      this.#options.writeManifest(() => {
        this.#writingManifest = false
        this.#restored(path)
      })
      found(undefined)
    }
    return (found) => {
      this.#guard.checkAccess(path, (error) => {
        if (isGone(error) && !this.#writingManifest) this.#inOwnFolder(write, found)
        else found(undefined)
      })
    }
  }

  #restored(file: string): void {
    this.#options.event({ event: 'storage.file-restored', file })
  }

  #report(found: FolderFault | undefined): void {
    const before = this.fault
    // A check that was denied access has not shown that a lost file is back.
    const fault = before?.kind === 'lost' && found?.kind === 'inaccessible' ? before : found
    this.fault = fault
    if (fault?.kind === before?.kind && fault?.file === before?.file) return
    const { event } = this.#options
    if (fault === undefined) event({ event: 'storage.usable-again' })
    else event({ event: 'storage.unusable', file: fault.file, reason: fault.detail })
  }
}

/** Runs the steps one after another, until one of them finds a fault. */
function firstFault([step, ...rest]: readonly Step[], done: Found): void {
  if (step === undefined) done(undefined)
  else step((fault) => (fault === undefined ? firstFault(rest, done) : done(fault)))
}

function isGone(error: DiskError | undefined): boolean {
  return error?.code === 'ENOENT'
}

function lost(file: string, what: string, failure?: DiskError): FolderFault {
  const why = failure === undefined ? '' : `, and restoring it failed with ${failure.code}`
  const detail =
    `${what} was deleted, moved or replaced while the node was running${why}. ` +
    'The node refuses new records, and may lose its data when it stops. Run `quorate backup create` now. ' +
    'Then move it back, or restart or replace one node at a time. Never stop all nodes'
  return { kind: 'lost', file, detail }
}

function inaccessible(error: DiskError | undefined, file = error?.path): FolderFault | undefined {
  if (error === undefined || file === undefined) return undefined
  const detail =
    `the node can no longer read and write this path (${error.code}). Restore the owner and the permissions ` +
    'of the whole data directory, and check that its volume is writable. The node needs no restart'
  return { kind: 'inaccessible', file, detail }
}
