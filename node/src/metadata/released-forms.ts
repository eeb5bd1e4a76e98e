// Translates the requests and commands that create or alter a topic to and from the formats that released versions use.
// Up to feature level 5, each new option added a command kind and a request field. Those options are still written that
// way, so that older nodes can read them. Newer options are simply included in `config`, and need no code here. Parsing
// is left to the callers' schemas.
import { isLetterTopic } from '@quorate/protocol'
import { matches, s, type TopicOptionValues } from '@quorate/protocol/private'
import { backlogLevel, heldLevel } from '../limits/level.ts'
import { levelOfConfig } from './topic-config.ts'

interface TopicChange {
  readonly kind: 'create-topic' | 'alter-topic'
  readonly name?: string
  readonly config: TopicOptionValues
}

/** Converts a command to the oldest log format that can express its topic options, so that older nodes can read it. */
export function toReleasedCommand(command: TopicChange): object {
  const level = levelOfConfig(command.config)
  if (level > backlogLevel) return command
  const { retentionMs, retentionBytes, segmentBytes, segmentMs, ...later } = command.config
  const first = { retentionMs, retentionBytes, segmentBytes, segmentMs }
  const config = { ...first, unsettled: 'keep', ...later }
  const verb = command.kind === 'create-topic' ? 'create' : 'alter'
  if (level === backlogLevel) return { ...command, kind: `${verb}-intake-topic`, config }
  if (level === heldLevel) return { ...command, kind: `${verb}-windowed-topic`, config }
  if (verb === 'alter') return { ...command, config }
  const plain = config.unsettled === 'expire' ? 'create-expiring-topic' : 'create-topic'
  const kind = isLetterTopic(command.name ?? '') ? 'create-letter-topic' : plain
  return { ...command, kind, config: first }
}

const releasedCommand = s.inline({
  kind: s.oneOf(
    'create-expiring-topic',
    'create-windowed-topic',
    'create-intake-topic',
    'create-letter-topic',
    'alter-windowed-topic',
    'alter-intake-topic',
  ),
  config: s.inline({}),
})

/** Reverses `toReleasedCommand`. Any other value is returned as it is. */
export function fromReleasedCommand(value: unknown): unknown {
  if (!matches(releasedCommand, value)) return value
  return {
    ...value,
    kind: value.kind.startsWith('create') ? 'create-topic' : 'alter-topic',
    config: {
      ...value.config,
      ...(value.kind === 'create-expiring-topic' && { unsettled: 'expire' }),
    },
  }
}

/** Converts a request to the wire format that older metadata leaders understand. Undefined fields are not sent. */
export function toReleasedRequest(request: TopicChange): object {
  const { unsettled, idempotencyWindowMs, importance, maxBacklog, whenFull, ...config } =
    request.config
  const hasIntake = (importance ?? maxBacklog ?? whenFull) !== undefined
  const intake = hasIntake ? { importance, maxBacklog, whenFull } : undefined
  const released = { ...request, config, idempotencyWindowMs, intake }
  if (request.kind === 'alter-topic') return { ...released, unsettled }
  return unsettled === 'expire' ? { ...released, kind: 'create-expiring-topic' } : released
}

const releasedRequest = s.inline({
  kind: s.oneOf('create-topic', 'create-expiring-topic', 'alter-topic'),
  config: s.inline({}),
  unsettled: s.optional(s.anything),
  idempotencyWindowMs: s.optional(s.anything),
  intake: s.optionalOrUndefined(s.inline({})),
})

/** Reverses `toReleasedRequest`. Any other value is returned as it is. */
export function fromReleasedRequest(value: unknown): unknown {
  if (!matches(releasedRequest, value)) return value
  const { unsettled, idempotencyWindowMs, intake, ...request } = value
  const expires = request.kind === 'create-expiring-topic'
  const options = { unsettled: expires ? 'expire' : unsettled, idempotencyWindowMs, ...intake }
  const given = Object.entries(options).filter(([, option]) => option !== undefined)
  return {
    ...request,
    kind: expires ? 'create-topic' : request.kind,
    config: { ...request.config, ...Object.fromEntries(given) },
  }
}
