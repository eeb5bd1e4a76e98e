// Starts one new native group after another on a fault plan's compacted topic. Each loads the table from its start, has
// it checked against checkers/table-ledger.ts, and is then deleted. Guarantee 83.
import { apiSubject, type GroupDescribeReply, type GroupPartition } from '@quorate/protocol'
import {
  type TableLedger,
  type TableRecord,
  tableRecordOf,
} from '../../simulator/checkers/table-ledger.ts'
import type { SimulatedCluster } from '../../simulator/cluster/cluster.ts'
import { compactedTopicName } from '../../simulator/plan/plan-compaction.ts'
import type { SimulatedClient } from '../clients/simulated-client.ts'

const orders = ['key', 'key', 'partition', 'none'] as const
const callOptions = { deadlineMs: 5_000, repeatable: true }
const askAgainMs = 200
const handlerMs = 120_000
/** One first attempt in this many fails, so that the group stays among the survivors for a while. */
const failsEvery = 12

/** One group, from its first join until its deletion. */
interface Load {
  readonly group: string
  readonly orderBy: (typeof orders)[number]
  /** The ledger's index and log start from before the first join. */
  readonly since: { readonly index: number; readonly logStart: number }
  /** The records that the group has acknowledged, by offset. */
  readonly handled: Map<number, TableRecord>
  /** The highest offset that the group has acknowledged for each key. */
  readonly lastOfKey: Map<string, number>
  /** The end of the log when the group was first seen with a position. The load is complete once it gets there. */
  end?: number
  /** Ends the current member. It is undefined once the load is complete. */
  leave: (() => void) | undefined
}

export class TableLoaders {
  readonly #cluster: SimulatedCluster
  readonly #ledger: TableLedger
  readonly #process: SimulatedClient
  readonly #count: (what: string) => void
  /** Keeps the names apart from those in the clusters from which this one was restored. */
  readonly #prefix: string
  #loads = 0
  #isLoading = false

  /** No fault may crash `process`. */
  constructor(
    cluster: SimulatedCluster,
    ledger: TableLedger,
    process: SimulatedClient,
    count: (what: string) => void,
  ) {
    this.#cluster = cluster
    this.#ledger = ledger
    this.#process = process
    this.#count = count
    this.#prefix = `${compactedTopicName}-${ledger.index}`
  }

  get isLoading(): boolean {
    return this.#isLoading
  }

  /** Starts a new group, unless one is running or the topic has no survivors below its log start. */
  load(): void {
    const { index, logStart, floor } = this.#ledger
    if (this.#isLoading || logStart <= floor) return
    this.#isLoading = true
    this.#loads += 1
    const load: Load = {
      group: `${this.#prefix}-${this.#loads}`,
      orderBy: orders[this.#below('order', orders.length)]!,
      ...{ since: { index, logStart }, handled: new Map(), lastOfKey: new Map(), leave: () => {} },
    }
    this.#consume(load)
    this.#watch(load)
  }

  /**
   * Deletes all earlier groups once more, and must be called after the faults. A join that has timed out at a node
   * without a quorum can still take effect, and then creates a deleted group again. That group would stop compaction.
   */
  deleteAgain(): void {
    const deleteFrom = (number: number): void => {
      this.#isLoading = number <= this.#loads
      if (this.#isLoading) this.#delete(`${this.#prefix}-${number}`, () => deleteFrom(number + 1))
    }
    deleteFrom(1)
  }

  #consume(load: Load): void {
    if (load.leave === undefined) return
    const { group, orderBy } = load
    const handleAll = (): void => {
      for (let work = consumer.start(); work !== undefined; work = consumer.start()) {
        const { taken } = work.leases[0]!
        const fails = taken.attempt === 1 && this.#below('fails', failsEvery) === 0
        if (!fails) this.#handle(load, tableRecordOf(taken.record))
        consumer.settle(work.leases[0]!, fails ? { kind: 'fail', error: 'busy' } : { kind: 'ack' })
        consumer.finish(work)
      }
    }
    const consumer = this.#process.core.consumer(
      {
        ...{ group, topic: compactedTopicName, from: 'earliest', orderBy, concurrency: 8 },
        ...{ batch: 1, timeoutMs: handlerMs, isLoop: false, untilEnd: false },
        retry: { attempts: 'unlimited', backoffMs: [100] },
      },
      {
        ...{ started: handleAll, ready: handleAll, aborted: () => {}, timedOut: () => {} },
        ended: () => this.#later(() => this.#consume(load)),
      },
    )
    load.leave = () => consumer.destroy()
  }

  #handle({ group, orderBy, since, handled, lastOfKey }: Load, record: TableRecord): void {
    const { offset, key } = record
    // From the log start on, a group gets the original records, even if a pass has covered them.
    this.#ledger.read(group, offset, [record], offset < since.logStart ? since.index : 0)
    if (handled.has(offset)) return
    handled.set(offset, record)
    if (offset < since.logStart) this.#count('survivors handled by new groups')
    if (key === null) return
    const last = lastOfKey.get(key) ?? -1
    if (orderBy !== 'none' && offset < last) this.#report(`${group} gets ${offset} after ${last}`)
    lastOfKey.set(key, Math.max(last, offset))
  }

  #watch(load: Load): void {
    const subject = apiSubject('group-describe', undefined, load.group)
    this.#process.core.call(subject, undefined, callOptions, (error, reply) => {
      const state = error ? undefined : (reply as GroupDescribeReply).topics[0]?.partitions[0]
      if (state?.offset !== undefined) load.end ??= this.#ledger.nextOffset
      if (state?.offset === undefined || state.offset < load.end!) {
        this.#later(() => this.#watch(load))
        return
      }
      this.#check(load, state)
      const { leave } = load
      load.leave = undefined
      leave?.()
      const deleted = (): void => {
        this.#isLoading = false
      }
      this.#later(() => this.#delete(load.group, deleted))
    })
  }

  #check({ group, handled, lastOfKey, end = 0 }: Load, { lost }: GroupPartition): void {
    const ledger = this.#ledger
    for (const { offset, key, isTombstone } of ledger.tableAt(end)) {
      const last = key === null ? undefined : lastOfKey.get(key)
      // A tombstone may have expired before the group began. The group must then have no value of its key.
      const isRight = handled.has(offset) || (isTombstone && (last ?? Infinity) > offset)
      if (!isRight) this.#report(`${group} has loaded the table without the record ${offset}`)
    }
    if (ledger.floor === 0 && lost !== 0) this.#report(`${group} has lost ${lost} records`)
    this.#count('tables loaded by new groups')
  }

  #delete(group: string, done: () => void): void {
    const subject = apiSubject('group-delete', undefined, group)
    this.#process.core.call(subject, undefined, callOptions, (error) => {
      if (error === undefined || error.code === 'QUORATE_UNKNOWN_GROUP') done()
      else this.#later(() => this.#delete(group, done))
    })
  }

  #later(run: () => void): void {
    this.#process.host.setTimer(run, askAgainMs)
  }

  #report(violation: string): void {
    this.#cluster.alarms.push(`in the compacted topic, the new group ${violation}`)
  }

  #below(purpose: string, bound: number): number {
    return this.#cluster.simulation.random.integer(`new-groups/${purpose}`, bound)
  }
}
