// Pauses all partition leaders of this node for the cut of a backup, which handlers/backup/cut.ts coordinates. A node
// has at most one pause at a time, and ends it by itself when the time that it was asked for is over. Neither a lost
// message nor overlapping backups can therefore delay acknowledgements for longer than that.
//
// The code of a cut visits all leaders in loops, and not with inline callbacks. V8 drops the optimized code of such a
// callback in each full garbage collection, and compiling it again takes more CPU time than several cuts.

import type { Host } from '@quorate/actors'
import { limits } from '../../limits/limits.ts'
import { Confirmation, type PausedLeader } from './confirmation.ts'
import type { CutService } from './cut-service.ts'

/** The index in a `LeaderRow` of a leader that had not applied an entry of its own term. */
export const notReady = -1
/** The index in a `LeaderRow` of a leader that a quorum did not confirm after the pause. */
export const notConfirmed = -2

/** Says where one leader stood during a pause. It is a tuple, so that the rows of a whole cluster fit into one reply. */
export type LeaderRow = readonly [
  topicId: number,
  partition: number,
  index: number,
  logStartIndex: number,
]

/** The share of the coordinator's timeout for which a node waits for its leaders to be confirmed. */
const confirmShare = 0.75

/**
 * Returns how long the coordinator waits for a node to confirm this many leaders. It allows 3 ms for each, in
 * steps of 100 leaders, so that even a busy node need not hurry. It stays below the 10 seconds for which the backup
 * command waits.
 */
export function confirmTimeoutMs(leaders: number): number {
  return Math.min(8000, limits.peerQuestionTimeoutMs + 300 * Math.floor(leaders / 100))
}

interface Pause {
  readonly id: string
  readonly leaders: readonly PausedLeader[]
}

export class NodePause {
  /** The leaders on this node. Each adds itself when it is elected, and removes itself when its leadership ends. */
  readonly leaders = new Set<CutService>()
  readonly #host: Pick<Host, 'setTimer'>
  readonly #beat: () => number
  #pause: Pause | undefined

  /** `beat` is `NodeLiveness.beat`. */
  constructor(host: Pick<Host, 'setTimer'>, beat: () => number) {
    this.#host = host
    this.#beat = beat
  }

  /** Stops applying entries at every leader. Returns false, and does nothing, while another pause is in effect. */
  pause(id: string, pauseMs: number = limits.backupPauseMs): boolean {
    if (this.#pause !== undefined) return false
    const leaders: PausedLeader[] = []
    for (const leader of this.leaders)
      leaders.push({ leader, at: leader.pause(), isConfirmed: false })
    const pause = { id, leaders }
    this.#pause = pause
    this.#host.setTimer(() => this.#expire(id), pauseMs)
    return true
  }

  #expire(id: string): void {
    if (this.#pause?.id !== id) return
    for (const { leader } of this.#pause.leaders) leader.resume()
    this.#pause = undefined // The pause has expired, so `resume` must not report its indexes.
  }

  /**
   * Ends a pause, and has a quorum confirm each leader. `done` gets a row for each leader, or undefined if the pause
   * has expired or never began.
   */
  resume(id: string, done: (rows: LeaderRow[] | undefined) => void): void {
    const pause = this.#pause
    if (pause?.id !== id) {
      done(undefined)
      return
    }
    this.#pause = undefined
    for (const { leader } of pause.leaders) leader.resume()
    const sequence = this.#beat()
    const allowedMs = confirmTimeoutMs(pause.leaders.length) * confirmShare
    const report = (): void => done(pause.leaders.map(rowOf))
    new Confirmation(this.#host, pause.leaders, sequence, report).start(allowedMs)
  }
}

function rowOf({ leader, at, isConfirmed }: PausedLeader): LeaderRow {
  const { topicId, partition } = leader.shard
  if (at === undefined) return [topicId, partition, notReady, 0]
  const index = isConfirmed ? at.index : notConfirmed
  return [topicId, partition, index, at.logStartIndex]
}
