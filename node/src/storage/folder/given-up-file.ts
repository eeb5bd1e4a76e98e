// Stores the nodes that an operator has given up, that is, whose disks were declared permanently
// lost. The file `given-up` and its copy `wal/given-up` are in the format of checked-text.ts, and
// are replaced by rename one after the other. A node counts as given up if either copy names it, so
// one damaged file cannot readmit it. Both are read at start-up.

import { s } from '@quorate/protocol/private'
import type { Disk, Done } from '../disk/disk.ts'
import { replaceBoth } from '../disk/replace-file.ts'
import { checkedFields, encodeCheckedText, readCheckedFileSync } from './checked-text.ts'
import { formatVersion } from './layout.ts'
import { isMember } from './plan.ts'

/**
 * Identifies a node whose disk an operator has declared permanently lost. A replacement node has a
 * different incarnation, so it is not affected.
 */
export interface GivenUpNode {
  readonly nodeId: string
  readonly incarnation: string
}

const magic = 'quorate-given-up'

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
    for (const node of bytes === undefined ? [] : nodesIn(bytes)) {
      found.set(`${node.nodeId} ${node.incarnation}`, node)
    }
  }
  return [...found.values()]
}

/** Decodes the nodes in a `given-up` file. Returns an empty list if the file is not valid. */
function nodesIn(bytes: Uint8Array): readonly GivenUpNode[] {
  const nodes = checkedFields(bytes, { magic, formatVersion })?.['nodes']
  return Array.isArray(nodes) ? nodes.filter(isGivenUpNode) : []
}

export const givenUpFields = {
  nodeId: s.matching(/^[A-Za-z0-9-]{1,32}$/, 'a node id'),
  incarnation: s.matching(/^[0-9a-f]{16}$/, '16 hexadecimal digits'),
}

function isGivenUpNode(value: unknown): value is GivenUpNode {
  if (typeof value !== 'object' || value === null) return false
  return isMember({ ...value, address: 'host:1' })
}
