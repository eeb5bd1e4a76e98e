// Writes a node's events to the log at the right severity. It also reports bugs in request handlers, and fatal
// errors.

import type { ErrorCode } from '@quorate/protocol'
import type { NodeEnvironment } from '../config/node-environment.ts'
import type { WorkName } from '../observe/background-work.ts'
import type { LogFields } from '../observe/log.ts'

/** The events that an operator should look at. They are logged as warnings. */
const alarming: ReadonlySet<string> = new Set([
  'partition.halted',
  'metadata.halted',
  'replica.amnesiac',
  'replica.state-lost',
  'replica.tail-unknown',
  'replica.tail-dropped',
  'replica.waits-for',
  'replica.create-failed',
  'replica.drop-failed',
  'checkpoint.failed',
  'retention.failed',
  'compaction.failed',
  'compaction.stopped',
  'compaction.malformed-batch',
  'replication.damaged-message',
  'disk.stalled',
  'group.dead-letters-wait',
  'group.window-full',
  'group.records-lost',
  'kafka.group-evicted',
  'transaction.commit-after-rollback',
  'schedule.ticks-skipped',
  'schedule.stalled',
  'storage.damaged',
  'storage.repair-failed',
  'transaction.unanswered',
])

/** Maps each event that reports a failure of background work to the name of that work. The work is retried. */
const workOfEvent: Readonly<Record<string, WorkName>> = {
  'checkpoint.failed': 'checkpoint',
  'retention.failed': 'retention',
  'compaction.failed': 'retention',
}

export class NodeJournal {
  /** The number of elections that this node's replicas have won since it started. */
  electionsWon = 0
  /** The number of ticks of schedules that this node's leaders have skipped since it started. */
  skippedTicks = 0
  readonly #environment: NodeEnvironment
  readonly #count: (work: WorkName) => void

  constructor(environment: NodeEnvironment, count: (work: WorkName) => void) {
    this.#environment = environment
    this.#count = count
  }

  event(name: string, fields: LogFields): void {
    if (name === 'raft.leader-elected') this.electionsWon += 1
    if (name === 'schedule.ticks-skipped') this.skippedTicks += Number(fields['ticks'])
    const work = workOfEvent[name]
    if (work !== undefined) this.#count(work)
    this.#environment.log[alarming.has(name) ? 'warn' : 'info'](name, fields)
  }

  /** Logs a bug that affected one request or callback. The node keeps running. */
  defect(subject: string, error: unknown): void {
    this.#environment.log.error('handler.failed', { subject, error })
  }

  /** Logs a fatal error and stops the node. */
  failed(reason: string, code: ErrorCode): void {
    this.#environment.log.error('node.failed', { reason, code })
    this.#environment.failed(reason, code)
  }
}
