// The part of the metadata actor that exists while this replica is the leader. It proposes requests in their
// order, confirms linearizable reads and proposes the planner's steps. It accepts nothing until an entry of
// its own term has been applied, because only then is its state up to date.
//
// Most requests take one quorum write each, so they can arrive faster than they commit. The leader therefore spends no
// write on a request whose deadline has passed, and only one on all attempts of a request. Otherwise an overload would
// outlast its cause, while the leader works for callers that have left and every new caller times out.

import { chunksOf, QuorateError } from '@quorate/protocol'
import type { CallResult, Respond } from '../api/request.ts'
import { limits } from '../limits/limits.ts'
import type { NodeProbe } from '../observe/probes.ts'
import type { ReplicasNow } from '../replication/places.ts'
import type { RaftHost } from '../replication/raft-host.ts'
import { EntryType, type LogEntry, metadataShard } from '../storage/log/log-entry.ts'
import { encodeCommand } from './commands.ts'
import type { MetadataMachine, MetadataResult } from './machine.ts'
import type { ProposalResult } from './metadata-message.ts'
import { commandFor, type MetadataRequest } from './metadata-request.ts'
import { nextSteps } from './planner.ts'

export interface MetadataLeaderDependencies {
  readonly host: RaftHost
  readonly machine: MetadataMachine
  readonly probe: NodeProbe
  isUp(node: string): boolean
  nowMs(): number
  /** Runs background work. An exception in `run` is reported, but does not stop the replica. */
  background(run: () => void): void
  /** Schedules a call of `proposeNext` in a separate message. */
  proposeSoon(): void
  /** Schedules a call of `proposeNext` after a short pause. */
  proposeLater(): void
}

interface Queued {
  readonly request: MetadataRequest
  /** The monotonic time after which nobody waits for the request. */
  deadlineMs: number
  /** The callback of each attempt. A node repeats a forwarded request when its call to the leader times out. */
  readonly attempts: Respond<ProposalResult>[]
}

/**
 * The requests that can share a write with the request before them, because their commands do not depend on the state.
 * Replacing a node causes one such report for each of its replicas.
 */
const batchedKinds: ReadonlySet<MetadataRequest['kind']> = new Set([
  'replicas-changed',
  'confirm-drop',
])

export class MetadataLeader {
  readonly #dependencies: MetadataLeaderDependencies
  readonly #reads = new Map<number, Respond<number>>()
  /** The requests that have no answer yet, by their id and in the order of arrival. The proposed ones come first. */
  readonly #queue = new Map<string, Queued>()
  /** The requests whose commands are in the log but not yet applied, by the index of the entry. */
  readonly #proposed = new Map<number, Queued>()
  #ready = false
  #proposeAsked = false
  #readIds = 0
  /** The number of planned steps that are queued or not yet applied. */
  #steps = 0
  #stepIds = 0
  /** True if the planner must run again, because the metadata has changed since its last run. */
  #planAgain = true

  constructor(dependencies: MetadataLeaderDependencies) {
    this.#dependencies = dependencies
  }

  /** True once an entry of this leader's own term has been applied. */
  get ready(): boolean {
    return this.#ready
  }

  propose(request: MetadataRequest, deadlineMs: number, respond: Respond<ProposalResult>): void {
    const queued = this.#queue.get(request.requestId)
    if (!this.#ready) respond({ error: notLeader() })
    else if (queued !== undefined) {
      queued.attempts.push(respond)
      queued.deadlineMs = Math.max(queued.deadlineMs, deadlineMs)
    } else if (this.#queue.size >= limits.metadataRequestsMax) {
      respond({ error: new QuorateError('QUORATE_OVERLOADED', 'metadata') })
    } else {
      this.#queue.set(request.requestId, { request, deadlineMs, attempts: [respond] })
      this.#askToPropose()
    }
  }

  /** Reports the committed Raft configuration of the metadata shard itself. */
  replicasChanged(now: ReplicasNow, done: () => void): void {
    const step = { kind: 'replicas-changed', ...metadataShard, ...now } as const
    this.propose({ ...step, requestId: this.#stepId() }, Infinity, done)
  }

  /**
   * Returns a new request id for a command that the leader proposes by itself. The prefix `$planner` is not a valid
   * node id, so these requests do not evict the replies that are stored to deduplicate the nodes' requests.
   */
  #stepId(): string {
    this.#stepIds += 1
    return `$planner/${this.#dependencies.host.term}-${this.#stepIds}`
  }

  /** Proposes the planner's next steps, unless earlier ones are still pending. Call it periodically. */
  plan(): void {
    if (!this.#ready || this.#steps > 0) return
    if (this.#dependencies.probe.provoke('metadata.plan-later')) return
    this.#planAgain = false
    const { machine, isUp, background } = this.#dependencies
    background(() => {
      for (const step of nextSteps(machine.state, isUp)) {
        this.#steps += 1
        this.propose({ ...step, requestId: this.#stepId() }, Infinity, () => {
          this.#steps -= 1
        })
      }
    })
  }

  /**
   * Proposes the next queued request, together with the reports that directly follow it. Only one write is in flight at
   * a time, because the placement and the ids in a command must be computed from a state that includes all earlier ones.
   *
   * Nothing is proposed during a leadership transfer. The successor would lack the entry and lose its election, which
   * would leave the cluster without a metadata leader for an election timeout.
   */
  proposeNext(): void {
    this.#proposeAsked = false
    while (this.#proposed.size === 0 && this.#queue.size > 0) {
      const { host, proposeLater } = this.#dependencies
      if (host.inspect().transferring !== 0) {
        proposeLater()
        return
      }
      const commands = this.#nextCommands()
      if (commands.size === 0) return
      const run = host.draft()
      for (const [queued, payload] of commands)
        this.#proposed.set(run.add(EntryType.metadata, chunksOf(payload)).index, queued)
      host.propose(run)
    }
  }

  #nextCommands(): Map<Queued, Uint8Array> {
    const commands = new Map<Queued, Uint8Array>()
    for (const queued of this.#queue.values()) {
      if (commands.size > 0 && !batchedKinds.has(queued.request.kind)) break
      const payload = this.#commandOf(queued)
      if (payload !== undefined) commands.set(queued, payload)
    }
    return commands
  }

  /**
   * Encodes the request's command. If the request is late or invalid, responds with the error and returns undefined.
   */
  #commandOf(queued: Queued): Uint8Array | undefined {
    const { machine, isUp, nowMs } = this.#dependencies
    try {
      if (queued.deadlineMs <= nowMs()) throw new QuorateError('QUORATE_OVERLOADED', 'metadata')
      return encodeCommand(commandFor(queued.request, machine, isUp))
    } catch (error) {
      if (!(error instanceof QuorateError)) throw error
      this.#answer(queued, { error })
      return undefined
    }
  }

  #answer({ request, attempts }: Queued, outcome: CallResult<ProposalResult>): void {
    this.#queue.delete(request.requestId)
    for (const respond of attempts) respond(outcome)
  }

  read(respond: Respond<number>): void {
    if (!this.#ready) {
      respond({ error: notLeader() })
      return
    }
    this.#readIds += 1
    this.#reads.set(this.#readIds, respond)
    this.#dependencies.host.step({ type: 'read', readId: this.#readIds })
  }

  readReady(readId: number, index: number): void {
    const respond = this.#reads.get(readId)
    this.#reads.delete(readId)
    respond?.({ value: index })
  }

  readRefused(readId: number): void {
    const respond = this.#reads.get(readId)
    this.#reads.delete(readId)
    respond?.({ error: notLeader() })
  }

  /**
   * Called for each applied entry. If it is a proposed one, responds to its request. Comparing indexes is enough,
   * because no other entry can take a proposed index while this replica leads.
   */
  applied(entry: LogEntry, { reply, change }: MetadataResult): void {
    if (entry.term === this.#dependencies.host.term) this.#ready = true
    const kind = change?.kind
    this.#planAgain ||= kind !== undefined && kind !== 'topic-created' && kind !== 'groups-changed'
    const queued = this.#proposed.get(entry.index)
    if (queued === undefined) return
    this.#proposed.delete(entry.index)
    if (reply === undefined) throw new Error(`metadata entry ${entry.index} has no reply`)
    this.#answer(queued, { value: { index: entry.index, reply } })
  }

  runApplied(): void {
    if (this.#planAgain) this.plan()
    if (this.#queue.size > 0) this.#askToPropose()
  }

  /**
   * Fails all requests when this replica stops leading. The requests that were already proposed may still commit, but the
   * queued ones cannot.
   */
  close(): void {
    const proposed = [...this.#proposed.values()]
    this.#proposed.clear()
    for (const queued of proposed) {
      this.#dependencies.probe.reached('metadata.outcome-unknown')
      this.#answer(queued, {
        error: new QuorateError('QUORATE_UNKNOWN_OUTCOME', 'metadata'),
      })
    }
    const reads = [...this.#reads.values()]
    this.#reads.clear()
    for (const respond of reads) respond({ error: notLeader() })
    for (const queued of [...this.#queue.values()]) this.#answer(queued, { error: notLeader() })
  }

  #askToPropose(): void {
    if (this.#proposeAsked || this.#proposed.size > 0) return
    this.#proposeAsked = true
    this.#dependencies.proposeSoon()
  }
}

function notLeader(): QuorateError {
  return new QuorateError('QUORATE_NOT_LEADER', 'metadata')
}
