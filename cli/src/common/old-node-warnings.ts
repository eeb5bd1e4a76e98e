// Warns about nodes that still run although their cluster has been replaced by a restore. `quorate cluster status` and
// `quorate doctor` print these lines.
import type { ClusterStatus } from '@quorate/client'
import { printable } from './text.ts'

/** Returns one line for each old node that has just tried to connect to any node. */
export function oldNodeWarnings({ nodes }: Pick<ClusterStatus, 'nodes'>): string[] {
  const lines = nodes
    .flatMap((node) => (node.up ? (node.oldNodes ?? []) : []))
    .map(({ clusterId, node, address }) =>
      printable(
        `! ${node} of the old cluster ${clusterId} is still running at ${address}; disable it, because a majority of old nodes could serve old clients`,
      ),
    )
  return [...new Set(lines)].sort()
}
