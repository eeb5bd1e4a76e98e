// Warns, once for each topic, about a value that readers will not get as it was sent: either JSON stores a
// part of it as `{}`, or the topic's schema refuses what was stored. The check never fails a send, because a
// reader without that schema can still use the record.
//
// To keep the cost low, only a sample of a busy topic's values is inspected. A value is decoded and validated
// again only if it has a non-JSON part, such as a `Date`, at a path where none was seen before.
import type { ErrorCode } from '@quorate/protocol'
import type { StandardSchemaV1 } from '@standard-schema/spec'
import { warn } from '../common/warning.io.ts'
import { isJsonCodec } from '../records/codec.ts'
import { isLater, issuesText, type Topic } from '../records/topic.ts'

type Validation = StandardSchemaV1.Result<unknown>

interface Checked {
  searches: number
  /** The wall-clock time at which a value of this topic was last inspected. */
  searchedMs: number
  hasWarned: boolean
  /** The type and path of each non-JSON part that was already checked against the schema, such as `Date.order.at`. */
  readonly places: Set<string>
}

/**
 * The first `firstValues` values of each topic are all inspected. After that, at most one value per
 * millisecond is inspected.
 */
const firstValues = 1000
const placesMax = 256
/** The maximum size of `checkedByTopic`. When it is reached, the map is cleared, so warnings may repeat. */
const topicsMax = 10_000
const checkedByTopic = new Map<string, Checked>()

const remedies: ReadonlyMap<string, string> = new Map([
  ['Map', 'Send Object.fromEntries(map)'],
  ['Set', 'Send [...set]'],
  ['Error', 'Send its name and message'],
  ['Promise', 'Await it before you send'],
])
/** Matches the types that JSON stores without loss even if the object has no enumerable fields. */
const keptKinds = /^(?:Object|Number|Boolean|String|\w+Array)$/

/**
 * Warns if readers will not receive `value` as it was sent. `stored` is the encoded value. `validation` is
 * the schema's result for the original value, and may be a promise.
 */
export function checkSentValue(
  topic: Topic<never, unknown>,
  value: unknown,
  stored: Uint8Array | null,
  validation: Validation | PromiseLike<Validation> | undefined,
  nowMs: number,
): void {
  const isJson = isJsonCodec(topic.codec)
  const hasSchema = validation !== undefined
  if (stored === null || !(isJson || hasSchema)) return
  const checked = checkedOf(topic.name)
  if (checked.hasWarned || (checked.searches >= firstValues && checked.searchedMs === nowMs)) return
  checked.searches += 1
  checked.searchedMs = nowMs
  const { places } = checked
  const placesBefore = places.size
  let loss: string | undefined
  try {
    findNonJson(value, (kind, path, part) => {
      if (isJson && isEmptied(kind, part)) loss ??= lossText(kind, path)
      else if (hasSchema && places.size < placesMax) places.add(placeOf(kind, path))
    })
  } catch {
    // A getter of the value threw. The codec has accepted the value, so the send continues.
  }
  if (loss === undefined && places.size === placesBefore) return
  const added = [...places].slice(placesBefore)
  // The report may outlast the send, after which the memory of `stored` is reused. A codec may also modify its input.
  const copy = new Uint8Array(stored)
  const reportIt = (): Promise<void> => report(topic, checked, loss, copy)
  if (!isLater(validation)) void reportIt()
  else {
    // If the schema refuses the value, the send fails and nothing is checked. Remove the paths that this
    // value added to `places`, so that the next value with those paths is checked.
    const forget = (): void => {
      for (const place of added) places.delete(place)
    }
    Promise.resolve(validation)
      .then(({ issues }) => (issues === undefined ? reportIt() : forget()))
      .catch(forget)
  }
}

function checkedOf(name: string): Checked {
  let checked = checkedByTopic.get(name)
  if (checked === undefined) {
    if (checkedByTopic.size >= topicsMax) checkedByTopic.clear()
    checked = { searches: 0, searchedMs: 0, hasWarned: false, places: new Set() }
    checkedByTopic.set(name, checked)
  }
  return checked
}

function isEmptied(kind: string, part: unknown): boolean {
  if (typeof part !== 'object' || part === null) return false
  if (typeof (part as { toJSON?: unknown }).toJSON === 'function') return false
  return remedies.has(kind) || (!keptKinds.test(kind) && Object.keys(part).length === 0)
}

function lossText(kind: string, path: Path): string {
  const remedy = remedies.get(kind) ?? 'Convert it to plain data'
  const where = ['value', ...path].join('.')
  return `JSON drops the content of the ${kind} at ${where}. ${remedy}, or give the topic a codec that keeps it.`
}

/** Returns a part's type and path, such as `Date.order.at`. Array indexes are left out, so all items share one path. */
function placeOf(kind: string, path: Path): string {
  let place = kind
  for (const key of path) if (typeof key === 'string') place += `.${key}`
  return place
}

/**
 * Warns if JSON has dropped part of a value (`loss`). Otherwise decodes the stored bytes, and warns if the
 * schema refuses the result. Never rejects.
 */
async function report(
  topic: Topic<never, unknown>,
  checked: Checked,
  loss: string | undefined,
  stored: Uint8Array,
): Promise<void> {
  const tell = (code: ErrorCode, text: string): void => {
    if (!checked.hasWarned) warn(code, `${topic.name}: ${text}`)
    checked.hasWarned = true
  }
  if (loss !== undefined) return tell('QUORATE_INVALID_ARGUMENT', loss)
  const refusal = await readerRefusal(topic, stored)
  if (refusal === undefined) return
  tell(
    'QUORATE_SCHEMA_INVALID',
    `a value was sent that the topic's schema refuses when it is read back (${refusal}), so every ` +
      'reader with this schema will fail on it. Let the schema accept the stored form, such as ' +
      'z.coerce.date() in place of z.date(), or give the topic a codec that restores the value.',
  )
}

async function readerRefusal(
  { codec, schema }: Topic<never, unknown>,
  stored: Uint8Array,
): Promise<string | undefined> {
  try {
    const result = await schema?.['~standard'].validate(codec.decode(stored))
    return result?.issues && issuesText(result.issues)
  } catch (error) {
    return error instanceof Error ? error.message : 'the codec or the schema threw'
  }
}

type Path = readonly (string | number)[]

/**
 * Called for each non-JSON part of a value. `kind` is a class name such as `Date`, or a type such as
 * `undefined`. The `path` array is reused, so it is valid only during the call.
 */
type Found = (kind: string, path: Path, part: unknown) => void

const depthMax = 32
const partsMax = 10_000

/**
 * Finds the parts of a value that JSON does not preserve: everything but plain objects, arrays,
 * strings, finite numbers, booleans and null. The search is bounded, so it also ends on a value with
 * cycles.
 */
function findNonJson(value: unknown, found: Found): void {
  const path: (string | number)[] = []
  let partsLeft = partsMax
  const visitChild = (key: string | number, part: unknown): void => {
    partsLeft -= 1
    if (isJsonPrimitive(part)) return
    path.push(key)
    visit(part)
    path.pop()
  }
  const visit = (part: unknown): void => {
    if (typeof part !== 'object' || part === null) {
      found(typeof part, path, part)
      return
    }
    if (path.length >= depthMax) return
    if (Array.isArray(part)) {
      for (let at = 0; at < part.length && partsLeft > 0; at += 1) visitChild(at, part[at])
      return
    }
    const fields = part as Record<string, unknown>
    const hasOwnJson = typeof fields['toJSON'] === 'function'
    if (hasOwnJson || Object.getPrototypeOf(part) !== Object.prototype) {
      found(Object.prototype.toString.call(part).slice(8, -1), path, part)
      if (hasOwnJson || ArrayBuffer.isView(part)) return
    }
    for (const key in fields) {
      if (partsLeft <= 0) return
      if (Object.hasOwn(fields, key)) visitChild(key, fields[key])
    }
  }
  if (!isJsonPrimitive(value)) visit(value)
}

function isJsonPrimitive(part: unknown): boolean {
  if (typeof part === 'number') return Number.isFinite(part)
  return typeof part === 'string' || typeof part === 'boolean' || part === null
}
