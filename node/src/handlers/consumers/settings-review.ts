// Restores a group's earlier settings when the last member that uses the current ones has left. It also expires old
// filters: records that match only an old filter are parked instead of dropped, until `filterProtectionMs` after that
// filter's last member has left, and until the group has settled the records that were stored by then. The check runs
// twice a second on the node that leads partition 0 of the topic.

import { sizeLevel } from '../../limits/level.ts'
import { limits } from '../../limits/limits.ts'
import { type GroupRecord, historyOf, setIdOfMember } from '../../metadata/group-record.ts'
import { currentSet, type SetState, type SettingsSet } from '../../metadata/settings-history.ts'
import { runTask, type Task } from '../../scheduling/task.ts'
import type { Needs } from '../common/context.ts'
import { inBackground } from '../common/peer-calls.ts'
import { gather } from '../groups/overview.ts'
import { askAttendance, attendanceHere, RollCall } from './attendance.ts'

type Context = Needs<'host' | 'cluster' | 'metadata' | 'metadataLog' | 'peers' | 'groups'>

interface Review {
  readonly record: GroupRecord
  readonly states: SetState[]
}

/** How often the review asks whether a group has settled the backlog for which it protects a filter. */
const backlogCheckMs = 30_000

export class SettingsReview {
  readonly #context: Context
  /**
   * For each group id and each set of settings, the monotonic time since which no member has been seen using that
   * set.
   */
  #missedSinceMs = new Map<number, Map<string, number>>()
  /**
   * No new review starts before this time, because one is in progress. It is a deadline rather than a flag, so that
   * a review that never finishes cannot block later ones.
   */
  #busyUntilMs = 0
  /** For each group whose backlog has prolonged the protection of a filter, the monotonic time of the next check. */
  readonly #backlogCheckAtMs = new Map<number, number>()

  constructor(context: Context) {
    this.#context = context
  }

  /**
   * Checks whether any group's settings need to change. Other nodes are queried only if this node's own sessions
   * indicate that a change is due.
   */
  tick(): void {
    const context = this.#context
    if (context.host.monotonicMs() < this.#busyUntilMs) return
    for (const [groupId, atMs] of this.#backlogCheckAtMs) {
      if (atMs <= context.host.monotonicMs()) this.#backlogCheckAtMs.delete(groupId)
    }
    const records: GroupRecord[] = []
    const known = this.#missedSinceMs
    this.#missedSinceMs = new Map()
    for (const record of context.metadata().state.groups.records.values()) {
      if (record.history === undefined || record.history.sets.length === 1) continue
      if (this.#isUndisputed(record)) continue
      const leader = context.cluster.leaders.get({ topicId: record.topicId, partition: 0 })?.node
      if (leader !== undefined && leader !== context.cluster.self) continue
      // While the partition has no leader, keep tracking how long members have been absent, so that their grace periods
      // do not restart if this node is re-elected.
      this.#missedSinceMs.set(record.id, known.get(record.id) ?? new Map())
      if (leader !== undefined) records.push(record)
    }
    if (records.length === 0) return
    const groupIds = records.map(({ id }) => id)
    const here = new RollCall(context, [attendanceHere(context, groupIds)])
    const due = records.filter((record) => {
      const oldestMs = this.#backlogCheckAtMs.has(record.id) ? -Infinity : Infinity
      return this.#newStates(record, here, oldestMs) !== undefined
    })
    if (due.length === 0) return
    this.#busyUntilMs = context.host.monotonicMs() + limits.adminTimeoutMs
    runTask(inBackground(context), this.#review(due), (changes) => this.#propose(changes))
  }

  /** Asks all nodes about these groups, and returns the changes that are due. */
  *#review(records: readonly GroupRecord[]): Task<Review[]> {
    const expiring = records.filter((record) =>
      historyOf(record).sets.some((set) => set.state === 'left' && !this.#isProtected(set)),
    )
    const oldestTimesMs = yield* this.#oldestUnsettled(expiring)
    const roll = yield* askAttendance(this.#context, records)
    return records.flatMap((record) => {
      const states = this.#newStates(record, roll, oldestTimesMs.get(record.id) ?? -Infinity)
      return states === undefined ? [] : { record, states }
    })
  }

  /**
   * Returns the append time of each group's oldest unsettled record, by group id. The time is Infinity if the group has
   * no lag, and -Infinity if a partition's leader has not answered. Groups that do not fit in one page are left out,
   * and the next review asks about them.
   */
  *#oldestUnsettled(records: readonly GroupRecord[]): Task<Map<number, number>> {
    const timesMs = new Map<number, number>()
    for (const { record, partitions } of yield* gather(this.#context, records, true)) {
      const ofPartitions = partitions.map(({ lag, oldestTimestampMs = -Infinity }) =>
        lag === 0 ? Infinity : oldestTimestampMs,
      )
      timesMs.set(record.id, Math.min(...ofPartitions))
      this.#backlogCheckAtMs.set(record.id, this.#context.host.monotonicMs() + backlogCheckMs)
    }
    return timesMs
  }

  /**
   * Returns true if all members use the group's current settings, so there is nothing to review. The check must be
   * cheap, because it runs at every tick for every group whose settings have ever changed.
   */
  #isUndisputed(record: GroupRecord): boolean {
    const { groups } = this.#context
    const history = historyOf(record)
    const current = currentSet(history)
    if (history.sets.some((set) => set !== current && set.state !== 'gone')) return false
    if (groups.hasPlainConsumers(record.id)) return false
    return groups.attendeesOf(record.id).every((each) => setIdOfMember(record, each) === current.id)
  }

  /**
   * Proposes the changes one at a time. If a proposal cannot be committed, the rest are dropped, and the next review
   * finds them again.
   */
  #propose(changes: Review[]): void {
    const context = this.#context
    const change = changes.pop()
    this.#busyUntilMs =
      change === undefined ? 0 : context.host.monotonicMs() + limits.adminTimeoutMs
    if (change === undefined) return
    const { name, topicId, revision } = change.record
    const review = {
      requestId: context.metadataLog.requestId(),
      name,
      topicId,
      revision,
      states: change.states,
      ...(context.metadata().state.level >= sizeLevel && { protectsReplaced: true as const }),
    }
    context.metadataLog.propose(
      { kind: 'review-settings', ...review },
      this.#busyUntilMs,
      (outcome) => this.#propose('error' in outcome ? [] : changes),
    )
  }

  /**
   * Returns the new state (`live`, `left` or `gone`) of each set of settings in the group's history, or undefined
   * if none of them changes. `oldestMs` is the append time of the group's oldest unsettled record.
   */
  #newStates(record: GroupRecord, roll: RollCall, oldestMs: number): SetState[] | undefined {
    const { sets, pinned } = historyOf(record)
    const nowMs = this.#context.host.monotonicMs()
    const before = this.#missedSinceMs.get(record.id)
    const missedSinceMs = new Map<string, number>()
    const presences = sets.map((set) => roll.presenceOf(record, set))
    const hasMembers = presences.includes('present')
    const states = sets.map((set, at): SetState => {
      const presence = presences[at]
      const isCurrent = at === sets.length - 1
      if (presence === 'present' || (isCurrent && (pinned || !hasMembers))) return 'live'
      if (set.state !== 'live') return this.#isProtected(set, oldestMs) ? 'left' : 'gone'
      // The last members that used these settings have closed their sessions. Earlier settings become `left`, so
      // records that match only their filter are still parked for a while. The current settings are reported
      // as `gone`, and `afterReview` protects their filter if the restored settings have another one.
      if (presence === 'closed') return isCurrent ? 'gone' : 'left'
      // The key includes the revision, so that a new join with these settings restarts the grace period.
      const key = `${set.id} ${set.joinedRevision}`
      missedSinceMs.set(key, before?.get(key) ?? nowMs)
      return nowMs - missedSinceMs.get(key)! < limits.settingsGraceMs ? 'live' : 'left'
    })
    this.#missedSinceMs.set(record.id, missedSinceMs)
    return states.some((state, at) => state !== sets[at]!.state) ? states : undefined
  }

  #isProtected({ state, leftAtMs }: SettingsSet, oldestMs = Infinity): boolean {
    const endMs = leftAtMs + limits.filterProtectionMs
    return state === 'left' && Math.min(this.#context.host.wallMs(), oldestMs) < endMs
  }
}
