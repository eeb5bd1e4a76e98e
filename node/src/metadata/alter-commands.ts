// The commands that change a topic, the requests they are made of, and their JSON. From level 3 on.
// Part of the unions in commands.ts and metadata-request.ts; execute-alter.ts carries them out.
import { type Intake, QuorateError } from '@quorate/protocol'
import { z } from 'zod'
import { intakeOf, intakeSchema } from './intake-commands.ts'
import type { ChangeReplicas } from './membership-commands.ts'
import type { MetadataState } from './state.ts'
import { alteredConfig, type TopicConfig, type TopicConfigInput } from './topic-config.ts'

export interface AlterTopic {
  /** The second, from level 4 on: `config` has an idempotency window. The third, from 5 on: some of Intake. */
  readonly kind: 'alter-topic' | 'alter-windowed-topic' | 'alter-intake-topic'
  readonly requestId: string
  readonly topicId: number
  /** All of it, as it is to be. */
  readonly config: TopicConfig
  /** Absent: as many as are wanted already. */
  readonly replicas?: number | undefined
}

/** A move that gives one partition the number of replicas that its topic is to have. */
export interface ResizePartition extends Omit<ChangeReplicas, 'kind'> {
  readonly kind: 'resize-partition'
}

/** What is absent stays. */
export interface AlterTopicRequest extends Omit<AlterTopic, 'topicId' | 'config'> {
  readonly kind: 'alter-topic'
  readonly name: string
  readonly config: TopicConfigInput
  readonly unsettled?: 'keep' | 'expire' | undefined
  /** From level 4 on. */
  readonly idempotencyWindowMs?: number | undefined
  /** From level 5 on. */
  readonly intake?: Intake | undefined
}

const whole = z.int().min(0)
const requestId = z.string().min(1).max(128)
const unsettled = z.enum(['keep', 'expire'])
const numbers = z.strictObject({
  retentionMs: z.int(),
  retentionBytes: z.int(),
  segmentBytes: z.int(),
  segmentMs: z.int(),
})
const alter = { kind: z.literal('alter-topic'), requestId, replicas: whole.optional() }

const configWithoutWindow = numbers.extend({ unsettled: z.exactOptional(unsettled) })

export const windowedConfigSchema = configWithoutWindow.extend({
  idempotencyWindowMs: z.exactOptional(z.int()),
})

export const topicConfigSchema = windowedConfigSchema.extend(intakeSchema.shape)

export const alterSchemas = [
  z.strictObject({ ...alter, topicId: whole, config: configWithoutWindow }),
  z.strictObject({
    ...alter,
    kind: z.literal('alter-windowed-topic'),
    topicId: whole,
    config: windowedConfigSchema,
  }),
  z.strictObject({
    ...alter,
    kind: z.literal('alter-intake-topic'),
    topicId: whole,
    config: topicConfigSchema,
  }),
  z.strictObject({
    kind: z.literal('resize-partition'),
    requestId,
    topicId: whole,
    partition: whole,
    replicas: z.array(z.strictObject({ nodeId: z.string(), replicaId: whole })),
  }),
] as const

export const alterRequestSchema = z.strictObject({
  ...alter,
  name: z.string().max(300),
  config: numbers.partial(),
  unsettled: unsettled.optional(),
  idempotencyWindowMs: z.int().optional(),
  intake: intakeSchema.optional(),
})

/** Throws QUORATE_UNKNOWN_TOPIC and QUORATE_INVALID_ARGUMENT. */
export function alterCommandFor(request: AlterTopicRequest, state: MetadataState): AlterTopic {
  const { kind, name, replicas } = request
  const topic = state.topics.get(state.topicIds.get(name) ?? 0)
  if (topic === undefined) throw new QuorateError('QUORATE_UNKNOWN_TOPIC', name)
  const config: TopicConfig = {
    ...alteredConfig(topic.config, request.config),
    unsettled: request.unsettled ?? topic.config.unsettled ?? 'keep',
  }
  const command = { kind, requestId: request.requestId, topicId: topic.id, config, replicas }
  const idempotencyWindowMs = request.idempotencyWindowMs ?? topic.config.idempotencyWindowMs
  const windowed = idempotencyWindowMs === undefined ? config : { ...config, idempotencyWindowMs }
  const intake = intakeOf({ ...topic.config, ...request.intake })
  if (intake) return { ...command, kind: 'alter-intake-topic', config: { ...windowed, ...intake } }
  return windowed === config
    ? command
    : { ...command, kind: 'alter-windowed-topic', config: windowed }
}
