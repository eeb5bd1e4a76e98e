// Follows the changes of the cluster, such as elections. A change makes the open view load its data again soon.
import type { ClusterChange } from '@quorate/protocol/private'
import { StateStore } from '../store.ts'
import { refreshSoon } from './load.ts'
import { useStream } from './stream.ts'

/** The latest changes, newest first. */
export const recentChanges: StateStore<readonly ClusterChange[]> = new StateStore<
  readonly ClusterChange[]
>([])

const changesMax = 200

export function useClusterChanges(isAllowed: boolean): void {
  useStream('streamChanges', {}, isAllowed, ({ changes, missed }, isFirst) => {
    // After a gap, the node sends all that it remembers, which replaces what another node has said.
    const earlier = missed || isFirst ? [] : recentChanges.value
    recentChanges.set([...changes.toReversed(), ...earlier].slice(0, changesMax))
    if (!isFirst) refreshSoon()
  })
}
