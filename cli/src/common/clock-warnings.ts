// Warns about nodes whose clocks disagree with those of the other nodes. `quorate cluster status` and `quorate doctor`
// print these lines.
import type { ClusterStatus } from '@quorate/client'
import { spanText } from './text.ts'

/** Returns one line for each node that does not trust its own clock. */
export function clockWarnings({ nodes }: Pick<ClusterStatus, 'nodes'>): string[] {
  return nodes.flatMap((node) => {
    if (!node.up || node.clockSkew === undefined) return []
    const { skewMs, disputed } = node.clockSkew
    // The measured skew includes the network delay. Rounding it to seconds shows two hours instead of 119 minutes.
    const span = spanText(1000 * Math.round(Math.abs(skewMs) / 1000))
    const skew = `! the clock of ${node.node} is ${span} ${skewMs > 0 ? 'ahead of' : 'behind'}`
    return disputed
      ? `${skew} another node's, and no majority agrees on the time; timers may be late and retention by age waits until you correct the wrong clock`
      : `${skew} the clocks of most nodes, so it uses their time; correct the wrong clock`
  })
}
