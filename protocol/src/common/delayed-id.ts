// Formats and parses the id of a delayed record, such as `reminders/2/h8841-1x9k2`. It consists of the
// topic, the partition, the record's number in that partition, and the topic's id in base 36. The
// topic's id keeps it from matching a record of a re-created topic, and the `h` distinguishes it from a
// message id.
import { invalid, shown } from '../errors/arguments.ts'

export interface DelayedName {
  readonly topic: string
  readonly topicId: number
  readonly partition: number
  readonly number: number
}

const form = /^([\w-]+(?:\.[\w-]+)*)\/(\d{1,4})\/h(\d{1,16})-([0-9a-z]{1,11})$/

export function delayedId({ topic, topicId, partition, number }: DelayedName): string {
  return `${topic}/${partition}/h${number}-${topicId.toString(36)}`
}

export function parseDelayedId(id: unknown): DelayedName {
  const given = typeof id === 'string' ? id : ''
  const [, topic, partition, number, digits = ''] = form.exec(given) ?? []
  const topicId = Number.parseInt(digits, 36)
  if (topic !== undefined && [topicId, Number(number)].every(Number.isSafeInteger)) {
    return { topic, topicId, partition: Number(partition), number: Number(number) }
  }
  const kind = /^[^/]+\/\d+\/\d+$/.test(given) ? ', which is the id of a message' : ''
  const byName =
    kind === '' ? '. For a named timer or a schedule, give the topic and the option timer' : ''
  throw invalid(
    `id is ${shown(id)}${kind}; pass the id that a delayed send returned, such as "reminders/2/h8841-1x9k2"${byName}`,
  )
}
