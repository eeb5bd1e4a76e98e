// The two kinds of open file in a bucket: a temporary file, which is local and can only be written, and a stored
// object, which can only be read.
import type { DiskFile, Done } from '@quorate/node/storage/disk/disk'
import type { OpenObject } from './downloads.ts'
import type { ObjectStore, SpoolFile } from './object-store.ts'

/** The spool file stays open after `close`, until the file is uploaded or removed. It needs no fsync. */
export function temporaryFile(path: string, spool: SpoolFile, store: ObjectStore): DiskFile {
  return {
    ...unsupportedFile(path),
    writeSync: (bytes, position) => spool.write(bytes, position),
    syncSync: () => {},
    sync: (done: Done) => store.defer(() => done(undefined)),
    sizeSync: () => spool.sizeBytes,
    close: () => {},
  }
}

export function storedFile(path: string, object: OpenObject): DiskFile {
  return {
    ...unsupportedFile(path),
    readSync: (into, position) => object.read(into, position),
    sizeSync: () => object.sizeBytes,
    close: () => object.close(),
  }
}

/** Throws for an operation that the backup code must not use on a bucket. */
export function unsupported(operation: string, path: string): never {
  throw new Error(`a bucket does not support ${operation} of ${path}`)
}

function unsupportedFile(path: string): Omit<DiskFile, 'sizeSync' | 'close'> {
  return {
    path,
    readSync: () => unsupported('readSync', path),
    read: () => unsupported('read', path),
    writeSync: () => unsupported('writeSync', path),
    write: () => unsupported('write', path),
    writeDurable: () => unsupported('writeDurable', path),
    syncSync: () => unsupported('syncSync', path),
    sync: () => unsupported('sync', path),
  }
}
