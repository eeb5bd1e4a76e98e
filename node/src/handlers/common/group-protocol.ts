// Says which operations are only for native groups. Kafka consumers fetch records by themselves, so a node cannot
// pause, park or retry anything for a Kafka group.

import { groupNameRule, QuorateError, type Verb, validGroupName } from '@quorate/protocol'
import { anyGroupNameRule, validKafkaGroupName } from '@quorate/protocol/private'
import type { AnyRequest } from '../../api/request.ts'
import type { Group } from '../../metadata/group-table.ts'

const noConsumers = 'takes only Kafka consumers'
const noDeadLetters = 'has no dead letters'
const noParking = 'cannot park records'

/** The operations that are refused for Kafka groups. Each value completes the message "… is a Kafka group, which". */
const nativeOnly: Readonly<Partial<Record<Verb, string>>> = {
  join: noConsumers,
  next: noConsumers,
  receive: noConsumers,
  'group-pause': 'cannot be paused',
  'group-resume': 'cannot be paused or resumed',
  'group-forward': 'cannot forward records',
  'group-park': noParking,
  'park-list': noParking,
  'park-replay': noParking,
  'park-drop': noParking,
  'dlq-list': noDeadLetters,
  'dlq-replay': noDeadLetters,
  'dlq-delete': noDeadLetters,
}

/** Throws if the name is invalid. An operation that also serves Kafka groups accepts their wider range of names. */
export function checkGroupName(verb: Verb, name: string): void {
  const reason = nativeOnly[verb]
  if (reason === undefined ? validKafkaGroupName(name) : validGroupName(name)) return
  const rule =
    reason === undefined
      ? anyGroupNameRule
      : `${groupNameRule}; if this is a Kafka group, it ${reason}`
  throw new QuorateError(
    'QUORATE_INVALID_ARGUMENT',
    `${JSON.stringify(name)} is not a valid group name; a group name must have ${rule}`,
  )
}

/** Throws if the group is a Kafka group, and the operation is only for native ones. */
export function checkProtocol(
  { verb }: AnyRequest,
  { name, protocol }: Pick<Group, 'name' | 'protocol'>,
): void {
  const reason = protocol === 'kafka' ? nativeOnly[verb] : undefined
  if (reason !== undefined)
    throw new QuorateError('QUORATE_INVALID_ARGUMENT', `${name} is a Kafka group, which ${reason}`)
}
