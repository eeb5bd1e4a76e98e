// Builds the schemas of JSON requests, replies and files. A schema is plain JSON Schema data, so quorate needs
// no validation library. schema-check.ts validates values with it.
//
// A body is defined once, as an object of documented fields. Its interface extends the `Shape` of those
// fields, and `object<Interface>` makes the schema, so that editors show the interface's name wherever the
// body is nested. A spread loses doc comments in the emitted declarations. To combine documented fields,
// let the interface extend each part, and spread the parts only in the value that `object` gets.

type Literal = string | number | boolean | null

/** The part of JSON Schema that the protocol uses, with a few keywords of its own at the end. */
export interface JsonSchema {
  /** The name of the matching interface. The protocol reference lists the schema under it. */
  readonly title?: string
  /** What a valid value is, in words that follow "must be". Error messages and the reference use it. */
  readonly description?: string
  readonly type?: 'string' | 'integer' | 'number' | 'boolean' | 'array' | 'object'
  readonly enum?: readonly Literal[]
  readonly anyOf?: readonly JsonSchema[]
  readonly minimum?: number
  readonly maximum?: number
  readonly minLength?: number
  readonly maxLength?: number
  readonly pattern?: string
  readonly items?: JsonSchema
  readonly prefixItems?: readonly JsonSchema[]
  readonly minItems?: number
  readonly maxItems?: number
  readonly properties?: Readonly<Record<string, JsonSchema>>
  readonly required?: readonly string[]
  /** The schema of the fields that `properties` does not list. `false` refuses such fields. */
  readonly additionalProperties?: JsonSchema | false
  /** The value of a field that is absent. All results share it. */
  readonly default?: unknown
  /** The field whose value selects one option of `anyOf`. */
  readonly tag?: string
  /** A further condition, for what JSON Schema cannot express. It gets a value that is otherwise valid. */
  readonly test?: (value: never) => boolean
  /** If set, a valid value is returned as it was given, with its unknown fields and in its own order. */
  readonly verbatim?: true
  /** If set, `null` is treated as an absent field. */
  readonly nullable?: true
  /**
   * If true, an invalid value causes no error: an invalid field is treated as absent, and an invalid item is
   * dropped.
   */
  readonly ignoreInvalid?: boolean
  /**
   * If set, an invalid value in this schema or a nested one gives QUORATE_INVALID_ARGUMENT instead of
   * QUORATE_INVALID_REQUEST.
   */
  readonly isArgument?: true
  /**
   * On a request, `true` refuses an unknown field whose name resembles a known one. On a field, `false` exempts it
   * from that check. Set `false` on any field added to a released request. Otherwise a previously valid request
   * with a similar field name would be refused.
   */
  readonly checkSpelling?: boolean
}

/** A schema of exactly the type `Value`. `describes` exists only for the compiler. */
export interface Schema<Value> extends JsonSchema {
  readonly describes?: (value: Value) => Value
}

/** A schema of `Value` or of a narrower type, for code that only reads with it. */
export interface SchemaWithin<Value> extends JsonSchema {
  readonly describes?: (value: never) => Value
}

export type ValueOf<Of> = Of extends Schema<infer Value> ? Value : never

/** Has one schema for each field of `Value`. The schema of an optional field is wrapped in `optional`. */
export type Fields<Value> = {
  readonly [Name in keyof Value]-?: object extends Pick<Value, Name>
    ? { readonly optional: Schema<Exclude<Value[Name], undefined>> }
    : Schema<Value[Name]>
}

export type AnyFields = Record<string, JsonSchema | { readonly optional: JsonSchema }>

type OptionalValue<Field> = Field extends { readonly optional: Schema<infer Value> }
  ? Value | (Field extends { readonly orUndefined: true } ? undefined : never)
  : never

/** The type of an object with these fields. Each property keeps the doc comment of its field. */
export type Shape<Of> = {
  readonly [Name in keyof Of as Of[Name] extends { optional: unknown } ? never : Name]: ValueOf<
    Of[Name]
  >
} & {
  readonly [Name in keyof Of as Of[Name] extends { optional: unknown }
    ? Name
    : never]?: OptionalValue<Of[Name]>
}

/** Any value that is present. */
export const anything: Schema<unknown> = {}
export const text: Schema<string> = { type: 'string' }
export const flag: Schema<boolean> = { type: 'boolean' }
export const number: Schema<number> = { type: 'number' }
export const integer: Schema<number> = { type: 'integer' }
/** A whole number that is not negative. */
export const count: Schema<number> = { type: 'integer', minimum: 0 }
export const positive: Schema<number> = { type: 'integer', minimum: 1 }

/** A whole number within bounds, which are inclusive. */
export function between(minimum: number, maximum: number): Schema<number> {
  return { type: 'integer', minimum, maximum }
}

export function oneOf<const Values extends readonly Literal[]>(
  ...values: Values
): Schema<Values[number]> {
  return { enum: values }
}

export function anyOf<const Options extends readonly JsonSchema[]>(
  ...options: Options
): Schema<ValueOf<Options[number]>> {
  return { anyOf: options }
}

/** A union of objects whose field `tag` is a `oneOf`. Unlike `anyOf`, it reports the invalid field of the option. */
export function tagged<const Options extends readonly JsonSchema[]>(
  tag: string,
  options: Options,
): Schema<ValueOf<Options[number]>> {
  return { anyOf: options, tag }
}

export function orNull<Value>(schema: Schema<Value>): Schema<Value | null> {
  return { anyOf: [schema, oneOf(null)] }
}

export function tuple<const Items extends readonly JsonSchema[]>(
  ...items: Items
): Schema<{ readonly [Index in keyof Items]: ValueOf<Items[Index]> }> {
  return { type: 'array', prefixItems: items, minItems: items.length, maxItems: items.length }
}

export function list<Item>(items: Schema<Item>, maxItems?: number): Schema<readonly Item[]> {
  return { type: 'array', items, ...(maxItems !== undefined && { maxItems }) }
}

export function dictionary<Value>(values: Schema<Value>): Schema<Readonly<Record<string, Value>>> {
  return { type: 'object', additionalProperties: values }
}

export function optional<Value>(schema: Schema<Value>): { readonly optional: Schema<Value> } {
  return { optional: schema }
}

/** Like `optional`, but the type also allows an explicit `undefined`. */
export function optionalOrUndefined<Value>(schema: Schema<Value>) {
  return { optional: schema, orUndefined: true } as const
}

export function withDefault<Value>(schema: Schema<Value>, value: NoInfer<Value>): Schema<Value> {
  return { ...schema, default: value }
}

/** Adds a condition in code. OpenAPI cannot show it, so avoid it in the bodies of operations. */
export function satisfying<Value, Narrow extends Value = Value>(
  schema: Schema<Value>,
  test: ((value: Value) => value is Narrow) | ((value: Value) => boolean),
  description: string,
): Schema<Narrow> {
  return { ...(schema as JsonSchema), test, description }
}

/** Adds keywords, such as bounds, that do not change the type. */
export function refined<Value>(schema: Schema<Value>, keywords: JsonSchema): Schema<Value> {
  return { ...schema, ...keywords }
}

export function matching(pattern: RegExp, description: string): Schema<string> {
  return { ...text, pattern: pattern.source, description }
}

/** Checks a value without rebuilding it. Use it for data that is passed on, so that a newer version's fields survive. */
export function verbatim<Value>(schema: Schema<Value>): Schema<Value> {
  return { ...schema, verbatim: true }
}

/** Makes an invalid field count as absent, and drops an invalid item from its list. */
export function lenient<Value>(schema: Schema<Value>): Schema<Value> {
  return { ...schema, ignoreInvalid: true }
}

export function hex(digits: number): Schema<string> {
  return matching(new RegExp(`^[0-9a-f]{${digits}}$`), `${digits} lowercase hex digits`)
}

export function nonEmpty<Item>(items: Schema<Item>, maxItems?: number): Schema<readonly Item[]> {
  return { ...list(items, maxItems), minItems: 1 }
}

export function argument<Value>(schema: Schema<Value>): Schema<Value> {
  return { ...schema, isArgument: true }
}

/**
 * Makes an object schema refuse unknown fields. Use it where ignoring an unknown filter would make a request affect
 * more than intended.
 */
export function closed<Value>(schema: Schema<Value>): Schema<Value> {
  return { ...schema, additionalProperties: false }
}

/** Builds the schema of an object. Fields that it does not list are ignored, because a newer version may add some. */
export function object<Value>(fields: NoInfer<Fields<Value>>, title?: string): Schema<Value> {
  const entries = Object.entries<JsonSchema | { readonly optional: JsonSchema }>(fields)
  return {
    ...(title !== undefined && { title }),
    type: 'object',
    properties: Object.fromEntries(
      entries.map(([name, field]) => [name, 'optional' in field ? field.optional : field]),
    ),
    required: entries.flatMap(([name, field]) =>
      'optional' in field || 'default' in field ? [] : [name],
    ),
  }
}

/** Like `object`, but infers an anonymous type. The emitted declarations lose its fields' doc comments. */
export function inline<Of extends AnyFields>(
  fields: Of,
  title?: string,
): Schema<{ [Name in keyof Shape<Of>]: Shape<Of>[Name] }> {
  return object(fields as never, title)
}

/** Like `inline`, but refuses unknown fields. */
export function strict<Of extends AnyFields>(fields: Of) {
  return closed(inline(fields))
}

/** Like `object`, but refuses an unknown field whose name resembles a known one. */
export function request<Value>(fields: NoInfer<Fields<Value>>, title: string): Schema<Value> {
  return { ...object<Value>(fields, title), checkSpelling: true }
}

/** The builders under one name, for packages in which words such as `text` and `count` are taken: `s.list(s.text)`. */
export const s = {
  anyOf,
  anything,
  between,
  closed,
  count,
  dictionary,
  flag,
  hex,
  inline,
  integer,
  lenient,
  list,
  matching,
  nonEmpty,
  number,
  object,
  oneOf,
  optional,
  optionalOrUndefined,
  orNull,
  positive,
  refined,
  satisfying,
  strict,
  tagged,
  text,
  tuple,
  verbatim,
  withDefault,
}
