// Describes a topic to the client: its name, the type of its values, their codec and their key. A
// description creates nothing in the cluster, and belongs to no client.
import {
  isLetterTopic,
  QuorateError,
  topicNameRule,
  topicPatternRule,
  validTopicName,
  validTopicPattern,
} from '@quorate/protocol'
import type { StandardSchemaV1 } from '@standard-schema/spec'
import { checkFunction, invalid, isGiven, shown } from '../common/arguments.ts'
import { checkOptions } from '../common/options.ts'
import { type Codec, type CodecName, codecs } from './codec.ts'

/** The key of a record. Records with the same key go to the same partition, and stay in order. */
export type Key = string | Uint8Array

/**
 * A description of a topic, as returned by `topic` and `topics`. `Input` is the type that `send`
 * accepts, and `Output` is the type that readers get.
 */
export interface Topic<in Input, out Output = Input> {
  /** The topic's name, or the pattern that was given to `topics`. */
  readonly name: string
  /** The codec that converts values to bytes and back. */
  readonly codec: Codec<unknown>
  /** The schema that validates values when they are sent and read, if the topic has one. */
  readonly schema: StandardSchemaV1<unknown, Output> | undefined
  /** The function that returns the key for a value, if the topic has one. */
  readonly key: ((value: Input) => Key | undefined) | undefined
  /** Exists only for type inference, and is never set at run time. */
  readonly types?: { readonly input: (value: Input) => void; readonly output: Output }
}

/** Options of `topic` for values that a schema validates. */
export interface SchemaTopicOptions<Schema extends StandardSchemaV1> {
  /**
   * Any Standard Schema, for example from Zod, Valibot or ArkType. `send` validates a value, and stores
   * it as you gave it. Readers validate what they read, and get the schema's output.
   */
  readonly schema: Schema
  /** Returns the key for a value, or `undefined` for no key. Records with the same key stay in order. */
  readonly key?: (value: NoInfer<StandardSchemaV1.InferInput<Schema>>) => Key | undefined
  /** How values are encoded. Default: `'json'`. */
  readonly codec?: CodecName | Codec<NoInfer<StandardSchemaV1.InferInput<Schema>>>
}

/** Options of `topic` without a schema. Values are then not validated at run time. */
export interface TopicOptions<Value> {
  /** Returns the key for a value, or `undefined` for no key. Records with the same key stay in order. */
  readonly key?: (value: NoInfer<Value>) => Key | undefined
  /** How values are encoded. Default: `'json'`. */
  readonly codec?: 'json' | Codec<Value>
}

/** Options of `topic` for string values. */
export interface TextTopicOptions {
  /** Returns the key for a value, or `undefined` for no key. Records with the same key stay in order. */
  readonly key?: (value: string) => Key | undefined
  /** Stores each value as UTF-8 text. */
  readonly codec: 'text'
}

/** Options of `topic` for binary values. */
export interface BytesTopicOptions {
  /** Returns the key for a value, or `undefined` for no key. Records with the same key stay in order. */
  readonly key?: (value: Uint8Array) => Key | undefined
  /** Stores each value's bytes unchanged. */
  readonly codec: 'bytes'
}

/**
 * Describes a topic whose values are validated by a schema, which also gives them their type. It does
 * not create the topic: use `client.admin.declareTopic` for that. Throws QUORATE_INVALID_TOPIC for an
 * invalid name.
 *
 * @example
 * const orders = topic('orders', { schema: z.object({ id: z.string() }), key: ({ id }) => id })
 */
export function topic<Schema extends StandardSchemaV1>(
  name: string,
  options: SchemaTopicOptions<Schema>,
): Topic<StandardSchemaV1.InferInput<Schema>, StandardSchemaV1.InferOutput<Schema>>
/**
 * Describes a topic of UTF-8 strings, without creating it. Throws QUORATE_INVALID_TOPIC for an invalid
 * name.
 */
export function topic(name: string, options: TextTopicOptions): Topic<string>
/**
 * Describes a topic of binary values, without creating it. Throws QUORATE_INVALID_TOPIC for an invalid
 * name.
 */
export function topic(name: string, options: BytesTopicOptions): Topic<Uint8Array>
/**
 * Describes a topic, for use with `send`, `consume` and `stream`. Values are stored as JSON unless you
 * give a codec. It does not create the topic: use `client.admin.declareTopic` for that. Throws
 * QUORATE_INVALID_TOPIC for an invalid name.
 *
 * @example
 * const orders = topic<Order>('orders', { key: (order) => order.customer })
 */
export function topic<Value = unknown>(name: string, options?: TopicOptions<Value>): Topic<Value>
export function topic(name: string, options: AnyTopicOptions = {}): Topic<never, unknown> {
  checkName(name)
  checkOptions('topic', options, { schema: true, key: true, codec: true })
  return described(name, options)
}

/**
 * Describes all topics whose names match a pattern, for reading only, and validates their values with a
 * schema. In the pattern, `*` matches one part between dots, and a final `>` matches all remaining
 * parts. Topics that are created later match too. Throws QUORATE_INVALID_TOPIC for an invalid pattern.
 */
export function topics<Schema extends StandardSchemaV1>(
  pattern: string,
  options: { readonly schema: Schema; readonly codec?: CodecName | Codec<unknown> },
): Topic<never, StandardSchemaV1.InferOutput<Schema>>
/** Describes all topics that match a pattern such as `'logs.*'`, for reading their values as strings. */
export function topics(pattern: string, options: { readonly codec: 'text' }): Topic<never, string>
/** Describes all topics that match a pattern such as `'logs.*'`, for reading their values as bytes. */
export function topics(
  pattern: string,
  options: { readonly codec: 'bytes' },
): Topic<never, Uint8Array>
/**
 * Describes all topics whose names match a pattern, including topics that are created later. In the
 * pattern, `*` matches one part between dots, and a final `>` matches all remaining parts. You can pass
 * the result to `consume` and `stream`, but not to `send`. Each record's `topic` field says where it
 * came from. Throws QUORATE_INVALID_TOPIC for an invalid pattern.
 *
 * @example
 * const logs = topics<LogLine>('logs.*')
 */
export function topics<Value = unknown>(
  pattern: string,
  options?: { readonly codec?: 'json' | Codec<Value> },
): Topic<never, Value>
export function topics(
  pattern: string,
  options: Omit<AnyTopicOptions, 'key'> = {},
): Topic<never, unknown> {
  if (typeof pattern !== 'string' || !validTopicPattern(pattern)) {
    const detail = `${shown(pattern)}; a pattern must be ${topicPatternRule}`
    throw new QuorateError('QUORATE_INVALID_TOPIC', detail)
  }
  checkOptions('topics', options, { schema: true, codec: true })
  return described(pattern, options)
}

/** Whether a name contains a wildcard, and can therefore match any number of topics. */
export function isPattern(name: unknown): boolean {
  return typeof name === 'string' && !validTopicName(name) && validTopicPattern(name)
}

interface AnyTopicOptions {
  readonly schema?: StandardSchemaV1
  readonly key?: (value: never) => Key | undefined
  readonly codec?: CodecName | object
}

function described(name: string, options: AnyTopicOptions): Topic<never, unknown> {
  const { schema, key } = options
  const codec = isGiven(options.codec) ? options.codec : 'json'
  const found = typeof codec === 'string' ? codecs[codec] : (codec as Codec<unknown>)
  const description = { name, codec: found, schema: schema ?? undefined, key: key ?? undefined }
  if (found === undefined || !isCodec(found)) {
    const names = Object.keys(codecs).join(', ')
    throw invalid(`codec of ${name} is ${shown(codec)}, not one of ${names} or { encode, decode }`)
  }
  if (isGiven(schema) && typeof schema['~standard']?.validate !== 'function') {
    throw invalid(`schema of ${name} is ${shown(schema)}, not a Standard Schema`)
  }
  if (isGiven(key)) checkFunction(`key of ${name}`, key, ' from a value to its key')
  return description
}

function isCodec(codec: Partial<Codec<unknown>>): boolean {
  return typeof codec.encode === 'function' && typeof codec.decode === 'function'
}

function checkName(name: unknown): asserts name is string {
  if (typeof name === 'string' && (validTopicName(name) || isLetterTopic(name))) return
  const hint = isPattern(name) ? '; to read or consume a pattern, use topics()' : ''
  throw new QuorateError(
    'QUORATE_INVALID_TOPIC',
    `${shown(name)}; a topic name must have ${topicNameRule}${hint}`,
  )
}

/** Checks the topic argument of a call that reads, which may be a topic or a pattern. */
export function checkTopic(call: string, topic: Topic<never, unknown>): void {
  const given: unknown = topic
  if (typeof given === 'string') {
    throw invalid(`${call} takes a topic, not its name: pass topic(${shown(given)})`)
  }
  if (typeof given !== 'object' || given === null || !isCodec(topic.codec ?? {})) {
    throw invalid(`${call} takes a topic, not ${shown(given)}: pass topic('its-name')`)
  }
  if (!isPattern(topic.name)) checkName(topic.name)
}

/** Checks the topic argument of a call that writes, which must be a single topic. */
export function checkOneTopic(call: string, topic: Topic<never, unknown>): void {
  checkTopic(call, topic)
  checkName(topic.name)
  if (isLetterTopic(topic.name)) {
    throw new QuorateError(
      'QUORATE_INVALID_TOPIC',
      `${topic.name} is a dead-letter topic, and only the broker can write to it`,
    )
  }
}

/** Validates and returns the name of a topic, given either as a string or as the object that `topic()` returns. */
export function topicName(topic: string | { readonly name: string }): string {
  const given: unknown = topic
  const isObject = typeof given === 'object' && given !== null && 'name' in given
  const name = isObject ? given.name : given
  checkName(name)
  return name
}

/** Whether a result is a promise. Any thenable counts, so that promises of other libraries work. */
export function isLater<Result>(
  checked: Result | PromiseLike<Result> | undefined,
): checked is PromiseLike<Result> {
  return typeof (checked as Partial<PromiseLike<Result>> | undefined)?.then === 'function'
}

/** Formats the first three issues that a schema found as one line. */
export function issuesText(issues: readonly StandardSchemaV1.Issue[]): string {
  const shown = issues.slice(0, 3).map(({ message, path }) => {
    const at = (path ?? []).map((part) => String(typeof part === 'object' ? part.key : part))
    return at.length === 0 ? message : `${at.join('.')}: ${message}`
  })
  return issues.length > 3 ? `${shown.join('; ')}; …` : shown.join('; ')
}

/** Throws QUORATE_SCHEMA_INVALID if the schema of the topic has refused a value. */
export function checkValid<Value>(
  topic: string,
  result: StandardSchemaV1.Result<Value> | undefined,
): asserts result is StandardSchemaV1.SuccessResult<Value> | undefined {
  if (result?.issues === undefined) return
  throw new QuorateError('QUORATE_SCHEMA_INVALID', `${topic}: ${issuesText(result.issues)}`)
}
