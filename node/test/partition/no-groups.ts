// The shared services of a node in which no group is registered, for tests of single parts.

import { type Host, noProbe } from '@quorate/actors'
import { Simulation } from '@quorate/actors/testing'
import { ratePeers } from '../../src/handlers/consumers/rate-loans.ts'
import { moveDependencies } from '../../src/handlers/dead-letters/moves.ts'
import { memoryShares, recommendedMemory } from '../../src/limits/memory-shares.ts'
import { initialMetadata } from '../../src/metadata/initial.ts'
import { BatchDecoder } from '../../src/partition/decoding/batch-decoder.ts'
import {
  createSharedServices,
  type SharedServices,
} from '../../src/partition/interface/shared-services.ts'
import { newPlan } from '../../src/storage/folder/plan.ts'
import { atLevel } from '../at-level.ts'
import { noOthers } from './no-others.ts'

export function noGroups(
  host: Host = new Simulation('no groups').host('n1'),
  held = noOthers(),
): SharedServices {
  const plan = newPlan([{ id: 'n1', address: 'n1:4222' }], (digits) => 'a'.repeat(digits))
  const machine = initialMetadata(plan)
  return createSharedServices({
    decoder: new BatchDecoder(),
    memory: memoryShares(recommendedMemory),
    held,
    host,
    moves: moveDependencies(() => {
      throw new Error('without groups nothing moves')
    }),
    peers: ratePeers('n1', () => {
      throw new Error('without groups nothing is borrowed')
    }),
    probe: noProbe,
    level: atLevel(),
    contactMs: 600,
    isCaughtUp: () => true,
    metadata: () => machine,
    event: () => {},
    defect: (error) => {
      throw error
    },
  })
}
