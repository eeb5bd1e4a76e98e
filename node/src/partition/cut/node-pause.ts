// Pauses all partition leaders of this node for the cut of a backup, which handlers/backup/cut.ts coordinates. A node
// has at most one pause at a time, and ends it by itself when the time that it was asked for is over. Neither a lost
// message nor overlapping backups can therefore delay acknowledgements for longer than that.

import type { Host } from '@quorate/actors'
import { limits } from '../../limits/limits.ts'
import { outOfBounds } from '../../observe/invariants.ts'
import type { ShardId } from '../../storage/log/log-entry.ts'
import type { CutService, PausedAt } from './cut-service.ts'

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
 * The number of leaders that ask their quorums at a time. If thousands asked at once, sends and heartbeats would wait
 * for all of their messages.
 */
const confirmationsMax = 8
/**
 * The interval at which a node checks its pace. If it would miss its deadline, because the network is slow or some leaders
 * have no quorum, twice as many leaders may ask at a time, but at most `growthMax` more.
 */
const paceCheckMs = 100
/** The most by which one check raises the number of leaders that may ask their quorums at a time. */
const growthMax = 32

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
  /** `at` is undefined for a leader that was not ready, and is therefore not paused. */
  readonly leaders: readonly { readonly leader: CutService; readonly at: PausedAt | undefined }[]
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
    const leaders = [...this.leaders].map((leader) => ({ leader, at: leader.pause() }))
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
    this.#confirm(pause, done)
  }

  /**
   * Waits for the confirmations, but not for so long that one stuck leader would cost the node its whole reply. The
   * first few leaders ask their own quorums. Meanwhile the peers answer a node heartbeat, which usually confirms all others.
   */
  #confirm({ leaders }: Pause, done: (rows: LeaderRow[]) => void): void {
    const sequence = this.#beat()
    const confirmed = new Set<CutService>()
    let isReported = false
    const report = (): void => {
      if (isReported) return
      isReported = true
      done(leaders.map(({ leader, at }) => rowOf(leader.shard, at, confirmed.has(leader))))
    }
    const allowedMs = confirmTimeoutMs(leaders.length) * confirmShare
    this.#host.setTimer(report, allowedMs)
    const waiting = leaders.flatMap(({ leader, at }) => (at ? [{ leader, term: at.term }] : []))
    let [started, answered, allowed] = [0, 0, confirmationsMax]
    let isStarting = false
    const startMore = (): void => {
      // A leader may answer synchronously, which must not deepen the stack.
      if (isStarting) return
      isStarting = true
      while (!isReported && started < waiting.length && started - answered < allowed) {
        const { leader, term } = waiting[started++] ?? outOfBounds()
        leader.confirm(term, sequence, (isConfirmed) => {
          if (isConfirmed) confirmed.add(leader)
          answered += 1
          startMore()
        })
      }
      isStarting = false
      if (answered === waiting.length) report()
    }
    const proceed = (checksLeft: number): void => {
      startMore()
      if (isReported || started === waiting.length) return
      const answeredBefore = answered
      this.#host.setTimer(() => {
        const expected = (answered - answeredBefore) * checksLeft
        if (expected < waiting.length - answered) allowed += Math.min(allowed, growthMax)
        proceed(checksLeft - 1)
      }, paceCheckMs)
    }
    // The last checks are left out, so that the leaders that start last have time for their answers.
    proceed(Math.floor(allowedMs / paceCheckMs) - 4)
  }
}

function rowOf(
  { topicId, partition }: ShardId,
  at: PausedAt | undefined,
  isConfirmed: boolean,
): LeaderRow {
  if (at === undefined) return [topicId, partition, notReady, 0]
  const index = isConfirmed ? at.index : notConfirmed
  return [topicId, partition, index, at.logStartIndex]
}
