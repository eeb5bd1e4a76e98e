// The building blocks of the schema table in messages.ts. A field is plain data that reader.ts and writer.ts interpret,
// and the TypeScript types of all messages are derived from it.

import { type Chunks, emptyChunks } from '@quorate/protocol'

type Scalar =
  | 'bool'
  | 'int8'
  | 'int16'
  | 'int32'
  | 'int64'
  | 'float64'
  | 'uuid'
  | 'string'
  | 'bytes'
  | 'records'

/** Says how a field is encoded, and in which versions of its message. */
export type WireLayout = (
  | { readonly kind: Scalar }
  | { readonly kind: 'array'; readonly item: WireLayout }
  | { readonly kind: 'struct'; readonly members: readonly WireLayout[] }
) & {
  /** The field's name in its struct. It is empty for an item of an array. */
  readonly name: string
  readonly firstVersion: number
  readonly lastVersion: number
  readonly isNullable: boolean
  /**
   * The default value. The reader returns it if the version lacks the field, and the writer uses it if none is given.
   */
  readonly fallback: unknown
}

/**
 * A field of a message. `Read` is the type that decoding returns, and `Written` is the type that encoding accepts. The
 * field is optional for encoding if `Written` includes undefined.
 */
export class WireField<Read, Written = Read> {
  /** Carries the two types, so that the types of messages can be derived. It does not exist at run time. */
  declare readonly types: { readonly read: Read; readonly written: Written }
  readonly layout: WireLayout

  constructor(layout: WireLayout) {
    this.layout = layout
  }

  /** Sets the first version that has the field. */
  since(firstVersion: number): WireField<Read, Written | undefined> {
    return new WireField({ ...this.layout, firstVersion })
  }

  /** Sets the last version that has the field. */
  until(lastVersion: number): WireField<Read, Written | undefined> {
    return new WireField({ ...this.layout, lastVersion })
  }

  /** Sets the default value, which is otherwise zero or empty. */
  or(fallback: Read): WireField<Read, Written | undefined> {
    return new WireField({ ...this.layout, fallback })
  }

  /** Allows null, and makes it the default value. */
  orNull(): WireField<Read | null, Written | null | undefined> {
    return new WireField({ ...this.layout, isNullable: true, fallback: null })
  }
}

type Typed = Pick<WireField<unknown>, 'types' | 'layout'>
type Members = Readonly<Record<string, Typed>>
type OptionalNames<Of extends Members> = {
  [Name in keyof Of]: undefined extends Of[Name]['types']['written'] ? Name : never
}[keyof Of]
type ReadStruct<Of extends Members> = { readonly [Name in keyof Of]: Of[Name]['types']['read'] }
type WrittenStruct<Of extends Members> = {
  readonly [Name in Exclude<keyof Of, OptionalNames<Of>>]: Of[Name]['types']['written']
} & { readonly [Name in OptionalNames<Of>]?: Of[Name]['types']['written'] }

const always = { name: '', firstVersion: 0, lastVersion: 0x7fff, isNullable: false }

function scalar<Value>(kind: Scalar, fallback: Value): WireField<Value> {
  return new WireField({ ...always, kind, fallback })
}

/** The UUID that stands for no topic. */
export const noUuid = '0'.repeat(32)

export const bool = scalar<boolean>('bool', false)
export const int8 = scalar<number>('int8', 0)
export const int16 = scalar<number>('int16', 0)
export const int32 = scalar<number>('int32', 0)
/** A 64-bit integer as a JavaScript number. The reader clamps it to ±(2^53 - 1). */
export const int64 = scalar<number>('int64', 0)
export const float64 = scalar<number>('float64', 0)
/** A UUID as 32 hexadecimal digits. */
export const uuid = scalar<string>('uuid', noUuid)
export const string = scalar<string>('string', '')
/** Opaque bytes. They are copied when read, so that keeping them does not keep the whole frame in memory. */
export const bytes = scalar<Uint8Array>('bytes', new Uint8Array())
/** Record batches, which are passed by reference in both directions. */
export const records = scalar<Chunks>('records', emptyChunks)

export function array<Read, Written>(
  item: WireField<Read, Written>,
): WireField<readonly Read[], readonly Written[]> {
  return new WireField({ ...always, kind: 'array', item: item.layout, fallback: [] })
}

/** A struct, whose fields are encoded in the order in which they are listed. */
export function struct<Of extends Members>(
  fields: Of,
): WireField<ReadStruct<Of>, WrittenStruct<Of>> {
  const members = Object.entries(fields).map(([name, { layout }]) => ({ ...layout, name }))
  return new WireField({ ...always, kind: 'struct', members, fallback: {} })
}

/** An array of structs. */
export function structs<Of extends Members>(
  fields: Of,
): WireField<readonly ReadStruct<Of>[], readonly WrittenStruct<Of>[]> {
  return array(struct(fields))
}
