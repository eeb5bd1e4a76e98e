// The nodes of a cluster change under load and kills, by the commands of an operator; then power fails
// for all who are there now. The long run is `npm run chaos -- membership`.
import { expect, test } from 'vitest'
import { MembershipRun, type MembershipRunStep } from '../../../src/process/membership-run.ts'
import { stoppedAfterwards } from '../../process/support.ts'
import { needs } from '../../support/needs.ts'

/** n1 and n2 are gone in the end, and n3 has lost its folder. */
const steps: readonly MembershipRunStep[] = [
  { change: 'add', node: 'n4' },
  { change: 'add', node: 'n5' },
  { change: 'rebalance', partition: 0 },
  { change: 'remove', node: 'n1' },
  { change: 'kill-leader', partition: 1 },
  { change: 'remove', node: 'n2' },
  { change: 'replace', node: 'n3' },
  { change: 'cut-power', mode: 'keep-names' },
]

// Guarantee 22.
test(
  'while nodes are added, removed and replaced under load and kills nothing is lost or doubled and writes stand still for 500 ms in the median, then the new nodes have every record',
  needs('power-cut'),
  async () => {
    const run = stoppedAfterwards(await MembershipRun.start(true))
    for (const step of steps) await run.carryOut(step)
    expect(await run.finish()).toEqual([])
    expect(await run.readWithEachStopped()).toEqual([])
    const { medianMs, worstMs } = run.gaps()
    expect(run.kills.length).toBe(3)
    expect(medianMs).toBeLessThanOrEqual(500)
    expect(worstMs).toBeLessThanOrEqual(2000)
  },
)
