// Stores the cluster's members as this node last knew them, in the checked text file `members`.
// After a power cut, the metadata that the node has applied may list outdated members. The node
// cannot apply newer entries until a leader is elected, so it needs this file to find its peers for
// the election. The file is only a hint, so it is ignored if it is missing or damaged. It is
// replaced by rename, and read at start-up.

import type { Disk, Done } from '../disk/disk.ts'
import { replaceFile } from '../disk/replace-file.ts'
import { checkedFields, encodeCheckedText, readCheckedFileSync } from './checked-text.ts'
import { formatVersion } from './layout.ts'
import { type Members, membersSchema } from './plan.ts'

const magic = 'quorate-members'

function membersPath(folder: string): string {
  return `${folder}/members`
}

export function saveMembers(disk: Disk, folder: string, members: Members, done: Done): void {
  const { index, nodes } = members
  const bytes = encodeCheckedText({ magic, formatVersion, index, nodes })
  replaceFile(disk, membersPath(folder), bytes, done)
}

export function readMembersSync(disk: Disk, folder: string): Members | undefined {
  return checkedFields(readCheckedFileSync(disk, membersPath(folder)), magic, membersSchema)
}
