// Checks the barrier (src/handlers/kafka/transaction-barrier.ts) in a model, by visiting every order of its steps.
// Guarantee 86.
//
// A *predecessor* writes one record to a compacted partition in a transaction. A *successor* takes its work over, asks
// for the end of the partition, and restores its state up to there. The barrier is safe if the transaction never
// commits a record that the successor has not restored. The predecessor may keep running, and each step may be delayed.

import { describe, expect, test } from 'vitest'
import { isAwaited } from '../../src/handlers/kafka/transaction-barrier.ts'
import type { TransactionProgress } from '../../src/partition/kafka/transaction-reports.ts'

type Stage = TransactionProgress['stage']

interface World {
  /** The transaction at the coordinator, which forgets a commit once it is released. */
  readonly stage: Stage
  readonly isCommitted: boolean
  readonly record: 'unsent' | 'held' | 'readable' | 'dropped'
  /** True once the predecessor has sent EndTxn, which may arrive at any later time. */
  readonly hasSentCommit: boolean
  /** True while the group accepts the predecessor's offsets. */
  readonly isMember: boolean
  /** True if the predecessor sends no further request. */
  readonly hasStopped: boolean
  readonly successor: 'absent' | 'querying' | 'asking' | 'waiting' | 'passed' | 'restored'
  readonly hasRestoredRecord: boolean
}

/** Each step gives the changes to the world, or false if it cannot happen now. */
type Steps = Record<string, Partial<World> | false>

interface Program {
  /** If true, the predecessor commits only after the coordinator has accepted its offsets. */
  readonly sendsOffsets: boolean
  takeOver(world: World): Partial<World> | false
}

interface Barrier {
  /** `stage` is undefined if the coordinator does not answer. */
  awaits(stage: Stage | undefined, world: World): boolean
  /** If true, the query returns the end that it has read before it asked the coordinator. */
  readonly readsEndFirst?: true
}

const isOpen = ({ stage }: World): boolean => stage === 'open' || stage === 'offsets'

const programs = {
  'Streams after a rebalance': { sendsOffsets: true, takeOver: () => ({ isMember: false }) },
  // A thread whose commit has timed out restores its own tasks again, and may fail to abort.
  'Streams after it gave up on a commit': {
    sendsOffsets: true,
    takeOver: () => ({ hasStopped: true }),
  },
  // InitProducerId aborts the open transaction, and waits for the release of a committed one.
  'a source task of Connect': {
    sendsOffsets: false,
    takeOver: (world) => (isOpen(world) ? { stage: 'ended' } : world.stage === 'ended' && {}),
  },
  // The leader of the workers announces a new configuration after EndTxn, which may be answered before the release.
  'a worker of Connect': { sendsOffsets: false, takeOver: ({ isCommitted }) => isCommitted && {} },
} satisfies Record<string, Program>

function predecessorSteps(world: World, { sendsOffsets }: Program): Steps {
  const { stage, record, hasStopped, isMember, hasSentCommit } = world
  const isFlushed = !hasStopped && record === 'held'
  return {
    'send the record': !hasStopped && record === 'unsent' && isOpen(world) && { record: 'held' },
    'send offsets': sendsOffsets && isFlushed && isMember && isOpen(world) && { stage: 'offsets' },
    'send the commit': isFlushed &&
      (!sendsOffsets || stage === 'offsets') && { hasSentCommit: true },
    commit: hasSentCommit && isOpen(world) && { stage: 'committed', isCommitted: true },
    'time out': isOpen(world) && { stage: 'ended' },
    release: stage === 'committed' && { record: 'readable' },
    'forget the commit': stage === 'committed' && record === 'readable' && { stage: 'ended' },
    drop: stage === 'ended' && record === 'held' && { record: 'dropped' },
  }
}

function successorSteps(world: World, program: Program, barrier: Barrier): Steps {
  const { successor, record } = world
  const takenOver = successor === 'absent' && program.takeOver(world)
  const isReadable = record === 'readable'
  const answered = (stage: Stage | undefined): Partial<World> | false =>
    successor === 'asking' && { successor: barrier.awaits(stage, world) ? 'waiting' : 'passed' }
  return {
    'take over': takenOver && { ...takenOver, successor: 'querying' },
    'list the held transactions': successor === 'querying' && {
      successor: record === 'held' ? 'asking' : 'passed',
      hasRestoredRecord: isReadable,
    },
    'ask the coordinator': answered(world.stage),
    'get no answer': answered(undefined),
    'end the wait': successor === 'waiting' && record !== 'held' && { successor: 'passed' },
    'fail and retry': successor === 'waiting' && { successor: 'querying' },
    'read to the end': successor === 'passed' && {
      successor: 'restored',
      ...(!barrier.readsEndFirst && { hasRestoredRecord: isReadable }),
    },
  }
}

/** Returns every world that can occur, each with the shortest list of steps that leads to it. */
function explore(program: Program, barrier: Barrier): { world: World; path: string[] }[] {
  const start: World = {
    stage: 'open',
    isCommitted: false,
    record: 'unsent',
    hasSentCommit: false,
    isMember: true,
    hasStopped: false,
    successor: 'absent',
    hasRestoredRecord: false,
  }
  const found = new Map([[JSON.stringify(start), { world: start, path: [] as string[] }]])
  for (const { world, path } of found.values()) {
    const steps = {
      ...predecessorSteps(world, program),
      ...successorSteps(world, program, barrier),
    }
    for (const [name, changes] of Object.entries(steps)) {
      const next = { ...world, ...changes }
      const key = JSON.stringify(next)
      if (!found.has(key)) found.set(key, { world: next, path: [...path, name] })
    }
  }
  return [...found.values()]
}

/** Returns the shortest way in which the successor misses a committed record, if there is one. */
function lossOf(program: Program, barrier: Barrier): string[] | undefined {
  return explore(program, barrier).find(
    ({ world }) => world.successor === 'restored' && world.isCommitted && !world.hasRestoredRecord,
  )?.path
}

const actual: Barrier = { awaits: isAwaited }

describe('the barrier', () => {
  test.each(Object.entries<Program>(programs))('is safe for %s', (_name, program) => {
    expect(lossOf(program, actual)).toBeUndefined()
    expect(explore(program, actual).map(({ world }) => world)).toContainEqual(
      expect.objectContaining({ successor: 'restored', isCommitted: true }),
    )
  })
})

describe('a narrower barrier loses a commit', () => {
  const except = (skipped: Stage | undefined): Barrier => ({
    awaits: (stage) => stage !== skipped && isAwaited(stage),
  })

  test.each<[string, Barrier, (keyof typeof programs)[]]>([
    [
      'ignores open transactions with offsets',
      except('offsets'),
      ['Streams after a rebalance', 'Streams after it gave up on a commit'],
    ],
    [
      'ignores commits that the partition has not heard of',
      except('committed'),
      ['Streams after a rebalance', 'Streams after it gave up on a commit', 'a worker of Connect'],
    ],
    [
      'passes when the coordinator does not answer',
      except(undefined),
      ['Streams after a rebalance', 'Streams after it gave up on a commit', 'a worker of Connect'],
    ],
    [
      'ignores the offsets of a producer that is still a member of its group',
      { awaits: (stage, { isMember }) => isAwaited(stage) && !(stage === 'offsets' && isMember) },
      ['Streams after it gave up on a commit'],
    ],
    [
      'reads the end before it asks the coordinator',
      { ...actual, readsEndFirst: true },
      ['Streams after a rebalance', 'Streams after it gave up on a commit', 'a worker of Connect'],
    ],
  ])('if it %s', (_name, barrier, harmed) => {
    const losing = Object.entries<Program>(programs).filter(([, each]) => lossOf(each, barrier))
    expect(losing.map(([name]) => name)).toEqual(harmed)
  })
})

test('no barrier protects a program that does not fence its predecessor, even if it waits for every transaction', () => {
  const unfenced: Program = { sendsOffsets: false, takeOver: () => ({}) }
  expect(lossOf(unfenced, { awaits: () => true })).toBeDefined()
})
