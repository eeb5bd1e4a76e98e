// Validates the laboratory's input files against their schemas. People edit these files, so an error shows the
// invalid value as well as its field.
import { Mismatch, readValue, type Schema, s } from '@quorate/protocol/private'

/** Says how the errors of one file format are made. */
export interface ErrorStyle {
  /** What an error calls the whole value. */
  readonly name: string
  describe(field: string, expected: string, found: unknown): string
  error(message: string): Error
}

/** Returns the value without unknown fields. Throws an error about the first invalid field. */
export function checked<Value>(schema: Schema<Value>, value: unknown, style: ErrorStyle): Value {
  const result = readValue(schema, value)
  if (!(result instanceof Mismatch)) return result
  const { path, problem } = result
  const steps = path.map((step) => (typeof step === 'number' ? `[${step}]` : `.${step}`))
  const field = steps.join('').slice(1) || style.name
  const found = path.reduce((parent: unknown, step) => Object(parent)[step], value)
  // The rule of an object lists all its required fields, which are too many here.
  const expected = /^must be (an object|.*)/.exec(problem)?.[1]
  throw style.error(expected ? style.describe(field, expected, found) : `${field} ${problem}`)
}

/** Any JSON number. Unlike `s.number`, it includes those that are parsed as infinite, such as 1e999. */
export const anyNumber: Schema<number> = s.refined(
  s.anyOf(s.number, s.oneOf(Infinity, -Infinity)),
  { description: 'a number' },
)

/** Like `s.oneOf`, but its error lists the names without quotes, which keeps a long list short. */
export function nameIn<const Name extends string>(names: readonly Name[]): Schema<Name> {
  return { enum: names, description: `one of ${names.join(', ')}` }
}

/** Lets a file omit a field that its type requires. Use it only where released versions accept such files. */
export function omittable<Value>(schema: Schema<Value>): Schema<Value> {
  return s.optional(schema) as Schema<Value>
}
