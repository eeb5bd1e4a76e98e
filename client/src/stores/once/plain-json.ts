// Serialises the input and the result of `runOnce` as JSON. A value that is not plain JSON, such as a Date or
// NaN, causes an error that names its path, because two different inputs must never look alike. Input is
// written in the canonical form of RFC 8785, except that a lone surrogate is escaped instead of refused.
import { createHash } from 'node:crypto'
import { invalid, isObject, shown } from '../../common/arguments.ts'
import { storeLimits } from '../store-limits.ts'

const chunkLength = 16_384

/**
 * Returns the SHA-256 of the input's canonical form. Stores persist this hash, so the way it is
 * computed must never change.
 */
export function signatureOf(input: unknown): string {
  const hash = createHash('sha256')
  let chunk = ''
  new JsonWriter('input', storeLimits.inputBytes, (piece) => {
    chunk += piece
    if (chunk.length < chunkLength) return
    hash.update(chunk)
    chunk = ''
  }).write(input)
  return hash.update(chunk).digest('hex')
}

/** Serialises a result. Fields keep their order. Undefined fields are omitted, as they read back the same. */
export function resultJson(result: unknown): string {
  const pieces: string[] = []
  new JsonWriter('result', storeLimits.resultBytes, (piece) => pieces.push(piece)).write(result)
  return pieces.join('')
}

class JsonWriter {
  readonly #root: 'input' | 'result'
  readonly #mostBytes: number
  readonly #take: (piece: string) => void
  /**
   * The objects that enclose the value being written. Invariant: `#parents[n]` is the object at the path
   * formed by the first n entries of `#steps`.
   */
  readonly #parents: object[] = []
  readonly #steps: (string | number)[] = []
  #bytes = 0

  constructor(root: 'input' | 'result', mostBytes: number, take: (piece: string) => void) {
    this.#root = root
    this.#mostBytes = mostBytes
    this.#take = take
  }

  write(value: unknown): void {
    if (typeof value === 'string') this.#text(value)
    else if (value === null || typeof value === 'boolean' || Number.isFinite(value)) {
      this.#put(String(value))
    } else if (Array.isArray(value)) this.#array(value)
    else if (isPlainObject(value)) this.#object(value)
    else if (value instanceof URLSearchParams && this.#root === 'input') this.#parameters(value)
    else throw invalid(`${this.#path()} is ${kindOf(value)}, not plain JSON`)
  }

  #array(array: readonly unknown[]): void {
    this.#put('[')
    this.#enter(array)
    for (let index = 0; index < array.length; index += 1) {
      if (index > 0) this.#put(',')
      this.#child(index, array[index])
    }
    this.#parents.pop()
    this.#put(']')
  }

  #object(object: Readonly<Record<string, unknown>>): void {
    const all = Object.keys(object)
    const names =
      this.#root === 'input' ? all.sort() : all.filter((name) => object[name] !== undefined)
    this.#put('{')
    this.#enter(object)
    for (const [index, name] of names.entries()) {
      if (index > 0) this.#put(',')
      this.#text(name)
      this.#put(':')
      this.#child(name, object[name])
    }
    this.#parents.pop()
    this.#put('}')
  }

  /**
   * Writes URLSearchParams as sorted name-value pairs. A leading `?` distinguishes them from an array of the
   * same pairs.
   */
  #parameters(parameters: URLSearchParams): void {
    const sorted = new URLSearchParams(parameters)
    sorted.sort()
    this.#put('?')
    this.#array([...sorted])
  }

  #enter(parent: object): void {
    const depth = this.#parents.indexOf(parent)
    if (depth >= 0) throw invalid(`${this.#path()} is a circular reference to ${this.#path(depth)}`)
    if (this.#parents.push(parent) <= storeLimits.jsonDepth) return
    throw invalid(`${this.#path(8)}… is nested deeper than ${storeLimits.jsonDepth} levels`)
  }

  #child(step: string | number, value: unknown): void {
    this.#steps.push(step)
    this.write(value)
    this.#steps.pop()
  }

  /**
   * Writes a string as JSON. A string that already exceeds the size limit is not escaped, because `#put`
   * will reject it anyway.
   */
  #text(text: string): void {
    this.#put(text.length > this.#mostBytes ? text : JSON.stringify(text))
  }

  #put(piece: string): void {
    this.#bytes += Buffer.byteLength(piece)
    if (this.#bytes > this.#mostBytes) {
      const size = `more than ${this.#mostBytes} bytes as JSON`
      throw invalid(`${this.#root} has ${size}, at ${this.#path()}; use an id or a hash instead`)
    }
    this.#take(piece)
  }

  #path(depth?: number): string {
    const written = (step: string | number): string =>
      /^[A-Za-z_$][\w$]{0,59}$/.test(String(step)) ? `.${step}` : `[${shown(step)}]`
    return this.#root + this.#steps.slice(0, depth).map(written).join('')
  }
}

/**
 * Whether `value` is a plain object. That includes objects from another realm (as under Jest) and objects
 * without a prototype (as from query parsers).
 */
function isPlainObject(value: unknown): value is Record<string, unknown> {
  if (!isObject(value)) return false
  const prototype: object | null = Object.getPrototypeOf(value)
  if (prototype === null || prototype === Object.prototype) return true
  return Object.getPrototypeOf(prototype) === null && Object.keys(prototype).length === 0
}

function kindOf(value: unknown): string {
  if (typeof value === 'bigint') return 'a bigint'
  const kind = shown(value)
  if (kind !== 'an object') return kind
  const name: unknown = Object.getPrototypeOf(value).constructor?.name
  return name && name !== 'Object'
    ? `an instance of ${shown(name)}`
    : 'an object with a custom prototype'
}
