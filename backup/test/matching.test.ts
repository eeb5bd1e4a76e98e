// Matches transactions in logs that end at arbitrary moments, and whose beginnings retention has deleted. The logs come
// from the real rules of two-phase commit, and a plain model says what must be reported.

import { reportLines } from '@quorate/cli/backup/report-text'
import { latestLevel } from '@quorate/node/limits/level'
import { CompoundDraft } from '@quorate/node/partition/held/compound-draft'
import { tellTime } from '@quorate/node/partition/held/transaction-rules'
import { BatchAdmission } from '@quorate/node/partition/machine/admission'
import { PartitionMachine } from '@quorate/node/partition/machine/machine'
import { changeBatch } from '@quorate/node/partition/parts/change-codec'
import type { HeldChange } from '@quorate/node/partition/parts/held-change'
import { EntryRun } from '@quorate/node/replication/entry-run'
import { transactionId } from '@quorate/protocol'
import fc from 'fast-check'
import { expect, test } from 'vitest'
import { batchOf } from '../../node/test/partition/log-builder.ts'
import type { Backup } from '../src/files/reader.ts'
import { buildReport } from '../src/replay/build-report.ts'
import { matchTransactions } from '../src/replay/matching.ts'
import { replayMetadata } from '../src/replay/replay.ts'
import { verifyBackup } from '../src/replay/verify.ts'
import { planRestore } from '../src/restore/restore-plan.ts'
import { failureOf, newDisk, on, plan, SourceCluster } from './source-logs.ts'

/** One transaction or half message, with the index of each of its steps in each partition. */
interface Written {
  readonly id: string
  /** The coordinator's partition. A half message has none. */
  readonly home: number | undefined
  readonly commitIndex: number
  readonly shares: readonly { partition: number; heldIndex: number; decidedIndex: number }[]
}

/** The logs of the three partitions of one topic. Each transaction takes 20 s, so that old ones are forgotten. */
class History {
  readonly source = new SourceCluster(3)
  readonly written: Written[] = []
  readonly #machines = this.source.partitions.map(() => new PartitionMachine(this.source.rule))
  #nowMs = 2_000_000

  /** Each participant gets two batches. */
  transact(home: number | undefined, participants: readonly number[]): string {
    this.#nowMs += 20_000
    const id = transactionId(this.#nowMs + 10_000, () => this.written.length)
    const shardOf = (partition: number) => this.source.partitions[partition]!.shard
    const owner =
      home === undefined ? { producerGroup: 'shop', sender: 's', keyHashes: [] } : shardOf(home)
    const batch = changeBatch(batchOf())
    const held = participants.map((partition) => {
      this.#log(partition, { kind: 'hold', id, number: 0, parts: 2, owner, batch })
      return this.#log(partition, { kind: 'hold', id, number: 1, parts: 2, owner, batch })
    })
    const others = participants.map(shardOf)
    const commitIndex = home === undefined ? 0 : this.#log(home, { kind: 'commit', id, others })
    const shares = participants.map((partition, at) => {
      const decidedIndex = this.#log(partition, { kind: 'decide', id, commits: true })
      const release = (number: number) => ({ kind: 'release', id, number, batch }) as const
      this.#log(partition, release(0), release(1))
      return { partition, heldIndex: held[at]!, decidedIndex }
    })
    if (home !== undefined) this.#log(home, { kind: 'finish', id })
    this.written.push({ id, home, commitIndex, shares })
    return id
  }

  get lengths(): number[] {
    return this.source.partitions.map(({ entries }) => entries.length)
  }

  /** Cuts each log after its index in `ends`, and backs up what follows its index in `starts`. */
  backUp(ends: readonly number[], starts: readonly number[] = []): Backup {
    for (const [at, log] of this.source.partitions.entries()) {
      log.builder.entries.length = ends[at]!
      if ((starts[at] ?? 0) > 0) log.startAt(starts[at]!, this.source.rule)
    }
    return this.source.backUp(on(newDisk()))
  }

  #log(partition: number, ...changes: HeldChange[]): number {
    const machine = this.#machines[partition]!
    const run = new EntryRun(machine.applied, 1, this.#nowMs)
    const draft = new CompoundDraft(run, new BatchAdmission(machine, [], { has: () => true }))
    draft.reserve(0)
    tellTime(draft, this.#nowMs)
    for (const change of changes) draft.add(change)
    draft.seal()
    for (const entry of run.entries) machine.apply(entry)
    this.source.partitions[partition]!.builder.entries.push(...run.entries)
    return machine.applied.index
  }
}

const reportOf = (backup: Backup) => buildReport(backup, () => ({ state: 'whole', node: 'n1' }))
const problemsOf = (backup: Backup) => verifyBackup(backup, backup.manifest.id).problems

const shares = fc.array(
  fc.integer({ min: 0, max: 20 }).map((count) => count / 20),
  {
    minLength: 3,
    maxLength: 3,
  },
)
const shapes = fc.array(fc.tuple(fc.constantFrom(0, 1, 2), fc.constantFrom([1], [2], [1, 2])), {
  minLength: 4,
  maxLength: 12,
  size: 'max',
})

function historyOf(drawn: readonly [number, readonly number[]][]): History {
  const history = new History()
  for (const [home, steps] of drawn)
    history.transact(
      home,
      steps.map((step) => (home + step) % 3),
    )
  return history
}

test('every torn or repeated transaction that has left a trace is reported, and no other', () => {
  const seen = new Set<string>()
  const property = fc.property(shapes, shares, shares, (drawn, endShares, startShares) => {
    const history = historyOf(drawn)
    const ends = history.lengths.map((length, at) => Math.round(length * endShares[at]!))
    const starts = ends.map((end, at) => Math.round(end * startShares[at]! ** 2))
    const { transactions } = reportOf(history.backUp(ends, starts))
    for (const { id, home, commitIndex, shares: parts } of history.written) {
      const has = (partition: number, index: number) => index <= ends[partition]!
      const shows = (partition: number, index: number) =>
        has(partition, index) && index > starts[partition]!
      const hasCommit = has(home!, commitIndex)
      const isCommitted = hasCommit || parts.some((each) => has(each.partition, each.decidedIndex))
      const lost = parts.filter(({ partition, heldIndex }) => !has(partition, heldIndex))
      const reported = transactions.find((each) => each.id === id)
      const lacking = reported?.lacking.map(({ partition }) => partition) ?? []
      if (reported !== undefined) seen.add(reported.problem)
      if (isCommitted && lost.length > 0 && shows(home!, commitIndex)) {
        expect(reported?.problem).toBe('torn')
        expect(lacking.sort()).toEqual(lost.map(({ partition }) => partition).sort())
      } else if (!hasCommit && parts.some((each) => shows(each.partition, each.decidedIndex))) {
        expect([reported?.problem, lacking[0]]).toEqual(['repeated', home])
      } else if (!isCommitted) expect(reported).toBeUndefined()
      // A share that is still held looks like an aborted one if retention has deleted the commit.
      else if (hasCommit && lost.length === 0 && reported !== undefined)
        expect([reported.problem, shows(home!, commitIndex)]).toEqual(['unconfirmed', false])
    }
  })
  fc.assert(property, { numRuns: 40 })
  expect([...seen]).toEqual(expect.arrayContaining(['torn', 'repeated']))
})

test('complete logs verify wherever retention has moved their starts', () => {
  const property = fc.property(shapes, shares, (drawn, startShares) => {
    const history = historyOf(drawn)
    const ends = history.lengths
    const backup = history.backUp(
      ends,
      ends.map((end, at) => Math.round(end * startShares[at]!)),
    )
    expect(problemsOf(backup)).toEqual([])
    expect(reportOf(backup).transactions).toEqual([])
  })
  fc.assert(property, { numRuns: 12 })
})

// The participant's log is hold, hold, decide, release, and the coordinator's is commit, finish.
test.each([
  ['has not begun', [0, 0], undefined],
  ['is held', [0, 2], undefined],
  ['is committed', [1, 2], undefined],
  ['is decided', [1, 3], undefined],
  ['is committed without its records', [1, 0], 1],
  ['is committed with half of its records', [1, 1], 1],
  ['is released without a commit', [0, 4], 0],
  ['is finished but still held', [2, 2], 1],
] as const)('verify of a consistent backup whose transaction %s', (_what, ends, lacking) => {
  const history = new History()
  const id = history.transact(0, [1])
  const messages = problemsOf(history.backUp([...ends, 0])).map(({ message }) => message)
  const expected = `transaction ${id} is committed, but partition ${lacking} of orders lacks its part`
  expect(messages).toEqual(lacking === undefined ? [] : [expect.stringContaining(expected)])
})

test('a restore refuses a consistent backup whose logs disagree, unless it is told to go on', () => {
  const history = new History()
  const id = history.transact(0, [1])
  const { disk, folder } = history.backUp([1, 0, 0])
  const fresh = { ...plan, formatVersion: latestLevel, secret: '0'.repeat(64) }
  const request = { backupFolder: folder, nowMs: Date.UTC(2026, 1, 1) }
  expect(failureOf(() => planRestore(disk, fresh, request))).toMatch(
    new RegExp(`^QUORATE_BACKUP_DAMAGED: .*${id}.*add --yes`),
  )
  const { summary } = planRestore(disk, fresh, { ...request, allowsDisagreement: true })
  expect(summary.disagreement).toContain(id)
})

test('a transaction that the restore completes is counted, and not listed', () => {
  const history = new History()
  history.transact(0, [1, 2])
  expect(reportOf(history.backUp([2, 4, 2]))).toMatchObject({ transactions: [], released: 1 })
})

test.each([
  ['has lost a batch', 5, 'torn'],
  ['still holds it', 6, 'undecided'],
  ['has no trace of it', 4, 'unconfirmed'],
] as const)('a committed half message is reported if a partition %s', (_what, end, problem) => {
  const history = new History()
  history.transact(undefined, [0, 1])
  const id = history.transact(undefined, [0, 1])
  history.transact(0, [2])
  const [first, , third] = history.lengths
  const { transactions } = reportOf(history.backUp([first!, end, third!]))
  const lacking = [{ topic: 'orders', partition: 1 }]
  expect(transactions.find((each) => each.id === id)).toMatchObject({ problem, lacking })
})

test('half messages are not suspected once every partition has seen their deadline pass', () => {
  const history = new History()
  history.transact(undefined, [0])
  history.transact(0, [1, 2])
  expect(reportOf(history.backUp(history.lengths)).transactions).toEqual([])
})

test('many mismatches are found in rounds of bounded size, and shown briefly', () => {
  const history = new History()
  const ids = Array.from({ length: 25 }, () => history.transact(0, [1]))
  const backup = history.backUp([0, history.lengths[1]!, 0])
  const match = (mismatchesMax: number) =>
    matchTransactions(backup, replayMetadata(backup), {
      isConsistent: false,
      mismatchesMax,
      evidenceMax: 15,
    })
  expect(match(25)).toMatchObject({ mismatches: ids.map((id) => ({ id })), isTruncated: false })
  expect(match(5)).toMatchObject({ mismatches: { length: 5 }, isTruncated: true })
  const lines = reportLines(reportOf(backup))
  expect(lines.slice(-12, -10)).toEqual([
    '! 25 transactions may be torn or repeated:',
    `  ${ids[0]} (transaction, before 1970-01-01T00:33:50Z) has its records in orders/1 at offset 0, but orders/0 has lost the commit, so any records for that partition are lost, and a message that it acknowledged is delivered again`,
  ])
  expect(lines.at(-1)).toContain('and 15 more transactions')
})
