// Finds out whether the data directories of a salvage belong to one history. After nodes were formatted again or restored
// from copies, two sides can have different entries at the same index and term. Their logs must not be merged, because
// the result would take some logs from each side. Each run passes its evidence to the next in the report.
import { isForked } from '@quorate/node/mesh/folder-history'
import { readAgesSync } from '@quorate/node/storage/folder/age-file'
import type { Identity } from '@quorate/node/storage/folder/identity'
import type { DirectoryHistory } from '../replay/report.ts'
import type { DataFolder } from './survivor.ts'

/** Reads the history of a data directory, and compares it with those of the directories that were read `earlier`. */
export function historyOf(
  { disk, folder }: DataFolder,
  { nodeId, incarnation }: Identity,
  earlier: readonly DirectoryHistory[],
): DirectoryHistory {
  const { peers, objections = [], ...own } = readAgesSync(disk, folder)
  const ages = [{ nodeId, incarnation, ...own }, ...peers]
  const contradicts = (other: DirectoryHistory): boolean =>
    other.ages.some((seen) =>
      ages.some(
        (each) =>
          each.nodeId === seen.nodeId &&
          each.incarnation === seen.incarnation &&
          isForked(each, seen),
      ),
    )
  const differing = earlier.filter((other) => isMerged(other) && contradicts(other))
  return {
    node: nodeId,
    ages,
    refusedBy: objections.map((objection) => objection.nodeId),
    differsFrom: differing.map(({ node }) => node),
  }
}

export function isMerged({ differsFrom }: DirectoryHistory): boolean {
  return differsFrom.length === 0
}

/** Adds a history to the list. A directory that is left out does not replace a merged one of the same node. */
export function withHistory(
  earlier: readonly DirectoryHistory[],
  added: DirectoryHistory,
): DirectoryHistory[] {
  const isReplaced = (each: DirectoryHistory): boolean =>
    each.node === added.node && isMerged(each) === isMerged(added)
  return [...earlier.filter((each) => !isReplaced(each)), added]
}
