// Stores the nodes that an operator has given up, that is, whose disks were declared permanently
// lost. The file `given-up` and its copy `wal/given-up` are in the format of checked-text.ts, and
// are replaced by rename one after the other. A node counts as given up if either copy names it, so
// one damaged file cannot readmit it. Both are read at start-up.

import { type Shape, s } from '@quorate/protocol/private'
import { incarnationFields } from '../../text/node-id.ts'
import type { Disk, Done } from '../disk/disk.ts'
import { replaceBoth } from '../disk/replace-file.ts'
import { checkedFields, encodeCheckedText, readCheckedFileSync } from './checked-text.ts'
import { formatVersion } from './layout.ts'

/**
 * Identifies a node whose disk an operator has declared permanently lost. A replacement node has a
 * different incarnation, so it is not affected.
 */
export interface GivenUpNode extends Shape<typeof givenUpFields> {}
export const givenUpFields = incarnationFields

const magic = 'quorate-given-up'
const fileSchema = s.inline({ nodes: s.list(s.lenient(s.verbatim(s.inline(givenUpFields)))) })

function givenUpPaths(folder: string): readonly [string, string] {
  return [`${folder}/given-up`, `${folder}/wal/given-up`]
}

export function saveGivenUp(
  disk: Disk,
  folder: string,
  nodes: readonly GivenUpNode[],
  done: Done,
): void {
  const bytes = encodeCheckedText({ magic, formatVersion, nodes })
  replaceBoth(disk, givenUpPaths(folder), bytes, done)
}

export function readGivenUpSync(disk: Disk, folder: string): readonly GivenUpNode[] {
  const found = new Map<string, GivenUpNode>()
  for (const path of givenUpPaths(folder)) {
    const bytes = readCheckedFileSync(disk, path)
    for (const node of checkedFields(bytes, magic, fileSchema)?.nodes ?? []) {
      found.set(`${node.nodeId} ${node.incarnation}`, node)
    }
  }
  return [...found.values()]
}
