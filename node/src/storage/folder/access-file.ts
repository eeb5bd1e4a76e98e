// Stores the access table in the checked text file `access`. After a restart, the metadata that the node has
// applied can be older than before, until there is a leader. Without this file, removed users would come back
// during that time, and a locked cluster would be open. The file is replaced by rename, and read at start-up.

import { s } from '@quorate/protocol/private'
import { fromStored, storedTableSchema, toStored } from '../../access/stored-table.ts'
import type { AccessTable } from '../../access/table.ts'
import type { Disk } from '../disk/disk.ts'
import { checkedFields, encodeCheckedText, readCheckedFileSync } from './checked-text.ts'
import { formatVersion } from './layout.ts'

const magic = 'quorate-access'
const fileSchema = s.inline({ clusterId: s.text, table: storedTableSchema })

export function accessPath(folder: string): string {
  return `${folder}/access`
}

export function encodeAccess(clusterId: string, table: AccessTable): Uint8Array {
  return encodeCheckedText({ magic, formatVersion, clusterId, table: toStored(table) })
}

/** Reads the table. A file that belongs to another cluster counts as damaged. */
export function readAccessSync(
  disk: Disk,
  folder: string,
  clusterId: string,
): AccessTable | 'missing' | 'damaged' {
  const bytes = readCheckedFileSync(disk, accessPath(folder))
  if (bytes === undefined) return 'missing'
  const fields = checkedFields(bytes, magic, fileSchema)
  return fields?.clusterId === clusterId ? fromStored(fields.table) : 'damaged'
}
