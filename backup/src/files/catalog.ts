// The catalog marks a directory as the backup directory of one cluster, and lists the backups that it must contain.
// Without that list, the loss of the newest manifest would go unnoticed, and a restore would silently use an older
// backup. A manifest is added to the catalog after it is written, and removed from the catalog before it is deleted.
import { encodeCheckedText } from '@quorate/node/storage/folder/checked-text'
import { Mismatch, readValue, s, type ValueOf } from '@quorate/protocol/private'
import {
  type BackupFolder,
  backupFormatVersion,
  catalogPath,
  DamagedFileError,
  journalCatalogVersion,
  reading,
} from './layout.ts'
import { backupIdSchema, checkedBackupFields } from './manifest.ts'

const catalogSchema = s.inline({ clusterId: s.hex(16), backups: s.list(backupIdSchema) })
export interface Catalog extends ValueOf<typeof catalogSchema> {
  /**
   * True if the directory has a journal. It is stored as the format version, so that a program that cannot read
   * journals refuses the directory instead of restoring an older moment.
   */
  readonly hasJournal: boolean
}

const magic = 'quorate-backup-catalog'

export function encodeCatalog({ clusterId, backups, hasJournal }: Catalog): Uint8Array {
  const formatVersion = hasJournal ? journalCatalogVersion : backupFormatVersion
  return encodeCheckedText({ magic, formatVersion, clusterId, backups })
}

/** Returns the catalog, or the error if it is missing or damaged. Throws QUORATE_FORMAT_VERSION if it is too new. */
export function readCatalog(from: BackupFolder): Catalog | DamagedFileError {
  const path = catalogPath(from)
  return orDamage(() => {
    const fields = checkedBackupFields(readWhole(from, path), path, magic, journalCatalogVersion)
    const catalog = readValue(catalogSchema, fields)
    if (catalog instanceof Mismatch) throw new DamagedFileError(path, 'is not a valid catalog')
    return { ...catalog, hasJournal: fields['formatVersion'] === journalCatalogVersion }
  })
}

/** Returns the result of `read`, or its error if a file is damaged. All other errors are thrown. */
export function orDamage<Result>(read: () => Result): Result | DamagedFileError {
  try {
    return read()
  } catch (error) {
    if (error instanceof DamagedFileError) return error
    throw error
  }
}

export function readWhole({ disk }: BackupFolder, path: string): Uint8Array {
  return reading(path, () => {
    const file = disk.openSync(path, 'read')
    try {
      const bytes = new Uint8Array(file.sizeSync())
      return bytes.subarray(0, file.readSync(bytes, 0))
    } finally {
      file.close()
    }
  })
}
