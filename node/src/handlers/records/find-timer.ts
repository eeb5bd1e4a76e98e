// Finds the delayed record that has a given name, at the leader of the name's partition. The leader answers only
// after it has committed a log entry, so the answer includes every timer whose send was acknowledged before.

import { partitionForKey, QuorateError, type TransactResult } from '@quorate/protocol'
import { s, shown, timerHash, timerKey, type ValueOf } from '@quorate/protocol/private'
import type { PeerMethod } from '../../api/peers.ts'
import type { TopicMetadata } from '../../metadata/machine.ts'
import { firstPartitionCount } from '../../metadata/state.ts'
import { shardKey } from '../../storage/log/log-entry.ts'
import type { Needs } from '../common/context.ts'

const placeSchema = s.inline({
  topicId: s.integer,
  partition: s.integer,
  hash: s.refined(s.text, { minLength: 32, maxLength: 32 }),
})
const stateSchema = s.tagged('state', [
  s.inline({ state: s.oneOf('pending'), number: s.integer }),
  /** `undecided` means that a transaction may still set the timer, so the caller must ask again. */
  s.inline({ state: s.oneOf('cancelled', 'unknown', 'undecided') }),
])
export type TimerPlace = ValueOf<typeof placeSchema>
export type TimerState = ValueOf<typeof stateSchema>

/** Returns where a topic keeps the timer with this name. Throws QUORATE_INVALID_ARGUMENT if the name is invalid. */
export function placeOfTimer(topic: TopicMetadata, name: string): TimerPlace {
  const partition = partitionForKey(timerKey(name, {}), firstPartitionCount(topic))
  return { topicId: topic.id, partition, hash: timerHash(name) }
}

/** Returns the error for a request that has waited in vain for a transaction that holds the timer's name. */
export function undecidedTimer(topic: string, timer: string | undefined): QuorateError {
  const detail = `a transaction that sets or cancels timer ${shown(timer)} of ${topic} is not decided yet; see: quorate txn ls`
  return new QuorateError('QUORATE_TIMEOUT', detail, { outcome: 'not-applied' })
}

export const findTimerMethod: PeerMethod<TimerPlace, TimerState, Needs<'held'>> = {
  name: 'find-timer',
  request: placeSchema,
  reply: stateSchema,
  serve: ({ held }, place, done) => {
    let number = 0
    const found = (pending: number): void => {
      number = pending
    }
    const answered = (result: TransactResult): void => {
      if (typeof result !== 'string') done({ error: new QuorateError(result.error, result.detail) })
      else if (result === 'committed') done({ value: { state: 'pending', number } })
      else if (result === 'open') done({ value: { state: 'undecided' } })
      else done({ value: { state: result === 'aborted' ? 'cancelled' : 'unknown' } })
    }
    const led = held.led.get(shardKey(place))
    if (led === undefined) answered({ error: 'QUORATE_NOT_LEADER' })
    else
      led.transact([{ kind: 'find-timer', hash: place.hash, found }], ([result]) =>
        answered(result!),
      )
  },
}
