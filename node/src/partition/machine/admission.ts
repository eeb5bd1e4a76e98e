// Decides what may enter a partition's log. The leader judges each write against the state at the end of the
// log, which is the applied state plus the uncommitted entries. That state is a copy-on-write overlay of the
// applied machine, so admission and `apply` run the same code and cannot drift apart. The overlay is discarded
// when leadership ends, so nothing has to be undone if the next leader truncates the uncommitted entries. A
// write comes here from write-service.ts, and goes on to raft-host.ts.

import { noProbe } from '@quorate/actors'
import { type BatchHeader, type Chunks, QuorateError } from '@quorate/protocol'
import { withAppendTime } from '@quorate/protocol/private'
import type { ClusterLevel } from '../../limits/level.ts'
import type { NodeProbe } from '../../observe/probes.ts'
import type { LogEntry } from '../../storage/log/log-entry.ts'
import type { HeldChange } from '../parts/held-change.ts'
import type { Part, PartKind } from '../parts/part.ts'
import {
  type EvictedProducer,
  producers,
  type SequenceVerdict,
  tableFull,
} from '../parts/producers.ts'
import type { PartitionMachine } from './machine.ts'

/**
 * The feature level from which a full producer table evicts the producer that has been idle longest. Older
 * replicas would halt on such an eviction.
 */
const givesUpSilent = 2

export type Admitted =
  /**
   * The batch is accepted. The caller must write `baseOffset` into it, and append it with the time given to
   * `admit`.
   */
  | { readonly kind: 'append'; readonly baseOffset: number }
  /**
   * The log already has these records. Answer once the entry at `index` is committed, or immediately if `index`
   * is 0. An offset of −1 means that their position is no longer known.
   */
  | (SequenceVerdict & { readonly kind: 'duplicate' })
  | { readonly kind: 'refused'; readonly error: QuorateError }

export class BatchAdmission {
  /** True while a node that stores the partition is short of memory. The leader sets it before each proposal. */
  isMemoryShort = false
  /** The timestamp of new records, or undefined if they keep their own. The leader sets it before each proposal. */
  appendTimestampMs: number | undefined
  readonly probe: NodeProbe
  readonly #end: PartitionMachine
  readonly #level: Pick<ClusterLevel, 'has'>
  #committed: number

  /** `suffix` must hold all entries of the log after the machine's applied index, in order. */
  constructor(
    machine: PartitionMachine,
    suffix: Iterable<LogEntry>,
    level: Pick<ClusterLevel, 'has'>,
    probe: NodeProbe = noProbe,
  ) {
    this.probe = probe
    this.#level = level
    this.#end = machine.layer()
    this.#committed = machine.applied.index
    for (const entry of suffix) this.#end.apply(entry)
  }

  /** The offset that the next appended record gets. */
  get nextOffset(): number {
    return this.#end.nextOffset
  }

  /** The offset at which the log starts once all of it is applied. */
  get startOffset(): number {
    return this.#end.logStart.offset
  }

  /** The number of segment ends that the machine remembers once the whole log is applied. */
  get rollCount(): number {
    return this.#end.rolls.length
  }

  /** Returns false if an uncommitted entry makes the machine forget the segment end at `index`. */
  mayStartAt(index: number): boolean {
    const { logStart, rolls } = this.#end
    return index <= logStart.index || rolls.some((roll) => roll.index === index)
  }

  /** The first offset that a fetch can read once the whole log is applied. */
  get readableFrom(): number {
    return this.#end.readableFrom
  }

  /** Returns true if the cluster's feature level allows entries that need `level`. */
  hasLevel(level: number): boolean {
    return this.#level.has(level)
  }

  /** Returns one part of the state, including the effects of uncommitted entries. The caller must not modify it. */
  part<Kind extends Part>(kind: PartKind<Kind>): Kind {
    return this.#end.part(kind)
  }

  /** Returns a batch that enters this log for the first time, with the timestamps that its topic demands. */
  timestamped(batch: Chunks): Chunks {
    const { appendTimestampMs } = this
    return appendTimestampMs === undefined ? batch : withAppendTime(batch, appendTimestampMs)
  }

  /**
   * Decides whether a batch is new, a duplicate or refused. `appendTimeMs` must be the time that its entry
   * will carry. If the producer is `evicted`, the caller must restore it before it appends the batch.
   */
  admit(header: BatchHeader, appendTimeMs: number, evicted?: EvictedProducer): Admitted {
    const table = this.#end.part(producers)
    const judged = table.judge(header, appendTimeMs, evicted)
    const isTooNew =
      judged.kind === 'next' && judged.givesUp === true && !this.#level.has(givesUpSilent)
    const verdict = isTooNew ? tableFull(table.size) : judged
    if (verdict.kind === 'next') return { kind: 'append', baseOffset: this.#end.nextOffset }
    if (verdict.kind === 'refused') {
      return { kind: 'refused', error: new QuorateError(verdict.code, verdict.detail) }
    }
    return { ...verdict, index: verdict.index > this.#committed ? verdict.index : 0 }
  }

  /**
   * Applies an entry that is about to be proposed. Throws MachineDisagreement if `apply` would
   * refuse the entry, which must then not be proposed.
   */
  appended(entry: LogEntry): void {
    this.#end.apply(entry)
  }

  /** Works like `appended`, for one change of the compound entry that is being built. */
  changed(change: HeldChange, appendTimeMs: number): void {
    this.#end.change(change, appendTimeMs)
  }

  /** Notes that the entries up to this index are committed and applied. */
  committed(index: number): void {
    if (index > this.#committed) this.#committed = index
  }
}
