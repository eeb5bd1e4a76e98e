// Parses JSON from clients in steps. `JSON.parse` cannot be interrupted, and takes hundreds of milliseconds for a
// megabyte of small arrays or objects. This parser accepts the same texts. Its result differs only where no request has
// a field, so that the code which validates the result has little to do as well:
//
// - An array or object that is nested deeper than `depthMax` becomes null.
// - Only the first `listedMax` members of an object are enumerable. `namesOf` returns the names of all.

import type { Steps } from '../scheduling/steps.ts'

/** Names the members whose value is returned as its JSON text, without the whitespace between tokens. */
export interface Verbatim {
  readonly name: string
  /** The number of arrays and objects around the member, including its own object. */
  readonly depth: number
}

export class JsonSyntaxError extends Error {
  readonly position: number

  constructor(position: number) {
    super(`the text is not valid JSON at position ${position}`)
    this.position = position
  }
}

const stepLength = 4096
const depthMax = 32
/** A header filter with this many names exceeds `limits.filterBytesMax`, so hiding further names cannot make it valid. */
const listedMax = 4096
const wideObjects = new WeakMap<object, readonly string[]>()

/** Throws a `JsonSyntaxError` unless `text` is one JSON value. */
export function* parseJson(text: string, verbatim?: Verbatim): Steps<unknown> {
  const parser = new Parser(text, verbatim)
  while (!parser.advance()) yield
  return parser.result
}

/** Returns the names of all members of an object that `parseJson` has made. */
export function namesOf(object: object): readonly string[] {
  return wideObjects.get(object) ?? Object.keys(object)
}

/** What may come next. The bracket that closes a container may also come in `first-item` and `first-name`. */
type Expected = 'value' | 'first-item' | 'name' | 'first-name' | 'colon' | 'comma' | 'end'

/** An array or object that is being built. */
interface Container {
  readonly value: unknown[] | Record<string, unknown>
  readonly names: string[]
  /** The name of the member whose value comes next. */
  name: string
}

const scalar = /-?(?:0|[1-9]\d*)(?:\.\d+)?(?:[eE][+-]?\d+)?|true|false|null/y
const whitespace = /[ \t\n\r]+/y
const [quote, backslash] = [0x22, 0x5c]

class Parser {
  result: unknown
  readonly #text: string
  readonly #verbatim: Verbatim | undefined
  #at = 0
  #expected: Expected = 'value'
  /** The closing bracket of each open array or object, outermost first. */
  readonly #closers: string[] = []
  /** The outermost of the open arrays and objects. The others are only checked, because they are too deep or verbatim. */
  readonly #built: Container[] = []
  /** The verbatim value that is being read: its text so far, the pieces of this step, and the start of the next piece. */
  #source: { text: string; readonly pieces: string[]; from: number } | undefined

  constructor(text: string, verbatim: Verbatim | undefined) {
    this.#text = text
    this.#verbatim = verbatim
  }

  /** Parses the next few tokens. Returns true at the end of the text. */
  advance(): boolean {
    const end = Math.min(this.#at + stepLength, this.#text.length)
    while (this.#at < end) this.#readToken(this.#text.charAt(this.#at))
    if (this.#source !== undefined) this.#source.text += this.#source.pieces.splice(0).join('')
    if (this.#at < this.#text.length) return false
    if (this.#expected !== 'end') throw new JsonSyntaxError(this.#at)
    return true
  }

  #readToken(first: string): void {
    const expected = this.#expected
    const mayClose = expected === 'comma' || expected === 'first-item' || expected === 'first-name'
    if (first <= ' ') this.#skipWhitespace()
    else if (mayClose && first === this.#closers.at(-1)) this.#close()
    else if (expected === 'value' || expected === 'first-item') this.#readValue(first)
    else if (expected === 'colon' && first === ':') this.#pass('value')
    else if (expected === 'comma' && first === ',')
      this.#pass(this.#closers.at(-1) === ']' ? 'value' : 'name')
    else if ((expected === 'name' || expected === 'first-name') && first === '"') this.#readName()
    else throw new JsonSyntaxError(this.#at)
  }

  #pass(next: Expected): void {
    this.#at += 1
    this.#expected = next
  }

  #skipWhitespace(): void {
    const source = this.#source
    source?.pieces.push(this.#text.slice(source.from, this.#at))
    this.#match(whitespace)
    if (source !== undefined) source.from = this.#at
  }

  /** True if the innermost open array or object is being built, or none is open. */
  get #isBuilding(): boolean {
    return this.#built.length === this.#closers.length
  }

  #readName(): void {
    const name = this.#readString()
    const container = this.#built.at(-1)
    if (container !== undefined && this.#isBuilding) container.name = name
    this.#expected = 'colon'
  }

  #readValue(first: string): void {
    const depth = this.#closers.length
    if (depth === this.#verbatim?.depth && this.#built[depth - 1]?.name === this.#verbatim.name)
      this.#source = { text: '', pieces: [], from: this.#at }
    if (first === '"') this.#add(this.#readString())
    else if (first === '[' || first === '{') {
      if (this.#isBuilding && depth < depthMax && this.#source === undefined)
        this.#built.push({ value: first === '[' ? [] : {}, names: [], name: '' })
      this.#closers.push(first === '[' ? ']' : '}')
      this.#pass(first === '[' ? 'first-item' : 'first-name')
    } else this.#add(JSON.parse(this.#match(scalar)))
  }

  #close(): void {
    const container = this.#isBuilding ? this.#built.pop() : undefined
    if (container !== undefined && container.names.length > listedMax)
      wideObjects.set(container.value, container.names)
    this.#closers.pop()
    this.#at += 1
    this.#add(container?.value ?? null)
  }

  /** Adds a complete value to the array or object around it. */
  #add(parsed: unknown): void {
    this.#expected = this.#closers.length === 0 ? 'end' : 'comma'
    if (!this.#isBuilding) return
    const source = this.#source
    this.#source = undefined
    const value =
      source === undefined
        ? parsed
        : source.text + source.pieces.join('') + this.#text.slice(source.from, this.#at)
    const container = this.#built.at(-1)
    if (container === undefined) this.result = value
    else if (Array.isArray(container.value)) container.value.push(value)
    else setMember(container.value, container, value)
  }

  #readString(): string {
    const [text, from] = [this.#text, this.#at]
    this.#at = closingQuoteOf(text, from) + 1
    try {
      return JSON.parse(text.slice(from, this.#at))
    } catch {
      throw new JsonSyntaxError(from)
    }
  }

  #match(pattern: RegExp): string {
    const from = this.#at
    pattern.lastIndex = from
    if (!pattern.test(this.#text)) throw new JsonSyntaxError(from)
    this.#at = pattern.lastIndex
    return this.#text.slice(from, this.#at)
  }
}

/** Returns the position of the quote that ends the string which begins at `from`, or one beyond the text if there is none. */
function closingQuoteOf(text: string, from: number): number {
  // Most strings have no escaped quote, and `indexOf` finds their end many times faster than the loop does.
  const first = text.indexOf('"', from + 1)
  if (first !== -1 && text.charCodeAt(first - 1) !== backslash) return first
  let at = from + 1
  while (at < text.length && text.charCodeAt(at) !== quote)
    at += text.charCodeAt(at) === backslash ? 2 : 1
  return at
}

/** If a name is repeated, the last member counts, as it does for `JSON.parse`. */
function setMember(
  object: Record<string, unknown>,
  { name, names }: Container,
  value: unknown,
): void {
  const isNew = !Object.hasOwn(object, name)
  if (isNew) names.push(name)
  const enumerable = names.length <= listedMax
  if (!isNew || (enumerable && name !== '__proto__')) object[name] = value
  else
    Object.defineProperty(object, name, { value, enumerable, writable: true, configurable: true })
}
