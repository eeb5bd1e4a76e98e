// Validates a parsed JSON value against a schema of schema.ts. It descends only as deep as the schema, and checks a
// list's length before reading its items, so the cost is bounded by the size of the value.
import { QuorateError } from '../errors/error.ts'
import { nearestName } from '../errors/near-name.ts'
import type { JsonSchema, SchemaWithin } from './schema.ts'

type JsonObject = Readonly<Record<string, unknown>>

/** Describes the first part of a value that does not match its schema. */
export class Mismatch {
  /**
   * The keys and indexes that lead from the root to the invalid part. They are added as the recursion unwinds, so
   * validating a correct value builds no path.
   */
  readonly path: (string | number)[] = []
  readonly problem: string
  isArgument = false

  constructor(problem: string) {
    this.problem = problem
  }

  /** Returns a sentence such as "nodes.0.id must be a string". `name` is the subject if the whole value is invalid. */
  describe(name = 'the value'): string {
    return `${this.path.join('.') || name} ${this.problem}`
  }
}

/** Returns the value without unknown fields. Throws an error that names the first invalid field. */
export function validated<Value>(schema: SchemaWithin<Value>, value: unknown, name: string): Value {
  if (schema.checkSpelling && isObject(value)) checkSpelling(name, value, schema)
  const result = read(schema, value)
  if (!(result instanceof Mismatch)) return result as Value
  const code = result.isArgument ? 'QUORATE_INVALID_ARGUMENT' : 'QUORATE_INVALID_REQUEST'
  throw new QuorateError(code, result.describe(name))
}

/**
 * Returns the value without unknown fields, and with its fields in the order of the schema. For an invalid value, it
 * returns a `Mismatch`, so that the caller can throw its own error.
 */
export function readValue<Value>(schema: SchemaWithin<Value>, value: unknown): Value | Mismatch {
  return read(schema, value) as Value | Mismatch
}

/** Like `readValue`, but parses the text first. The `Mismatch` of a syntax error does not quote the text. */
export function readJson<Value>(schema: SchemaWithin<Value>, text: string): Value | Mismatch {
  let value: unknown
  try {
    value = JSON.parse(text)
  } catch {
    return new Mismatch('is not valid JSON')
  }
  return readValue(schema, value)
}

export function matches<Value>(schema: SchemaWithin<Value>, value: unknown): value is Value {
  return !(read(schema, value) instanceof Mismatch)
}

function read(schema: JsonSchema, value: unknown): unknown {
  let result = readShape(schema, value)
  if (schema.test !== undefined && !(result instanceof Mismatch) && !schema.test(result as never))
    result = new Mismatch(`must be ${ruleOf(schema)}`)
  if (!(result instanceof Mismatch)) return schema.verbatim ? value : result
  if (schema.isArgument) result.isArgument = true
  return result
}

function readShape(schema: JsonSchema, value: unknown): unknown {
  if (schema.tag !== undefined) return readTagged(schema.tag, schema.anyOf ?? [], value)
  if (schema.anyOf !== undefined) return readAnyOf(schema, schema.anyOf, value)
  if (!fits(schema, value)) return new Mismatch(`must be ${ruleOf(schema)}`)
  if (schema.type === 'array') return readItems(schema, value as unknown[])
  return schema.type === 'object' ? readFields(schema, value as JsonObject) : value
}

function readAnyOf(schema: JsonSchema, options: readonly JsonSchema[], value: unknown): unknown {
  for (const option of options) {
    const result = read(option, value)
    if (!(result instanceof Mismatch)) return result
  }
  return new Mismatch(`must be ${ruleOf(schema)}`)
}

function readTagged(tag: string, options: readonly JsonSchema[], value: unknown): unknown {
  if (!isObject(value)) return new Mismatch(`must be an object with ${tag}`)
  const tagsOf = (option: JsonSchema) => option.properties?.[tag]?.enum ?? []
  const option = options.find((each) => tagsOf(each).includes(value[tag] as string))
  if (option !== undefined) return read(option, value)
  return below(tag, new Mismatch(`must be ${ruleOf({ enum: options.flatMap(tagsOf) })}`))
}

/** The compiled patterns by their source. It is bounded, because patterns come only from schemas. */
const patterns = new Map<string, RegExp>()

function compiled(source: string): RegExp {
  if (!patterns.has(source)) patterns.set(source, new RegExp(source))
  return patterns.get(source)!
}

function within(size: number, min = -Infinity, max = Infinity): boolean {
  return size >= min && size <= max
}

/** Checks the type and the bounds of the value itself, but not its items or fields. */
function fits(schema: JsonSchema, value: unknown): boolean {
  switch (schema.type) {
    case 'string':
      return (
        typeof value === 'string' &&
        within(value.length, schema.minLength, schema.maxLength) &&
        (schema.pattern === undefined || compiled(schema.pattern).test(value))
      )
    case 'integer':
      return Number.isSafeInteger(value) && within(value as number, schema.minimum, schema.maximum)
    case 'number':
      return Number.isFinite(value) && within(value as number, schema.minimum, schema.maximum)
    case 'boolean':
      return typeof value === 'boolean'
    case 'array':
      return Array.isArray(value) && within(value.length, schema.minItems, schema.maxItems)
    case 'object':
      return isObject(value)
    default:
      return schema.enum?.includes(value as string) ?? value !== undefined
  }
}

function readItems(list: JsonSchema, items: readonly unknown[]): unknown[] | Mismatch {
  const kept: unknown[] = []
  const { prefixItems, items: ofOthers = {} } = list
  for (let index = 0; index < items.length; index += 1) {
    const schema = prefixItems?.[index] ?? ofOthers
    const result = read(schema, items[index])
    if (!(result instanceof Mismatch)) kept.push(result)
    else if (!schema.ignoreInvalid) return below(index, result)
  }
  return kept
}

function readFields(schema: JsonSchema, given: JsonObject): JsonObject | Mismatch {
  const { properties = {}, required = [], additionalProperties: others } = schema
  const kept: [string, unknown][] = []
  for (const name of others === undefined ? [] : Object.keys(given)) {
    if (Object.hasOwn(properties, name)) continue
    if (!others) return new Mismatch(`has no field ${JSON.stringify(name.slice(0, 100))}`)
    const result = read(others, given[name])
    if (result instanceof Mismatch) return below(name.slice(0, 100), result)
    kept.push([name, result])
  }
  // Unlike an assignment, `fromEntries` keeps a header that is named __proto__.
  const fields = kept.length === 0 ? {} : Object.fromEntries(kept)
  for (const name in properties) {
    const field = properties[name]!
    const value = given[name]
    if (field.default !== undefined) fields[name] = field.default
    const isAbsent = value === undefined || (value === null && field.nullable)
    if (isAbsent && !required.includes(name)) continue
    const result = read(field, value)
    if (!(result instanceof Mismatch)) fields[name] = result
    else if (!field.ignoreInvalid) return below(name, result)
  }
  return fields
}

function below(step: string | number, mismatch: Mismatch): Mismatch {
  mismatch.path.unshift(step)
  return mismatch
}

/** Says what a valid value is, in words that follow "must be". */
export function ruleOf(schema: JsonSchema): string {
  if (schema.description !== undefined) return schema.description
  if (schema.type === undefined)
    return optionsOf(schema)
      .join(', ')
      .replace(/, (?!.*, )/, ' or ')
  const { minimum, maximum, minLength, maxLength, minItems, maxItems, required = [] } = schema
  switch (schema.type) {
    case 'string':
      return `a string${sizeRule(minLength, maxLength, 'character')}`
    case 'boolean':
      return 'true or false'
    case 'array':
      return `a list${sizeRule(minItems, maxItems, 'item')}`
    case 'object':
      return required.length === 0 ? 'an object' : `an object with ${required.join(' and ')}`
    default: {
      const kind = schema.type === 'integer' ? 'a whole number' : 'a number'
      if (minimum === undefined) return kind
      return `${kind} ${maximum === undefined ? `of at least ${minimum}` : `from ${minimum} to ${maximum}`}`
    }
  }
}

function optionsOf(schema: JsonSchema): string[] {
  if (schema.enum !== undefined) return schema.enum.map((each) => JSON.stringify(each))
  return (
    schema.anyOf?.flatMap((each) => (each.type === undefined ? optionsOf(each) : ruleOf(each))) ?? [
      'present',
    ]
  )
}

function sizeRule(min: number | undefined, max: number | undefined, unit: string): string {
  if (max !== undefined && max === min) return ` of ${max} ${unit}${max === 1 ? '' : 's'}`
  if (max !== undefined) return ` of ${min === undefined ? 'at most' : `${min} to`} ${max} ${unit}s`
  return min === undefined ? '' : ` of at least ${min} ${unit}${min === 1 ? '' : 's'}`
}

/** The maximum number of field names per object that are checked for typos. A body could have 100,000 fields. */
const spelledNamesMax = 100

/**
 * Refuses an unknown field that resembles a known one: a user who writes `dryrun` does not want anything
 * to change. Other unknown fields are ignored, because a newer client may send more.
 */
function checkSpelling(place: string, given: JsonObject, schema: JsonSchema): void {
  const known = knownFields(schema)
  for (const name of Object.keys(given).slice(0, spelledNamesMax)) {
    // A `topic` field in the body is not a typo: it harmlessly repeats the topic that the subject names.
    if (name === 'topic') continue
    const [field, value] = [known.get(name), given[name]]
    if (field !== undefined && isObject(value)) checkSpelling(name, value, field)
    const meant = field === undefined ? nearestName(name, [...known.keys()]) : undefined
    if (meant !== undefined && !Object.hasOwn(given, meant)) {
      const detail = `${place} has no field ${JSON.stringify(name)}, but "${meant}"`
      throw new QuorateError('QUORATE_INVALID_REQUEST', detail)
    }
  }
}

const fieldsOfSchemas = new WeakMap<JsonSchema, ReadonlyMap<string, JsonSchema>>()

/** Returns the fields whose misspellings are refused, by name. The result is cached, because every request needs it. */
function knownFields(schema: JsonSchema): ReadonlyMap<string, JsonSchema> {
  let known = fieldsOfSchemas.get(schema)
  if (known === undefined) {
    const fields = [schema, ...(schema.anyOf ?? [])].flatMap((each) =>
      Object.entries(each.properties ?? {}),
    )
    known = new Map(fields.filter(([, field]) => field.checkSpelling !== false))
    fieldsOfSchemas.set(schema, known)
  }
  return known
}

function isObject(value: unknown): value is JsonObject {
  return typeof value === 'object' && value !== null && !Array.isArray(value)
}
