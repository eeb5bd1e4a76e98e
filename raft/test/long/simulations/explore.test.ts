// Repair, fence and last-resort round, explored exhaustively within bounds (explore/): no committed
// entry is ever lost or changed, and a shard that has lost a voter for good goes on. That the exploration would see it is shown by full/mutants.test.ts.
// `RAFT_EXPLORE=long npx vitest run raft/test/long/simulations/explore` goes further, for some minutes.
import { describe, test } from 'vitest'
import { bounds, longBounds } from '../../explore/bounds.ts'
import { expectSafe } from '../../explore/expect-safe.ts'

const isLong = process.env['RAFT_EXPLORE'] === 'long'

describe('every world within reach', () => {
  // Guarantee 31.
  test.each(Object.entries(isLong ? longBounds : bounds))(
    'keeps what is committed: %s',
    (_name, limits) => expectSafe(limits),
    isLong ? 1_200_000 : 120_000,
  )
})
