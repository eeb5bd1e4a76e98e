// Copies and names of the state of one replica, so that an exploration can go back to any state it
// has seen and recognise one it sees again. A copy keeps the shape of references (a leader's quorums
// hold the same objects as its progress). What never changes is shared: entries, messages, options.
import type { Raft } from '../../src/index.ts'
import type { TestEntry } from '../../src/testing/index.ts'

type Plain = Record<string, unknown>

const sharedFields = new Set([
  'options',
  'draw',
  'probe',
  'membership',
  'placed',
  'undecided',
  'lost',
])
/** Of the step that was, or only growing: two states that differ in nothing else are the same. */
const namelessFields = new Set([
  'options',
  'draw',
  'probe',
  'effects',
  'reported',
  'scratch',
  'nextId',
  'waitsFor',
])

export function copyOf(raft: Raft<TestEntry>): Raft<TestEntry> {
  return copied(raft, []) as Raft<TestEntry>
}

/** `seen` lists each object that has been copied, followed by its copy. It is too short to need a map. */
function copied(value: object, seen: object[]): unknown {
  const known = seen.indexOf(value)
  if (known !== -1) return seen[known + 1]
  if (Array.isArray(value)) {
    const list: unknown[] = value.slice()
    seen.push(value, list)
    for (let place = 0; place < list.length; place++) {
      const element = list[place]
      if (isObject(element)) list[place] = copied(element, seen)
    }
    return list
  }
  if (isEntry(value)) return value
  if (value instanceof Map) return new Map(value)
  const copy = Object.create(Object.getPrototypeOf(value)) as Plain
  seen.push(value, copy)
  for (const name in value) {
    const field = (value as Plain)[name]
    copy[name] = isObject(field) && !sharedFields.has(name) ? copied(field, seen) : field
  }
  return copy
}

function isObject(value: unknown): value is object {
  return typeof value === 'object' && value !== null
}

function isEntry(value: object): value is TestEntry {
  return 'chain' in value && !('entries' in value)
}

/** The name that is being written. Bytes are much cheaper than joining hundreds of short strings. */
const written = Buffer.alloc(64 * 1024)
let nameBytes = 0

/** Each value in a name starts with one of these bytes, or is a whole number below the first of them. */
const Mark = {
  word: 241,
  again: 242,
  entry: 243,
  list: 244,
  map: 245,
  object: 246,
  end: 247,
} as const

/** Gives a short number to each primitive value that does not fit into one byte. */
const words = new Map<unknown, number>()

/** Equal names mean equal states. */
export function nameOf(raft: Raft<TestEntry>): string {
  nameBytes = 0
  write(raft, [])
  if (nameBytes > written.length) throw new Error(`a state needs a name of ${nameBytes} bytes`)
  return written.toString('latin1', 0, nameBytes)
}

function write(value: unknown, above: object[]): void {
  if (typeof value === 'number') writeNumber(value)
  else if (isObject(value)) writeObject(value, above)
  else writeWord(value)
}

function writeObject(value: object, above: object[]): void {
  if (Array.isArray(value) || value instanceof Set) {
    written[nameBytes++] = Mark.list
    for (const element of value) write(element, above)
  } else if (above.includes(value)) {
    // Progress objects are reached twice: by the list of all and by the quorums.
    written[nameBytes++] = Mark.again
  } else if (isEntry(value)) {
    written[nameBytes++] = Mark.entry
    writeNumber(value.index)
    writeNumber(value.term)
    writeNumber(value.missing ? 1 : 0)
  } else if (value instanceof Map) {
    written[nameBytes++] = Mark.map
    for (const pair of value) write(pair, above)
  } else {
    written[nameBytes++] = Mark.object
    above.push(value)
    for (const field in value) {
      if (!namelessFields.has(field)) write((value as Plain)[field], above)
    }
  }
  written[nameBytes++] = Mark.end
}

function writeNumber(value: number): void {
  if ((value & 0xff) === value && value < Mark.word) written[nameBytes++] = value
  else writeWord(value)
}

function writeWord(value: unknown): void {
  let number = words.get(value)
  if (number === undefined) {
    number = words.size
    words.set(value, number)
  }
  written[nameBytes++] = Mark.word
  nameBytes = written.writeUInt16LE(number, nameBytes)
}
