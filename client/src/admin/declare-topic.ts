// Implements `admin.declareTopic`. A difference that is unsafe to apply causes a warning instead of an error, because
// a service must still start after an operator or a newer version has changed its topic.

import type { CreateRequest, TopicSummary } from '@quorate/protocol'
import { collectTopicOptions, withoutDataLoss } from '@quorate/protocol/private'
import type { CallSettings } from '../common/options.ts'
import type { ClientCore } from '../core/client-core.ts'
import { adminCall } from './call.ts'
import { checkUnderstood, differenceText, type TopicSettings } from './topic-settings.ts'
import { awaitUpgrade, findOrCreate } from './topics.ts'

/** What a program has declared about a topic. `request` is `settings` in the form of the protocol. */
interface TopicDeclaration {
  readonly name: string
  readonly settings: TopicSettings & CallSettings
  readonly request: CreateRequest
  readonly allowDataLoss: boolean
}

export async function declareTopic(
  core: ClientCore,
  declaration: TopicDeclaration,
): Promise<TopicSummary> {
  const { name, settings, request } = declaration
  const options = 'idempotencyWindowMs' in request ? await awaitUpgrade(core, settings) : settings
  const topic = await findOrCreate(core, name, request, options, (found, rest) =>
    update(core, found, declaration, rest),
  )
  core.topicCreated(name)
  // An older cluster does not report the options that it lacks. It behaves as if they had their default values.
  const lacking = collectTopicOptions((option) =>
    option.name in topic || request[option.name] === option.default
      ? undefined
      : request[option.name],
  )
  checkUnderstood(topic, lacking)
  warnOfDifferences(core, topic, declaration)
  return topic
}

/** Sends only the options that differ, so a topic that is up to date needs neither a write nor the right `manage`. */
async function update(
  core: ClientCore,
  found: TopicSummary,
  { request, settings, allowDataLoss }: TopicDeclaration,
  options: CallSettings,
): Promise<TopicSummary> {
  const differing = collectTopicOptions(({ name }) =>
    name in found && request[name] !== found[name] ? request[name] : undefined,
  )
  const safe = withoutDataLoss(found, differing)
  const changes = allowDataLoss ? differing : safe
  if (Object.keys(changes).length === 0) return found
  // The topic may have changed since it was read, so the cluster must compare again. A cluster supports `keepData` if
  // it reports `cleanupPolicy`, which has the same feature level.
  const keepData = !allowDataLoss && 'cleanupPolicy' in found
  // A new retention also changes the limits of segments, unless the request gives them.
  const { segmentBytes, segmentMs } = request
  const segments = { ...(segmentBytes && { segmentBytes }), ...(segmentMs && { segmentMs }) }
  const body = { ...changes, ...segments, ...(keepData && { keepData }) }
  const call = { verb: 'alter', topic: found.topic, body, repeatable: true } as const
  const altered = await adminCall(core, call, options)
  const lossy = collectTopicOptions(({ name }) => (name in safe ? undefined : changes[name]))
  const text = differenceText(found, lossy, settings)
  if (text !== undefined) {
    core.environment.warn?.(
      'QUORATE_TOPIC_EXISTS',
      `declareTopic found that ${text}, and has made that change, which can delete data. ` +
        "Remove allowDataLoss now, or every start will undo an operator's setting",
    )
  }
  return altered
}

function warnOfDifferences(
  core: ClientCore,
  topic: TopicSummary,
  { settings, request }: TopicDeclaration,
): void {
  const warn = (declared: CreateRequest, advice: string): void => {
    const text = differenceText(topic, declared, settings)
    if (text !== undefined) core.environment.warn?.('QUORATE_TOPIC_EXISTS', `${text}. ${advice}`)
  }
  const { partitions, replicas } = request
  warn(
    collectTopicOptions(({ name }) => (name in topic ? request[name] : undefined)),
    'declareTopic makes a change that can delete data only with allowDataLoss: true',
  )
  warn(
    { ...(partitions && { partitions }), ...(replicas && { replicas }) },
    'declareTopic uses partitions and replicas only for a new topic. Declare the current numbers, or change them with alterTopic',
  )
}
