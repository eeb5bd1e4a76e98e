// Restores a group's earlier settings when the last member that uses the current ones has left. It also expires old
// filters: records that match only an old filter are parked instead of dropped, until `filterProtectionMs` after that
// filter's last member has left. The check runs twice a second on the node that leads partition 0 of the topic.

import { runTask } from '../../api/task.ts'
import { limits } from '../../limits/limits.ts'
import { type GroupRecord, historyOf, setIdOfMember } from '../../metadata/group-record.ts'
import { currentSet, type SetState, type SettingsSet } from '../../metadata/settings-history.ts'
import type { Needs } from '../common/context.ts'
import { inBackground } from '../common/peer-calls.ts'
import { askAttendance, attendanceHere, RollCall } from './attendance.ts'

type Context = Needs<'host' | 'cluster' | 'metadata' | 'metadataLog' | 'peers' | 'groups'>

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
    const due = records.filter((record) => this.#newStates(record, here) !== undefined)
    if (due.length === 0) return
    this.#busyUntilMs = context.host.monotonicMs() + limits.adminTimeoutMs
    runTask(inBackground(context), askAttendance(context, due), (roll) => {
      const changes = due.flatMap((record) => {
        const states = this.#newStates(record, roll)
        return states === undefined ? [] : { record, states }
      })
      this.#propose(changes)
    })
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
  #propose(changes: { readonly record: GroupRecord; readonly states: SetState[] }[]): void {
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
    }
    context.metadataLog.propose(
      { kind: 'review-settings', ...review },
      this.#busyUntilMs,
      (outcome) => this.#propose('error' in outcome ? [] : changes),
    )
  }

  /**
   * Returns the new state (`live`, `left` or `gone`) of each set of settings in the group's history, or undefined
   * if none of them changes.
   */
  #newStates(record: GroupRecord, roll: RollCall): SetState[] | undefined {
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
      if (set.state !== 'live') return this.#isProtected(set) ? 'left' : 'gone'
      // The last members that used these settings have closed their sessions. Earlier settings become `left`, so
      // records that match only their filter are still parked for a while. The current settings need no such
      // protection, because no join has replaced their filter, so they become `gone` immediately.
      if (presence === 'closed') return isCurrent ? 'gone' : 'left'
      // The key includes the revision, so that a new join with these settings restarts the grace period.
      const key = `${set.id} ${set.joinedRevision}`
      missedSinceMs.set(key, before?.get(key) ?? nowMs)
      return nowMs - missedSinceMs.get(key)! < limits.settingsGraceMs ? 'live' : 'left'
    })
    this.#missedSinceMs.set(record.id, missedSinceMs)
    return states.some((state, at) => state !== sets[at]!.state) ? states : undefined
  }

  #isProtected({ state, leftAtMs }: SettingsSet): boolean {
    return state === 'left' && this.#context.host.wallMs() - leftAtMs < limits.filterProtectionMs
  }
}
