// Builds the damage reports for operators from the findings of start-up and of later reads. A range
// of unreadable entries (a hole) is reported as `faulty` while its log still has it, and as
// `repaired` once it has been filled. A loss in the WAL is `repaired` once no replica lacks entries
// because of it.

import type { DamageReport, LogHole } from '../log/damage.ts'
import { shardKey } from '../log/log-entry.ts'
import type { ShardLogState } from '../shard-log/shard-log.ts'
import type { RecoveredStore } from './recovery.ts'

export function damageOf(store: RecoveredStore): readonly DamageReport[] {
  return [...foundAtStart(store), ...store.replicas.flatMap(({ log }) => holesOf(log))]
}

/**
 * Returns reports for the damage found at start-up, except for ranges of unreadable entries, which `holesOf` reports.
 */
function foundAtStart(store: RecoveredStore): readonly DamageReport[] {
  const lost = store.lost.map(({ shard, replicaId, reason }): DamageReport => {
    const detail = `replica ${replicaId}: ${reason}`
    return { group: shardKey(shard), state: 'amnesiac', file: 'hard.A', from: 0, to: 0, detail }
  })
  return [...store.reports, ...lost, ...store.replicas.flatMap(({ reports }) => reports)]
}

function holesOf(log: ShardLogState): DamageReport[] {
  return log.holes().map((hole) => holeReport(log.key, hole, 'faulty'))
}

function holeReport(shard: string, hole: LogHole, state: 'faulty' | 'repaired'): DamageReport {
  const { file, from, to, firstIndex, lastIndex, evidence, where } = hole
  const what = where === 'checkpoint' ? 'the state at the log start' : 'entries'
  const detail =
    evidence === 'synced' ? `${what} cannot be read` : `${what} may never have been written`
  return { group: shard, state, file, from, to, detail, firstIndex, lastIndex }
}

/** Tracks the damage that has been found, and which of it has been repaired. */
export class DamageBook {
  #fixed: readonly DamageReport[]
  readonly #logs: () => Iterable<ShardLogState>
  readonly #repaired: DamageReport[] = []
  /** The WAL files in which start-up found a loss. It is emptied when the loss has been repaired. */
  readonly #lostWal: Set<string>

  constructor(store: RecoveredStore, logs: () => Iterable<ShardLogState>) {
    this.#fixed = foundAtStart(store)
    this.#logs = logs
    const { lostFiles, lostPlaces } = store.wal
    this.#lostWal = new Set([...lostFiles, ...lostPlaces].map(({ path }) => path))
  }

  repaired(log: ShardLogState, hole: LogHole): void {
    this.#repaired.push(holeReport(log.key, hole, 'repaired'))
  }

  /** Marks a file as repaired, for example after it was rewritten because of a damaged header or index. */
  rewritten(path: string): void {
    this.#fixed = this.#fixed.map((report) => {
      const isOf = report.file === path && report.state === 'faulty'
      return isOf ? { ...report, state: 'repaired' } : report
    })
  }

  tailUnknown(shard: string, detail: string): void {
    const report = {
      group: shard,
      state: 'unknown-tail',
      file: '',
      from: 0,
      to: 0,
      detail,
    } as const
    this.#fixed = [...this.#fixed, report]
  }

  tailKnown(shard: string): void {
    this.#fixed = this.#fixed.map((report) => {
      const isOf = report.group === shard && report.state === 'unknown-tail'
      return isOf ? { ...report, state: 'repaired' } : report
    })
  }

  reports(): readonly DamageReport[] {
    this.#settleWalLoss()
    const fixed = this.#fixed.map((report) => {
      if (report.state !== 'faulty' || !this.#lostWal.has(report.file)) return report
      const advice = 'the node fetches the lost entries from the other nodes, so keep them running'
      return { ...report, detail: `${report.detail}; ${advice}` }
    })
    const damaged = [...this.#logs()].filter((log) => log.holes().length > 0)
    return [...fixed, ...this.#repaired, ...damaged.flatMap(holesOf)]
  }

  /** Marks the losses in the WAL as repaired, unless a replica still has an unknown tail or a hole in the WAL. */
  #settleWalLoss(): void {
    if (this.#lostWal.size === 0) return
    const unknown = new Set(
      this.#fixed.filter(({ state }) => state === 'unknown-tail').map(({ group }) => group),
    )
    for (const log of this.#logs()) {
      if (unknown.has(log.key) || log.holes().some(({ where }) => where === 'wal')) return
    }
    for (const path of this.#lostWal) this.rewritten(path)
    this.#lostWal.clear()
  }
}
