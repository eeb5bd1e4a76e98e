// Audits the changes that one request makes to the schedules of one partition. The partition's leader writes these
// events, because the node that holds the client's connection cannot tell a schedule from a timer by its id or name.

import type { Verb } from '@quorate/protocol'
import { delayedId, operationOf } from '@quorate/protocol/private'
import type { AuditActor } from '../../api/caller.ts'
import type { ScheduleAuthor, ScheduleChange } from '../../partition/held/schedule-changes.ts'
import type { ShardId } from '../../storage/log/log-entry.ts'
import type { Needs } from './context.ts'

type Context = Needs<'guard' | 'cluster' | 'metadata'>

/** The verb is the same for all ways of making a change, so that one search of the log finds them all. */
const wordings: Record<ScheduleChange['action'], readonly [verb: Verb, text: string]> = {
  set: ['send', 'set'],
  replace: ['send', 'replace with a timer'],
  hold: ['transact', 'replace with a timer if the transaction commits'],
  'hold-cancel': ['transact', 'cancel if the transaction commits'],
  cancel: ['cancel', 'cancel'],
}

/** The feature level at which partitions store who set a schedule is the one that lists them. */
const scheduleUsersLevel = operationOf('schedule-list').level as number

export class ScheduleAudit implements ScheduleAuthor {
  readonly user: string | undefined
  readonly #context: Context
  readonly #actor: AuditActor
  readonly #shard: ShardId
  readonly #topic: string
  readonly #changes: ScheduleChange[] = []

  constructor(context: Context, actor: AuditActor, shard: ShardId) {
    this.#context = context
    this.#actor = actor
    this.#shard = shard
    this.#topic = context.metadata().topicById(shard.topicId)?.name ?? ''
    this.user = context.cluster.level.has(scheduleUsersLevel) ? actor.login?.user : undefined
  }

  proposed(change: ScheduleChange): void {
    this.#changes.push(change)
  }

  /** Writes an event for each proposed change. `outcome` is `done`, or the code of the error. */
  ended(outcome: string): void {
    const { guard, cluster } = this.#context
    if (guard.current.mode === 'open') return
    const { topicId, partition } = this.#shard
    const place = { topic: this.#topic, topicId: cluster.topicIds.toClient(topicId), partition }
    for (const { action, number, timer } of this.#changes.splice(0)) {
      const [verb, text] = wordings[action]
      const name = timer === undefined ? '' : ` ${JSON.stringify(timer)}`
      const resource = `schedule ${delayedId({ ...place, number })}${name}: ${text}`
      guard.audit.change(this.#actor, verb, resource, outcome)
    }
  }
}
