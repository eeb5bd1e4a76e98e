// Links to the pages of topics, groups and records.

import { kafkaTopicName } from '@quorate/protocol/browser'
import type { VNode } from 'preact'
import { placeOf } from '../api/selection.ts'
import { UserText } from './figures.tsx'
import { href } from './location.ts'

export function TopicLink({ topic }: { topic: string }): VNode {
  if (topic === kafkaTopicName) return <span title="The state of all Kafka groups">{topic}</span>
  return <a href={href(['topics', topic])}>{topic}</a>
}

export function GroupLink({ group }: { group: string }): VNode {
  return (
    <a href={href(['groups', group])}>
      <UserText text={group} />
    </a>
  )
}

/** Links to the record with a message id. The id may come from a client's report, so it may be any text. */
export function RecordLink({ id, label = id }: { id: string; label?: string }): VNode {
  if (!/^[\w$.-]+\/\d+\/\d+$/.test(id))
    return (
      <span class="mono">
        <UserText text={id} />
      </span>
    )
  const { topic, partition, offset } = placeOf(id)
  return (
    <a class="mono" href={href(['topics', topic, 'records', partition, offset])}>
      {label}
    </a>
  )
}
