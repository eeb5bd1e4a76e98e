// The model's rules for the coordinator (`home`) and the participants (`holders`): how they handle
// a request, and what they forget. Each `has` refers to a clause of transaction-clauses.ts.
// transaction-steps.ts decides when the rules apply.
import type { TransactionClause } from './transaction-clauses.ts'
import type {
  Holder,
  ModelTransaction,
  TransactionScenario,
  TransactionWorld,
} from './transaction-world.ts'

/** Enough to show that a batch is held twice. */
const batchesMax = 2

export class Rules {
  readonly scenario: TransactionScenario

  constructor(scenario: TransactionScenario) {
    this.scenario = scenario
  }

  has(clause: TransactionClause): boolean {
    return this.scenario.without !== clause
  }

  hold(world: TransactionWorld, holder: Holder): void {
    const { topic } = world.partitions[holder.partition]!
    if (topic !== 'open' || holder.isDecided) return
    if (holder.isLate && this.has('deadline-at-holder')) return
    holder.batches = this.has('part-known-by-id') ? 1 : Math.min(holder.batches + 1, batchesMax)
    holder.saidHeld = true
  }

  release(holder: Holder): void {
    holder.readable += holder.batches
    holder.saidReleased = true
    this.drop(holder)
  }

  drop(holder: Holder): void {
    if (holder.batches > 0) holder.isDecided = this.has('holder-remembers')
    holder.batches = 0
  }

  commit(world: TransactionWorld, own: ModelTransaction): void {
    const { topic } = world.partitions[own.shape.home]!
    if (own.row !== 'none' || topic === 'gone') return
    if (own.deadline !== 'ahead' && this.has('deadline-at-home')) {
      own.saidAborted ||= own.deadline === 'past' || !this.has('unknown-when-forgotten')
    } else if (topic === 'open' || !this.has('closed-commits-nothing')) this.#decide(world, own)
  }

  #decide(world: TransactionWorld, own: ModelTransaction): void {
    if (own.lease === 'lost' && this.has('lease-checked')) {
      if (this.has('refusal-logged')) own.row = 'refused'
      own.saidAborted = true
      return
    }
    own.row = 'committed'
    own.commits += 1
    if (this.scenario.consumes && this.has('ack-in-commit')) world.isSettled = true
  }

  /** Models a commit at a deposed leader that is unaware of it, so that its entry never commits. */
  commitInVain(own: ModelTransaction): void {
    // The lease is of a later term.
    if (this.scenario.consumes) own.saidAborted ||= !this.has('refusal-logged')
    else own.saidRelease ||= !this.has('told-when-committed')
  }

  mayFinish({ partitions }: TransactionWorld, { row, holders }: ModelTransaction): boolean {
    const isDone = ({ partition, saidReleased }: Holder): boolean =>
      saidReleased || (partitions[partition]!.topic === 'gone' && this.has('gone-has-released'))
    return row === 'committed' && holders.every(isDone)
  }

  /** Whether the client's call may resolve. */
  isResolved({ row }: ModelTransaction): boolean {
    return row === 'finished' || (row === 'committed' && !this.has('resolved-when-released'))
  }

  /**
   * Records what the coordinator can tell participants. Any replica may be asked and may lag, so an
   * answer that follows from one state of its log can arrive at any later time.
   */
  speak(world: TransactionWorld, own: ModelTransaction): void {
    const { topic } = world.partitions[own.shape.home]!
    const isOver = own.deadline !== 'ahead' || !this.has('aborted-by-log-time')
    if (own.row === 'committed') own.saidRelease = true
    else if (topic === 'gone') own.saidDrop ||= this.has('gone-home-has-aborted')
    else if (own.row === 'refused' || (own.row === 'none' && isOver)) {
      own.saidDrop ||= this.has('holder-asks')
    }
  }

  forget({ partitions }: TransactionWorld, own: ModelTransaction): void {
    const { shape, deadline } = own
    const { topic } = partitions[shape.home]!
    const isKept = {
      none: true,
      refused: deadline === 'ahead',
      committed: deadline !== 'long-past' || this.has('kept-until-released'),
      finished: deadline !== 'long-past' && this.has('kept-beyond-deadline'),
    }
    if (topic === 'gone' || !isKept[own.row]) own.row = 'none'
    if (topic === 'gone') own.deadline = 'long-past'
    for (const holder of own.holders) {
      const partition = partitions[holder.partition]!
      if (partition.topic === 'gone') Object.assign(holder, { batches: 0, isLate: true })
      if (holder.isLate) holder.isDecided = false
    }
  }
}
